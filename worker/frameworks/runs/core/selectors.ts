/** Runs as a caller may see them. */

import type { Identity } from "../../../api/identity.ts";
import { QUOTED_LENGTH } from "../../../protocol/limits.ts";
import type { ListedRun, Run, RunFilter, RunPage, RunState } from "../../../protocol/runs.ts";
import { cutText } from "../../../std/cut-text.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { exitCodeOf } from "../../core/launches.ts";
import { mayChange, maySee } from "../../core/rights.ts";
import { withoutContents } from "../launch.ts";
import type { RunRefusal } from "./kinds.ts";
import { hasFailed, type RunRow } from "./rows.ts";
import type { State } from "./state.ts";

const PAGE_LENGTH = 100;

export function findRun(state: State, caller: Identity, id: string): Result<RunRow, RunRefusal> {
  const run = state.runs.get(id);
  if (run !== undefined && maySee(caller, run)) return ok(run);
  const missing = `There is no detached run '${cutText(id, QUOTED_LENGTH)}'.`;
  return err({ status: 404, message: `${missing} List them with: rimrock runs list --all` });
}

export function listRuns(state: State, caller: Identity, filter: RunFilter): RunPage {
  const { limit = PAGE_LENGTH, cursor = Infinity } = filter;
  const matching = state.runs.rows().filter((run) => {
    if (filter.run !== undefined && filter.run !== run.id && filter.run !== run.name) return false;
    if (!maySee(caller, run)) return false;
    if (filter.state === "live") return run.endedMs === undefined;
    return filter.state === undefined || filter.state === stateOf(state, run);
  });
  const older = matching.filter(({ seq }) => seq < Number(cursor));
  const page = older.slice(-limit);
  return {
    runs: page.map((run) => listedRun(state, run)).reverse(),
    count: matching.length,
    next: older.length > limit ? String(page[0]?.seq) : undefined,
  };
}

export function listedRun(state: State, run: RunRow): ListedRun {
  const { id, name, role, owner, instances, createdMs, deadlineMs, endedMs } = run;
  const time = (ms: number) => new Date(ms).toISOString();
  return {
    id,
    name,
    state: stateOf(state, run),
    role,
    owner,
    instances,
    counts: { ...state.countsOf(run) },
    created: time(createdMs),
    deadline: deadlineMs === undefined ? undefined : time(deadlineMs),
    ended: endedMs === undefined ? undefined : time(endedMs),
    message: run.stop?.message ?? firstFailure(state, run),
  };
}

export function shownRun(state: State, caller: Identity, run: RunRow): Run {
  const launches = state.instancesOf(run).flatMap(({ launch }) => launch ?? []);
  return {
    ...listedRun(state, run),
    frameworkId: launches.at(-1)?.frameworkId,
    tasks: launches.flatMap(({ site, tasks }) =>
      tasks.map(({ isAbandoned: _, ...task }) => ({
        ...task,
        agent: { id: site.agentId, hostname: site.hostname },
        exitCode: exitCodeOf(task),
      })),
    ),
    definition: mayChange(caller, run) ? withoutContents(state.definitionOf(run)) : undefined,
  };
}

function stateOf(state: State, run: RunRow): RunState {
  if (run.stop) return run.endedMs === undefined ? "KILLING" : run.stop.state;
  const counts = state.countsOf(run);
  const states = ["WAITING", "RUNNING", "FAILED", "KILLED"] as const;
  return states.find((each) => counts[each] > 0) ?? "FINISHED";
}

function firstFailure(state: State, run: RunRow): string | undefined {
  const { FAILED, KILLED } = state.countsOf(run);
  if (FAILED + KILLED === 0) return undefined;
  const tasks = state.instancesOf(run).flatMap(({ launch }) => launch?.tasks ?? []);
  const task = tasks.find(hasFailed) ?? tasks.find((each) => each.state === "TASK_KILLED");
  return task?.message ?? task?.state;
}
