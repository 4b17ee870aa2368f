/** A loop that can be paused. */

const STEP = 256;

/** Yields where the caller may pause. */
export function* eachInSteps<T>(
  values: readonly T[],
  visit: (value: T) => void,
): Generator<undefined, void> {
  for (const [at, value] of values.entries()) {
    visit(value);
    if (at % STEP === STEP - 1) yield;
  }
}
