/**
 * Gives the services that run on every agent the first room on an agent that enters service. Their
 * frameworks cannot claim it, because they learn of the agent only from an offer.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { add, common, NO_RESOURCES } from "../../resources/algebra.ts";
import {
  addQuantities,
  containsQuantities,
  quantitiesOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { groupsOf } from "../../std/groups.ts";
import { isInService } from "../facts/agent.ts";
import { holdsResources, keptFor } from "../facts/task.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { Client } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { offerRows } from "./kept-offers.ts";
import { awaitsQuota, graceFrom } from "./kept-review.ts";
import { Fitter, without } from "./openings.ts";
import { Outbox } from "./outbox.ts";
import { allowedGrowth } from "./quota.ts";
import { withSetAside } from "./set-aside.ts";

/** Together they get at most this part of an agent. Larger ones wait like other work. */
const AGENT_PART = 0.5;

/** Returns the rows that it has written, which `reviewKept` must fill. */
export function setAsideOn(turn: Turn, agentId: AgentId): readonly KeptRow[] {
  const { state, nowMs } = turn;
  const { tables, index } = state;
  const agent = tables.agent.get(agentId);
  if (agent === undefined || !isInService(agent)) return [];
  const most = scaleQuantities(quantitiesOf(agent.total), AGENT_PART);
  const tasks = index.tasksOfAgent(agentId).filter(holdsResources);
  let free = state.allocation.free(agent) ?? NO_RESOURCES;
  let taken: Quantities = {};
  return tables.everyAgent.rows().flatMap((entry) => {
    const { frameworkId, id: claimId, role, author, user } = entry;
    const isOwn = (it: Client, id: string | undefined): boolean =>
      it.frameworkId === frameworkId && id === claimId;
    const fitter = new Fitter(state, entry);
    const sum = addQuantities(taken, entry.resources);
    const own = index.keptOfAgent(agentId).filter((it) => isOwn(it, it.claimId));
    // The rows may have outlasted their request; see `awaitsAgent`.
    if (!wantsOffers(state, entry) || !fitter.accepts(agent))
      return own.map((row) =>
        tables.kept.put({ ...row, stage: graceFrom(nowMs, { isKnown: false }) }),
      );
    if (own.length > 0 || tasks.some((it) => isOwn(it, keptFor(tables, it)))) {
      taken = sum;
      return own.map((row) =>
        tables.kept.put({ ...row, stage: { state: "INVITING" }, createdMs: nowMs }),
      );
    }
    const growth = fitter.take(common(free, fitter.usableOf(agent)), 1);
    const room = withSetAside(state, { role, isChosen: () => true }, () =>
      allowedGrowth(turn, { role, growth }, new Set()),
    );
    if (fitter.instancesIn(room) === 0 || !containsQuantities(most, sum)) return [];
    [taken, free] = [sum, without(free, room)];
    return tables.kept.put({
      seq: newSeq(state),
      ...{ frameworkId, claimId, role, agentId, author, user },
      createdMs: nowMs,
      wanted: room,
      resources: NO_RESOURCES,
      stage: { state: "INVITING" },
    });
  });
}

function wantsOffers({ tables }: MasterState, { frameworkId, role }: ClaimRow): boolean {
  return tables.framework.get(frameworkId)?.suppressedRoles.includes(role) === false;
}

/** Makes the first offer of these rows. It counts as no instance of a claim. */
export function invite(turn: Turn, rows: readonly KeptRow[]): void {
  const { state } = turn;
  const outbox = new Outbox(turn);
  const ready = rows.filter(
    (it) => !it.offerId && it.resources.length > 0 && !awaitsQuota(turn, it),
  );
  for (const group of groupsOf(ready, (it) => `${it.agentId}/${it.frameworkId}/${it.claimId}`)) {
    const [first] = group;
    const agent = first && state.tables.agent.get(first.agentId);
    const framework = first && state.tables.framework.get(first.frameworkId);
    if (!agent || framework?.connection.state !== "CONNECTED") continue;
    const room = group.reduce((sum, { resources }) => add(sum, resources), NO_RESOURCES);
    const delivery = { claimId: first.claimId, instances: 0, offers: 1, isKept: true } as const;
    offerRows(state, group, room, () => outbox.offer(first, agent, room, { delivery }));
  }
  outbox.send();
}
