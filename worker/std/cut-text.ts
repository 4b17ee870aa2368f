/** At most `length` characters; a text that was cut ends in an ellipsis. */
export function cutText(text: string, length: number): string {
  if (text.length <= length) return text;
  // Half a surrogate pair is not valid text.
  return `${text.slice(0, length - 1).replace(/[\ud800-\udbff]$/, "")}…`;
}
