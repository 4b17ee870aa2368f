/** Plain JSON values, in which a member that is undefined counts as absent. */

/** Undefined if malformed. The parser's message is dropped because it may quote a password. */
export function jsonOrUndefined(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** The order of an object's members does not matter. */
export function isSameJson(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const [left, right] = [definedEntries(a), new Map(definedEntries(b))];
  return (
    left.length === right.size && left.every(([key, each]) => isSameJson(each, right.get(key)))
  );
}

/** A shallow copy. */
export function withoutUndefined<Value extends object>(value: Value): Value {
  // Only optional members can be undefined, so the type still holds.
  return Object.fromEntries(definedEntries(value)) as Value;
}

function definedEntries(value: object): [string, unknown][] {
  return Object.entries(value).filter(([, each]) => each !== undefined);
}
