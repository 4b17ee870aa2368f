/** The invariants 8 to 11 of `../invariants.ts`. They read the tables, not the planner's sums. */

import { isTerminal } from "../../protocol/task-state.ts";
import { add, common, contains, isEmpty, resourcesFor, subtract } from "../../resources/algebra.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { isInService } from "../facts/agent.ts";
import { perAgentOf, withEarlyRoom } from "../facts/claim.ts";
import { isGpu } from "../facts/gpus.ts";
import { noticeOf } from "../facts/role.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import { isLoan, isOrdinary } from "../offer/offer.ts";
import { unitsIn } from "../preemption/units.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { endMsOf, NEVER } from "./blockers.ts";
import { inProportion } from "./gpus.ts";
import { claimKeyOf, rankOf, without } from "./openings.ts";
import { instancesOf } from "./place.ts";
import { HOLDING_MAX } from "./slots.ts";
import { readyMsOf, waitingOf } from "./standing.ts";

type Faults = Generator<{ readonly invariant: number; readonly fact: string }>;

export function* checkClaims(state: MasterState): Faults {
  const { tables, index } = state;
  for (const row of [...tables.claim.values(), ...tables.budget.values()]) {
    const roles = tables.framework.get(row.frameworkId)?.roles;
    if (roles === undefined || ("role" in row && !roles.includes(row.role)))
      yield { invariant: 8, fact: `a claim or budget of ${row.frameworkId} has lost its owner` };
  }
  const keys = new Set(tables.hold.rows().map((it) => claimKey(it.frameworkId, it.claimId)));
  if (keys.size > HOLDING_MAX) yield { invariant: 8, fact: `${keys.size} claims hold at once` };
  for (const key of keys) {
    const claim = tables.claim.get(key);
    if (claim) yield* checkPlan(state, claim, index.holdsOfClaim(key));
    else yield { invariant: 8, fact: `the holds of ${key} have no claim` };
  }
  for (const agentId of new Set(tables.hold.rows().map(({ agentId }) => agentId)))
    yield* checkAgent(state, agentId);
  yield* checkVictims(state);
}

/** A kill that was sent stays, whatever becomes of its claim. */
function* checkVictims(state: MasterState): Faults {
  const { tables, index, claims } = state;
  const victims = tables.task.rows().filter((it) => it.preemption && !isTerminal(it.state));
  if (victims.length !== index.victimKeys.size)
    yield { invariant: 7, fact: "the index does not list the victims" };
  const isReviewed = claims.preemptDueMs === undefined && !claims.hasWork;
  const units = unitsIn(victims);
  for (const task of victims) {
    const { id, role, preemption } = task;
    if (preemption?.stage !== "NOTIFIED") continue;
    const key = claimKey(preemption.frameworkId, preemption.claimId);
    const claim = tables.claim.get(key);
    if (claim === undefined || noticeOf(tables.role, role) === undefined) {
      yield { invariant: 11, fact: `victim ${id} has no claim, or is not preemptible` };
      continue;
    }
    if (!isReviewed) continue;
    const unit = units.find((members) => members.includes(task)) ?? [];
    const isHeld = unit.some((it) =>
      index
        .holdsOfAgent(it.agentId)
        .some((hold) => claimKeyOf(hold) === key || isEndless(tables, it)),
    );
    if (
      !isHeld &&
      !preemption.isForQuota &&
      unit.every((it) => it.preemption?.stage === "NOTIFIED")
    )
      yield { invariant: 11, fact: `${key} does not hold the room of its victim ${id}` };
    if (claim.role === role) yield { invariant: 11, fact: `${key} preempts ${id} of its own role` };
  }
}

function* checkPlan(state: MasterState, claim: ClaimRow, holds: readonly HoldRow[]): Faults {
  const key = keyOf.claim(claim);
  const held = instancesOf(holds);
  const plan = state.tables.plan.get(key);
  const waiting = waitingOf(claim, plan);
  const isPart = !claim.together && waiting > CLAIM_AGENTS_MAX && held < waiting;
  const isCatchingUp = plan?.catchUp !== undefined && (!claim.together || held === claim.count);
  if (held !== waiting && !isPart && !isCatchingUp)
    yield { invariant: 8, fact: `${key} holds for ${held} of ${waiting} instances` };
  if (!state.claims.ranks.has(key)) yield { invariant: 8, fact: `${key} holds outside the queue` };
  const startMs = readyMsOf(holds) ?? 0;
  for (const { agentId, instances, wanted, resources } of holds.map(withEarlyRoom)) {
    const sums = quantitiesOf(wanted);
    const isExact = Object.entries(claim.resources).every(
      ([kind, each]) => quantityOf(sums, kind) === each * instances,
    );
    if (!isExact || !contains(wanted, resources) || instances > (perAgentOf(claim) ?? instances)) {
      yield { invariant: 8, fact: `the hold of ${key} on ${agentId} is not what it claims` };
      continue;
    }
    for (const { id, untilMs, resources: lent } of state.index
      .offersOfAgent(agentId)
      .filter(isLoan)) {
      const isNeeded = !isEmpty(common(subtract(wanted, resources), lent));
      const isFilled = !state.claims.toFill.has(agentId);
      if (claim.together && isNeeded && isFilled && untilMs !== undefined && untilMs > startMs)
        yield { invariant: 10, fact: `backfill offer ${id} could delay ${key}` };
    }
  }
}

/** The least that a hold for GPUs wants: its other resources for the GPUs that it has. */
function wantedNow(hold: HoldRow): Resources {
  const others = hold.wanted.filter((it) => !isGpu(it));
  const wanted = inProportion(hold, add(others, hold.resources.filter(isGpu)));
  return add(
    wanted.filter((it) => !isGpu(it)),
    hold.wanted.filter(isGpu),
  );
}

function* checkAgent(state: MasterState, agentId: HoldRow["agentId"]): Faults {
  const { tables, index, claims } = state;
  const agent = tables.agent.get(agentId);
  if (agent === undefined || !isInService(agent)) {
    yield { invariant: 8, fact: `${agentId} is held although it is out of service` };
    return;
  }
  const endless = index
    .tasksOfAgent(agentId)
    .filter((it) => holdsResources(it) && endMsOf(state, it) === NEVER);
  let paper = endless.reduce((rest, { resources }) => without(rest, resources), agent.total);
  let lacking: Resources = [];
  const isFilled = !claims.toFill.has(agentId) && !claims.capped.has(agentId);
  for (const hold of index
    .holdsOfAgent(agentId)
    .sort((a, b) => rankOf(state, a) - rankOf(state, b))) {
    if (!contains(resourcesFor(paper, hold.role), hold.wanted))
      yield { invariant: 9, fact: `${hold.claimId} can never fill its hold on ${agentId}` };
    if (isFilled && !isEmpty(common(lacking, hold.resources)))
      yield { invariant: 9, fact: `an earlier claim waits for ${hold.claimId} on ${agentId}` };
    paper = without(paper, hold.wanted);
    lacking = add(lacking, without(wantedNow(hold), hold.resources));
  }
  const open = index
    .offersOfAgent(agentId)
    .filter(isOrdinary)
    .reduce((sum, { resources }) => add(sum, resources), state.allocation.free(agent) ?? []);
  if (isFilled && !isEmpty(common(lacking, open)))
    yield { invariant: 10, fact: `room that a claim waits for on ${agentId} is open to others` };
}
