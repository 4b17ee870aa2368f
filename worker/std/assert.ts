/** A bug in our own code. Never thrown for bad input. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/** Asserts one fact. Stays on in production, so that a bug is never stored as a row. */
export function assert(condition: unknown, fact: string): asserts condition {
  if (!condition) throw new AssertionError(fact);
}

/** Ends a switch over a union: deleting a case above it breaks the build. */
export function unreachable(value: never): never {
  // The value may be an input from a newer release, with secrets in it. Show only its tag.
  const tag = JSON.stringify(value, ["type", "kind", "state", "code"]);
  throw new AssertionError(`no case for ${tag}`);
}

/** Asserts that the value is defined. */
export function defined<T>(value: T | undefined, fact: string): T {
  assert(value !== undefined, fact);
  return value;
}
