/**
 * What each role has allocated now. A cluster may have thousands of roles, so only the largest are
 * charted; the others are the difference to the cluster's sum.
 */
import type { Resources } from "../../../resources/resource.ts";
import { addRates, allocatedRates, type Rates, resourceIn, type Tally } from "./tally.ts";

/** At one time, and in one page of a tier. */
export const CHARTED_ROLES = { now: 16, page: 32 };

const RESOURCES = new Set(["cpus", "mem", "gpus", "disk"]);
const PREFIX = "role=";

/** The role is escaped, because a colon ends a column's measure. */
function roleColumn(role: string, resource: string): string {
  return `${PREFIX}${role.replaceAll("%", "%25").replaceAll(":", "%3A")}:${resource}`;
}

export function roleIn(column: string): string | undefined {
  if (!column.startsWith(PREFIX)) return undefined;
  const escaped = column.slice(PREFIX.length, column.indexOf(":"));
  return escaped.replaceAll("%3A", ":").replaceAll("%25", "%");
}

export class RoleLevels {
  /** Each tally has the columns of `allocatedRates`. */
  readonly #sums = new Map<string, Tally>();
  #charted = new Set<string>();
  #rates: Rates | undefined;

  count(role: string, resources: Resources, sign: number): void {
    const tally = this.#sums.get(role) ?? {};
    addRates(tally, allocatedRates(resources), sign);
    if (this.#charted.size < CHARTED_ROLES.now) this.#charted.add(role);
    if (this.#charted.has(role)) this.#rates = undefined;
    if (Object.values(tally).some(Boolean)) this.#sums.set(role, tally);
    else {
      this.#sums.delete(role);
      this.#charted.delete(role);
    }
  }

  /** Call it only when the time up to now has been accrued with the previous choice. */
  chooseLargest(): void {
    const sums = [...this.#sums].map(([role, tally]) => [role, Object.entries(tally)] as const);
    this.#charted = largestRoles(sums, CHARTED_ROLES.now);
    this.#rates = undefined;
  }

  rates(): Rates {
    this.#rates ??= [...this.#charted].flatMap((role) =>
      Object.entries(this.#sums.get(role) ?? {})
        .filter(([column]) => RESOURCES.has(resourceIn(column)))
        .map(([column, sum]) => [roleColumn(role, resourceIn(column)), sum] as const),
    );
    return this.#rates;
  }
}

/** Removes the columns of the smallest roles, so that a page's size is bounded as roles change. */
export function dropSmallRoles(columns: Record<string, number[]>): void {
  const roles = new Map<string, Rates>();
  for (const [column, sums] of Object.entries(columns)) {
    const role = roleIn(column);
    if (role === undefined) continue;
    roles.set(role, [...(roles.get(role) ?? []), [column, sums.reduce((a, b) => a + b, 0)]]);
  }
  const kept = largestRoles([...roles], CHARTED_ROLES.page);
  for (const [role, rates] of roles)
    if (!kept.has(role)) for (const [column] of rates) delete columns[column];
}

/** By their largest share of any one resource. */
function largestRoles(roles: readonly (readonly [string, Rates])[], most: number): Set<string> {
  const all = new Map<string, number>();
  for (const [column, sum] of roles.flatMap(([, rates]) => rates))
    all.set(resourceIn(column), (all.get(resourceIn(column)) ?? 0) + sum);
  const shareOf = (rates: Rates): number =>
    Math.max(0, ...rates.map(([column, sum]) => sum / (all.get(resourceIn(column)) || 1)));
  const shares = roles.map(([role, rates]) => ({ role, share: shareOf(rates) }));
  shares.sort((a, b) => b.share - a.share);
  return new Set(shares.slice(0, most).map(({ role }) => role));
}
