/** The cluster's present sums of resources, kept up to date by each turn's Changes. */

import { holderOf } from "../../../core/facts/task.ts";
import type { AgentRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type { Resources } from "../../../resources/resource.ts";
import type { Change, Row } from "../../../std/table.ts";
import { RoleLevels } from "./role-levels.ts";
import { isAway, type Stranding } from "./stranded.ts";
import { allocatedRates, offeredRates, type Rates, resourceIn, resourceRates } from "./tally.ts";
import { isOutOfService, Unavailable } from "./unavailable.ts";

/** Agents may name any number of resources; later names have no series. */
const NAMES_MAX = 16;

const totalRates = resourceRates("total");
const reservedRates = resourceRates("reserved");

export class Levels {
  readonly #names = new Set(["cpus", "mem", "disk", "gpus"]);
  readonly #sums = new Map<string, number>();
  readonly unavailable: Unavailable;
  readonly roles = new RoleLevels();

  constructor(state: MasterState) {
    const { agent, task, executor } = state.tables;
    this.unavailable = new Unavailable(state);
    for (const table of [agent, task, executor]) {
      for (const row of table.values()) this.#count(table.name, row, 1);
    }
    for (const row of executor.values()) if (isAway(agent.get(row.agentId))) this.strand([row, 1]);
    this.roles.chooseLargest();
  }

  strand([executor, sign]: Stranding): void {
    this.#count("executor", executor, -sign);
  }

  rates(): Rates {
    const unavailable = this.unavailable
      .rates()
      .filter(([column]) => this.#names.has(resourceIn(column)));
    return [...this.#sums, ...unavailable, ...this.roles.rates()].filter(
      ([, thousandths]) => thousandths > 0,
    );
  }

  follow({ table, before, after }: Change): void {
    this.#count(table, before, -1);
    this.#count(table, after, 1);
  }

  #count(table: string, row: Row | undefined, sign: number): void {
    const resources = resourcesOf(table, row);
    if (resources === undefined) return;
    const holder = table === "offer" ? undefined : holderOf(table, row);
    if (holder) this.roles.count(holder.role, resources, sign);
    for (const [column, thousandths] of ratesIn(table, resources)) {
      const sum = this.#sums.get(column);
      if (sum !== undefined || this.#admits(resourceIn(column)))
        this.#sums.set(column, (sum ?? 0) + sign * thousandths);
    }
  }

  #admits(name: string): boolean {
    if (this.#names.size < NAMES_MAX) this.#names.add(name);
    return this.#names.has(name);
  }
}

export function movesLevels({ table, before, after }: Change): boolean {
  if (resourcesOf(table, before) !== resourcesOf(table, after)) return true;
  // The table name determines the row type.
  return (
    table === "agent" && isOutOfService(before as AgentRow) !== isOutOfService(after as AgentRow)
  );
}

function resourcesOf(table: string, row: Row | undefined): Resources | undefined {
  // Kept resources count toward shares, but nothing runs on them.
  if (table === "kept") return undefined;
  if (table !== "agent") return holderOf(table, row)?.resources;
  // The table name determines the row type.
  const agent = row as AgentRow | undefined;
  return agent?.connection.state === "CONNECTED" ? agent.total : undefined;
}

function ratesIn(table: string, resources: Resources): Rates {
  if (table !== "agent") return (table === "offer" ? offeredRates : allocatedRates)(resources);
  const reserved = resources.filter(({ reservations }) => reservations.length > 0);
  return totalRates(resources).concat(reserved.length > 0 ? reservedRates(reserved) : []);
}
