/** A state as a mark and a word. */
import type { StatusRecord } from "../../protocol/records/records.ts";
import { type Mark, stateMark, stateWord } from "../text/states.ts";

export function State({
  state,
  word = stateWord(state),
  mark = stateMark(state),
}: {
  readonly state: string;
  readonly word?: string | undefined;
  readonly mark?: Mark | undefined;
}) {
  return <span class={`mark ${mark}`}>{word}</span>;
}

export function TaskState({
  task: { state, status },
}: {
  readonly task: {
    readonly state: string;
    readonly status?: Pick<StatusRecord, "healthy" | "exit_code"> | undefined;
  };
}) {
  if (state === "TASK_RUNNING" && status?.healthy === false) return <State state="UNHEALTHY" />;
  const code = state === "TASK_FAILED" ? status?.exit_code : undefined;
  return <State state={state} word={code ? `failed: exit ${code}` : undefined} />;
}
