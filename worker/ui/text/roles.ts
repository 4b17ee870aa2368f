/** The role tree, and a role's settings as people type them. */
import type { Amounts } from "../../protocol/records/records.ts";
import type { RoleDocument } from "../../protocol/records/roles.ts";
import { ancestorsOf } from "../../resources/roles.ts";
import { SPARE_NAME } from "../../resources/spare.ts";
import { shareText } from "../../sdk/views/role.ts";
import { parseBytes } from "../../std/bytes.ts";
import { compareNaturally } from "../../std/natural-order.ts";
import { err, ok, type Result } from "../../std/result.ts";

export interface RoleNode extends RoleDocument {
  readonly depth: number;
  /** With the roles below it. */
  readonly held: Amounts;
  /** False for a parent that was added. */
  readonly isListed: boolean;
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
  const held = new Map<string, Record<string, number>>();
  const listed = new Set(byName.keys());
  for (const { name, allocated } of roles) {
    const above = ancestorsOf(name);
    for (const own of [name, ...above]) {
      byName.set(own, byName.get(own) ?? blankRole(own));
      // What the master lists for a role already includes the roles below it.
      if (own !== name && above.some((it) => it.length >= own.length && listed.has(it))) continue;
      const sum = held.get(own) ?? {};
      for (const [kind, amount] of Object.entries(allocated)) sum[kind] = (sum[kind] ?? 0) + amount;
      held.set(own, sum);
    }
  }
  const sorted = [...byName.values()].sort((a, b) => compareNaturally(a.name, b.name));
  const below = (parent: string, depth: number): RoleNode[] =>
    sorted
      .filter(({ name }) => name.startsWith(parent) && !name.includes("/", parent.length))
      .flatMap((role) => [
        { ...role, depth, isListed: listed.has(role.name), held: held.get(role.name) ?? {} },
        ...below(`${role.name}/`, depth + 1),
      ]);
  return below("", 0);
}

/** As `role list` prints it. The master gives none for a parent that it does not list. */
export function roleShareText({ isListed, rimrock, held }: RoleNode): string {
  return isListed ? shareText({ ...rimrock, allocated: held }) : "";
}

/** For its bar: the use and quota of its dominant resource, or else of its quota's first. */
export function quotaFractions({ held, quota, rimrock }: RoleNode, total: Amounts) {
  const [resource = "cpus"] = Object.keys({ ...quota.guarantee, ...quota.limit });
  const kind = rimrock.dominant ?? resource;
  const fraction = (amount: number | undefined): number | undefined =>
    amount === undefined || !total[kind] ? undefined : amount / total[kind];
  const spare = kind === "cpus" ? (held[SPARE_NAME] ?? 0) : 0;
  return {
    allocated: fraction((held[kind] ?? 0) + spare) ?? 0,
    guarantee: fraction(quota.guarantee[kind]),
    limit: fraction(quota.limit[kind]),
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
