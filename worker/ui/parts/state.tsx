/** A state as a mark and a word. */

import { type Mark, stateMark, stateWord } from "../../sdk/views/states.ts";
import { type TaskCondition, taskState, taskWord } from "../../sdk/views/task.ts";

export function State({
  state,
  word = stateWord(state),
  mark = stateMark(state),
}: {
  readonly state: string;
  readonly word?: string;
  readonly mark?: Mark;
}) {
  return <span class={`mark ${mark}`}>{word}</span>;
}

export function TaskState({ task }: { readonly task: TaskCondition }) {
  return <State state={taskState(task)} word={taskWord(task)} />;
}
