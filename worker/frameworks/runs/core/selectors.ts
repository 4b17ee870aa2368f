/** Runs as a caller may see them. */

import type { Identity } from "../../../api/identity.ts";
import { QUOTED_LENGTH } from "../../../protocol/limits.ts";
import { decidingTasks } from "../../../protocol/runs/run-text.ts";
import type {
  InstanceFilter,
  InstancePage,
  LaunchedTask,
  ListedRun,
  Run,
  RunFilter,
  RunInstance,
  RunPage,
  RunState,
} from "../../../protocol/runs/runs.ts";
import { reachableHostOf } from "../../../sdk/placement/site.ts";
import { cutText } from "../../../std/cut-text.ts";
import { least } from "../../../std/least.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { exitCodeOf } from "../../core/launches.ts";
import { mayChange, maySee } from "../../core/rights.ts";
import { withoutContents } from "../launch.ts";
import type { RunRefusal } from "./kinds.ts";
import { instancesIn } from "./listing.ts";
import { unreachableOf, whyHeld } from "./outlook.ts";
import { hasFailed, type Instance, type Launch, type RunRow, tasksPerInstance } from "./rows.ts";
import type { State } from "./state.ts";

const PAGE_LENGTH = 100;
/** A run with more instances shows a page of them. */
const SHOWN_WHOLE_MAX = 1_000;
/** In a page of instances. */
const PAGE_TASKS_MAX = 2_000;
/** From disk, for the message of an array. */
const FAILURES_READ = 3;
/** The instances whose earlier attempts a run shows. */
const REPEATED_SHOWN = 20;

export function findRun(state: State, caller: Identity, id: string): Result<RunRow, RunRefusal> {
  const run = state.find(id);
  if (run !== undefined && maySee(caller, run)) return ok(run);
  const array = arrayWithNumber(state, id);
  if (array !== undefined && maySee(caller, array)) {
    const message = `${Number(id)} is one task of the array ${array.number}, but only a whole run is supported here.`;
    return err({ status: 404, message });
  }
  const missing = `There is no detached run '${cutText(id, QUOTED_LENGTH)}'.`;
  return err({ status: 404, message: `${missing} List them with: rimrock runs list --all` });
}

export function arrayWithNumber(state: State, number: string): RunRow | undefined {
  return state.runs.rows().find((it) => it.lastNumber && hasTaken(it, Number(number)));
}

function hasTaken({ number: first = Infinity, lastNumber = first }: RunRow, number: number) {
  return first <= number && number <= lastNumber;
}

export function listRuns(state: State, caller: Identity, filter: RunFilter): RunPage {
  const { limit = PAGE_LENGTH, cursor = Infinity } = filter;
  const matching = state.runs.rows().filter((run) => {
    if (filter.run !== undefined && filter.run !== run.id && filter.run !== run.name) return false;
    if (filter.number !== undefined && !hasTaken(run, filter.number)) return false;
    if (!maySee(caller, run)) return false;
    if (filter.state === "stuck")
      return (whyHeld(state, run) ?? unreachableOf(state, run)?.command) !== undefined;
    if (filter.state === "live") return run.endedMs === undefined;
    return filter.state === undefined || filter.state === stateOf(state, run);
  });
  const older = matching.filter(({ seq }) => seq < Number(cursor));
  const page = older.slice(-limit);
  return {
    runs: page.map((run) => listedRun(state, run)).reverse(),
    count: matching.length,
    next: older.length > limit ? String(page[0]?.seq) : undefined,
    awaitsSpare: filter.state === "stuck" ? awaitingSpare(state, caller) : undefined,
  };
}

/** Such work makes no claim, from which `status` could learn that it waits. */
function awaitingSpare(state: State, caller: Identity): RunPage["awaitsSpare"] {
  const [oldest] = [...state.spareRuns]
    .map((id) => state.run(id))
    .filter((run) => maySee(caller, run) && state.countsOf(run).RUNNING === 0)
    .sort((a, b) => a.seq - b.seq);
  return oldest && { id: oldest.id, created: new Date(oldest.createdMs).toISOString() };
}

export function listedRun(state: State, run: RunRow): ListedRun {
  const { id, name, role, owner, instances, createdMs, deadlineMs, endedMs } = run;
  const isLive = !run.stop && endedMs === undefined;
  const dependencies = [...(run.after ?? []), ...((state.blocked.has(id) && run.afterEach) || [])];
  const isWaiting = isLive && dependencies.length > 0;
  return {
    id,
    number: run.number,
    lastNumber: run.lastNumber,
    name,
    state: stateOf(state, run),
    role,
    owner,
    user: run.user,
    labels: run.labels,
    timeLimitSeconds: run.timeLimitSeconds,
    after: isWaiting ? [...new Set(dependencies.map((it) => it.run))] : undefined,
    dependencies: isWaiting ? dependencies : undefined,
    hold: (isLive && run.hold) || undefined,
    startAt: isLive ? timeOf(run.startAtMs) : undefined,
    instances,
    counts: { ...state.countsOf(run) },
    created: new Date(createdMs).toISOString(),
    started: timeOf(startedMsOf(state, run)),
    deadline: timeOf(deadlineMs),
    ended: timeOf(endedMs),
    message: run.stop?.message ?? firstFailure(state, run),
    priority: run.priority || undefined,
    gang: run.gang,
    held: whyHeld(state, run),
    unreachable: unreachableOf(state, run),
    hasFleets: (state.session.hasFleets && state.countsOf(run).WAITING > 0) || undefined,
  };
}

