/** What pending services claim from the master. */

import { Spread } from "../../../../sdk/placement/spread.ts";
import type { Wishes } from "../../../core/claims.ts";
import type { Pending } from "../../../core/pending.ts";
import { needsFor } from "../../../core/tenants.ts";
import { needsOf } from "../../model/needs.ts";
import { provenOf } from "../autoscaling/pool.ts";
import { isTied, projectNeeds } from "../facts/home.ts";
import { fleetOf, launchMsOf, placeableOf } from "../lifecycle/fleet.ts";
import { agentOf, definitionAt, ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";

const PREFIX = "service:";
/** In each role. Looking at a service costs as much as its instances. */
const SERVICES_MAX = 64;
/** Short, because only a claim can preempt, and the victims' notice comes on top. */
const CLAIM_AFTER_MS = 500;

export function claimIdOf(serviceId: string): string {
  return PREFIX + serviceId;
}

export function serviceOfClaim(claimId: string): string {
  return claimId.slice(PREFIX.length);
}

/** In each role, those that have been pending longest. */
export function pendingServices(state: State, nowMs: number): Pick<Wishes, "pending" | "work"> {
  const { wantingOfRole } = state.index;
  const queuedMs = (id: string) => state.targets.get(id)?.queuedMs ?? nowMs;
  const wanting = [...wantingOfRole.headings()].sort().flatMap((role) =>
    [...wantingOfRole.get(role)]
      .sort((a, b) => queuedMs(a) - queuedMs(b) || (a < b ? -1 : 1))
      .slice(0, SERVICES_MAX)
      .map((id) => ({ id, role })),
  );
  return {
    pending: wanting.flatMap((each) => pendingOf(state, each, nowMs) ?? []),
    work: wanting.reduce((sum, { id }) => sum + state.index.instancesOfService.get(id).size, 0),
  };
}

function pendingOf(
  state: State,
  { id, role }: { readonly id: string; readonly role: string },
  nowMs: number,
): Pending | undefined {
  const fleet = fleetOf(state, id, nowMs);
  // An instance with a reservation has its resources already.
  const waiting = placeableOf(fleet, nowMs).filter((it) => !it.isUpdating && !it.reservation);
  // A new version that fits nowhere must not keep the proven one from its claim.
  const proven = provenOf(state, fleet);
  const first = waiting.find(({ revision }) => revision === proven?.revision) ?? waiting[0];
  if (first === undefined) return undefined;
  const definition = definitionAt(state, id, first.version);
  const { spec, author } = definition;
  if (spec.role !== role) return undefined;
  const alike = waiting.filter((it) => it.version === first.version && !it.site === !first.site);
  const agents = first.site && [...new Set(alike.flatMap(({ site }) => site?.agentId ?? []))];
  const peers = () => fleet.active.filter(({ revision }) => revision === first.revision);
  return {
    id: claimIdOf(id),
    name: `service ${id}`,
    user: ownedOf(definition).user,
    needs: needsFor(author, needsOf(spec)),
    count: agents?.length ?? alike.length,
    author,
    claimAfterMs: CLAIM_AFTER_MS,
    sinceMs: alike.reduce(
      (ms, it) => Math.min(ms, Math.max(it.sinceMs, launchMsOf(fleet, it))),
      nowMs,
    ),
    ...(agents
      ? { agents, perAgent: 1 }
      : { spread: () => new Spread(peers().flatMap((it) => agentOf(state, it) ?? [])) }),
    ...(!agents &&
      fleet.cutOff.size > 0 && {
        agents: state.agents
          .rows()
          .flatMap(({ agentId }) => (fleet.cutOff.has(agentId) ? [] : agentId)),
      }),
    ...(!agents &&
      isTied(state, spec) &&
      (fleet.home
        ? { agents: [fleet.home.agentId] }
        : { needs: projectNeeds(state, definition), count: 1 })),
  };
}
