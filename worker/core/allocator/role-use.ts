/** The part of each top-level role's quota consumption that is neither offered nor only held. */

import { reservedRole } from "../../resources/algebra.ts";
import { isMetered } from "../../resources/quantities.ts";
import type { Resource } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import type { Holder } from "../facts/task.ts";
import type { AgentRow } from "../state/rows.ts";

/** Amounts are thousandths. */
export class RoleUse {
  readonly #used = new Map<string, number>();
  readonly #lasting = new Map<string, number>();

  /** By tasks, executors, kept resources and reservations. */
  usedBy(top: string, kind: string): number {
    return this.#used.get(`${top}/${kind}`) ?? 0;
  }

  /** By endless tasks and reservations. */
  lastingIn(top: string, kind: string): number {
    return this.#lasting.get(`${top}/${kind}`) ?? 0;
  }

  /** Takes a task, an executor or a kept row. */
  countRunning(
    { role, resources }: Holder,
    { lasts }: { readonly lasts: boolean },
    sign: 1 | -1,
  ): void {
    for (const resource of resources.filter(isMetered)) {
      count(this.#used, role, resource, sign);
      if (lasts) count(this.#lasting, role, resource, sign);
    }
  }

  countReserved({ connection, total }: AgentRow, sign: 1 | -1): void {
    if (connection.state !== "CONNECTED") return;
    for (const resource of total) {
      const role = reservedRole(resource);
      if (role === undefined) continue;
      count(this.#used, role, resource, sign);
      count(this.#lasting, role, resource, sign);
    }
  }
}

function count(sums: Map<string, number>, role: string, resource: Resource, sign: 1 | -1): void {
  if (resource.kind !== "SCALAR") return;
  const key = `${topRole(role)}/${resource.name}`;
  const sum = (sums.get(key) ?? 0) + sign * resource.thousandths;
  if (sum === 0) sums.delete(key);
  else sums.set(key, sum);
}