export function shownRun(state: State, caller: Identity, run: RunRow): Run {
  const instances = shownInstances(state, run);
  const repeated = [...state.instancesOf(run).filter((it) => it.state === "WAITING"), ...instances]
    .filter(({ earlierLaunches }) => earlierLaunches)
    .slice(0, REPEATED_SHOWN);
  return {
    ...listedRun(state, run),
    frameworkId: frameworkIdOf(state, instances),
    tasks: instances.flatMap(({ number, launch }) => (launch ? tasksOf(number, launch) : [])),
    earlierTasks:
      repeated.length > 0 ? repeated.flatMap((it) => earlierTasksOf(state, it)) : undefined,
    hasParameters: run.parameterBytes === undefined ? undefined : true,
    definition: mayChange(caller, run) ? withoutContents(state.definitionOf(run)) : undefined,
  };
}

export function earlierTasksOf(state: State, instance: Instance): readonly LaunchedTask[] {
  return state.archive.attemptsOf(instance).flatMap((launch) => tasksOf(instance.number, launch));
}

function shownInstances(state: State, run: RunRow): readonly Instance[] {
  if (run.instances <= SHOWN_WHOLE_MAX) {
    const all = instancesIn(state, run, { limit: SHOWN_WHOLE_MAX });
    return all.filter((instance) => instance.state !== "WAITING");
  }
  const shown: Instance[] = [];
  for (const wanted of ["unsuccessful", "RUNNING", "FINISHED"] as const)
    shown.push(...instancesIn(state, run, { state: wanted, limit: PAGE_LENGTH - shown.length }));
  return shown;
}

export function listInstances(
  state: State,
  caller: Identity,
  run: RunRow,
  filter: InstanceFilter,
): InstancePage {
  const most = Math.floor(PAGE_TASKS_MAX / tasksPerInstance(run));
  const limit = Math.min(filter.limit ?? PAGE_LENGTH, most);
  const after = Math.min(Number(filter.cursor ?? 0), run.instances);
  const found = instancesIn(state, run, { state: filter.state, after, limit: limit + 1 });
  const showsParameters = run.parameterBytes !== undefined && mayChange(caller, run);
  const parameterOf = state.archive.parametersOf(run.id);
  const instances: RunInstance[] = [];
  let taskCount = 0;
  for (const instance of found.slice(0, limit)) {
    if (taskCount >= PAGE_TASKS_MAX) break;
    const { number, launch } = instance;
    const attempts = [...state.archive.attemptsOf(instance), ...(launch ? [launch] : [])];
    const tasks = attempts.map((attempt) => tasksOf(number, attempt));
    taskCount += tasks.flat().length;
    instances.push({
      number,
      state: instance.state,
      after: instance.state === "WAITING" ? instance.awaited : undefined,
      parameter: showsParameters ? parameterOf(number) : undefined,
      tasks: (launch && instance.state !== "WAITING" && tasks.pop()) || [],
      earlierTasks: tasks.flat(),
    });
  }
  return {
    instances,
    started: highestStarted(state, run),
    frameworkId: frameworkIdOf(state, found),
    next: found.length > instances.length ? String(instances.at(-1)?.number) : undefined,
  };
}

function frameworkIdOf(state: State, instances: readonly Instance[]): string | undefined {
  const last = instances.findLast(({ launch, earlierLaunches }) => launch ?? earlierLaunches);
  return last && (last.launch ?? state.archive.attemptsOf(last).at(-1))?.frameworkId;
}

function tasksOf(instance: number, { site, tasks }: Launch): readonly LaunchedTask[] {
  const host = reachableHostOf(site);
  return tasks.map(({ isAbandoned: _, isDrained: __, startedMs, endedMs, ...task }) => ({
    ...task,
    instance,
    agent: { id: site.agentId, hostname: site.hostname },
    ...(host !== site.hostname && { host }),
    exitCode: exitCodeOf(task),
    started: timeOf(startedMs),
    ended: timeOf(endedMs),
  }));
}

/** A retry also launches the instances that were killed before their start. */
function highestStarted(state: State, { id, instances }: RunRow): number {
  const { started = instances, skipped = [], repeating } = state.arrays.get(id) ?? {};
  return repeating ? Math.max(started, ...skipped) : started;
}

function timeOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}

function startedMsOf(state: State, run: RunRow): number | undefined {
  const starts = state.instancesOf(run).map(({ launch }) => launch?.tasks[0]?.startedMs);
  return least([state.arrays.get(run.id)?.startedMs, ...starts]);
}

export function stateOf(state: State, run: RunRow): RunState {
  if (run.stop) return run.endedMs === undefined ? "KILLING" : run.stop.state;
  const counts = state.countsOf(run);
  const states = ["WAITING", "RUNNING", "FAILED", "KILLED"] as const;
  return states.find((each) => counts[each] > 0) ?? "FINISHED";
}

function firstFailure(state: State, run: RunRow): string | undefined {
  const { FAILED, KILLED } = state.countsOf(run);
  if (FAILED + KILLED === 0) return undefined;
  if (run.gangEnd) return run.gangEnd.message;
  const limit = state.arrays.has(run.id) ? FAILURES_READ : run.instances;
  const instances = instancesIn(state, run, { state: "unsuccessful", limit });
  const tasks = instances.flatMap(({ launch }) => decidingTasks(launch?.tasks ?? []));
  const task =
    tasks.find(hasFailed) ?? tasks.find((each) => each.state === "TASK_KILLED" || each.isAbandoned);
  return task?.message ?? task?.state ?? instances.find((it) => it.unmet)?.unmet;
}
