/**
 * How a gang's attempt ends. The first member that ends badly stops all others, and they return to
 * the queue together once the last one has ended or is unreachable. A running member that
 * becomes unreachable ends nothing until `unreachable.ts` gives it up.
 */

import { KNOWN } from "../../../protocol/known-messages.ts";
import { RETURN_WINDOW_MS } from "../../../protocol/runs/batch.ts";
import { isAway } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { defined } from "../../../std/assert.ts";
import { actionAfter, avoidsAgent } from "../../core/attempts.ts";
import { neverArrived } from "../../core/launches.ts";
import { killTasks } from "./endings.ts";
import { extendWait, noteFailure, repeated } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import { isStopping } from "./outlook.ts";
import {
  causeOfTask,
  type GangEnd,
  hasFailed,
  type InstanceRow,
  isOver,
  type Launch,
  type RunRow,
  type TaskEntry,
} from "./rows.ts";

/** The task's agent is to blame for these, not its command. */
const LOST: ReadonlySet<mesos.TaskState> = new Set([
  "TASK_DROPPED",
  "TASK_GONE",
  "TASK_GONE_BY_OPERATOR",
  "TASK_LOST",
  "TASK_UNKNOWN",
  "TASK_UNREACHABLE",
]);

interface MemberChange {
  readonly before: InstanceRow;
  /** With the update, as if it were an instance of an ordinary run. */
  readonly after: InstanceRow;
}

export function updateMember(turn: RunsTurn, change: MemberChange, status: mesos.TaskStatus): void {
  const { state, nowMs } = turn;
  const { before, after } = change;
  const run = state.run(before.runId);
  const task = taskOf(after);
  if (before.state !== "RUNNING") {
    // The agent's own update adds the exit code to an end that is already known.
    if (after !== before && taskOf(before).reason !== "GANG_ENDED")
      state.instances.put({ ...before, launch: { ...launchOf(before), tasks: [task] } });
    return;
  }
  const isWorthWaiting = !isStopping(run, before) && taskOf(before).state !== "TASK_STAGING";
  if (isOver(task) || (isAway(task.state) && !isWorthWaiting)) {
    const neverRan =
      neverArrived(state.session, launchOf(before), status) || causeOfTask(task) === "NOT_STARTED";
    endMember(turn, change, { mayHaveRun: !neverRan });
  } else if (after !== before) state.instances.put(after);
  if (!launchOf(before).absence || launchOf(after).absence) return;
  for (const member of state.indexed(state.absent, run)) {
    // Not once for each of the members that return together.
    if ((launchOf(member).absence?.extendedToMs ?? 0) <= nowMs)
      extendWait(state, member, nowMs + RETURN_WINDOW_MS);
  }
}

/** The member's task has ended, or is given up. */
export function endMember(
  turn: RunsTurn,
  { before, after }: MemberChange,
  { mayHaveRun }: Pick<Launch, "mayHaveRun">,
): void {
  const { state, nowMs } = turn;
  let run = state.run(before.runId);
  const launch = launchOf(after);
  let task = taskOf(after);
  if (isAway(task.state)) {
    state.orphans.add(run, task.id, launch.site.agentId);
    task = { ...task, isAbandoned: true, endedMs: nowMs };
  }
  const end = run.stop ? undefined : endOf(run, before, task);
  if (end !== undefined && overrules(end, run.gangEnd)) {
    run = state.runs.put({ ...run, gangEnd: end });
    killTasks(turn, run);
  } else if (run.gangEnd && task.state !== "TASK_FINISHED") task = collateral(task, run.gangEnd);
  state.instances.put({
    ...after,
    state: memberState(run, after, task),
    launch: { ...launch, tasks: [task], mayHaveRun, askAtMs: undefined, absence: undefined },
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
  const cause = causeOfTask(task);
  if (cause === "PREEMPTED") return end(cause, "was preempted");
  if (cause === "REQUEUED") return end(cause, "was requeued");
  if (cause === "DRAINED") return end(cause, `was ${task.message?.toLowerCase()}`);
  if (cause === "TAKEN_BACK") return end(cause, "lost its machine");
  if (cause === "NOT_STARTED") return end(cause, "could not be started");
  if (LOST.has(task.state) && taskOf(member).state === "TASK_STAGING")
    return end("FALSE_START", "could not be started");
  if (task.isAbandoned) return end("UNREACHABLE", "became unreachable");
  return end(cause, cause === "KILLED" ? "was killed" : "failed");
}

/** Members often fail because another one is missing, before the master reports why it is. */
function overrules({ cause }: GangEnd, known: GangEnd | undefined): boolean {
  if (known === undefined) return true;
  return (
    known.cause === "FAILED" && !["FINISHED", "FAILED", "TIME_LIMIT", "KILLED"].includes(cause)
  );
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
  const { gangEnd } = run;
  if (gangEnd === undefined) return;
  const members = state.instancesOf(run);
  const culprit = defined(members[gangEnd.number - 1], "a gang has all its members");
  const mayHaveRun = members.some((member) => launchOf(member).mayHaveRun);
  const action = actionAfter("gang", gangEnd.cause, run, { ...culprit, mayHaveRun });
  if (action === "END") return;
  state.runs.put({ ...run, gangEnd: undefined });
  for (const member of members) state.instances.put(repeated(turn, member, action, gangEnd.cause));
  // All members fail if one has no tunnel, and the first of them need not be that one.
  const cutOff = members.find((it) =>
    gangEnd.message.includes(`(${launchOf(it).site.hostname}${KNOWN.noWireGuard}`),
  );
  if (avoidsAgent(gangEnd.cause)) noteFailure(turn, run.id, launchOf(cutOff ?? culprit));
  state.session.revive(run.role);
}

function launchOf({ launch }: InstanceRow): Launch {
  return defined(launch, "the members of an attempt are all launched");
}

function taskOf(member: InstanceRow): TaskEntry {
  return defined(launchOf(member).tasks[0], "a member is one task");
}
