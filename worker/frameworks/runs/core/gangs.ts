/**
 * How a gang's attempt ends. The first member that ends badly stops all others, and they return to
 * the queue together once the last one has ended or is unreachable.
 */

import { isAway } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { defined } from "../../../std/assert.ts";
import { neverArrived } from "../../core/launches.ts";
import { killTasks } from "./endings.ts";
import { requeued, noteFailure } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import {
  type GangEnd,
  hasFailed,
  type InstanceRow,
  isOver,
  type Launch,
  type RunRow,
  type TaskEntry,
} from "./rows.ts";
import { actionAfter, avoidsAgent } from "../../core/attempts.ts";

/** The task's agent is to blame for these, not its command. */
const LOST: ReadonlySet<mesos.TaskState> = new Set([
  "TASK_DROPPED",
  "TASK_GONE",
  "TASK_GONE_BY_OPERATOR",
  "TASK_LOST",
  "TASK_UNKNOWN",
  "TASK_UNREACHABLE",
]);

/** `after` is `before` with the update, as if it were an instance of an ordinary run. */
export function updateMember(
  turn: RunsTurn,
  { before, after }: { readonly before: InstanceRow; readonly after: InstanceRow },
  status: mesos.TaskStatus,
): void {
  const { state } = turn;
  let run = state.run(before.runId);
  const launch = launchOf(after);
  let task = taskOf(after);
  if (before.state !== "RUNNING") {
    // The agent's own update adds the exit code to an end that is already known.
    if (taskOf(before).reason !== "GANG_ENDED")
      state.instances.put({ ...after, state: before.state });
    return;
  }
  if (isAway(task.state)) {
    state.orphans.add(run.id, task.id, launch.site.agentId);
    task = { ...task, isAbandoned: true };
  }
  if (!isOver(task)) {
    state.instances.put(after);
    return;
  }
  const end = run.stop ? undefined : endOf(run, before, task);
  if (end !== undefined && overrules(end, run.gangEnd)) {
    run = state.runs.put({ ...run, gangEnd: end });
    killTasks(turn, run);
  } else if (run.gangEnd && task.state !== "TASK_FINISHED") task = collateral(task, run.gangEnd);
  const mayHaveRun = !neverArrived(state.session, launchOf(before), status);
  state.instances.put({
    ...after,
    state: memberState(run, after, task),
    launch: { ...launch, tasks: [task], mayHaveRun, askAtMs: undefined },
  });
  if (state.countsOf(run).RUNNING === 0 && !run.stop) repeatIfAllowed(turn, run);
}

/** Undefined if the other members go on. */
function endOf(run: RunRow, member: InstanceRow, task: TaskEntry): GangEnd | undefined {
  const { number } = member;
  const end = (cause: GangEnd["cause"], what: string): GangEnd => {
    const detail = task.message && !task.isAbandoned && !task.isDrained ? `: ${task.message}` : "";
    const message = `Member ${number - 1} on ${launchOf(member).site.hostname} ${what}${detail}`;
    return { cause, number, message };
  };
  if (task.state === "TASK_FINISHED") {
    if (!run.gang?.launcher) return undefined;
    return number === 1 ? end("FINISHED", "finished") : end("FAILED", "exited before member 0");
  }
  if (task.reason === "PREEMPTED") return end("PREEMPTED", "was preempted");
  if (task.isDrained) return end("DRAINED", "was stopped because its agent was drained");
  if (LOST.has(task.state) && taskOf(member).state === "TASK_STAGING")
    return end("FALSE_START", "could not be started");
  if (task.isAbandoned) return end("FAILED", "became unreachable");
  return hasFailed(task) ? end("FAILED", "failed") : end("KILLED", "was killed");
}

/** Members often fail because another one is missing, before the master reports why it is. */
function overrules({ cause }: GangEnd, known: GangEnd | undefined): boolean {
  if (known === undefined) return true;
  return known.cause === "FAILED" && (cause === "PREEMPTED" || cause === "FALSE_START");
}

function collateral(task: TaskEntry, { number, cause }: GangEnd): TaskEntry {
  if (task.reason !== undefined || task.isAbandoned || task.isDrained) return task;
  const why = `Stopped because member ${number - 1} ${cause === "FINISHED" ? "finished" : "ended"}`;
  return {
    ...task,
    reason: "GANG_ENDED",
    message: task.state === "TASK_KILLED" ? why : task.message,
  };
}

function memberState({ gangEnd }: RunRow, { number }: InstanceRow, task: TaskEntry) {
  if (gangEnd?.cause === "FINISHED") return "FINISHED";
  if (gangEnd?.number === number)
    return gangEnd.cause === "KILLED" || gangEnd.cause === "DRAINED" ? "KILLED" : "FAILED";
  if (task.state === "TASK_FINISHED") return "FINISHED";
  return gangEnd === undefined && hasFailed(task) ? "FAILED" : "KILLED";
}

function repeatIfAllowed(turn: RunsTurn, run: RunRow): void {
  const { state } = turn;
  const { gangEnd, falseStarts: losses = 0 } = run;
  if (gangEnd === undefined) return;
  const members = state.instancesOf(run);
  const culprit = defined(members[gangEnd.number - 1], "a gang has all its members");
  const mayHaveRun = members.some((member) => launchOf(member).mayHaveRun);
  const action = actionAfter("gang", gangEnd.cause, run, { ...culprit, losses, mayHaveRun });
  if (action === "END") return;
  const falseStarts = action === "RELOCATE" ? losses + 1 : undefined;
  state.runs.put({ ...run, gangEnd: undefined, falseStarts });
  const retriesUsed = (culprit.retriesUsed ?? 0) + (action === "RETRY" ? 1 : 0);
  for (const member of members) state.instances.put(requeued(state, { ...member, retriesUsed }));
  if (avoidsAgent(gangEnd.cause)) noteFailure(turn, run.id, launchOf(culprit));
  state.session.revive(run.role);
}

function launchOf({ launch }: InstanceRow): Launch {
  return defined(launch, "the members of an attempt are all launched");
}

function taskOf(member: InstanceRow): TaskEntry {
  return defined(launchOf(member).tasks[0], "a member is one task");
}
