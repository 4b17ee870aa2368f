/** The idle room of agents, and the part of it that work can use without delaying any hold. */

import { add, common } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { notShared } from "../../resources/shared.ts";
import { defined } from "../../std/assert.ts";
import { prng } from "../../std/prng.ts";
import { amountIn } from "../allocator/minimum.ts";
import { isLoan } from "../offer/offer.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { Opening } from "../state/claim-agenda.ts";
import type { HoldRow } from "../state/claim-rows.ts";
import type { AgentRow, OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { neededMsOf } from "./backfill.ts";
import { hasRoomFor, inFillOrder, openAmounts } from "./fill-order.ts";
import { claimKeyOf, Fitter, holdsInOrder, occupantsOf, without } from "./openings.ts";
import { clientsAhead } from "./precedence.ts";
import { QuotaForecast } from "./quota-forecast.ts";

/** A framework gets this long to answer an offer, before its room counts as idle. */
const SETTLE_MS = 1_000;
/** What reading an agent with idle room costs, in the allocator's steps. */
const GAP_WORK = 30;
/** A small gang chooses among so many agents without holds. */
const CHOICE = 200;

export interface Need {
  readonly hold: HoldRow;
  readonly key: string;
  /** When the claim needs the hold's room: 0 if now, or if that is unknown. */
  readonly atMs: number;
}

export interface Gap {
  readonly agent: AgentRow;
  /** What is free or offered. */
  readonly open: Resources;
  /** With what is held, except for ports. */
  readonly idle: Resources;
  /** In the order of the queue. */
  readonly needs: readonly Need[];
}

/** Lasts while no row changes. */
export class Gaps {
  readonly quota: QuotaForecast;
  readonly #turn: Turn;
  #held: readonly Gap[] | undefined;
  readonly #contested = new Map<string, boolean>();
  readonly #substitutes = new Map<string, readonly Opening[]>();

  constructor(turn: Turn) {
    this.#turn = turn;
    this.quota = new QuotaForecast(turn.state);
  }

  /** Those of the agents with holds. */
  held(): readonly Gap[] {
    const { agent, hold } = this.#turn.state.tables;
    this.#held ??= [...new Set(hold.rows().map(({ agentId }) => agentId))]
      .flatMap((id) => agent.get(id) ?? [])
      .flatMap((it) => this.#gapOf(it) ?? []);
    return this.#held;
  }

  /** Those of agents without holds that suit the gang: enough of them to choose a zone. */
  unheld(fitter: Fitter): readonly Gap[] {
    const { state, nowMs } = this.#turn;
    const found: Gap[] = [];
    for (const agent of inFillOrder(state, fitter.claim)) {
      if (found.length >= Math.max(CHOICE, fitter.claim.count)) break;
      state.claims.work--;
      const isOpen =
        state.index.holdsOfAgent(agent.id).length === 0 &&
        hasRoomFor(fitter.claim, openAmounts(state, agent));
      const gap = isOpen && fitter.mayHold(agent, nowMs) && this.#gapOf(agent);
      if (gap && fitter.instancesIn(common(gap.idle, fitter.usableOf(agent))) > 0) found.push(gap);
    }
    return found;
  }

  /** Whether a client is offered what the claim's holds gain, before the claim gets it. */
  isContested(key: string): boolean {
    const { state } = this.#turn;
    const claim = defined(state.tables.claim.get(key), "a hold has its claim");
    const isContested = this.#contested.get(key) ?? clientsAhead(state, claim, prng(0)).length > 0;
    this.#contested.set(key, isContested);
    return isContested;
  }

  /** Room outside a gang's plan that tasks will have left by its start. */
  substitutesFor({ key, atMs }: Need): readonly Opening[] {
    const { state, nowMs } = this.#turn;
    const [claim, known] = [state.tables.claim.get(key), this.#substitutes.get(key)];
    if (known || !claim?.together) return known ?? [];
    const fitter = new Fitter(state, claim);
    const ending = state.tables.task.rows().filter((it) => (it.terms?.endsMs ?? Infinity) <= atMs);
    const agentIds = new Set(ending.map(({ agentId }) => agentId));
    for (const { agentId } of state.index.holdsOfClaim(key)) agentIds.delete(agentId);
    state.claims.work -= state.tables.task.size >> 2;
    const openings = [...agentIds]
      .slice(0, CLAIM_AGENTS_MAX)
      .flatMap((id) => state.tables.agent.get(id) ?? [])
      .filter((agent) => fitter.mayHold(agent, nowMs) && !fitter.meetsMaintenance(agent, atMs))
      .flatMap((agent) => fitter.openingsOf(agent))
      .filter(({ readyMs }) => nowMs < readyMs && readyMs <= atMs);
    this.#substitutes.set(key, openings);
    return openings;
  }

  #gapOf(agent: AgentRow): Gap | undefined {
    const { state, nowMs } = this.#turn;
    const { allocation, claims, index } = state;
    const [holds, offers] = [holdsInOrder(state, agent.id), index.offersOfAgent(agent.id)];
    const cpusIn = (resources: Resources): number => amountIn(resources, "cpus");
    const isBusy =
      cpusIn(allocation.held(agent.id)) >= cpusIn(agent.total) &&
      [...holds, ...offers].every((it) => cpusIn(it.resources) === 0);
    claims.work -= isBusy ? 1 : GAP_WORK;
    const free = isBusy ? undefined : allocation.free(agent);
    if (free === undefined) return undefined;
    const isAwaited = (it: OfferRow) => it.delivery || nowMs < it.createdMs + SETTLE_MS;
    if (claims.contests.has(agent.id) || offers.some(isAwaited)) {
      schedulePassing(this.#turn);
      return undefined;
    }
    const open = offers.reduce((sum, it) => add(sum, notShared(it.resources)), notShared(free));
    const idle = holds.reduce((sum, it) => add(sum, scalarsIn(it.resources)), open);
    const needs = holds.map((hold) => {
      const key = claimKeyOf(hold);
      const atMs = Math.max(neededMsOf(state, hold, agent), this.quota.readyMsOf(key));
      return { hold, key, atMs: atMs > nowMs ? atMs : 0 };
    });
    return { agent, open, idle, needs };
  }
}

/** Passing reads all agents, so it is rarer in a large cluster: a second for each thousand. */
export function schedulePassing({ state: { claims, tables }, nowMs }: Turn): void {
  claims.passDueMs ??= nowMs + Math.max(SETTLE_MS, tables.agent.size);
}

export function scalarsIn(resources: Resources): Resources {
  return resources.filter(({ kind }) => kind === "SCALAR");
}

/**
 * What work may use beyond the time of this need. Earlier holds count too, because they would
 * refill from this one. With `mayTrade`, that includes held room which tasks replace in time.
 */
export function roomBeside(
  state: MasterState,
  { agent, idle, needs }: Gap,
  { need, mayTrade }: { readonly need: Need; readonly mayTrade: boolean },
): Resources {
  const holds = needs.slice(0, needs.indexOf(need) + 1).map(({ hold }) => hold);
  // A hold is empty while its room is on loan.
  const isLent = state.index.offersOfAgent(agent.id).some(isLoan);
  const unheld = holds.reduce((rest, it) => without(rest, isLent ? it.wanted : it.resources), idle);
  if (!mayTrade) return unheld;
  const staying = occupantsOf(state, agent.id).filter((it) => it.endMs > need.atMs || it.yields);
  const taken = [...staying.map((it) => it.resources), ...holds.map((it) => it.wanted)];
  return add(unheld, without(common(idle, taken.reduce(without, agent.total)), unheld));
}
