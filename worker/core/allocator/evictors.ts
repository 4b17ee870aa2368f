/**
 * A queue that moves has no claim between its launches. Spare work would take the room that is
 * freed meanwhile, and be evicted seconds later. So offers say when a client that has recently
 * evicted spare work may want them, and spare work then lets that client choose first.
 */

import { containsQuantities, quantitiesOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { hasCapability } from "../facts/framework.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { AgentRow, FrameworkRow } from "../state/rows.ts";
import { claimKey, clientKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { applyRules } from "./rules.ts";

/** Bounds how long a framework that declines without a filter can delay spare work. */
const REMEMBERED_MS = 600_000;
/** Each one costs a pass through the rules for every offer to a framework with spare work. */
const EVICTORS_MAX = 16;
/** Evicted tasks have ended by then, unless their agent is in trouble. */
const STOPPING_MS = 3_000;

/**
 * A hold can take neither room nor quota before both are free, so spare work must leave alone
 * whichever is freed first: on the claim's agents, and in `quotaTeams`, which lose tasks for its
 * quota. Pass undefined if the cluster has no quota.
 */
export function noteEvictor(
  { state, nowMs }: Turn,
  claim: ClaimRow,
  quotaTeams: readonly string[] | undefined,
): void {
  const { evictors } = state.claims;
  const { frameworkId, role, resources: size } = claim;
  const key = `${clientKey(claim)} ${JSON.stringify(size)}`;
  const known = evictors.get(key)?.pause;
  const earlier = known && known.endsMs > nowMs ? known.teams : [];
  const teams = [...new Set([...earlier, ...(quotaTeams ?? [])])];
  const pause = quotaTeams ? { claimId: claim.id, teams, endsMs: nowMs + STOPPING_MS } : known;
  evictors.delete(key);
  evictors.set(key, { frameworkId, role, size, pause, untilMs: nowMs + REMEMBERED_MS });
  for (const oldest of [...evictors.keys()].slice(0, -EVICTORS_MAX)) evictors.delete(oldest);
}

interface PlannedOffer {
  readonly framework: FrameworkRow;
  readonly role: string;
  readonly agent: AgentRow;
  readonly resources: Resources;
  /** Its resources are held, so they may never be offered to an evictor. */
  readonly isBackfill?: boolean;
}

/** Call it before the offer is made, while quota counts its resources as free. */
export function isWantedByEvictor({ state, nowMs }: Turn, offer: PlannedOffer): boolean {
  const { evictors } = state.claims;
  if (evictors.size === 0 || !hasCapability(offer.framework, "REVOCABLE_RESOURCES")) return false;
  const ordinary = offer.resources.filter(({ revocable }) => !revocable);
  for (const { frameworkId, role, size, pause, untilMs } of evictors.values()) {
    if (pause && pause.endsMs > nowMs) {
      const holds = state.index.holdsOfClaim(claimKey(frameworkId, pause.claimId));
      const isOfTeam = pause.teams.includes(topRole(offer.role));
      if (holds.some(({ agentId }) => isOfTeam || agentId === offer.agent.id)) return true;
    }
    if (offer.isBackfill) continue;
    if (untilMs <= nowMs || (frameworkId === offer.framework.id && role === offer.role)) continue;
    const framework = state.tables.framework.get(frameworkId);
    if (framework?.connection.state !== "CONNECTED") continue;
    if (!framework.roles.includes(role) || framework.suppressedRoles.includes(role)) continue;
    const candidate = { state, nowMs, framework, role, agent: offer.agent, stage: "REST" } as const;
    const { rejectedBy, resources } = applyRules({ ...candidate, skipsBrakes: true }, ordinary);
    if (rejectedBy === undefined && containsQuantities(quantitiesOf(resources), size)) return true;
  }
  return false;
}
