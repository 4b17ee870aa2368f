/** The roles' quota limits, and what is left of them while a fit check allocates on paper. */

import type { Amounts } from "../../protocol/records/records.ts";
import type { RoleDocument } from "../../protocol/records/roles.ts";
import { topRole } from "../../resources/roles.ts";
import { resourceNoun } from "../../sdk/placement/failure-text.ts";
import { formatAmount, formatResource } from "../../std/readable.ts";
import { minus, plus } from "./survey.ts";

/** Half of the smallest amount, so that rounding errors are not a shortage. */
const TOLERANCE = 0.0005;

export class Quota {
  /** Only the limited kinds are listed. */
  readonly #roles: { readonly name: string; readonly limit: Amounts; left: Amounts }[];
  /** By role, the unused part of a guarantee that other roles may have borrowed. */
  readonly #lent = new Map<string, Amounts>();
  /** By team, the unused part of its guarantee, which is negative above that. */
  readonly #unmet = new Map<string, Amounts>();
  /** By team, what its preemptible roles use. */
  readonly #preemptible = new Map<string, Amounts>();
  readonly #preemptibleRoles: readonly string[];
  readonly #all: readonly RoleDocument[];

  constructor(roles: readonly RoleDocument[]) {
    this.#all = roles;
    const preemptible = roles.filter(({ rimrock }) => rimrock.notice_seconds !== undefined);
    this.#preemptibleRoles = preemptible.map(({ name }) => name);
    const names = new Set(this.#preemptibleRoles);
    // A role's allocation includes its subroles', which are preemptible too.
    for (const { name, allocated } of preemptible)
      if (!names.has(name.replace(/\/?[^/]*$/, ""))) this.#countIfPreemptible(name, allocated);
    const borrowers = preemptible.filter(({ allocated }) =>
      Object.values(allocated).some((it) => it > 0),
    );
    for (const { name, quota, rimrock } of roles) {
      this.#unmet.set(name, minus(quota.guarantee, quota.consumed));
      if (rimrock.lends && borrowers.some((it) => topRole(it.name) !== name))
        this.#lent.set(name, minus(quota.guarantee, quota.consumed));
    }
    this.#roles = roles
      .filter(({ quota }) => Object.keys(quota.limit).length > 0)
      .map(({ name, quota }) => ({
        name,
        limit: quota.limit,
        left: minus(quota.limit, quota.consumed),
      }));
  }

  /** A message, if `wanted` alone exceeds a limit of the role or of one above it. */
  excess(role: string, wanted: Amounts): string | undefined {
    for (const { name, limit } of this.#above(role)) {
      const [kind, most] = Object.entries(limit).find(([it, max]) => (wanted[it] ?? 0) > max) ?? [];
      if (kind !== undefined)
        return (
          `Exceeds the ${resourceNoun(kind)} quota of team '${name}': ` +
          `needs ${formatAmount(kind, wanted[kind])}, the limit is ${formatAmount(kind, most)}.`
        );
    }
    return undefined;
  }

  /** A message, if `wanted` is more than the role or one above it has left. */
  shortage(role: string, wanted: Amounts): string | undefined {
    for (const { name, left } of this.#above(role)) {
      for (const [kind, amount] of Object.entries(left)) {
        const has = Math.max(0, amount);
        if ((wanted[kind] ?? 0) <= has + TOLERANCE) continue;
        const shown = formatAmount(kind, Math.round(has * 1_000) / 1_000);
        return (
          `Insufficient ${resourceNoun(kind)} quota in team '${name}': ` +
          `needs ${formatAmount(kind, wanted[kind])}, ${has === 0 ? "none" : `only ${shown}`} is left.`
        );
      }
    }
    return undefined;
  }

  /** A message, if the guarantees of other roles leave less than `wanted` of the cluster. */
  keptBack(role: string, wanted: Amounts, total: (kind: string) => number): string | undefined {
    const own = this.#all.find(({ name }) => name === topRole(role));
    const others = this.#keepersAgainst(role);
    for (const [kind, amount] of Object.entries(wanted)) {
      if (amount <= (own?.quota.guarantee[kind] ?? 0)) continue;
      const keepers = others.filter(({ quota }) => quota.guarantee[kind]);
      const kept = keepers.reduce((sum, { quota }) => sum + (quota.guarantee[kind] ?? 0), 0);
      if (kept === 0 || amount + kept <= total(kind) + TOLERANCE) continue;
      const borrow = keepers.some(({ rimrock }) => rimrock.lends)
        ? `make the team '${role}' preemptible to borrow what is lent, `
        : "";
      return (
        `Needs ${formatResource(kind, amount)}, but quota guarantees keep back ` +
        `${formatAmount(kind, kept)} of the cluster's ${formatAmount(kind, total(kind))} for other ` +
        `teams. Add agents, ${borrow}or lower a guarantee (see: rimrock team list).`
      );
    }
    return undefined;
  }

  /**
   * A message, if `wanted` fits into `free` only by taking what others' unused guarantees keep.
   * `growth` is by how much the team's use rises meanwhile.
   */
  keptFree(
    role: string,
    { wanted, growth, free }: Record<"wanted" | "growth" | "free", Amounts>,
  ): string | undefined {
    const unmetOf = (team: string, kind: string) => this.#unmet.get(team)?.[kind];
    const keepers = this.#keepersAgainst(role);
    const lenders = keepers.filter(({ rimrock }) => rimrock.lends);
    for (const [kind, amount] of Object.entries(wanted)) {
      const isGuaranteed = (growth[kind] ?? 0) <= (unmetOf(topRole(role), kind) ?? -1) + TOLERANCE;
      const keptBy = (teams: readonly RoleDocument[]): number =>
        teams.reduce((sum, { name }) => sum + Math.max(0, unmetOf(name, kind) ?? 0), 0);
      // What is borrowed can be taken back, and need not be free.
      const kept = keptBy(keepers) - Math.min(keptBy(lenders), this.#reclaimable(kind));
      const left = (free[kind] ?? 0) - amount + TOLERANCE;
      if (isGuaranteed || amount === 0 || left < 0 || left >= kept) continue;
      return (
        `Needs ${formatResource(kind, amount)}, but the guarantees of other teams keep ` +
        `${formatResource(kind, kept)} free. Add agents, or lower a guarantee (see: rimrock team list).`
      );
    }
    return undefined;
  }

  /** What preemptible roles use above their teams' guarantees, as in `core/allocator/quota.ts`. */
  #reclaimable(kind: string): number {
    return [...this.#preemptible].reduce((sum, [team, { [kind]: held = 0 }]) => {
      const above = -(this.#unmet.get(team)?.[kind] ?? -held);
      return sum + Math.max(0, Math.min(held, above));
    }, 0);
  }

  #countIfPreemptible(role: string, amounts: Amounts): void {
    const team = topRole(role);
    if (this.#isPreemptible(role))
      this.#preemptible.set(team, plus(this.#preemptible.get(team) ?? {}, amounts));
  }

  #isPreemptible(role: string): boolean {
    return this.#preemptibleRoles.some((name) => `${role}/`.startsWith(`${name}/`));
  }

