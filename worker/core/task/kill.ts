import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { enqueueCommand } from "../relay/commands.ts";
import { count } from "../state/counters.ts";
import type { FrameworkRow, TaskRow } from "../state/rows.ts";
import { taskKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { reconcileTask } from "./reconcile.ts";

/**
 * KILL. An unknown task is reconciled; a call with the wrong agent id is ignored. An unreachable
 * task is reconciled too, since Mesos would no longer know it, and is killed when it returns.
 */
export function kill(turn: Turn, framework: FrameworkRow, call: scheduler.CallKill): void {
  const task = turn.state.tables.task.get(taskKey(framework.id, call.task_id.value));
  if (task === undefined) {
    count(turn, "messages_reconcile_tasks");
    reconcileTask(turn, framework, call.task_id.value, call.agent_id?.value);
    return;
  }
  if (call.agent_id !== undefined && call.agent_id.value !== task.agentId) return;
  if (task.unreachableMs !== undefined) reconcileTask(turn, framework, task.id, undefined);
  enqueueKill(turn, task, call.kill_policy);
}

/** The command waits for the agent if it is away. */
export function enqueueKill(
  turn: Turn,
  { agentId, frameworkId, id, run }: TaskRow,
  policy: mesos.KillPolicy | undefined,
  why?: { readonly isPreemption: true },
): void {
  const agent = turn.state.tables.agent.get(agentId);
  if (agent === undefined) return;
  enqueueCommand(turn, agent, {
    type: "KILL_TASK",
    frameworkId,
    taskId: id,
    run,
    gracePeriodNs: policy?.grace_period?.nanoseconds.toString(),
    ...why,
  });
}
