/** Which instances to stop when there are too many. */

import { groupedFields, precedes } from "./candidates.ts";
import type { Constraint } from "./needs.ts";
import { fieldOf, type Site } from "./site.ts";
import { Spread } from "./spread.ts";

/**
 * Takes `count` instances, each from the fullest GROUP_BY group. Among equals, earlier entries of
 * `instances` go first. Instances without a site go before all others.
 */
export function chooseVictims<Instance>(
  instances: readonly Instance[],
  options: {
    readonly count: number;
    readonly constraints: readonly Constraint[];
    readonly siteOf: (instance: Instance) => Site | undefined;
  },
): readonly Instance[] {
  const fields = groupedFields(options.constraints);
  const spread = new Spread();
  const victims: Instance[] = [];
  type Group = { readonly instance: Instance; readonly site: Site; readonly order: number }[];
  const groups = new Map<string, Group>();
  for (const [order, instance] of instances.entries()) {
    const site = options.siteOf(instance);
    if (site === undefined) {
      if (victims.length < options.count) victims.push(instance);
      continue;
    }
    spread.add(site);
    const key = fields.map((field) => fieldOf(site, field)).join("\0");
    const group = groups.get(key) ?? [];
    groups.set(key, group);
    group.push({ instance, site, order });
  }
  while (victims.length < options.count) {
    let best: { readonly group: Group; readonly rank: readonly number[] } | undefined;
    for (const group of groups.values()) {
      const first = group[0];
      if (first === undefined) continue;
      const rank = [...fields.map((field) => -spread.beside(first.site, field)), first.order];
      if (best === undefined || precedes(rank, best.rank)) best = { group, rank };
    }
    const victim = best?.group.shift();
    if (victim === undefined) break;
    spread.remove(victim.site);
    victims.push(victim.instance);
  }
  return victims;
}
