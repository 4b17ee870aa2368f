/** Signals other than those of a kill: a task's warning, and those that its framework asks for. */

import type * as link from "../../worker/protocol/link/messages.ts";
import { SIGNAL_MESSAGE, taskSignalOf } from "../../worker/protocol/tasks/signals.ts";
import { decodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { milliseconds, taskInfo } from "./facts.ts";
import type { RunRow } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";

/** When a running task is to be warned of its time limit. */
export function warningMsOf(state: AgentState, run: RunRow): number | undefined {
  if (run.stage.state !== "RUNNING" || run.stage.isWarned) return undefined;
  const { max_completion_time, rimrock_terms: terms } = taskInfo(state, run);
  const limitMs = milliseconds(max_completion_time);
  if (limitMs === undefined || terms?.warning_signal === undefined) return undefined;
  const afterMs = limitMs - (terms.warning_seconds ?? 0) * 1_000;
  // A signal at the very start would kill the program before it has set its handler.
  return run.stage.startedMs + (afterMs > 0 ? afterMs : limitMs / 2);
}

/** False if the task has no warning signal. */
export function sendWarning(state: AgentState, context: StepContext, run: RunRow): boolean {
  return sendSignal(context, run, taskInfo(state, run).rimrock_terms?.warning_signal ?? "");
}

/** False if the message is not a signal for a running task. */
export function signalTask(
  state: AgentState,
  context: StepContext,
  { framework_id, data }: link.CommandFrameworkMessage,
): boolean {
  const text = decodeUtf8(data) ?? "";
  if (!text.startsWith(SIGNAL_MESSAGE)) return false;
  const [name = "", taskId] = text.slice(SIGNAL_MESSAGE.length).split(/ (.*)/s);
  const run = [...state.run.values()].find(
    (it) =>
      it.frameworkId === framework_id.value && it.taskId === taskId && it.stage.state === "RUNNING",
  );
  return run !== undefined && sendSignal(context, run, name);
}

function sendSignal({ effects }: StepContext, { containerId }: RunRow, name: string): boolean {
  const signal = taskSignalOf(name);
  if (signal) effects.push({ type: "SIGNAL_TASK", containerId, signal: `SIG${signal}` });
  return signal !== undefined;
}
