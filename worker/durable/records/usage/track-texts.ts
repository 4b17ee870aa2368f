/**
 * The table `sample`. The tracks of an agent's tasks share one text, so a batch writes one row.
 * The track of a completed task moves to the bucket of its ids, which keeps the latest few.
 */
import type { ColdReader } from "../../../core/state/cold.ts";
import type { Measured } from "../../../protocol/records/series.ts";
import { textHash } from "../../../std/text-hash.ts";
import type { FollowedTurn } from "../follower.ts";
import type { Track } from "./track.ts";

/** Buckets have the numbers below this; an agent's text has this plus the seq of its row. */
const BUCKETS = 8_191;
const TRACKS_PER_BUCKET = 8;

export interface AgentHead {
  /** The `startedMs` of the master that wrote it. */
  readonly writer?: number;
  readonly measured?: Measured;
}

/** It has only the last point. */
export type TrackEnd = Pick<Track, "points" | "used">;

/** A head line, then a track on each line. Most readers need only one of them. */
export class AgentText {
  readonly #number: number;
  readonly #text: string | undefined;

  constructor(cold: ColdReader, agentSeq: number) {
    this.#number = BUCKETS + agentSeq;
    this.#text = cold.get("sample", this.#number);
  }

  head(): AgentHead {
    return JSON.parse(this.#text?.split("\n", 1)[0] ?? "{}");
  }

  tracks(): Track[] {
    return (this.#text?.split("\n").slice(1) ?? []).map((line) => JSON.parse(line));
  }

  track({ id, run }: { readonly id: string; readonly run?: number }): Track | undefined {
    const at = this.#text?.indexOf(`\n${JSON.stringify({ id, run }).slice(0, -1)},`) ?? -1;
    const line = at < 0 ? undefined : this.#text?.slice(at).split("\n", 2)[1];
    return line && JSON.parse(line);
  }

  /** The end of each track, by run. It leaves the many earlier points unparsed. */
  trackEnds(): Map<number, TrackEnd> {
    const ends = new Map<number, TrackEnd>();
    for (const line of this.#text?.split("\n").slice(1) ?? []) {
      // Quotes within strings are escaped, so no name can imitate these keys.
      const end = line.lastIndexOf(']],"clockMs":') + 1;
      const run = Number(/,"run":(\d+)/.exec(line)?.[1]);
      if (end > 0)
        ends.set(run, JSON.parse(`{"points":[${line.slice(line.lastIndexOf("[", end))}`));
    }
    return ends;
  }

  replace(head: AgentHead, tracks: readonly Track[], write: FollowedTurn["write"]): void {
    const lines = tracks.map(({ id, run, ...rest }) => JSON.stringify({ id, run, ...rest }));
    const text = lines.length === 0 ? undefined : [JSON.stringify(head), ...lines].join("\n");
    if (text !== this.#text) write("sample", this.#number, text);
  }
}

/** Oldest first. */
export function completedTracks(
  cold: ColdReader,
  frameworkId: string,
  taskId: string,
): readonly Track[] {
  return tracksIn(cold, bucketOf(frameworkId, taskId)).filter(
    ({ id, framework }) => id === taskId && framework.id === frameworkId,
  );
}

/** Call it once per turn at most: it does not see its own writes. */
export function keepTracks(
  cold: ColdReader,
  tracks: readonly Track[],
  write: FollowedTurn["write"],
): void {
  const buckets = new Map<number, readonly Track[]>();
  for (const track of tracks) {
    const number = bucketOf(track.framework.id, track.id);
    buckets.set(
      number,
      [...(buckets.get(number) ?? tracksIn(cold, number)), track].slice(-TRACKS_PER_BUCKET),
    );
  }
  for (const [number, kept] of buckets) write("sample", number, JSON.stringify(kept));
}

function tracksIn(cold: ColdReader, bucket: number): readonly Track[] {
  return JSON.parse(cold.get("sample", bucket) ?? "[]");
}

function bucketOf(frameworkId: string, taskId: string): number {
  return textHash(`${frameworkId}/${taskId}`) % BUCKETS;
}
