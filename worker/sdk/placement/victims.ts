/** Which instances to stop when there are too many. */

import { TimerQueue } from "../../std/timer-queue.ts";
import { precedes, spreadFields } from "./candidates.ts";
import type { Constraint, Needs } from "./needs.ts";
import { fieldOf, type Site } from "./site.ts";
import { Spread } from "./spread.ts";

interface Entry<Instance> {
  readonly instance: Instance;
  readonly site: Site;
  readonly order: number;
}

/**
 * Chooses `count` instances to stop when scaling down, so that the rest stay evenly spread.
 *
 * Instances without an agent are chosen first. Each further one comes from the fullest GROUP_BY
 * group, then zone, then host. Ties go to the earlier entry of `instances`. With the `placement`
 * "pack", each comes from the host with the fewest instances instead, which empties machines.
 */
export function chooseVictims<Instance>(
  instances: readonly Instance[],
  options: {
    readonly count: number;
    readonly constraints: readonly Constraint[];
    readonly placement?: Needs["placement"];
    readonly siteOf: (instance: Instance) => Site | undefined;
  },
): readonly Instance[] {
  const isPacked = options.placement === "pack";
  const fields = isPacked ? [] : spreadFields(options.constraints);
  const spread = new Spread();
  const victims: Instance[] = [];
  const entries: Entry<Instance>[] = [];
  for (const [order, instance] of instances.entries()) {
    const site = options.siteOf(instance);
    if (site !== undefined) {
      spread.add(site);
      entries.push({ instance, site, order });
    } else if (victims.length < options.count) victims.push(instance);
  }
  // The queues hold priorities in place of times, and each host once, with its last entry next.
  const groups = new Map<string, { site: Site; queue: TimerQueue<Entry<Instance>[]> }>();
  const priorityOf = (host: readonly Entry<Instance>[]): number =>
    (isPacked ? host.length : instances.length - host.length) * instances.length +
    (host.at(-1)?.order ?? 0);
  const keyOf = (site: Site): string => fields.map((field) => fieldOf(site, field)).join("\0");
  const hosts = new Map<string, Entry<Instance>[]>();
  const places = new Map<Site, { host: Entry<Instance>[]; key: string }>();
  for (const entry of entries.reverse()) {
    const { site } = entry;
    if (!places.has(site)) {
      const key = keyOf(site);
      const hostKey = `${key}\0${site.hostname}`;
      const host = hosts.get(hostKey) ?? [];
      hosts.set(hostKey, host);
      places.set(site, { host, key });
      if (!groups.has(key)) groups.set(key, { site, queue: new TimerQueue() });
    }
    places.get(site)?.host.push(entry);
  }
  for (const { host, key } of places.values()) groups.get(key)?.queue.set(host, priorityOf(host));
  while (victims.length < options.count) {
    let best: { queue: TimerQueue<Entry<Instance>[]>; rank: readonly number[] } | undefined;
    for (const { site, queue } of groups.values()) {
      const priority = queue.nextDueMs();
      if (priority === undefined) continue;
      const rank = [...fields.map((field) => -spread.beside(site, field)), priority];
      if (best === undefined || precedes(rank, best.rank)) best = { queue, rank };
    }
    const host = best?.queue.takeDue(Infinity);
    const victim = host?.pop();
    if (host === undefined || victim === undefined) break;
    if (host.length > 0) best?.queue.set(host, priorityOf(host));
    spread.remove(victim.site);
    victims.push(victim.instance);
  }
  return victims;
}
