/** The samples of one run of a task. Older points merge, so any lifetime fits a bounded size. */
import { frameworkRef } from "../../../core/records/framework.ts";
import { amountsIn } from "../../../core/records/values.ts";
import type { TaskRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type * as link from "../../../protocol/link/messages.ts";
import {
  measuredAmount,
  SAMPLE_BATCH_MS,
  SAMPLE_MS,
  taskUseOf,
} from "../../../protocol/link/usage.ts";
import type { TaskRecord, TaskUse } from "../../../protocol/records/records.ts";
import { defined } from "../../../std/assert.ts";
import { DAY_MS } from "../../../std/periods.ts";

/** `gpus` has one entry at most. */
export type TrackPoint = readonly [timeMs: number, cpus: number, mem: number, ...gpus: number[]];

export interface Track
  extends Pick<TaskRecord, "id" | "role" | "framework" | "agent" | "user" | "resources"> {
  readonly run: number;
  /** Where the first point's interval begins. */
  readonly beganMs: number;
  readonly points: TrackPoint[];
  /** The agent's clock at the latest sample. Samples up to then are repeats. */
  clockMs: number;
  used?: TaskUse;
  /** At the latest sample. */
  idleGpus?: number;
}

export function newTrack({ tables }: MasterState, task: TaskRow, nowMs: number): Track {
  const { id, seq: run, role, user, agentId } = task;
  return {
    id,
    run,
    role,
    user,
    framework: frameworkRef(
      defined(tables.framework.get(task.frameworkId), "a task has its framework"),
    ),
    agent: { id: agentId, hostname: tables.agent.get(agentId)?.hostname },
    resources: amountsIn(task.resources),
    beganMs: task.launchedMs ?? nowMs - SAMPLE_BATCH_MS - SAMPLE_MS,
    points: [],
    clockMs: 0,
  };
}

export function trackEndMs({ points, beganMs }: Track): number {
  return points.at(-1)?.[0] ?? beganMs;
}

/**
 * Returns the new point, or undefined for a repeat. `sentMs` is the agent's clock at `nowMs`; only
 * the sample's age counts, so that clock may be wrong.
 */
export function addSample(
  track: Track,
  sample: link.UsageSample,
  { sentMs, nowMs }: { sentMs: number; nowMs: number },
): TrackPoint | undefined {
  // The clock was set back. A batch that is merely late is not that much older.
  if (sentMs < track.clockMs - 600_000) track.clockMs = 0;
  const ageMs = sentMs - sample.clock_ms;
  if (!(sample.clock_ms > track.clockMs && ageMs >= 0 && ageMs < DAY_MS)) return undefined;
  const timeMs = Math.max(Math.floor(nowMs - ageMs), trackEndMs(track) + 1);
  const gpus = sample.gpus === undefined ? [] : [measuredAmount(sample.gpus)];
  const point = [timeMs, measuredAmount(sample.cpus), measuredAmount(sample.mem), ...gpus] as const;
  track.points.push(point);
  track.clockMs = sample.clock_ms;
  track.used = taskUseOf(sample.used);
  track.idleGpus = Math.min(sample.idle_gpus ?? 0, track.resources.gpus ?? 0) || undefined;
  return point;
}

/** Merges the neighbours that are shortest for their age, which keeps means. The latest stays. */
export function thin(track: Track, most: number): void {
  const { points } = track;
  const timeAt = (at: number): number => points[at]?.[0] ?? track.beganMs;
  const endMs = trackEndMs(track);
  const loss = (at: number): number =>
    (timeAt(at + 1) - timeAt(at - 1)) / Math.sqrt(endMs - timeAt(at));
  while (points.length > most) {
    let best = 0;
    for (let at = 1; at < points.length - 2; at++) if (loss(at) < loss(best)) best = at;
    const share = (timeAt(best) - timeAt(best - 1)) / (timeAt(best + 1) - timeAt(best - 1));
    const mean = (column: 1 | 2 | 3): number =>
      measuredAmount(
        (points[best]?.[column] ?? 0) * share + (points[best + 1]?.[column] ?? 0) * (1 - share),
      );
    const gpus = points[best + 1]?.[3] === undefined ? [] : [mean(3)];
    points.splice(best, 2, [timeAt(best + 1), mean(1), mean(2), ...gpus]);
  }
}
