/** Estimates JSON length without encoding; only strings and bytes count at their real size. */
export function roughLength(value: unknown): number {
  if (typeof value === "string") return value.length + 2;
  if (typeof value !== "object" || value === null) return 8;
  if (value instanceof Uint8Array) return Math.ceil((value.length * 4) / 3) + 2;
  let length = 2;
  if (Array.isArray(value)) {
    for (const element of value) length += roughLength(element) + 1;
    return length;
  }
  // `Object.entries` would allocate a pair for each member.
  for (const name in value) {
    const member: unknown = Reflect.get(value, name);
    if (member !== undefined) length += name.length + 4 + roughLength(member);
  }
  return length;
}

/** The longest prefix whose rough length fits `most`, but at least one item. */
export function firstPortion<T>(items: readonly T[], most: number): readonly T[] {
  if (items.length < 2) return items;
  let length = 0;
  const end = items.findIndex((item, at) => {
    length += roughLength(item);
    return at > 0 && length > most;
  });
  return end === -1 ? items : items.slice(0, end);
}
