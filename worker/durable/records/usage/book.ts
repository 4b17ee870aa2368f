/**
 * The unsettled usage of a block of agents: one text, and what has happened since it was saved.
 *
 * 1. Usage is the sum of the cells, plus the present holders as if they had held since `sinceMs`.
 *    So a launch takes back the time before it, an end adds the time before it, and a task that
 *    merely runs costs neither memory nor writes.
 * 2. Measurements are running totals, and the totals already counted are saved with the cells. So
 *    a repeat adds nothing, and the next total makes up for one that a restart has lost.
 */

import { type Holder, holdsResources } from "../../../core/facts/task.ts";
import { frameworkRef } from "../../../core/records/framework.ts";
import type { MasterState } from "../../../core/state/state.ts";
import { SAMPLE_DELAY_MS } from "../../../protocol/link/usage.ts";
import type { TaskUse } from "../../../protocol/records/records.ts";
import { defined } from "../../../std/assert.ts";
import { HOUR_MS, periodStartMs } from "../../../std/periods.ts";
import {
  type Account,
  type Cell,
  hasUsage,
  type PackedCells,
  packCells,
  Sheet,
  unpackCells,
  withoutDebts,
} from "./sheet.ts";
import { isAway } from "./stranded.ts";
import { addRates, allocatedRates, offeredRates, type Rates, ratesOf } from "./tally.ts";

export const AGENTS_PER_BOOK = 250;
/** A fuller book is settled before its hour is over. */
const CELLS_MAX = 10_000;
/** Settling writes a cell for each holder too, so it should wait for several times as many. */
const CELLS_PER_HOLDER = 4;

export interface Measurement extends Account {
  readonly run: number;
  readonly timeMs: number;
  readonly used: TaskUse;
  /** The task is older than the ledger, so its first total is only a starting point. */
  readonly isInherited: boolean;
  readonly isFinal: boolean;
}

/** The text's first line. */
interface Head {
  /** The last event that the text includes. */
  readonly event: number;
  readonly size: number;
  readonly sinceMs?: number;
}

type Totals = readonly [cpuSeconds: number, memSeconds: number, gpuSeconds?: number];
type Counted = Map<number, Totals>;

interface Body extends PackedCells {
  /** By run. */
  readonly counted: readonly (readonly [number, Totals])[];
}

export class Book {
  /** Also the number of its text. */
  readonly number: number;
  /** Includes every agent of the block that has a holder. */
  readonly agents = new Set<string>();
  /** Undefined while there is nothing to settle. */
  sinceMs: number | undefined;
  unsaved = new Sheet();
  readonly #state: MasterState;
  /** The latest of each run and hour. */
  readonly #measurements = new Map<string, Measurement>();
  #head: Head | undefined;

  constructor(state: MasterState, number: number, text?: string) {
    this.#state = state;
    this.number = number;
    this.#head = text ? JSON.parse(text.slice(0, text.indexOf("\n"))) : undefined;
    this.sinceMs = this.#head?.sinceMs;
  }

  get savedEvent(): number {
    return this.#head?.event ?? 0;
  }

  get savedSize(): number {
    return this.#head?.size ?? 0;
  }

  get unsavedSize(): number {
    return this.unsaved.size + this.#measurements.size;
  }

  get isSaved(): boolean {
    return this.unsavedSize === 0 && this.sinceMs === this.#head?.sinceMs;
  }

  /** When to settle. It waits for the hour's last samples, which would take rows of their own. */
  get dueMs(): number | undefined {
    if (this.sinceMs === undefined) return undefined;
    return this.#isFull ? this.sinceMs : hourEndMs(this.sinceMs) + SAMPLE_DELAY_MS;
  }

