/** Unused resources on agents that are reachable, but take no tasks: drained ones, for example. */

import { holderOf } from "../../../core/facts/task.ts";
import { agentStanding } from "../../../core/records/agent.ts";
import type { AgentRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type { Change } from "../../../std/table.ts";
import { addRates, type Rates, resourceRates, type Tally } from "./tally.ts";

const unavailableRates = resourceRates("unavailable");

export class Unavailable {
  readonly #state: MasterState;
  readonly #ofAgent = new Map<string, Rates>();
  readonly #sums: Tally = {};

  constructor(state: MasterState) {
    this.#state = state;
    for (const { id } of state.tables.agent.values()) this.#recount(id);
  }

  rates(): Rates {
    return Object.entries(this.#sums).filter(([, thousandths]) => thousandths > 0);
  }

  /** Reads the state after the Changes. */
  follow(changes: readonly Change[]): void {
    if (this.#ofAgent.size === 0 && !changes.some(({ table }) => table === "agent")) return;
    const touched = new Set<string>();
    for (const { table, before, after } of changes) {
      const row = after ?? before;
      // The table name determines the row type.
      if (table === "agent") touched.add((row as AgentRow).id);
      else if (this.#ofAgent.size > 0) {
        const agentId = (holderOf(table, before) ?? holderOf(table, after))?.agentId;
        if (agentId !== undefined && this.#ofAgent.has(agentId)) touched.add(agentId);
      }
    }
    for (const id of touched) this.#recount(id);
  }

  #recount(id: string): void {
    const { tables, index } = this.#state;
    addRates(this.#sums, this.#ofAgent.get(id) ?? [], -1);
    this.#ofAgent.delete(id);
    const agent = tables.agent.get(id);
    if (!isOutOfService(agent)) return;
    const unused: Tally = {};
    addRates(unused, unavailableRates(agent.total), 1);
    const tasks = index.tasksOfAgent(id).flatMap((task) => holderOf("task", task) ?? []);
    for (const { resources } of [
      ...tasks,
      ...index.executorsOfAgent(id),
      ...index.offersOfAgent(id),
    ])
      addRates(unused, unavailableRates(resources), -1);
    const rates = Object.entries(unused).filter(([, thousandths]) => thousandths > 0);
    this.#ofAgent.set(id, rates);
    addRates(this.#sums, rates, 1);
  }
}

/** An unreachable agent is not part of the total at all. */
export function isOutOfService(agent: AgentRow | undefined): agent is AgentRow {
  return agent?.connection.state === "CONNECTED" && agentStanding(agent).state !== "ACTIVE";
}
