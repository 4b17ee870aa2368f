/** Calls `make` once for each name. It forgets nothing, so the names must be few. */
export function memoized<T extends object | string>(
  make: (name: string) => T,
): (name: string) => T {
  const made = new Map<string, T>();
  return (name) => {
    let value = made.get(name);
    if (value === undefined) {
      value = make(name);
      made.set(name, value);
    }
    return value;
  };
}
