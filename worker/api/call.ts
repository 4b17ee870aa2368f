/** A row of the call tables. Every API of master and agent has one table with all its calls. */
import type { ErrorAnswer, ErrorTable } from "./answer.ts";
import { type Permission, PUBLIC } from "./permission.ts";
import { invalid } from "./request-errors.ts";

type CallKind =
  /** Changes nothing. The master answers it between two turns. */
  | "READ"
  /** Rendered from a snapshot while the client reads it. */
  | "LONG_READ"
  /** On the master this is a turn, and the audit log records those of operators. */
  | "CHANGE"
  /** Subscribes to a stream of events. */
  | "STREAM"
  /** These two concern the master's process, not the cluster, so the core never sees them. */
  | "SHELL_READ"
  | "SHELL_CHANGE"
  | "NOT_SERVED";

export interface CallEntry<Call> {
  readonly kind: CallKind;
  /** The field of the message that the call requires. */
  readonly needs?: keyof Call & string;
  readonly permission: Permission;
  /** The families of errors that can refuse the call, besides those that any call can meet. */
  readonly errors?: readonly ErrorTable[];
  /** An agent answers it with a container's output, as records. */
  readonly isStreamed?: true;
  /** The size limit, as JSON, of a call that the master stores as it came. */
  readonly bytesMax?: number;
}

export type EndpointEntry = Pick<CallEntry<unknown>, "kind" | "permission" | "errors">;

export type CallTable<Call extends { readonly type?: string }> = {
  readonly [T in NonNullable<Call["type"]>]: CallEntry<Call>;
};

/** The field that `Entry` requires, or the whole call if it requires none. */
export type PartOf<Call, Entry> = Entry extends { readonly needs: infer N extends keyof Call }
  ? NonNullable<Call[N]>
  : Call;

export const NOT_SERVED = { kind: "NOT_SERVED", permission: PUBLIC } as const;

export function checkNeeds<Call>(call: Call, { needs }: CallEntry<Call>): ErrorAnswer | undefined {
  const isMissing = needs !== undefined && call[needs] === undefined;
  return isMissing ? invalid.FIELD_MISSING(needs) : undefined;
}

export function firstError<T>(
  values: readonly T[] | undefined,
  check: (value: T) => ErrorAnswer | undefined,
): ErrorAnswer | undefined {
  for (const value of values ?? []) {
    const error = check(value);
    if (error !== undefined) return error;
  }
  return undefined;
}
