/** The last lines of several tasks, in the order in which they were written. */
import type { TaskRecord } from "../../../protocol/records/records.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { byTime } from "../../../sdk/task-io/log-times.ts";
import { Store } from "../../client/store.ts";
import { outputFiles } from "./files.ts";
import { type Chunk, Log, type ShownLog } from "./log.ts";

export interface Source {
  readonly task: TaskRecord;
  /** Begins each of its lines. */
  readonly label: string;
}

interface Part extends Source {
  readonly log: Log;
  readonly stop: AbortController;
}

const OPENING_BYTES = 16 * 1024;
/** While the view is at the end. */
const LINES_SHOWN = 3_000;

export class MergedLog implements ShownLog {
  readonly version = new Store(0);
  readonly unfinished = [];
  readonly hasEarlier = false;
  chunks: readonly Chunk[] = [];
  arrived = 0;
  #isFollowing = true;
  readonly #parts = new Map<string, Part>();
  /** Lines that keep their object are not drawn again. */
  readonly #labeled = new WeakMap<Chunk, Chunk>();

  get isFollowing(): boolean {
    return this.#isFollowing;
  }

  set isFollowing(value: boolean) {
    this.#isFollowing = value;
    for (const { log } of this.#parts.values()) log.isFollowing = value;
  }

  get parts(): readonly Part[] {
    return [...this.#parts.values()];
  }

  /** Only the log of a single task reaches further back. */
  async readEarlier(): Promise<void> {}

  /** Starts reading the new sources, and drops those that are not listed. */
  show(sources: readonly Source[]): void {
    for (const { task, stop } of this.#parts.values())
      if (!sources.some((it) => it.task.id === task.id)) {
        stop.abort();
        this.#parts.delete(task.id);
      }
    for (const source of sources) {
      const { task } = source;
      const known = this.#parts.get(task.id)?.log;
      const log =
        known ?? new Log(outputFiles(task), { openingBytes: OPENING_BYTES, isDated: true });
      log.hasEnded = isTerminal(task.state);
      if (known) continue;
      const stop = new AbortController();
      this.#parts.set(task.id, { ...source, log, stop });
      let counted = 0;
      log.version.subscribe(() => {
        this.arrived += log.arrived - counted;
        counted = log.arrived;
        this.#merge();
      });
      void log.follow(stop.signal);
    }
  }

  #merge(): void {
    const all = this.parts
      .flatMap((part) =>
        [...part.log.chunks, ...part.log.unfinished].map((it) => this.#label(part, it)),
      )
      .sort(byTime);
    let left = this.#isFollowing ? LINES_SHOWN : Infinity;
    const cut = all.findLastIndex(({ lines }) => {
      left -= lines.length;
      return left < 0;
    });
    this.chunks = all.slice(cut + 1);
    this.version.set(this.version.get() + 1);
  }

  #label({ task, label }: Source, chunk: Chunk): Chunk {
    // The bucket's copy was made when the task ended.
    const timeMs = chunk.timeMs ?? Date.parse(task.status?.time ?? "");
    const labeled = this.#labeled.get(chunk) ?? {
      ...chunk,
      key: `${task.id} ${chunk.key}`,
      source: label,
      timeMs: timeMs || undefined,
    };
    this.#labeled.set(chunk, labeled);
    return labeled;
  }
}
