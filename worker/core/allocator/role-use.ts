/** The part of each role's quota consumption that is neither offered nor only held. */

import { reservedRole } from "../../resources/algebra.ts";
import { isMetered, quantityOf } from "../../resources/quantities.ts";
import type { Quantities, Resource } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { isGpu } from "../facts/gpus.ts";
import type { Holder } from "../facts/task.ts";
import type { AgentRow } from "../state/rows.ts";

type Sums = Map<string, Record<string, number>>;

/** Amounts are thousandths. */
export class RoleUse {
  /** By role: without its subroles and with them, and what of each does not end. */
  readonly #own: Sums = new Map();
  readonly #ownLasting: Sums = new Map();
  readonly #used: Sums = new Map();
  readonly #lasting: Sums = new Map();
  /** By role, without its subroles. */
  readonly #reserved: Sums = new Map();
  /** By top-level role. */
  readonly #ofSpareWork: Sums = new Map();
  readonly #kept: Sums = new Map();
  readonly #ofGpuWork: Sums = new Map();

  /** By tasks, executors, kept resources and reservations. */
  usedBy(top: string, kind: string): number {
    return quantityOf(this.inTree(top), kind);
  }

  inTree(role: string): Quantities {
    return this.#used.get(role) ?? {};
  }

  /** By endless tasks and reservations. */
  lastingIn(top: string, kind: string): number {
    return quantityOf(this.#lasting.get(top) ?? {}, kind);
  }

  lastingOrKeptIn(top: string, kind: string): number {
    return this.lastingIn(top, kind) + quantityOf(this.#kept.get(top) ?? {}, kind);
  }

  /** Without subroles. */
  reservedFor(role: string): Quantities {
    return this.#reserved.get(role) ?? {};
  }

  /** The part of `usedBy` that spare work has, which every claim may evict. */
  bySpareWork(top: string): Quantities {
    return this.#ofSpareWork.get(top) ?? {};
  }

  /** Without subroles. */
  *byRole(): Iterable<readonly [role: string, use: Quantities, lasting: Quantities]> {
    for (const [role, use] of this.#own) yield [role, use, this.#ownLasting.get(role) ?? {}];
  }

  roles(): readonly string[] {
    return [...this.#own.keys()];
  }

  /** By the tasks that have GPUs, in all roles. */
  byGpuWork(): Quantities {
    return this.#ofGpuWork.get("") ?? {};
  }

  /** Takes a task, an executor or a kept row. */
  countRunning(
    { role, resources }: Holder,
    { lasts, isSpare }: { readonly lasts: boolean; readonly isSpare: boolean },
    sign: 1 | -1,
  ): void {
    const isGpuWork = resources.some(isGpu);
    for (const resource of resources) {
      if (isMetered(resource)) this.#count(role, resource, { lasts }, sign);
      if (isSpare && isMetered(resource)) count(this.#ofSpareWork, topRole(role), resource, sign);
      if (isGpuWork) count(this.#ofGpuWork, "", resource, sign);
    }
  }

  /** Call it in addition to `countRunning`. */
  countKept({ role, resources }: Holder, sign: 1 | -1): void {
    for (const it of resources.filter(isMetered)) count(this.#kept, topRole(role), it, sign);
  }

  countReserved({ connection, total }: AgentRow, sign: 1 | -1): void {
    if (connection.state !== "CONNECTED") return;
    for (const resource of total) {
      const role = reservedRole(resource);
      if (role === undefined) continue;
      this.#count(role, resource, { lasts: true }, sign);
      count(this.#reserved, role, resource, sign);
    }
  }

  #count(role: string, resource: Resource, { lasts }: { lasts: boolean }, sign: 1 | -1): void {
    count(this.#own, role, resource, sign);
    if (lasts) count(this.#ownLasting, role, resource, sign);
    for (let end = role.length; end > 0; end = role.lastIndexOf("/", end - 1)) {
      count(this.#used, role.slice(0, end), resource, sign);
      if (lasts) count(this.#lasting, role.slice(0, end), resource, sign);
    }
  }
}

function count(sums: Sums, role: string, resource: Resource, sign: 1 | -1): void {
  if (resource.kind !== "SCALAR") return;
  // Without a prototype, any name of a resource is an ordinary key.
  const amounts: Record<string, number> = sums.get(role) ?? Object.create(null);
  const sum = (amounts[resource.name] ?? 0) + sign * resource.thousandths;
  if (sum === 0) delete amounts[resource.name];
  else amounts[resource.name] = sum;
  if (sum === 0 && Object.keys(amounts).length === 0) sums.delete(role);
  else sums.set(role, amounts);
}
