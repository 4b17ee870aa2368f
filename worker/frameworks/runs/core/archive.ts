/** What stays on disk about a run's instances: parameters, earlier attempts, an array's results. */

import { defined } from "../../../std/assert.ts";
import type { Row, Table } from "../../../std/table.ts";
import type { ColdTable, Stored } from "../../core/contract.ts";
import type { Tables } from "../../core/tables.ts";
import type { Instance, Launch } from "./rows.ts";

const PARAMETERS_PER_KEY = 100;
export const ATTEMPTS_KEPT = 10;
/** From each table, in one step. */
const KEYS_SWEPT = 500;

/** `UNSUCCESSFUL`: failed or killed. */
export type Outcome = "FINISHED" | "UNSUCCESSFUL";
type Place = Pick<Instance, "runId" | "number">;

/** A forgotten run whose keys are still being deleted. */
interface SweepRow extends Row {
  readonly runId: string;
}

export class Archive {
  readonly #tables: Tables;
  readonly #results: ColdTable<Instance>;
  readonly #attempts: ColdTable<readonly Launch[]>;
  readonly #parameters: ColdTable<readonly string[]>;
  readonly #sweeps: Table<SweepRow>;

  constructor(tables: Tables, stored: Stored) {
    this.#tables = tables;
    this.#results = stored.cold("result");
    this.#attempts = stored.cold("attempts");
    this.#parameters = stored.cold("parameters");
    this.#sweeps = tables.open<SweepRow>("sweep", ({ runId }) => runId);
  }

  putParameters(runId: string, each: readonly string[]): void {
    for (let at = 0; at < each.length; at += PARAMETERS_PER_KEY) {
      const key = keyOf(runId, at / PARAMETERS_PER_KEY);
      this.#parameters.put(key, each.slice(at, at + PARAMETERS_PER_KEY));
    }
  }

  /** Returns a reader that is cheap for neighboring numbers. */
  parametersOf(runId: string): (number: number) => string {
    let last: { readonly key: string; readonly each: readonly string[] | undefined } | undefined;
    return (number) => {
      const key = keyOf(runId, Math.floor((number - 1) / PARAMETERS_PER_KEY));
      if (last?.key !== key) last = { key, each: this.#parameters.get(key) };
      return defined(last.each?.[(number - 1) % PARAMETERS_PER_KEY], "each instance has one");
    };
  }

  addAttempt(instance: Instance, launch: Launch): void {
    const attempts = [...this.attemptsOf(instance), launch].slice(-ATTEMPTS_KEPT);
    this.#attempts.put(keyOf(instance.runId, instance.number), attempts);
  }

  /** Those before the present one, oldest first. */
  attemptsOf({ runId, number, earlierLaunches }: Instance): readonly Launch[] {
    return (earlierLaunches && this.#attempts.get(keyOf(runId, number))) || [];
  }

  putResult(instance: Instance): void {
    this.#results.put(resultKey(instance, outcomeOf(instance)), instance);
  }

  deleteResult(instance: Instance): void {
    this.#results.delete(resultKey(instance, outcomeOf(instance)));
  }

  result(place: Place, outcome: Outcome): Instance | undefined {
    return this.#results.get(resultKey(place, outcome));
  }

  /** In the order of their numbers, beginning after that of `after`. */
  results(after: Place, outcome: Outcome, limit: number): readonly Instance[] {
    const range = { prefix: `${after.runId}/${outcome}/`, after: resultKey(after, outcome), limit };
    return this.#results.entries(range).map(([, instance]) => instance);
  }

  /** Deletes what it has about a run. `sweep` continues with a large one. */
  forget(runId: string): void {
    let isDone = true;
    for (const table of [this.#results, this.#attempts, this.#parameters]) {
      const keys = table.keys({ prefix: `${runId}/`, limit: KEYS_SWEPT });
      for (const key of keys) table.delete(key);
      isDone &&= keys.length < KEYS_SWEPT;
    }
    if (isDone) this.#sweeps.delete(runId);
    else if (!this.#sweeps.has(runId)) this.#sweeps.put({ seq: this.#tables.newSeq(), runId });
  }

  get needsSweep(): boolean {
    return this.#sweeps.size > 0;
  }

  sweep(): void {
    const [first] = this.#sweeps.values();
    if (first) this.forget(first.runId);
  }
}

function outcomeOf({ state }: Instance): Outcome {
  return state === "FINISHED" ? state : "UNSUCCESSFUL";
}

function resultKey({ runId, number }: Place, outcome: Outcome): string {
  return keyOf(`${runId}/${outcome}`, number);
}

/** Keys sort like their numbers. */
function keyOf(prefix: string, number: number): string {
  return `${prefix}/${String(number).padStart(6, "0")}`;
}
