/** Quotes words for a POSIX shell. Users choose names, and operators paste these lines. */
export function shellLine(words: readonly string[]): string {
  return shellText(words).replace(/[\t\r\n]/g, "?");
}

/** Like `shellLine`, but keeps tabs and line breaks, for showing a script. */
export function shellText(words: readonly string[]): string {
  const quoted = (word: string): string => shellQuoted(word.replace(/(?![\t\r\n])\p{Cc}/gu, "?"));
  return words
    .map((word) => (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word) ? word : quoted(word)))
    .join(" ");
}

/** One word, which a shell reads back exactly. */
export function shellQuoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
