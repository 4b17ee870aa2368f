/** Enters events, offers and measurements into the book of their agent. */

import { holdersIn, holdsResources } from "../../../core/facts/task.ts";
import type { TurnView } from "../../../core/records/turn-view.ts";
import type { OfferRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type { EventBody } from "../../../protocol/records/events.ts";
import { least } from "../../../std/least.ts";
import { AGENTS_PER_BOOK, Book, type Measurement } from "./book.ts";
import type { Stranding } from "./stranded.ts";
import { allocatedRates, allocatedRatesOf, offeredRates } from "./tally.ts";

/** Agents' books have the numbers below this one, which is for offers without an agent. */
export const LAST_BOOK = 256;
/** Beyond so many cells, offers lose their agent: frameworks times agents may be a million. */
const DETAILED_CELLS = 5_000;

export class Books {
  /** When the first book is to be settled. */
  dueMs: number | undefined;
  unsavedSize = 0;
  savedSize = 0;
  readonly #state: MasterState;
  readonly #beganMs: number;
  readonly #books = new Map<number, Book>();

  /** `beganMs`: when the ledger began. */
  constructor(state: MasterState, beganMs: number, texts: Iterable<readonly [number, string]>) {
    this.#state = state;
    this.#beganMs = beganMs;
    for (const [number, text] of texts) this.#books.set(number, new Book(state, number, text));
    this.recount();
  }

  all(): readonly Book[] {
    return [...this.#books.values()];
  }

  /** Call it after a book was saved or settled. */
  recount(): void {
    const books = this.all();
    this.dueMs = least(books.map(({ dueMs }) => dueMs));
    this.unsavedSize = books.reduce((sum, book) => sum + book.unsavedSize, 0);
    this.savedSize = books.reduce((sum, book) => sum + book.savedSize, 0);
  }

  findHolders(nowMs: number): void {
    for (const { agentId } of holdersIn(this.#state.tables)) this.#open(agentId, nowMs);
  }

  /** Whether the event has changed a book. `number`: its place, if it comes from the log. */
  enter(event: EventBody, timeMs: number, number = Number.POSITIVE_INFINITY): boolean {
    if (!("task" in event || "executor" in event)) return false;
    const holder = "task" in event ? event.task : event.executor;
    const { role, framework, agent, author, resources } = holder;
    const gained = holdersGained(event);
    const completed = event.type === "task.completed" ? event.task : undefined;
    if (gained === 0 && !completed?.used) return false;
    if (number <= (this.#books.get(bookNumber(agent.id))?.savedEvent ?? 0)) return false;
    const account = { role, framework, agent, author };
    if (gained !== 0) {
      this.#change(agent.id, timeMs, ({ unsaved, sinceMs = timeMs }) =>
        unsaved.accrue(
          account,
          allocatedRatesOf(resources),
          { fromMs: sinceMs, toMs: timeMs },
          -gained,
        ),
      );
    }
    if (completed?.used) {
      const { run = 0, used, launched } = completed;
      const launchedMs = launched === undefined ? undefined : Date.parse(launched);
      this.measure({ ...account, run, used, timeMs, launchedMs, isFinal: true }, timeMs);
    }
    return true;
  }

  measure(measurement: TaskMeasurement, nowMs: number): void {
    // Thousands wait for a save, and a spread would give each a hidden class of its own.
    const { role, framework, agent, author, run, timeMs, used, isFinal } = measurement;
    const isInherited = (measurement.launchedMs ?? 0) < this.#beganMs;
    this.#change(agent?.id, nowMs, (book) =>
      book.measure({ role, framework, agent, author, run, timeMs, used, isFinal, isInherited }),
    );
  }

  /** Returns the executor's book. */
  strand([executor, sign]: Stranding, view: TurnView): Book {
    const { agentId, frameworkId, role, resources, author } = executor;
    const toMs = view.stamped.nowMs;
    const book = this.#open(agentId, toMs);
    const account = {
      role,
      framework: view.framework(frameworkId),
      agent: view.agent(agentId),
      author,
    };
    book.unsaved.accrue(
      account,
      allocatedRates(resources),
      { fromMs: book.sinceMs ?? toMs, toMs },
      sign,
    );
    return book;
  }

  offerMade({ agentId, createdMs }: OfferRow): void {
    this.#open(agentId, createdMs);
  }

  offerEnded({ agentId, frameworkId, role, resources, createdMs }: OfferRow, view: TurnView): void {
    const toMs = view.stamped.nowMs;
    const fromMs = Math.max(createdMs, this.#open(agentId, toMs).sinceMs ?? toMs);
    const isDetailed = this.savedSize + this.unsavedSize < DETAILED_CELLS;
    const agent = isDetailed ? view.agent(agentId) : undefined;
    const account = { role, framework: view.framework(frameworkId), agent };
    this.#change(agent?.id, toMs, ({ unsaved }) =>
      unsaved.accrue(account, offeredRates(resources), { fromMs, toMs }),
    );
  }

  #change(agentId: string | undefined, nowMs: number, change: (book: Book) => void): void {
    const book = this.#open(agentId, nowMs);
    this.unsavedSize -= book.unsavedSize;
    change(book);
    this.unsavedSize += book.unsavedSize;
  }

  #open(agentId: string | undefined, nowMs: number): Book {
    const number = agentId === undefined ? LAST_BOOK : bookNumber(agentId);
    const book = this.#books.get(number) ?? new Book(this.#state, number);
    if (agentId !== undefined) book.agents.add(agentId);
    if (book.sinceMs !== undefined) return book;
    book.sinceMs = nowMs;
    this.#books.set(number, book);
    this.dueMs = least([this.dueMs, book.dueMs]);
    return book;
  }
}

export interface TaskMeasurement extends Omit<Measurement, "isInherited"> {
  readonly launchedMs: number | undefined;
}

/** An agent's id ends in `-S` and a counter, so a small cluster has one book. */
function bookNumber(agentId: string): number {
  const counter = Number(agentId.slice(agentId.lastIndexOf("S") + 1)) >>> 0;
  return Math.floor(counter / AGENTS_PER_BOOK) % LAST_BOOK;
}

function holdersGained(event: EventBody<"task" | "executor">): number {
  if ("executor" in event) return event.type === "executor.added" ? 1 : -1;
  const { type, task, previous_state: state } = event;
  if (type === "task.updated" || type === "task.preempted") return 0;
  const holds = Number(holdsResources(task));
  if (type === "task.completed") return -holds;
  return holds - Number(state !== undefined && holdsResources({ state }));
}
