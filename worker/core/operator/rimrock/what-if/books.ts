/** Sums up what each client uses and is offered, in thousandths, and follows a trial's Changes. */
import type { Resources } from "../../../../resources/resource.ts";
import type { Change, Row } from "../../../../std/table.ts";
import { holderOf } from "../../../facts/task.ts";
import type { AgentRow, Client } from "../../../state/rows.ts";
import type { Tables } from "../../../state/tables.ts";

export type Sums = Map<string, number>;

export interface ClientBooks {
  readonly frameworkId: string;
  readonly role: string;
  /** By tasks, executors and kept resources. */
  readonly used: Sums;
  readonly offered: Sums;
}

/** The sums at one moment, with the cluster's total. */
export interface Picture {
  readonly total: ReadonlyMap<string, number>;
  readonly clients: readonly ClientBooks[];
}

export interface Pictures {
  readonly before: Picture;
  readonly after: Picture;
}

export class Books {
  readonly total: Sums = new Map();
  readonly #clients = new Map<string, ClientBooks>();

  constructor(tables: Tables) {
    for (const table of ["agent", "task", "executor", "kept", "offer"] as const) {
      for (const row of tables[table].values()) this.#count(table, row, 1);
    }
  }

  follow({ table, before, after }: Change): void {
    this.#count(table, before, -1);
    this.#count(table, after, 1);
  }

  picture(): Picture {
    const clients = [...this.#clients.values()].map((client) => ({
      ...client,
      used: new Map(client.used),
      offered: new Map(client.offered),
    }));
    return { total: new Map(this.total), clients };
  }

  #count(table: string, row: Row | undefined, sign: 1 | -1): void {
    // The table name determines the row type.
    const agent = table === "agent" ? (row as AgentRow | undefined) : undefined;
    if (agent?.connection.state === "CONNECTED") addTo(this.total, agent.total, sign);
    const holder = holderOf(table, row);
    if (holder === undefined) return;
    const { used, offered } = this.#of(holder);
    addTo(table === "offer" ? offered : used, holder.resources, sign);
  }

  #of({ frameworkId, role }: Client): ClientBooks {
    const key = `${frameworkId}/${role}`;
    let client = this.#clients.get(key);
    if (client === undefined) {
      client = { frameworkId, role, used: new Map(), offered: new Map() };
      this.#clients.set(key, client);
    }
    return client;
  }
}

function addTo(sums: Sums, resources: Resources, sign: 1 | -1): void {
  for (const resource of resources) {
    if (resource.kind !== "SCALAR") continue;
    const sum = (sums.get(resource.name) ?? 0) + sign * resource.thousandths;
    if (sum === 0) sums.delete(resource.name);
    else sums.set(resource.name, sum);
  }
}
