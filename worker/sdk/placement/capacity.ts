/** Whether instances would fit on given agents, found by placing them on paper. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { formatNumber } from "../../std/readable.ts";
import { type FailureGroup, failuresText, type Shortage } from "./failure-text.ts";
import type { Needs } from "./needs.ts";
import { type Lot, Placer } from "./placer.ts";
import { failuresOf, Rejections } from "./reasons.ts";
import { type Site, siteOf } from "./site.ts";
import { Spread } from "./spread.ts";

/** The result of `capacityFor`. */
export interface Capacity {
  /** The agent for each instance that fits. */
  readonly sites: readonly Site[];
  /** A message that explains why the other instances do not fit, or undefined if all fit. */
  readonly sentence: string | undefined;
}

export interface KnownAgent extends mesos.AgentInfo {
  /** What it cannot run. */
  readonly limits?: Lot["limits"];
  /** Its fleet's terms for the role of the needs. */
  readonly fleet?: Lot["fleet"];
}

/**
 * Simulates placing instances on agents, and reports how many fit. Pass each agent's total
 * resources as its `resources` to find out whether the instances can ever fit.
 */
export function capacityFor(
  agents: readonly KnownAgent[],
  wish: {
    readonly needs: Needs;
    readonly instances: number;
    readonly homeRegion?: string | undefined;
    /** Where the service's other instances run, for its constraints. */
    readonly peers?: readonly Site[] | undefined;
    /** As in `Wish`. */
    readonly servesAgent?: boolean | undefined;
    /** The agents' `resources` are their totals. This only changes the wording of `sentence`. */
    readonly areTotals?: boolean | undefined;
  },
): Capacity {
  const { needs, instances, homeRegion, peers = [], servesAgent } = wish;
  const lots = new Map<string, Lot>();
  for (const agent of agents) {
    const site = siteOf(agent);
    lots.set(site.agentId, {
      site,
      offerIds: [],
      resources: agent.resources ?? [],
      placed: 0,
      room: Infinity,
      limits: agent.limits,
      fleet: agent.fleet,
    });
  }
  const rejections = new Rejections();
  const circumstances = { nowMs: 0, random: () => 0, homeRegion };
  const placer = new Placer(
    lots,
    {
      needs,
      instances: instances + peers.length,
      spread: new Spread(peers),
      rejections,
      servesAgent,
    },
    circumstances,
  );
  const claim = needs.volumes?.length ? { reservation: { key: "", volumes: "NEW" } as const } : {};
  const sites: Site[] = [];
  while (sites.length < instances) {
    const placement = placer.next(claim);
    if (placement === undefined) break;
    sites.push(placement.site);
  }
  if (sites.length >= instances) return { sites, sentence: undefined };
  if (agents.length === 0) return { sites, sentence: "The cluster has no agents." };
  const failures = failuresOf(rejections.latest());
  if (sites.length === 0) {
    const isTotal = wish.areTotals || undefined;
    const groups = failures.map((it) => ({
      ...it,
      // Nothing is in use on an empty agent.
      phrase: isTotal ? it.phrase.replace("in use, or ", "") : it.phrase,
      shortage: it.shortage && { ...it.shortage, isTotal, ...reservedIn(agents, it) },
    }));
    return { sites, sentence: failuresText(groups, agents.length) };
  }
  const some = `Only ${formatNumber(sites.length)} of ${formatNumber(instances)} instances can be placed`;
  const why = failuresText(failures, agents.length).replace(/^./, (first) => first.toLowerCase());
  return {
    sites,
    sentence: `${some}${wish.areTotals ? ", even with no other tasks running" : ""}. For the next instance: ${why}`,
  };
}

/** An agent of the group may be larger than its shortage says. */
function reservedIn(
  agents: readonly KnownAgent[],
  { shortage, hostnames, agents: count }: FailureGroup,
): Pick<Shortage, "hasReserved"> {
  const isLarger = ({ hostname, resources = [] }: KnownAgent): boolean => {
    if (count === hostnames.length && !hostnames.includes(hostname)) return false;
    const parts = resources.filter(({ name }) => name === shortage?.name);
    const total = parts.reduce((sum, { scalar }) => sum + (scalar?.value ?? 0), 0);
    return parts.some((it) => it.reservations?.length) && total > (shortage?.free ?? total);
  };
  return agents.some(isLarger) ? { hasReserved: true } : {};
}
