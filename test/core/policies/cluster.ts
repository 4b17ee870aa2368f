/**
 * A policy with short names for what it is told: clients are "role:framework", quantities whole
 * units.
 */
import type { Policy, RoleSettings } from "../../../worker/core/allocator/policy.ts";
import { Sorter } from "../../../worker/core/allocator/sorter/sorter.ts";
import type { Client } from "../../../worker/core/state/rows.ts";
import type { FrameworkId } from "../../../worker/protocol/ids.ts";
import type { Quantities } from "../../../worker/resources/resource.ts";
import { prng } from "../../../worker/std/prng.ts";

/** "eng/web:f1" → the client of framework f1 in role eng/web. */
export function client(text: string): Client {
  const [role = "", framework = ""] = text.split(":");
  return { role, frameworkId: framework as FrameworkId };
}

export class Cluster {
  readonly state: Sorter;

  constructor(policy: Policy, total: Record<string, number> = { cpus: 100, mem: 100 }) {
    this.state = new Sorter(policy);
    this.state.setTotal(thousandths(total));
  }

  add(...clients: readonly string[]): this {
    for (const text of clients) {
      this.state.add(client(text));
      this.state.activate(client(text));
    }
    return this;
  }

  remove(text: string): this {
    this.state.remove(this.state.slotOf(client(text)));
    return this;
  }

  role(role: string, settings: Partial<RoleSettings>): this {
    this.state.setRole(role, { weight: 1, priority: 0, ...settings });
    return this;
  }

  give(text: string, quantities: Record<string, number>, sign = 1): this {
    const slot = this.state.slotOf(client(text));
    for (const [name, amount] of Object.entries(thousandths(quantities))) {
      this.state.addAmount(slot, name, sign * amount);
    }
    return this;
  }

  take(text: string, quantities: Record<string, number>): this {
    return this.give(text, quantities, -1);
  }

  turn(text: string): this {
    this.state.tookTurn(client(text));
    return this;
  }

  order(seed = 1, skipsTree?: (topRole: string) => boolean): readonly string[] {
    const order = this.state.order({ random: prng(seed), skipsTree });
    return [...order].map(({ role, frameworkId }) => `${role}:${frameworkId}`);
  }
}

function thousandths(quantities: Record<string, number>): Quantities {
  const entries = Object.entries(quantities);
  return Object.fromEntries(entries.map(([name, value]) => [name, Math.round(value * 1_000)]));
}
