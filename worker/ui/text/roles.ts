/** The role tree, and a role's settings as people type them. */
import type { Amounts } from "../../protocol/records/records.ts";
import type { RoleDocument } from "../../protocol/records/roles.ts";
import { ancestorsOf } from "../../resources/roles.ts";
import { parseBytes } from "../../std/bytes.ts";
import { compareNaturally } from "../../std/natural-order.ts";
import { err, ok, type Result } from "../../std/result.ts";

export interface RoleNode extends RoleDocument {
  readonly depth: number;
  /** With the roles below it. */
  readonly held: Amounts;
  /** Its fraction of the cluster by weight, if every role with a framework wanted more. */
  readonly due: number;
}

export function blankRole(name: string): RoleDocument {
  return {
    name,
    weight: 1,
    quota: { guarantee: {}, limit: {}, consumed: {} },
    allocated: {},
    offered: {},
    frameworks: [],
    rimrock: { priority: 0, share: 0 },
  };
}

/** Parents come before their children, and are added where the master lists none. */
export function roleTree(roles: readonly RoleDocument[]): readonly RoleNode[] {
  const byName = new Map(roles.map((role) => [role.name, role]));
  const wanting = new Set<string>();
  const held = new Map<string, Record<string, number>>();
  const listed = new Set(byName.keys());
  for (const { name, frameworks, allocated } of roles) {
    const above = ancestorsOf(name);
    for (const own of [name, ...above]) {
      byName.set(own, byName.get(own) ?? blankRole(own));
      if (frameworks.length > 0) wanting.add(own);
      // What the master lists for a role already includes the roles below it.
      if (own !== name && above.some((it) => it.length >= own.length && listed.has(it))) continue;
      const sum = held.get(own) ?? {};
      for (const [kind, amount] of Object.entries(allocated)) sum[kind] = (sum[kind] ?? 0) + amount;
      held.set(own, sum);
    }
  }
  const sorted = [...byName.values()].sort((a, b) => compareNaturally(a.name, b.name));
  const below = (parent: string, depth: number, share: number): RoleNode[] => {
    const children = sorted.filter(
      ({ name }) => name.startsWith(parent) && !name.includes("/", parent.length),
    );
    const weightOf = ({ name, weight }: RoleDocument): number => (wanting.has(name) ? weight : 0);
    const own = byName.get(parent.slice(0, -1));
    const weights = children.reduce(
      (sum, role) => sum + weightOf(role),
      own?.frameworks.length ? 1 : 0,
    );
    return children.flatMap((role) => {
      const due = weights && (share * weightOf(role)) / weights;
      return [
        { ...role, depth, due, held: held.get(role.name) ?? {} },
        ...below(`${role.name}/`, depth + 1, due),
      ];
    });
  };
  return below("", 0, 1);
}

/** The largest fraction of any resource. */
export function dominantShare(amounts: Amounts, total: Amounts): number {
  return Math.max(
    0,
    ...Object.entries(amounts).map(([kind, amount]) => (total[kind] ? amount / total[kind] : 0)),
  );
}

/**
 * A role's largest share, and its quota of that same resource, as fractions of the cluster. A role
 * that holds nothing is measured by the largest part of its quota.
 */
export function largestShare({ held, quota }: RoleNode, total: Amounts) {
  const [resource = ""] = [held, quota.guarantee, quota.limit].flatMap((amounts) => {
    const most = dominantShare(amounts, total);
    return Object.entries(amounts)
      .filter(([kind, amount]) => most > 0 && amount / (total[kind] ?? 0) === most)
      .map(([kind]) => kind);
  });
  const share = ({ [resource]: amount }: Amounts): number | undefined =>
    amount === undefined ? undefined : amount / (total[resource] ?? 1);
  return {
    allocated: share(held) ?? 0,
    guarantee: share(quota.guarantee),
    limit: share(quota.limit),
  };
}

/** "cpus=2 mem=4GB" */
export function parseAmounts(text: string): Result<Amounts, string> {
  const amounts = new Map<string, number>();
  const words = text
    .replace(/\s*[=:]\s*/g, "=")
    .replace(/(\d) ([KMGT]i?B)\b/gi, "$1$2")
    .split(/[\s,;]+/);
  for (const word of words.filter(Boolean)) {
    const [, name = "", value = ""] = /^([^=]+)=([\d.].*)$/.exec(word) ?? [];
    const bytes = name === "mem" || name === "disk" ? parseBytes(value) : undefined;
    const amount = bytes?.ok ? bytes.value / 1024 ** 2 : Number(value || Number.NaN);
    if (!Number.isFinite(amount))
      return err(`'${word}' is not a resource amount. Example: cpus=2 mem=4GB`);
    amounts.set(name, amount);
  }
  return ok(Object.fromEntries(amounts));
}

export function amountWords(amounts: Amounts): readonly string[] {
  return Object.entries(amounts).map((entry) => entry.join("="));
}

export interface Settings {
  readonly role: string;
  readonly quota: { readonly guarantees: Amounts; readonly limits: Amounts };
  readonly weight: number;
  readonly priority: number;
  /** An update replaces the whole quota, so it has to repeat this. */
  readonly lends: boolean;
}

export function settingsOf({ name: role, quota, weight, rimrock }: RoleDocument): Settings {
  return {
    role,
    quota: { guarantees: quota.guarantee, limits: quota.limit },
    weight,
    priority: rimrock.priority,
    lends: rimrock.lends === true,
  };
}

/** What differs, in the form that `/what-if` takes. */
export function differences(before: Settings, { role, quota, weight, priority }: Settings) {
  return {
    quotas: JSON.stringify(quota) === JSON.stringify(before.quota) ? [] : [{ role, ...quota }],
    weights: weight === before.weight ? [] : [{ role, weight }],
    priorities: priority === before.priority ? [] : [{ role, priority }],
  };
}
