/** Tells a built-in framework whether authors may still run their commands in a task. */

import { isAuthorized } from "../../api/authorizer.ts";
import type { Author } from "../../api/identity.ts";
import { type ExecRight, encodeExecRights } from "../../protocol/access/exec-rights.ts";
import type { AgentId } from "../../protocol/ids.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { defined } from "../../std/assert.ts";
import { authorInRole } from "../facts/authors.ts";
import type { FrameworkRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { sendEvent, type Turn } from "../state/turn.ts";

/** The answer has no agent id, so no executor can forge it. An unknown task gets none. */
export function answerExecRights(
  turn: Turn,
  framework: FrameworkRow,
  { agent_id, executor_id }: scheduler.CallMessage,
  asked: readonly ExecRight[],
): void {
  const { state, authors = [] } = turn;
  const task = state.index
    .tasksOfAgent(agent_id.value as AgentId)
    .find(({ id, frameworkId }) => frameworkId === framework.id && id === executor_id.value);
  if (task === undefined) return;
  const answers = asked.map((right, at) => ({
    ...right,
    denial: denialOf(state, defined(authors[at], "a command has its author"), right.role, task),
  }));
  const message = { agent_id: { value: "" }, executor_id, data: encodeExecRights(answers) };
  sendEvent(turn, framework, { type: "MESSAGE", message });
}

function denialOf(
  state: MasterState,
  author: Author,
  role: string,
  { author: owner, user = "", role: taskRole }: TaskRow,
): string | undefined {
  const caller = authorInRole(state, author, role);
  if (!caller.ok) return caller.error;
  // A tenant reaches only the services in its own roles.
  const inSource =
    caller.value.kind === "framework" ? authorInRole(state, author, taskRole) : caller;
  if (!inSource.ok) return inSource.error;
  if (isAuthorized(caller.value, { type: "LAUNCH_NESTED_CONTAINER_SESSION", owner, user }))
    return undefined;
  return "This definition's author may no longer run commands in that service; save it again with credentials that have the same permission as 'rimrock exec'";
}
