/**
 * Identifies a failure by where it was thrown, so that shrinking does not drift to another bug. The
 * message cannot serve: it names the tasks and times, which change as faults are removed.
 */
export function signatureOf(thrown: unknown): string {
  if (!(thrown instanceof Object) || !("stack" in thrown)) return String(thrown);
  const { name, code, stack } = thrown as Partial<Error> & { readonly code?: unknown };
  const frames = String(stack)
    .split("\n")
    .filter((line) => /^\s+at /.test(line) && !/[( ]node:/.test(line))
    .map((line) => /([^( ]+:\d+:\d+)\)?$/.exec(line)?.[1])
    .filter((place) => place !== undefined);
  return [name, code, ...(frames.length > 0 ? frames : [messageOf(thrown)])].join("\n");
}

export function messageOf(thrown: unknown): string {
  return String(thrown instanceof Object && "message" in thrown ? thrown.message : thrown);
}