  /** Each save rewrites all cells, so the books of a large cluster must stay smaller. */
  get #isFull(): boolean {
    const { agent, task } = this.#state.tables;
    const allCells = Math.max(CELLS_MAX, CELLS_PER_HOLDER * Math.max(agent.size, task.size));
    const books = Math.ceil(agent.size / AGENTS_PER_BOOK);
    return this.savedSize > Math.min(CELLS_MAX, allCells / books);
  }

  measure(measurement: Measurement): void {
    this.#measurements.set(`${measurement.run}/${hourEndMs(measurement.timeMs)}`, measurement);
  }

  /** All usage that is not settled. */
  cellsAt(nowMs: number): readonly Cell[] {
    const { sheet } = this.#read();
    this.#addHolders(sheet, nowMs);
    return withoutDebts(sheet.cells()).filter(hasUsage);
  }

  /** Returns the text that the caller must store. `event`: the last that the book has followed. */
  save(event: number): string {
    const { sheet, counted } = this.#read();
    return this.#textOf(sheet.cells(), counted, event);
  }

  /** Takes out the oldest hour, or as much of it as has passed. Otherwise like `save`. */
  settle({ nowMs, event }: { nowMs: number; event: number }): {
    settled: readonly Cell[];
    text: string;
  } {
    const endMs = hourEndMs(this.sinceMs ?? nowMs);
    const untilMs = Math.min(endMs, nowMs);
    const { sheet, counted } = this.#read();
    this.#addHolders(sheet, untilMs);
    const settled = withoutDebts(sheet.cells().filter((it) => it.hourMs < endMs)).filter(hasUsage);
    const rest = sheet.cells().filter((cell) => cell.hourMs >= endMs);
    this.sinceMs = rest.length + this.agents.size > 0 ? untilMs : undefined;
    return { settled, text: this.#textOf(rest, counted, event) };
  }

  #read(): { sheet: Sheet; counted: Counted } {
    const text = this.#head && this.#state.cold.get("usage", this.number);
    const body: Body | undefined = text ? JSON.parse(text.slice(text.indexOf("\n"))) : undefined;
    const sheet = new Sheet().add(body ? unpackCells(body) : []).add(this.unsaved.cells());
    const counted: Counted = new Map(body?.counted);
    for (const measurement of this.#measurements.values()) count(measurement, sheet, counted);
    return { sheet, counted };
  }

  /** Also forgets the agents that have no holder. */
  #addHolders(sheet: Sheet, toMs: number): void {
    const { index, tables } = this.#state;
    const { sinceMs = toMs } = this;
    const add = (holder: Holder, rates: Rates, fromMs: number): void => {
      const { role, frameworkId, agentId, author } = holder;
      const framework = frameworkRef(
        defined(tables.framework.get(frameworkId), "a holder has its framework"),
      );
      const agent = { id: agentId, hostname: tables.agent.get(agentId)?.hostname };
      sheet.accrue({ role, framework, agent, author }, rates, { fromMs, toMs });
    };
    for (const id of this.agents) {
      const held = [
        ...index.tasksOfAgent(id).filter(holdsResources),
        ...(isAway(tables.agent.get(id)) ? [] : index.executorsOfAgent(id)),
      ];
      const offers = index.offersOfAgent(id);
      for (const holder of held) add(holder, allocatedRates(holder.resources), sinceMs);
      for (const offer of offers)
        add(offer, offeredRates(offer.resources), Math.max(sinceMs, offer.createdMs));
      if (held.length + offers.length === 0) this.agents.delete(id);
    }
  }

  #textOf(cells: readonly Cell[], counted: Counted, event: number): string {
    this.#head = { event, size: cells.length, sinceMs: this.sinceMs };
    this.unsaved = new Sheet();
    this.#measurements.clear();
    const body: Body = { ...packCells(cells), counted: [...counted] };
    return `${JSON.stringify(this.#head)}\n${JSON.stringify(body)}`;
  }
}

function hourEndMs(timeMs: number): number {
  return periodStartMs(timeMs, HOUR_MS) + HOUR_MS;
}

function count(measurement: Measurement, sheet: Sheet, counted: Counted): void {
  const { run, timeMs, isInherited, isFinal } = measurement;
  const { cpu_seconds, mem_seconds = 0, gpu_seconds = 0 } = measurement.used;
  const [cpuBefore, memBefore, gpuBefore = 0] =
    counted.get(run) ?? (isInherited ? [cpu_seconds, mem_seconds, gpu_seconds] : [0, 0]);
  const [cpu, mem] = [Math.max(cpu_seconds, cpuBefore), Math.max(mem_seconds, memBefore)];
  const gpu = Math.max(gpu_seconds, gpuBefore);
  const gpus = gpu > 0 && { gpus: gpu - gpuBefore };
  const added = ratesOf("used", { cpus: cpu - cpuBefore, mem: mem - memBefore, ...gpus });
  addRates(sheet.tally(measurement, periodStartMs(timeMs, HOUR_MS)), added, 1_000);
  if (isFinal) counted.delete(run);
  else counted.set(run, gpu > 0 ? [cpu, mem, gpu] : [cpu, mem]);
}
