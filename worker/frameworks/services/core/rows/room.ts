/** What the services framework stores about room on a full cluster. */

/** A task has ended, and the master may be keeping its resources (`placing/kept.ts`). */
export interface Kept {
  /** Of the latest such task. */
  readonly endedMs: number;
  readonly agentId: string;
  readonly role: string;
  readonly untilMs: number;
  /** The target's first `hadCount` at one of these ends. No more instances get kept room. */
  readonly hadCount?: number;
  /** The most that the service can use. Absent until the service was looked at again. */
  readonly resources?: Readonly<Record<string, number>> | undefined;
}

/** Lost agents have returned, perhaps with instances that were replaced. Those leave no room. */
export interface Returned {
  readonly agentIds: readonly string[];
  readonly atMs: number;
  /** The target's `hadCount` before that. */
  readonly hadCount: number;
  /** How many instances it had then, with those that were replaced. */
  readonly launched: number;
}

/** A rollout lacks room (`instances/stalls.ts`). */
export type Stall =
  /** `isDown`: no instance has served since then. */
  | { readonly state: "WAITING"; readonly sinceMs: number; readonly isDown: boolean }
  /** The master is preempting tasks for it. */
  | { readonly state: "PREEMPTING"; readonly untilMs: number };

export interface RoomSearch {
  readonly stall?: Stall;
  /** From now on, so many old instances stop before their successors start. */
  readonly stopsFirst?: number;
  /** It could not make room by itself, so its claim reclaims. */
  readonly reclaims?: true;
  /** A loan has lasted too long, so it gets no more. */
  readonly hasOverrun?: true;
}
