/**
 * Rescinds unanswered offers that a built-in framework could use, so that a hung framework does not
 * block services, jobs and runs until the offer timeout (decision 16).
 */
import { defined } from "../../std/assert.ts";
import { rescindOffer } from "../offer/offer.ts";
import { addFilter } from "../offer/refuse.ts";
import type { FrameworkRow, OfferRow, StreamRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import { allocationOf } from "./allocation.ts";
import { couldUse } from "./rules.ts";

/** How long a framework may keep an offer that others wait for. */
const HELD_MS = 5_000;
/** Several times as long, or two hung frameworks would pass the resources back and forth. */
const WITHHELD_MS = 4 * HELD_MS;

/** At the end of a turn, sets a timer for each built-in framework that has pending work. */
export function watchHeldOffers({ state, nowMs }: Turn): void {
  const { tables, index } = state;
  if (tables.offer.size === 0) return;
  for (const stream of index.streamsOfKind("BUILT_IN")) {
    const framework = tables.framework.get(stream.frameworkId);
    if (stream.rescindDueMs !== undefined || framework === undefined) continue;
    if (framework.suppressedRoles.length === framework.roles.length) continue;
    // Without offers to others there is nothing to look at, and the master may sleep.
    if (allocationOf(state).queue.offersOf(framework.id) === tables.offer.size) continue;
    tables.stream.put({ ...stream, rescindDueMs: nowMs + HELD_MS });
  }
}

export function rescindHeldOffers(turn: Turn, { rescindDueMs: _, ...stream }: StreamRow): void {
  const { tables } = turn.state;
  tables.stream.put(stream);
  const waiting = tables.framework.get(stream.frameworkId);
  if (waiting === undefined) return;
  for (const offer of tables.offer.rows()) {
    if (offer.frameworkId === waiting.id || turn.nowMs < offer.createdMs + HELD_MS) continue;
    if (offer.delivery || !isWanted(turn, waiting, offer)) continue;
    rescindOffer(turn, offer);
    addFilter(turn, offer, {
      refused: offer.resources,
      durationMs: WITHHELD_MS,
      cause: "TIMED_OUT",
    });
  }
}

function isWanted({ state, nowMs }: Turn, framework: FrameworkRow, offer: OfferRow): boolean {
  const agent = defined(state.tables.agent.get(offer.agentId), "an offer has its agent");
  const spare = state.allocation.spareLeft(agent.id);
  return framework.roles
    .filter((role) => !framework.suppressedRoles.includes(role))
    .some((role) =>
      couldUse({ state, nowMs, framework, role, agent, stage: "REST", spare }, offer),
    );
}
