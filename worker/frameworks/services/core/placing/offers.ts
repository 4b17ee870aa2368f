/** Places services on a batch of offers. */

import { serviceOfClaim } from "../../../../protocol/claim-limits.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { ANY_ROLE } from "../../../../resources/roles.ts";
import { closureOf } from "../../../../sdk/placement/maintenance.ts";
import type { OfferPool } from "../../../../sdk/placement/offer-pool.ts";
import { textHash } from "../../../../std/text-hash.ts";
import type { Author } from "../../../core/contract.ts";
import { STEP_BYTES } from "../../../core/queue.ts";
import { launchBackupTasks } from "../backups/tasks.ts";
import type { Turn } from "../turn.ts";
import { createRequestedVolumes, reviewHoldings } from "../volumes/scheduling.ts";
import { deferReplacements, meetAgent } from "./agents.ts";
import { noteInvitation } from "./kept.ts";
import { placeService } from "./launch.ts";

/** In looks at an offer. A service's stored statistics cost about as much as ten. */
const WORK_PER_TURN = 5_000;
const WORK_PER_SERVICE = 10;

export function handleOffers(
  turn: Turn,
  pool: OfferPool<Author>,
  offers: readonly mesos.Offer[],
): void {
  const { session, index, targets } = turn.state;
  const sites = pool.roles().flatMap((role) => pool.sites(role));
  deferReplacements(turn, sites);
  const tunneling = new Set(
    offers.flatMap((it) =>
      it.rimrock?.networks?.some(({ tunnels }) => tunnels) ? it.agent_id.value : [],
    ),
  );
  for (const site of sites)
    meetAgent(turn, tunneling.has(site.agentId) ? { ...site, tunnels: true } : site);
  const { isKept } = session.batch;
  // Kept resources are only a part of the agent, and only for one service.
  if (!isKept) {
    reviewHoldings(turn, pool);
    createRequestedVolumes(turn, pool);
    launchBackupTasks(turn, pool);
  }
  const budget = { bytesLeft: STEP_BYTES };
  // A delivery may use the quota that is kept for its service, which no other service may take.
  const withheld = new Set<string>();
  for (const [claimId, [offer]] of session.batch.deliveries) {
    const id = serviceOfClaim(claimId);
    const role = offer?.allocation_info?.role ?? ANY_ROLE;
    if (index.wantingOfRole.get(role).has(id)) placeService(turn, pool, { id, role, budget });
    if (isKept && offer) noteInvitation(turn, id, { role, agentId: offer.agent_id.value });
    const { kept, hadCount } = targets.get(id) ?? {};
    if (kept && hadCount !== undefined && session.batch.unused.has(claimId)) withheld.add(role);
  }
  for (const role of isKept ? [] : pool.roles()) {
    let left = WORK_PER_TURN;
    const isServed =
      !withheld.has(role) &&
      index.line.serve(role, fingerprintsOf(turn, offers, role), (id) => {
        if (left <= 0 || budget.bytesLeft <= 0) return false;
        left -= WORK_PER_SERVICE + placeService(turn, pool, { id, role, budget });
        return true;
      });
    if (!isServed) session.revive(role);
  }
}

/** By agent id, a hash of all that decides whether an offer fits. */
function fingerprintsOf({ nowMs }: Turn, offers: readonly mesos.Offer[], role: string) {
  const fingerprints = new Map<string, number>();
  for (const { id: _, ...offer } of offers) {
    if ((offer.allocation_info?.role ?? ANY_ROLE) !== role) continue;
    const agentId = offer.agent_id.value;
    const closure = offer.unavailability && closureOf(offer.unavailability);
    const isOver = (closure?.untilMs ?? Infinity) <= nowMs;
    const facts = [fingerprints.get(agentId), offer, isOver];
    const text = JSON.stringify(facts, (_key, it) => (typeof it === "bigint" ? `${it}` : it));
    fingerprints.set(agentId, textHash(text));
  }
  return fingerprints;
}
