/** Orders texts by code unit, but a shorter run of digits first: "web-9" before "web-10". */
export function compareNaturally(a: string, b: string): number {
  if (a === b) return 0;
  let at = 0;
  const end = Math.min(a.length, b.length);
  while (at < end && a.charCodeAt(at) === b.charCodeAt(at)) at++;
  if (at === end) return a.length - b.length;
  const [ofA, ofB] = [digitsAt(a, at), digitsAt(b, at)];
  const isInNumber = (ofA > 0 && ofB > 0) || (at > 0 && digitsAt(a, at - 1) > 0);
  return (isInNumber && ofA - ofB) || a.charCodeAt(at) - b.charCodeAt(at);
}

const [ZERO, NINE] = [48, 57];

function digitsAt(text: string, from: number): number {
  let at = from;
  while (at < text.length && text.charCodeAt(at) >= ZERO && text.charCodeAt(at) <= NINE) at++;
  return at - from;
}
