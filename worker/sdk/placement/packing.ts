/** Packing: an instance goes to the agent with the least room that still fits it. */

import type { FleetTerms } from "../../protocol/rimrock/sharing.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { scalarOf } from "../resources.ts";
import { fillRankOf } from "./gpus.ts";
import { type Constraint, type Needs, totalScalars } from "./needs.ts";
import { usableResources } from "./share.ts";
import type { Site } from "./site.ts";

const AGENTS_KEPT = 32;

export interface Leftover {
  readonly site: Site;
  readonly resources: readonly mesos.Resource[];
  readonly fleet?: FleetTerms | undefined;
  /** When it was recorded. */
  readonly atMs?: number | undefined;
}

/**
 * Remembers what was left on the agents that a scheduler used last. When offers arrive in several
 * batches, packed instances wait briefly for such an agent instead of using an emptier one. Any
 * instance does so instead of using an emptier machine of a fleet.
 */
export class Leftovers {
  /** By agent id, the latest last. */
  readonly #agents = new Map<string, Leftover>();

  /** Records what a batch left of an agent's offers, after it put `placed` instances there. */
  record({ site, resources, fleet, atMs, placed }: Leftover & { readonly placed: number }): void {
    if (!this.#agents.delete(site.agentId) && placed === 0) return;
    this.#agents.set(site.agentId, { site, resources, fleet, atMs });
    const [oldest = ""] = this.#agents.keys();
    if (this.#agents.size > AGENTS_KEPT) this.#agents.delete(oldest);
  }

  /** Returns the remembered agents. */
  all(): readonly Leftover[] {
    return [...this.#agents.values()];
  }
}

/** How many instances the resources could hold, with the fraction. Ports do not count. */
export function roomFor(needs: Needs, resources: readonly mesos.Resource[]): number {
  const usable = usableResources(resources, needs, undefined);
  const rooms = Array.from(totalScalars(needs), ([name, value]) => scalarOf(usable, name) / value);
  return Math.min(Number.MAX_SAFE_INTEGER, ...rooms);
}

/** Lower for a fuller agent. One that lacks only CPUs is not full: its GPUs would be stranded. */
export function packRankOf(needs: Needs, agent: Leftover): number {
  return fillRankOf(agent) ?? roomFor(needs, agent.resources);
}

/** The first constraint that asks for the opposite of packing. MAX_PER only limits it. */
export function spreadingConstraint(constraints: readonly Constraint[]): Constraint | undefined {
  return constraints.find(({ operator }) => operator === "GROUP_BY" || operator === "UNIQUE");
}
