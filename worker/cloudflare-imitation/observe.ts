/** Runs `onCall` before each call of a method of this one object. */
export function observe<Name extends string>(
  target: Record<Name, (...args: never) => unknown>,
  method: Name,
  onCall: () => void,
): void {
  const original = target[method];
  target[method] = (...args: never) => {
    onCall();
    return original.apply(target, args);
  };
}
