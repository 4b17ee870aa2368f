/**
 * Sums up the quota that is kept for each claim whose agents are out of service. The ledger
 * withholds it from the role's other work, except for what the claim's holds and offers consume.
 * A second instance sums up in the same way what is set aside for claims that wait for room.
 */

import {
  addQuantities,
  isEmptyQuantities,
  meteredIn,
  quantityOf,
  subtractQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import type { Row } from "../../std/table.ts";
import type { Holder } from "../facts/task.ts";
import type { HoldRow, PlanRow } from "../state/claim-rows.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { Client, OfferRow } from "../state/rows.ts";
import { claimKey } from "../state/tables.ts";
import type { QuotaLedger, Withheld } from "./quota.ts";

export type Claimant = Pick<KeptRow, "frameworkId" | "claimId" | "role">;

interface ClaimQuota extends Claimant {
  readonly kept: Quantities;
  /** By its holds and their deliveries. */
  readonly consumed: Quantities;
}

export class KeptQuota {
  readonly #claims = new Map<string, ClaimQuota>();
  readonly #ledger: QuotaLedger;
  readonly #counted: (holder: Holder) => Holder;
  readonly #part: Withheld;

  constructor(ledger: QuotaLedger, counted: (holder: Holder) => Holder, part: Withheld) {
    this.#part = part;
    this.#ledger = ledger;
    this.#counted = counted;
  }

  claims(): readonly ClaimQuota[] {
    return [...this.#claims.values()].filter(({ kept }) => !isEmptyQuantities(kept));
  }

  of({ frameworkId, claimId, role }: Claimant): ClaimQuota {
    const claimant = { frameworkId, claimId, role };
    return this.#claims.get(keyOf(claimant)) ?? { ...claimant, kept: {}, consumed: {} };
  }

  /**
   * What is kept of the team's quota, unless some of that is for this claim. It leaves out what the
   * caller has already counted for each claim's key.
   */
  keptFrom(
    { frameworkId, id, role }: Client & { readonly id: string },
    kind: string,
    countedFor: (key: string) => Quantities = () => ({}),
    mayPreempt: (other: Claimant) => boolean = () => false,
  ): number {
    if (!isEmptyQuantities(this.of({ frameworkId, claimId: id, role }).kept)) return 0;
    const ofTeam = this.claims().filter(
      (it) => topRole(it.role) === topRole(role) && !mayPreempt(it),
    );
    const beyondCounted = (it: ClaimQuota): number =>
      unusedOf({ ...it, consumed: countedFor(claimKey(it.frameworkId, it.claimId)) }, kind);
    return ofTeam.reduce((sum, it) => sum + beyondCounted(it), 0);
  }

  count(table: string, row: Row | undefined, sign: 1 | -1): void {
    if (row === undefined) return;
    // The table name determines the row type.
    if (table === "kept" && this.#part === "withheld")
      this.#add(row as KeptRow, "kept", (row as KeptRow).quota ?? {}, sign);
    else if (table === "plan" && this.#part === "setAside") {
      const { frameworkId, id, setAside: it } = row as PlanRow;
      if (it) this.#add({ frameworkId, claimId: id, role: it.role }, "kept", it.quota, sign);
    } else if (table === "hold") this.#consume(row as HoldRow, sign);
    else if (table === "offer") {
      const { delivery, ...offer } = row as OfferRow;
      if (delivery && !delivery.isKept) this.#consume({ ...offer, ...delivery }, sign);
    }
  }

  #consume(holder: Holder & Claimant, sign: 1 | -1): void {
    this.#add(holder, "consumed", meteredIn(this.#counted(holder).resources), sign);
  }

  #add(claimant: Claimant, part: "kept" | "consumed", amounts: Quantities, sign: 1 | -1): void {
    const old = this.of(claimant);
    const sum = (sign > 0 ? addQuantities : subtractQuantities)(old[part], amounts);
    const now = { ...old, [part]: sum };
    if ([now.kept, now.consumed].every(isEmptyQuantities)) this.#claims.delete(keyOf(now));
    else this.#claims.set(keyOf(now), now);
    for (const kind of Object.keys(amounts)) {
      const change = unusedOf(now, kind) - unusedOf(old, kind);
      this.#ledger.withhold(topRole(now.role), kind, change, this.#part);
    }
  }
}

export function unusedOf({ kept, consumed }: ClaimQuota, kind: string): number {
  return Math.max(0, quantityOf(kept, kind) - quantityOf(consumed, kind));
}

/** A claim's ID may pass to another role while rows of the earlier one remain. */
function keyOf({ frameworkId, claimId, role }: Claimant): string {
  return `${role} ${claimKey(frameworkId, claimId)}`;
}
