/** A state as a mark and a word. */
import type { TaskRecord } from "../../protocol/records/records.ts";
import { stateMark, stateWord } from "../text/states.ts";

export function State({
  state,
  word = stateWord(state),
}: {
  readonly state: string;
  readonly word?: string | undefined;
}) {
  return <span class={`mark ${stateMark(state)}`}>{word}</span>;
}

export function TaskState({
  task: { state, status },
}: {
  readonly task: Pick<TaskRecord, "state" | "status">;
}) {
  if (state === "TASK_RUNNING" && status?.healthy === false) return <State state="UNHEALTHY" />;
  const code = state === "TASK_FAILED" ? status?.exit_code : undefined;
  return <State state={state} word={code ? `failed: exit ${code}` : undefined} />;
}
