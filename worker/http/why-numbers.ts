/** Times, shares and amounts, as the sentences of `why` write them. */

export function ago(seconds: number): string {
  return seconds < 1 ? "just now" : `${span(seconds)} ago`;
}

const UNITS = [
  [86_400, "days"],
  [3_600, "h"],
  [60, "min"],
  [1, "s"],
] as const;

/** Formats a duration in the largest unit that fits twice: "90 min". */
export function span(seconds: number): string {
  const [size, unit] = UNITS.find(([length]) => seconds >= 2 * length) ?? ([1, "s"] as const);
  const amount = size === 1 ? Math.round(seconds * 10) / 10 : Math.round(seconds / size);
  return `${amount} ${unit}`;
}

/** The range of shares among several agents or clients. */
export function between(share: number, most = share): string {
  const [from, to] = [percent(share), percent(most)];
  return from === to ? from : `${from} to ${to}`;
}

function percent(share: number): string {
  return `${number(Math.round(share * 10_000) / 100)} %`;
}

export function number(amount: number): string {
  return String(Math.round(amount * 1_000) / 1_000);
}
