/**
 * One instance on every agent. Such a service always wants offers, and refuses them for long, so
 * an agent that joins makes itself known with its first offer.
 */

import type { Site } from "../../../../sdk/placement/site.ts";
import { admission, followsFleets } from "../facts/every-agent.ts";
import { resume } from "../instances/scale.ts";
import { createInstance, retire, stopInstance } from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { isDone } from "../rows/instance-facts.ts";
import { agentOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { OFFERS_SEEN_MS } from "./agents.ts";

export function coverAgents(turn: Turn, replicas: Replicas, sites: readonly Site[]): void {
  const { target, definition, all } = replicas;
  if (target.count === 0) return;
  const byAgent = new Map(all.map((instance) => [instance.site?.agentId, instance]));
  for (const { agentId, hostname } of sites.filter(admission(turn.state, definition.spec))) {
    const known = byAgent.get(agentId);
    if (known?.goal === "STOPPED") resume(turn, known);
    if (!known) createInstance(turn, definition, { site: { agentId, hostname, hostPorts: [] } });
  }
}

/** Agents that no longer fit keep their instances until one runs on an agent that does. */
export function keepOnePerAgent(turn: Turn, replicas: Replicas): void {
  const { target, definition, all, old, isUpdating } = replicas;
  const isAdmitted = admission(turn.state, definition.spec);
  const hasMoved = all
    .filter(isDone)
    .flatMap((it) => agentOf(turn.state, it) ?? [])
    .some(isAdmitted);
  const covered = new Set<string>();
  for (const instance of all.filter(({ goal }) => goal === "RUNNING")) {
    const site = agentOf(turn.state, instance);
    const fits = site !== undefined && (isAdmitted(site) || (instance.launch && !hasMoved));
    if (target.count === 0 || !fits || covered.has(site.agentId)) {
      retire(turn, instance);
      continue;
    }
    covered.add(site.agentId);
    // The update does not wait for a lost agent, whose instance follows when it returns.
    const isLeftBehind =
      isUpdating && old.length === 0 && instance.revision !== definition.revision;
    if (isLeftBehind && !instance.isUpdating) stopInstance(turn, { ...instance, isUpdating: true });
  }
}

/**
 * From then on, a service without any agent only waits for a fleet to start a machine, which does
 * not hold up its deployment. By then, the agents that are on have made their offers.
 */
export function awaitsFleetsFromMs(
  state: State,
  { target, definition, all }: Replicas,
  queuedMs: number | undefined,
): number {
  const isIdle = all.length === 0 && followsFleets(state, target, definition.spec);
  return isIdle && queuedMs !== undefined ? queuedMs + OFFERS_SEEN_MS : Infinity;
}

/** The target's next `fleetSite`. */
export function fleetSiteOf(state: State, { target, definition, all }: Replicas): Site | undefined {
  if (!definition.spec.rimrock.everyAgent) return undefined;
  const sites = all.flatMap((it) => agentOf(state, it) ?? []);
  return sites.every(({ fleetKind }) => fleetKind) ? (sites[0] ?? target.fleetSite) : undefined;
}
