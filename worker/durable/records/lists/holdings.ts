/**
 * What agents or frameworks hold, as one caller sees it. As in the state documents, sums include
 * what is hidden, counts of tasks do not, and hidden roles appear as the default role.
 */

import type { Sight } from "../../../api/rights/actions.ts";
import { holdingSeen } from "../../../core/facts/seen.ts";
import type { Holder } from "../../../core/facts/task.ts";
import { holdsResources } from "../../../core/facts/task.ts";
import { frameworkRef } from "../../../core/records/framework.ts";
import { increment } from "../../../core/state/counters.ts";
import type { FrameworkRow, TaskRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type { Counts } from "../../../protocol/records/lists.ts";
import type { Amounts } from "../../../protocol/records/records.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { reservedRole } from "../../../resources/algebra.ts";
import { shownName } from "../../../resources/spare.ts";
import { defined } from "../../../std/assert.ts";
import { inBatches } from "./list.ts";
import { taskSight } from "./task-sight.ts";

export interface Held {
  /** Tasks and executors. */
  readonly allocated: Holder[];
  readonly offers: Holder[];
  /** Visible, and not ended. */
  readonly tasks: TaskRow[];
}

const ROWS_AT_ONCE = 128;
const NOTHING: Held = { allocated: [], offers: [], tasks: [] };

/** Groups the rows of this moment. Yields where the reader may pause. */
export function* heldBy(
  owner: "agentId" | "frameworkId",
  { tables }: MasterState,
  sees: Sight | undefined,
): Generator<undefined, (id: string) => Held> {
  const [tasks, executors, offers] = [
    tables.task.rows(),
    tables.executor.rows(),
    tables.offer.rows(),
  ];
  const isSeen = sees && rowSight(sees, tables.framework.rows());
  const all = new Map<string, Held>();
  const of = (row: Holder): Held => {
    const known = all.get(row[owner]);
    if (known !== undefined) return known;
    const held: Held = { allocated: [], offers: [], tasks: [] };
    all.set(row[owner], held);
    return held;
  };
  yield* visitRows(tasks, (row) => {
    const held = of(row);
    if (holdsResources(row)) held.allocated.push(row);
    if (!isTerminal(row.state) && (!isSeen || isSeen(row))) held.tasks.push(row);
  });
  yield* visitRows(executors, (row) => of(row).allocated.push(row));
  yield* visitRows(offers, (row) => of(row).offers.push(row));
  return (id) => all.get(id) ?? NOTHING;
}

export function* visitRows<R>(rows: readonly R[], visit: (row: R) => void): Generator<undefined> {
  for (const _ of inBatches(rows, ROWS_AT_ONCE, visit)) yield;
}

function rowSight(sees: Sight, rows: readonly FrameworkRow[]): (row: TaskRow) => boolean {
  const isSeen = taskSight(sees);
  const frameworks = new Map(rows.map((row) => [row.id, frameworkRef(row)]));
  return ({ frameworkId, user }) =>
    isSeen({ framework: defined(frameworks.get(frameworkId), "a task has its framework"), user });
}

/** Sums scalars. A shared volume counts once, however many hold it. */
export class Tally {
  readonly #sums = new Map<string, number>();
  #volumes: Set<string> | undefined;

  add({ agentId, resources }: Pick<Holder, "agentId" | "resources">): this {
    for (const resource of resources) {
      if (resource.kind !== "SCALAR") continue;
      if (resource.shared) {
        const volume = [agentId, reservedRole(resource), resource.disk?.persistence?.id].join(" ");
        this.#volumes ??= new Set();
        if (this.#volumes.has(volume)) continue;
        this.#volumes.add(volume);
      }
      increment(this.#sums, shownName(resource), resource.thousandths);
    }
    return this;
  }

  thousandths(name: string): number {
    return this.#sums.get(name) ?? 0;
  }

  amounts(): Amounts {
    const amounts: Record<string, number> = {};
    for (const [name, thousandths] of this.#sums) amounts[name] = thousandths / 1_000;
    return amounts;
  }
}

/** Without a sight, the sum includes the reservations of hidden roles. */
export function tallyOf(holders: readonly Holder[], sees?: Sight): Tally {
  const tally = new Tally();
  for (const holder of holders)
    tally.add(sees ? { ...holder, ...holdingSeen(sees, holder) } : holder);
  return tally;
}

/** The fields that agents and frameworks have in common. Those not in `fields` may be absent. */
export function heldFields(
  { allocated, offers, tasks }: Held,
  fields: readonly string[] | undefined,
  sees?: Sight,
) {
  const ifWanted = <T>(field: string, make: () => T) =>
    fields?.includes(field) === false ? undefined : make();
  return {
    allocated: ifWanted("allocated", () => tallyOf(allocated, sees).amounts()),
    allocated_by_role: ifWanted("allocated_by_role", () => amountsByRole(allocated, sees)),
    offered: ifWanted("offered", () => tallyOf(offers, sees).amounts()),
    offers: offers.length,
    tasks: tasks.length,
    task_states: ifWanted("task_states", () => countsByState(tasks)),
  };
}

function amountsByRole(
  holders: readonly Holder[],
  sees: Sight | undefined,
): Record<string, Amounts> {
  const tallies = new Map<string, Tally>();
  for (const holder of holders) {
    const { role, resources } = holdingSeen(sees, holder);
    tallies.set(
      role,
      (tallies.get(role) ?? new Tally()).add({ agentId: holder.agentId, resources }),
    );
  }
  return Object.fromEntries([...tallies].map(([role, tally]) => [role, tally.amounts()]));
}

function countsByState(tasks: readonly TaskRow[]): Counts {
  const counts = new Map<string, number>();
  for (const { state } of tasks) increment(counts, state);
  return Object.fromEntries(counts);
}
