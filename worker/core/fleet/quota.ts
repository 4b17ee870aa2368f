/** What quotas let a plan give to each role, and what they keep free for others. */

import {
  addQuantities,
  quantitiesOf,
  quantityOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { leavesSetAside, setAsideIn } from "../claim/set-aside.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Work } from "./demand.ts";
import type { PlannedMachine } from "./planned-machines.ts";

export class PlannedQuota {
  readonly #state: MasterState;
  readonly #machines: readonly PlannedMachine[];
  /** By top-level role. */
  readonly #planned = new Map<string, Quantities>();

  /** `machines`: all that the plan may use. */
  constructor(state: MasterState, machines: readonly PlannedMachine[]) {
    this.#state = state;
    this.#machines = machines;
  }

  /** How many instances the role's limit still allows. */
  withinLimit(work: ClaimRow): number {
    const top = topRole(work.role);
    const size = countedSizeOf(this.#state, work);
    const limits = Object.entries(this.#state.tables.role.get(top)?.quota?.limits ?? {});
    // No machine is started for other work on the quota that is kept for lost instances.
    const kept = (allocationOf(this.#state).keptQuota()?.claims() ?? [])
      .filter((it) => topRole(it.role) === top && it.frameworkId !== work.frameworkId)
      .reduce((sum, it) => addQuantities(sum, it.kept), {});
    // Nor on what is set aside for earlier work, unless the plan has counted that work already.
    const setAside = setAsideIn(this.#state, top, (key) => leavesSetAside(this.#state, work, key));
    const takenOf = (kind: string): number =>
      this.#usedBy(top, kind) +
      quantityOf(kept, kind) +
      Math.max(0, quantityOf(setAside, kind) - quantityOf(this.#planned.get(top) ?? {}, kind));
    const counts = limits
      .filter(([kind]) => quantityOf(size, kind) > 0)
      .map(([kind, limit]) => (limit - takenOf(kind)) / quantityOf(size, kind));
    return Math.max(0, Math.floor(Math.min(...counts)));
  }

  /** How many instances leave enough for other roles' guarantees, with every machine started. */
  besideGuarantees(work: Work): number {
    const { role, resources } = work.row;
    const counts = Object.entries(resources).map(([kind, each]) => {
      const kept = this.keptFrom(role, kind);
      if (kept === 0) return Infinity;
      const held = quantitiesOf(this.#machines.flatMap((it) => work.heldOn(it) ?? []));
      const left = this.#machines.reduce((sum, it) => sum + (it.left[kind] ?? 0), 0);
      const free = left + quantityOf(held, kind);
      return Math.max(free - kept, this.#unusedBy(topRole(role), kind)) / each;
    });
    return Math.max(0, Math.floor(Math.min(...counts)));
  }

  note(work: ClaimRow, instances: number): void {
    const top = topRole(work.role);
    const added = scaleQuantities(countedSizeOf(this.#state, work), instances);
    this.#planned.set(top, addQuantities(this.#planned.get(top) ?? {}, added));
  }

  /** Whether the plan gives the role more than its own guarantee. */
  exceedsGuarantee(role: string, kind: string): boolean {
    return this.#guaranteeOf(topRole(role), kind) < this.#usedBy(topRole(role), kind);
  }

  /** Thousandths that must stay free for the unused guarantees of other roles. */
  keptFrom(role: string, kind: string): number {
    const ledger = allocationOf(this.#state).quota();
    let kept = 0;
    for (const top of ledger?.names() ?? [])
      if (top !== topRole(role) && !ledger?.lendsTo(top, role)) kept += this.#unusedBy(top, kind);
    return kept;
  }

  #unusedBy(top: string, kind: string): number {
    const guarantee = this.#guaranteeOf(top, kind);
    return guarantee && Math.max(0, guarantee - this.#usedBy(top, kind));
  }

  #guaranteeOf(top: string, kind: string): number {
    return quantityOf(this.#state.tables.role.get(top)?.quota?.guarantees ?? {}, kind);
  }

  /** Unlike the ledger, this leaves out offers and holds, which the plan counts as free. */
  #usedBy(top: string, kind: string): number {
    const planned = quantityOf(this.#planned.get(top) ?? {}, kind);
    return this.#state.allocation.roleUse().usedBy(top, kind) + planned;
  }
}
