/**
 * History without a database: copies the events that are history from the log to shelves.
 *
 * 1. Each such event is either on a shelf or in the log after `through`, and readers get both. So
 *    the archive writes only once a batch of events has gathered, and a crash loses nothing.
 * 2. Packs and head are written in one transaction, so no event is shelved twice.
 * 3. It asks for turns only while it has a backlog.
 */

import type { ColdReader } from "../../../core/state/cold.ts";
import { clusterId } from "../../../core/state/state.ts";
import { LOG_BOUNDS, type LogLine } from "../../store/event-log.ts";
import type { FollowedTurn, Follower, FollowerContext } from "../follower.ts";
import { filledRings, type Inheritance, inheritedEvents } from "./inheritance.ts";
import {
  type Catalog,
  type Pack,
  packFacts,
  packOf,
  type ShelfName,
  type Shelving,
  shelfOf,
  shelve,
} from "./shelves.ts";

/** The text with the number 0. */
interface Head extends Catalog {
  /** The last event that the archive has dealt with. */
  through: number;
  inheritance?: Inheritance;
}

/** Events of any type that gather before a turn shelves them. */
const BATCH_EVENTS = 400;
/** A turn reads no more of the log than either limit. */
const PORTION_EVENTS = 2_000;
const PORTION_LENGTH = 1_000_000;
/** Events without history that may pass before the head is saved; a restart reads them again. */
const UNSAVED_EVENTS = 5_000;
const BACKLOG_PAUSE_MS = 10;
/** As many as end a reader's slice. */
const YIELDS_PER_TURN = 128;

export class Archive implements Follower {
  readonly #context: FollowerContext;
  readonly #cold: ColdReader;
  readonly #head: Head;
  readonly #batchEvents: number;
  #savedThrough: number;
  #inheriting: Generator<readonly string[], void> | undefined;
  #lastTurnMs = 0;

  constructor(context: FollowerContext) {
    const { store, logBounds = LOG_BOUNDS } = context.ports;
    const text = store.cold.get("archive", 0);
    this.#context = context;
    this.#cold = store.cold;
    this.#head = text === undefined ? { through: 0, lastPack: 0, packs: {} } : JSON.parse(text);
    this.#savedThrough = this.#head.through;
    this.#batchEvents = Math.min(BATCH_EVENTS, logBounds.events / 2);
  }

  follow({ stamped: { input, nowMs }, write }: FollowedTurn): void {
    const { log } = this.#context;
    const head = this.#head;
    const shelving = { catalog: head, cold: this.#cold, write };
    this.#lastTurnMs = nowMs;
    if (input.type === "RESTARTED") this.#noteInheritance(shelving, nowMs);
    const { inheritance, through } = head;
    if (inheritance === undefined) {
      if (log.last - through >= this.#batchEvents) this.#copy(shelving, log.last);
    } else if (through < inheritance.after) this.#copy(shelving, inheritance.after);
    else this.#inherit(shelving, inheritance);
  }

  dueMs(): number | undefined {
    return this.#hasBacklog() ? this.#lastTurnMs + BACKLOG_PAUSE_MS : undefined;
  }

  neededFrom(): number {
    return this.#head.through + 1;
  }

  /** The packs of these shelves as they are now. Yields only while it works off a backlog. */
  *read(names: readonly ShelfName[]): Generator<undefined, readonly Pack[]> {
    const { log, takeTurn } = this.#context;
    while (this.#hasBacklog()) {
      takeTurn();
      for (let count = 0; count < YIELDS_PER_TURN; count++) yield;
    }
    const waiting = byShelf(log.after(this.#head.through, log.last));
    return names.flatMap((name) => {
      const packs = this.#packsOf(name);
      const lines = waiting.get(name);
      return lines ? [...packs, { ...packFacts(packs.at(-1), lines), lines: () => lines }] : packs;
    });
  }

  #hasBacklog(): boolean {
    const { through, inheritance } = this.#head;
    return inheritance !== undefined || this.#context.log.last - through > PORTION_EVENTS;
  }

  #packsOf(name: ShelfName): readonly Pack[] {
    return (this.#head.packs[name] ?? []).map((stored) => packOf(this.#cold, stored));
  }

  #copy(shelving: Shelving, upTo: number): void {
    const head = this.#head;
    const portion: LogLine[] = [];
    let length = 0;
    for (const line of this.#context.log.after(head.through, upTo)) {
      length += line.text.length;
      if (portion.push(line) >= PORTION_EVENTS || length >= PORTION_LENGTH) break;
    }
    head.through = portion.at(-1)?.number ?? upTo;
    const found = byShelf(portion);
    for (const [name, lines] of found) shelve(shelving, name, lines);
    if (found.size > 0 || head.through - this.#savedThrough >= UNSAVED_EVENTS) this.#save(shelving);
  }

  /** An upgrade, an import and a restore each begin a life that the log does not know yet. */
  #noteInheritance(shelving: Shelving, nowMs: number): void {
    const { state, log } = this.#context;
    if (log.last > 0 && clusterId(state).startsWith(log.cursor.life)) return;
    const rings = filledRings(state, this.#cold);
    if (rings.length === 0 && this.#head.inheritance === undefined) return;
    this.#head.inheritance = { rings, after: log.last, atMs: nowMs };
    this.#save(shelving);
  }

  #inherit(shelving: Shelving, inheritance: Inheritance): void {
    const { state } = this.#context;
    this.#inheriting ??= inheritedEvents(inheritance, {
      state,
      cold: this.#cold,
      packs: this.#packsOf("tasks"),
    });
    const step = this.#inheriting.next();
    if (step.done) this.#head.inheritance = undefined;
    else if (step.value.length === 0) return;
    else shelve(shelving, "tasks", step.value);
    this.#save(shelving);
  }

  #save({ write }: Shelving): void {
    this.#savedThrough = this.#head.through;
    write("archive", 0, JSON.stringify(this.#head));
  }
}

function byShelf(lines: Iterable<LogLine>): ReadonlyMap<ShelfName, readonly string[]> {
  const found = new Map<ShelfName, string[]>();
  for (const line of lines) {
    const name = shelfOf(line);
    if (name === undefined) continue;
    const texts = found.get(name) ?? [];
    texts.push(line.text);
    found.set(name, texts);
  }
  return found;
}
