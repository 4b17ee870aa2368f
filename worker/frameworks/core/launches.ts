/**
 * Tracks launches for the frameworks that run each piece of work once. An update may arrive twice,
 * or after the reconciliation that reported the same state.
 */

import { PREEMPTED_BY_OWNER } from "../../protocol/agents/spare.ts";
import { KNOWN } from "../../protocol/known-messages.ts";
import { commandExitCode } from "../../protocol/tasks/exit-code.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { neverRan } from "../../sdk/never-ran.ts";
import type { Site } from "../../sdk/placement/site.ts";
import { cutText } from "../../std/cut-text.ts";
import type { Session } from "./session.ts";

const MESSAGE_LENGTH = 400;

interface StoredLaunch {
  readonly frameworkId: string;
  /** Set by the first update, which is stored before it is acknowledged. */
  readonly mayHaveRun: boolean;
}

/** Whether the update shows that the launch reached no agent, so that it may be repeated. */
export function neverArrived(
  session: Session,
  launch: StoredLaunch,
  status: mesos.TaskStatus,
): boolean {
  // Under another framework id, the master does not know even the tasks that have run.
  const mayHaveRun = launch.mayHaveRun || launch.frameworkId !== session.frameworkId;
  return neverRan(status, { mayHaveRun, countsEveryDrop: false });
}

/**
 * Whether this is the agent's own update for a state that is already known. A reconciliation may
 * overtake that update, but lacks its reason and exit code.
 */
export function wasOvertaken({ state, reason }: mesos.TaskStatus, known: mesos.TaskState): boolean {
  return state === known && reason !== "REASON_RECONCILIATION";
}

/** A reconciliation does not say why a machine is gone, so a temporary one counts as taken back. */
export function withRemovalCause(status: mesos.TaskStatus, site: Site): mesos.TaskStatus {
  const isUnexplained =
    status.state === "TASK_GONE_BY_OPERATOR" && status.reason === "REASON_RECONCILIATION";
  if (!isUnexplained || site.fleetKind !== "TEMPORARY") return status;
  return { ...status, message: `Machine ${site.hostname} ${KNOWN.takenBack}, or was removed` };
}

export function storedMessage(status: mesos.TaskStatus): string | undefined {
  if (status.rimrock_preempted_by === PREEMPTED_BY_OWNER)
    return "Preempted because the tasks that own its spare CPUs kept using them";
  const { message } = status;
  return message && cutText(message, MESSAGE_LENGTH);
}

export function exitCodeOf(task: Pick<mesos.TaskStatus, "state" | "message">): number | undefined {
  return task.state === "TASK_FINISHED" ? 0 : commandExitCode(task.message ?? "");
}

/**
 * When to ask about an unreachable task. The master reports no more about one that it has
 * forgotten, which takes long, nor about one that it never had, whose agent may return any minute.
 */
export function askAgainAtMs(
  nowMs: number,
  { hasArrived }: { readonly hasArrived?: boolean },
): number {
  return nowMs + (hasArrived ? 30 * 60_000 : 60_000);
}
