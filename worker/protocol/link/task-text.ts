/**
 * Launches whose tasks travel as the text that the master stored (`Command.launch`), so that only
 * the agent decodes them. See "Tasks as text" in README.md.
 */
import { assert } from "../../std/assert.ts";
import { ok, type Result } from "../../std/result.ts";
import { ANSWER_JSON } from "../limits.ts";
import type * as mesos from "../v1/mesos.ts";
import { type DecodeError, decodeJsonWithin } from "../wire/json.ts";
import type * as link from "./messages.ts";

/** Adds the `run_task` or `run_task_group` that the command's `launch` stands for, if any. */
export function decodeTasks(command: link.Command): Result<link.Command, DecodeError> {
  if (command.launch === undefined) return ok(command);
  const { framework, executor } = command.launch;
  const tasks: mesos.TaskInfo[] = [];
  for (const text of command.launch.tasks ?? []) {
    const decoded = decodeJsonWithin("mesos.v1.TaskInfo", text, ANSWER_JSON);
    if (!decoded.ok) return decoded;
    tasks.push(decoded.value);
  }
  const [task] = tasks;
  return executor === undefined
    ? ok({ ...command, run_task: task && { framework, task } })
    : ok({ ...command, run_task_group: { framework, executor, task_group: { tasks } } });
}

/** The command in the form that every release understands. */
export function withoutTaskText(command: link.Command): link.Command {
  if (command.launch === undefined) return command;
  const decoded = decodeTasks(command);
  assert(decoded.ok, "a stored task decodes");
  const { launch: _, ...plain } = decoded.value;
  return plain;
}