  /** The other teams, except those that lend their guarantee to a preemptible `role`. */
  #keepersAgainst(role: string): readonly RoleDocument[] {
    const borrows = this.#isPreemptible(role);
    return this.#all.filter((it) => it.name !== topRole(role) && !(borrows && it.rimrock.lends));
  }

  /** Negative amounts give back. */
  take(role: string, amounts: Amounts): void {
    for (const each of this.#above(role)) each.left = minus(each.left, amounts);
    const lent = this.#lent.get(topRole(role));
    if (lent) this.#lent.set(topRole(role), minus(lent, amounts));
    this.#countIfPreemptible(role, amounts);
    this.useGuarantee(role, amounts);
  }

  /** Lowers only what is kept free for the role's team. */
  useGuarantee(role: string, amounts: Amounts): void {
    const unmet = this.#unmet.get(topRole(role));
    if (unmet) this.#unmet.set(topRole(role), minus(unmet, amounts));
  }

  /** How many of the instances that were just taken lie within a guarantee that the role lends. */
  withinLent(role: string, each: Amounts, instances: number): number {
    const beyond = Object.entries(this.#lent.get(topRole(role)) ?? {}).flatMap(([kind, left]) =>
      each[kind] ? Math.ceil((-left - TOLERANCE) / each[kind]) : [],
    );
    return beyond.length === 0 ? 0 : Math.max(0, instances - Math.max(0, ...beyond));
  }

  #above(role: string) {
    return this.#roles.filter(({ name }) => `${role}/`.startsWith(`${name}/`));
  }
}
