/** Shows a read. A failure appears in its place, above what was known, and the page lives on. */
import type { Child } from "hono/jsx/dom";
import { SchedulerError } from "../../sdk/error.ts";
import { link } from "../client/live.ts";
import { isRetried, type Read } from "../client/read.ts";
import { RETRY_MS } from "../client/refresher.ts";
import { useStore } from "../client/store.ts";
import { sentenceOf } from "../text/answers.ts";
import { Time } from "./time.tsx";

interface ReadProps<T> {
  readonly read: Read<T>;
  /** Continues "Could not load ...". */
  readonly what: string;
}

export function Loaded<T>({ read, what, show }: ReadProps<T> & { show(data: T): Child }) {
  const { data, error } = read;
  return (
    <div>
      <ReadProblem read={read} what={what} />
      <div class={data === undefined && !error ? "loading" : ""}>
        {data !== undefined && show(data)}
      </div>
    </div>
  );
}

export function ReadProblem<T>({
  read: { error, readMs, isCurrent, refresh },
  what,
}: ReadProps<T>) {
  const isLost = useStore(link).state === "LOST";
  // The header already says how old everything is.
  if (!error || !isCurrent || (isLost && readMs !== undefined && isRetried(error)))
    return <span hidden />;
  return (
    <Problem error={error} lead={`Could not load ${what}.`}>
      {readMs !== undefined && (
        <span>
          Last updated <Time at={readMs} />.{" "}
        </span>
      )}
      {isRetried(error) && `Retrying every ${RETRY_MS / 1_000} s. `}
      <button type="button" class="link" onClick={refresh}>
        Try again
      </button>
    </Problem>
  );
}

export function Problem({
  error,
  lead,
  children,
}: {
  readonly error: Error;
  readonly lead?: string;
  readonly children?: Child;
}) {
  return (
    <p class="problem" role="alert">
      <strong>{lead}</strong> {sentenceOf(error)}{" "}
      {SchedulerError.is(error, "FORBIDDEN") &&
        "This requires the admin token, or an operator token that the access control lists allow. "}
      {children}
    </p>
  );
}
