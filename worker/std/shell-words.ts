/** Quotes words for a POSIX shell. Users choose names, and operators paste these lines. */
export function shellLine(words: readonly string[]): string {
  const quoted = (word: string): string =>
    `'${word.replace(/\p{Cc}/gu, "?").replaceAll("'", "'\\''")}'`;
  return words
    .map((word) => (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word) ? word : quoted(word)))
    .join(" ");
}
