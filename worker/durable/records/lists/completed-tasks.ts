/** The archive's tasks as entries. */

import type { ClusterEvent } from "../../../protocol/records/events.ts";
import type { TaskRecord } from "../../../protocol/records/records.ts";
import { defined } from "../../../std/assert.ts";
import { Recent } from "../../../std/recent.ts";
import { eventsIn, type Pack } from "../archive/shelves.ts";
import { archivedTie } from "./list.ts";
import type { Parsed } from "./task-cache.ts";
import type { TaskEntry } from "./task-entry.ts";

/** Of an entry without the characters of its texts. */
const ENTRY_BYTES = 260;

export class CompletedTasks {
  readonly #packs: readonly Pack[];
  readonly #life: string;
  readonly #parsed: Parsed;
  readonly #lines = new Recent<Pack, readonly string[]>(4);

  constructor(packs: readonly Pack[], life: string, parsed: Parsed) {
    this.#packs = packs;
    this.#life = life;
    this.#parsed = parsed;
  }

  /** Newest first. */
  *batches(): Generator<readonly TaskEntry[] | undefined> {
    for (const pack of this.#packs.toReversed()) {
      yield (pack.sealed && this.#parsed.packs.get(pack.sealed)) ?? (yield* this.#parse(pack));
    }
  }

  record(position: number): TaskRecord | undefined {
    const pack = defined(
      this.#packs.findLast(({ first }) => first <= position),
      "an entry has its pack",
    );
    const line = this.#lines.of(pack, pack.lines)[position - pack.first];
    return line === undefined ? undefined : JSON.parse(line).task;
  }

  *#parse({ lines, first, sealed }: Pack): Generator<undefined, readonly TaskEntry[]> {
    const entries = (yield* eventsIn<"task">(lines())).map((event, at) =>
      this.#entryOf(event, first + at),
    );
    const parsed = this.#parsed;
    // Another search may have parsed it meanwhile.
    if (sealed === undefined || parsed.packs.has(sealed)) return entries;
    const bytes = entries.reduce(
      (sum, { id, name, role, user = "" }) => sum + ENTRY_BYTES + (id + name + role + user).length,
      0,
    );
    return parsed.keep(parsed.packs, sealed, entries, bytes);
  }

  #entryOf({ task, time, life }: ClusterEvent<"task">, position: number): TaskEntry {
    const { id, name, state, role, user, run, labels, launched, status } = task;
    const { reason, message, healthy } = status ?? {};
    const parsed = this.#parsed;
    return {
      id,
      name,
      state,
      role,
      user,
      author: task.author,
      run,
      // The same as its row's, so that a task keeps its place when it completes.
      tie: run !== undefined && life === this.#life ? run : archivedTie(position),
      launchedMs: launched === undefined ? 0 : Date.parse(launched),
      sinceMs: Date.parse(status?.time ?? time),
      verdict: parsed.shared({ reason, message, healthy }),
      framework: parsed.shared(task.framework),
      agent: parsed.shared(task.agent),
      resources: parsed.shared(task.resources),
      labels: labels && parsed.shared(labels),
      source: position,
    };
  }
}
