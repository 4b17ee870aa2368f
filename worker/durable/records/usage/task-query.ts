/** Answers `/series/task`. Asking about a live task is watching it. */
import { sightOf } from "../../../api/authorizer.ts";
import { seesTask } from "../../../api/rights/seen-records.ts";
import { usageErrors } from "../../../api/usage-errors.ts";
import type { TaskRow } from "../../../core/state/rows.ts";
import { taskKey } from "../../../core/state/tables.ts";
import type { TaskRecord } from "../../../protocol/records/records.ts";
import type { TaskSeries } from "../../../protocol/records/series.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { err, ok } from "../../../std/result.ts";
import { searchTasks } from "../lists/tasks.ts";
import type { QueryContext, Querying } from "../query.ts";
import { newTrack, type Track } from "./track.ts";
import { AgentText, completedTracks } from "./track-texts.ts";

export interface AskedTask {
  readonly framework: string;
  readonly task: string;
  /** Undefined: the latest that is live or has samples. */
  readonly run: number | undefined;
  readonly sinceMs: number | undefined;
}

export function* readTaskSeries(context: QueryContext, asked: AskedTask): Querying<TaskSeries> {
  const { state, principal, followers, nowMs } = context;
  const isAsked = (run: number): boolean => run === (asked.run ?? run);
  const row = state.tables.task.get(taskKey(asked.framework, asked.task));
  const task = row && isAsked(row.seq) ? row : undefined;
  const track = task
    ? trackOf(context, task)
    : completedTracks(state.cold, asked.framework, asked.task).findLast(({ run }) => isAsked(run));
  if (track === undefined) return yield* emptySeries(context, asked);
  const sees = sightOf(principal);
  if (sees && !seesTask(sees, track)) return err(usageErrors.NO_SAMPLES());
  const live = task !== undefined && !isTerminal(task.state);
  if (live) followers.samples.watch(task.agentId, nowMs);
  const { id, run, framework, agent, resources } = track;
  const points = track.points.filter(([timeMs]) => timeMs >= (asked.sinceMs ?? 0));
  return ok({
    id,
    run,
    framework,
    agent,
    resources,
    live,
    used: task?.used ?? track.used,
    time: points.map(([timeMs]) => timeMs / 1_000),
    cpus: points.map(([, cpus]) => cpus),
    mem: points.map(([, , mem]) => mem),
    gpus: track.used?.gpu_seconds === undefined ? undefined : points.map((it) => it[3] ?? 0),
  });
}

/** A short task ends before it is sampled, which is not an error. */
function* emptySeries(context: QueryContext, asked: AskedTask): Querying<TaskSeries> {
  const found = yield* searchTasks(context, {
    filter: { id: asked.task, framework: asked.framework, run: asked.run },
    sort: { by: "launched", member: "", isDescending: true },
    offset: 0,
    limit: 1,
  });
  if (!found.ok) return found;
  const [task]: readonly TaskRecord[] = JSON.parse(found.value.rows);
  if (task?.run === undefined) return err(usageErrors.NO_SAMPLES());
  const { id, run, framework, agent, resources, used } = task;
  return ok({
    id,
    run,
    framework,
    agent,
    resources,
    live: false,
    used,
    time: [],
    cpus: [],
    mem: [],
  });
}

function trackOf({ state, nowMs }: QueryContext, task: TaskRow): Track {
  const agent = state.tables.agent.get(task.agentId);
  const kept = agent && new AgentText(state.cold, agent.seq).track({ id: task.id, run: task.seq });
  return kept ?? newTrack(state, task, nowMs);
}
