/** Quotes words for a POSIX shell, which reads them back exactly. Use it for what is run. */
export function shellCommand(words: readonly string[]): string {
  return words
    .map((word) => (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word) ? word : shellQuoted(word)))
    .join(" ");
}

/** For display only: control characters become "?", because operators paste these lines. */
export function shellLine(words: readonly string[]): string {
  return shellText(words).replace(/[\t\r\n]/g, "?");
}

/** Like `shellLine`, but keeps tabs and line breaks, for showing a script. */
export function shellText(words: readonly string[]): string {
  return shellCommand(words).replace(/(?![\t\r\n])\p{Cc}/gu, "?");
}

/** One word, which a shell reads back exactly. */
export function shellQuoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
