/**
 * When each framework last got an offer for each role, for `why`. Offers leave no rows behind, so
 * this is lost on restart. Entries are dropped with their framework or role.
 */
import type { FrameworkId } from "../../protocol/ids.ts";
import type { Change } from "../../std/table.ts";
import type { FrameworkRow, OfferRow } from "./rows.ts";

/** By framework, then by role; ms. */
export type LastOfferMarks = ReadonlyMap<FrameworkId, ReadonlyMap<string, number>>;

export class LastOffers {
  readonly #of = new Map<FrameworkId, Map<string, number>>();

  follow({ table, before, after }: Change): void {
    // The table name determines the row type.
    if (table === "offer" && before === undefined) this.#made(after as OfferRow);
    else if (table === "framework" && before !== undefined) {
      this.#keep((before as FrameworkRow).id, (after as FrameworkRow | undefined)?.roles ?? []);
    }
  }

  /** Undefined if there was no offer since the restart. */
  lastMs(frameworkId: FrameworkId, role: string): number | undefined {
    return this.#of.get(frameworkId)?.get(role);
  }

  /** A copy for what-if to restore. */
  marks(): LastOfferMarks {
    return copyOf(this.#of);
  }

  restore(marks: LastOfferMarks): void {
    this.#of.clear();
    for (const [frameworkId, roles] of copyOf(marks)) this.#of.set(frameworkId, roles);
  }

  #made({ frameworkId, role, createdMs }: OfferRow): void {
    const roles = this.#of.get(frameworkId) ?? new Map<string, number>();
    this.#of.set(frameworkId, roles.set(role, createdMs));
  }

  #keep(frameworkId: FrameworkId, roles: readonly string[]): void {
    const known = this.#of.get(frameworkId);
    if (known === undefined) return;
    for (const role of known.keys()) if (!roles.includes(role)) known.delete(role);
    if (known.size === 0) this.#of.delete(frameworkId);
  }
}

function copyOf(marks: LastOfferMarks): Map<FrameworkId, Map<string, number>> {
  return new Map([...marks].map(([id, roles]) => [id, new Map(roles)] as const));
}
