/**
 * Compares the people of one role, so that one with large tasks can catch up (`catch-up.ts`). The
 * runs framework decides whose turn it is, but only holds can make room for a large task.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { add } from "../../resources/algebra.ts";
import {
  addQuantities,
  containsQuantities,
  quantitiesOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { groupBy, groupsOf } from "../../std/groups.ts";
import { hasBegun, isOwed, personOf, unitOf } from "../facts/claim.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { dominantShare } from "../facts/role.ts";
import { type Holder, holdsResources } from "../facts/task.ts";
import { isOrdinary } from "../offer/offer.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { AgentRow, OfferRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import { Fitter } from "./openings.ts";
import { CLIENT_CLAIMS_MAX } from "./queue.ts";
import { HOLDING_MAX } from "./slots.ts";

interface Lag {
  /** The colleague who uses the most; see `personOf`. */
  readonly leader: string | undefined;
  /** The share by which the claim's person would still be behind with `extra`. */
  with(extra: Quantities): number;
}

const NO_LAG: Lag = { leader: undefined, with: () => -Infinity };

/** Lasts while no task starts or ends. */
export class Colleagues {
  readonly #state: MasterState;
  /** The tasks of runs, by role. */
  #tasks: ReadonlyMap<string, readonly TaskRow[]> | undefined;

  constructor(state: MasterState) {
    this.#state = state;
  }

  /** Behind a colleague's claim that is stuck, these would leave all room to a third person. */
  laggingClaims(): ReadonlySet<string> {
    const { tables, index } = this.#state;
    const ofRuns = tables.framework
      .rows()
      .filter(({ principal }) => builtInOfPrincipal(principal) === "runs")
      .flatMap(({ id }) => index.claimsOfFramework(id));
    const found = groupsOf(ofRuns, clientKey).flatMap((own) => {
      own.sort((a, b) => a.position - b.position);
      const people = groupsOf(own.slice(0, CLIENT_CLAIMS_MAX), personOf);
      return people.slice(1).flatMap((claims) => claims.slice(0, 1));
    });
    // A lag of exactly two tasks is common between turns, and such a claim would only take what a
    // colleague's larger one collects.
    const lags = (it: ClaimRow): boolean =>
      this.lagOf(it).with(scaleQuantities(it.resources, 2 * unitOf(it))) > 0;
    return new Set(found.slice(0, HOLDING_MAX).filter(lags).map(keyOf.claim));
  }

  lagOf(claim: ClaimRow): Lag {
    const { tables, index, allocation, claims } = this.#state;
    const { principal } = tables.framework.get(claim.frameworkId) ?? {};
    if (builtInOfPrincipal(principal) !== "runs") return NO_LAG;
    if (claims.withoutColleagues.get(claim.role) === personOf(claim)) return NO_LAG;
    this.#tasks ??= groupBy(
      index.tasksOfFramework(claim.frameworkId).filter(holdsResources),
      ({ role }) => role,
    );
    const tasks = this.#tasks.get(claim.role) ?? [];
    claims.work -= tasks.length >> 2;
    const isOwn = ({ author, user }: TaskRow): boolean =>
      author === claim.author && user === claim.user;
    if (tasks.every(isOwn)) {
      claims.withoutColleagues.set(claim.role, personOf(claim));
      return NO_LAG;
    }
    const others = groupBy(
      tasks.filter((it) => !isOwn(it)),
      personOf,
    );
    const useOf = (own: readonly Holder[]) =>
      quantitiesOf(own.flatMap((it) => allocation.counted(it).resources));
    const shareOf = (use: Quantities): number => dominantShare(use, allocation.total).share;
    // What the claim holds was the colleague's. Without it, collecting alone would end the lag.
    const held = index.holdsOfClaim(keyOf.claim(claim)).filter(hasBegun);
    const own = useOf(tasks.filter(isOwn));
    // A colleague who leads only in GPUs has no room to give to a claim for CPUs.
    const needed = (use: Quantities): Quantities =>
      wantsGpus(claim)
        ? use
        : Object.fromEntries(Object.entries(use).filter(([kind]) => kind in claim.resources));
    const { person, share } = Array.from(others, ([person, theirs]) => ({
      person,
      share: shareOf(needed(useOf([...theirs, ...held]))),
    })).reduce((a, b) => (b.share > a.share ? b : a));
    return { leader: person, with: (extra) => share - shareOf(addQuantities(own, extra)) };
  }
}

/**
 * Whether the claim has been offered a part of the agent's room, while a colleague waits. It must
 * not hold the rest, because the colleague's turn may have come, with a task that needs both parts.
 */
export function wouldSplitRoom(state: MasterState, claim: ClaimRow, agent: AgentRow): boolean {
  const isDelivery = ({ frameworkId, delivery }: OfferRow): boolean =>
    frameworkId === claim.frameworkId && delivery?.claimId === claim.id;
  return (
    state.index.offersOfAgent(agent.id).some(isDelivery) &&
    largerColleagues(state, claim, agent).length > 0
  );
}

/**
 * Whether the claim's search waits for the response to a delivery. Until then, the claim could hold
 * the rest of that agent's room, which a colleague's larger task may need.
 */
export function awaitsTurn(state: MasterState, claim: ClaimRow): boolean {
  const { allocation, index, tables } = state;
  if (!tables.plan.get(keyOf.claim(claim))?.offered || !goesByTurns(state, claim)) return false;
  return index.offersOfFramework(claim.frameworkId).some(({ agentId, delivery }) => {
    const agent = delivery?.claimId === claim.id ? tables.agent.get(agentId) : undefined;
    if (agent === undefined) return false;
    const rest = index
      .offersOfAgent(agentId)
      .filter(isOrdinary)
      .reduce((sum, { resources }) => add(sum, resources), allocation.free(agent) ?? []);
    return new Fitter(state, claim).instancesIn(rest) > 0 && wouldSplitRoom(state, claim, agent);
  });
}

/** The claims of the role's other people that need more of a resource, and can use the agent. */
export function largerColleagues(
  state: MasterState,
  claim: ClaimRow,
  agent: AgentRow,
): readonly Fitter[] {
  const isLarger = (it: ClaimRow): boolean =>
    it.role === claim.role &&
    personOf(it) !== personOf(claim) &&
    !containsQuantities(claim.resources, it.resources);
  return state.index
    .claimsOfFramework(claim.frameworkId)
    .filter(isLarger)
    .map((it) => new Fitter(state, it))
    .filter((it) => it.accepts(agent) && it.capacityOf(agent) > 0);
}

/**
 * Whether the claim's room may be offered without naming the claim, so that the runs framework
 * gives it to the person whose turn it is. Gangs and GPU work keep their room. So does a claim that
 * preempts or has just preempted, because its victims are stopped for it alone.
 */
export function goesByTurns(state: MasterState, claim: ClaimRow): boolean {
  const { principal } = state.tables.framework.get(claim.frameworkId) ?? {};
  if (claim.together || wantsGpus(claim) || builtInOfPrincipal(principal) !== "runs") return false;
  const key = keyOf.claim(claim);
  return !state.index.hasVictims(key) && !isOwed(state, key);
}

/** Call it when a task begins to hold resources. */
export function noteColleague({ claims }: MasterState, task: TaskRow): void {
  const { withoutColleagues } = claims;
  if (withoutColleagues.get(task.role) !== personOf(task)) withoutColleagues.delete(task.role);
}
