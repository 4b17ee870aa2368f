/** A family of errors as one table: each code with its message, or a function from its facts. */
export type ErrorTable = Readonly<Record<string, string | ((facts: never) => string)>>;

type FactsOf<Entry> = Entry extends (facts: infer Facts) => string ? Readonly<Facts> : unknown;

/** The union of a table's errors: a code, and the facts that its message takes. */
export type ErrorOf<T> = { [C in keyof T]: { readonly code: C } & FactsOf<T[C]> }[keyof T];

export function describeError<T extends ErrorTable>(table: T, error: ErrorOf<T>): string {
  // The compiler cannot see that an error carries the facts of its own entry.
  const entry = table[error.code] as string | ((facts: unknown) => string);
  return typeof entry === "string" ? entry : entry(error);
}
