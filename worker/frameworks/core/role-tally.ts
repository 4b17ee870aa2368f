/** The roles that each principal uses. A role that several use counts once in the total. */

import { type Holder, overShare, type TotalName } from "../../api/totals.ts";

export class RoleTally {
  readonly #name: TotalName;
  /** By role and principal, the number of definitions. */
  readonly #users = new Map<string, Map<Holder, number>>();

  constructor(name: TotalName) {
    this.#name = name;
  }

  add(holder: Holder, role: string, amount: number): void {
    const users = this.#users.get(role) ?? new Map<Holder, number>();
    const count = (users.get(holder) ?? 0) + amount;
    if (count === 0) users.delete(holder);
    else users.set(holder, count);
    if (users.size === 0) this.#users.delete(role);
    else this.#users.set(role, users);
  }

  /** A role that is in use already is never refused. */
  refusal(holder: Holder, roles: Iterable<string>): string | undefined {
    const added = [...new Set(roles)].filter((role) => !this.#users.has(role)).length;
    if (added === 0) return undefined;
    const own = [...this.#users.values()].filter((users) => users.has(holder)).length;
    return overShare(this.#name, { holder, own, others: this.#users.size - own, added });
  }

  /** The roles of the principals that have the fewest come first. */
  inFairOrder(roles: readonly string[]): readonly string[] {
    const counts = new Map<Holder, number>();
    for (const users of this.#users.values())
      for (const holder of users.keys()) counts.set(holder, (counts.get(holder) ?? 0) + 1);
    const rankOf = (role: string): number =>
      Math.min(
        this.#users.size,
        ...Array.from(this.#users.get(role)?.keys() ?? [], (it) => counts.get(it) ?? 0),
      );
    const ranked = roles.map((role) => ({ role, rank: rankOf(role) }));
    return ranked.sort((a, b) => a.rank - b.rank).map(({ role }) => role);
  }
}
