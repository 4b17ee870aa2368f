/** Puts a trial's claims into the queue, and reads what the planner has made of them. */

import type { CallError } from "../../../../api/master-errors.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import { defined } from "../../../../std/assert.ts";
import { claimStandings } from "../../../claim/standing.ts";
import { ClaimView } from "../../../records/claim.ts";
import { amountsOf } from "../../../records/values.ts";
import type { MasterState } from "../../../state/state.ts";
import type { ClaimWish } from "./question.ts";
import { frameworkInput, type Play, trialStream } from "./trial-inputs.ts";

/** A claim with the number of the made-up framework that makes it. */
export interface NumberedClaim {
  readonly wish: ClaimWish;
  readonly number: number;
}

/** Returns the master's objection, if it has one. */
export function placeClaim(
  state: MasterState,
  play: Play,
  { wish, number }: NumberedClaim,
): CallError | undefined {
  const { role, count, perAgent: per_agent } = wish;
  play(frameworkInput(role, number, "ONLY_CLAIMED"));
  const streamId = trialStream(number);
  const value = state.tables.stream.get(streamId)?.frameworkId;
  if (value === undefined) return { code: "TRIAL_FRAMEWORK_REFUSED", role };
  const resources = amountsOf(wish.shape);
  const claims = [{ id: "what-if", role, count, resources, per_agent, together: true }];
  const { effects } = play({
    type: "SCHEDULER_CALL",
    streamId,
    call: { type: "REQUEST", framework_id: { value }, request: { rimrock: { claims } } },
  });
  const reply = effects.find((effect) => effect.type === "REPLY")?.reply;
  return reply?.type === "REFUSED" ? reply.error : undefined;
}

export function claimedFacts(
  state: MasterState,
  nowMs: number,
  { claims, seen }: { readonly claims: readonly NumberedClaim[]; readonly seen: MasterState },
): readonly rimrock.WhatIfClaimed[] {
  if (claims.length === 0) return [];
  const view = new ClaimView(state, seen.sees);
  const standings = claimStandings(state, nowMs);
  return claims.map(({ wish: { text: resources, role, count }, number }) => {
    const id = state.tables.stream.get(trialStream(number))?.frameworkId;
    const standing = standings.find(({ claim }) => claim.frameworkId === id);
    const all = view.details(defined(standing, "it has a claim"), nowMs);
    // The reason says all of this.
    const { blocked_by: _cause, blocked_port: _port, waits_for: _rival, ...rest } = all;
    const { held: _held, too_large: _large, ...details } = rest;
    return { resources, role, count, ...details };
  });
}
