/**
 * Finds who goes before a claim or a client and wants more, as far as the master knows. It only
 * reads, and hides nothing.
 *
 * Only the few claims that hold resources read the policy's order; the others look at those.
 */

import { common, isEmpty } from "../../resources/algebra.ts";
import { isEmptyQuantities, quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { prng } from "../../std/prng.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { couldUse } from "../allocator/rules.ts";
import { unitOf } from "../facts/claim.ts";
import { outranks } from "../facts/role.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { Client, OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import { Entitlement, startsLate } from "./candidates.ts";
import { Fitter, without } from "./openings.ts";
import { areRelated, clientsAhead, isPrecedenceIdle } from "./precedence.ts";
import { isWithinGuarantee, reclaimingOf } from "./queue.ts";
import { holdersOf } from "./slots.ts";

/** The most pairs of a client and an agent that are examined for one claim. */
const PAIRS_MAX = 2_000;
/** Of another claim's agents, so many show whether two claims compete. */
const AGENTS_COMPARED = 8;

/** Lasts for one question. */
export class Rivals {
  readonly #state: MasterState;
  readonly #nowMs: number;
  readonly #ahead = new Map<string, ReadonlyMap<string, Client>>();
  #claimants: ReadonlyMap<string, ClaimRow> | undefined;
  #holders: readonly ClaimRow[] | undefined;
  #order: readonly Client[] | undefined;
  #neediest: { readonly client: Client | undefined } | undefined;

  constructor(state: MasterState, nowMs: number) {
    this.#state = state;
    this.#nowMs = nowMs;
  }

  /** By client: its claim in the queue, unless an obstacle keeps that from being served. */
  claimants(): ReadonlyMap<string, ClaimRow> {
    const { claims, tables } = this.#state;
    this.#claimants ??= new Map(
      [...claims.ranks.keys()].flatMap((key) => {
        const claim = tables.claim.get(key);
        return claim && !tables.plan.get(key)?.obstacle ? [[clientKey(claim), claim] as const] : [];
      }),
    );
    return this.#claimants;
  }

  /** By key: the clients that are offered the claim's held resources first. */
  aheadOf(claim: ClaimRow): ReadonlyMap<string, Client> {
    const key = keyOf.claim(claim);
    const ahead =
      this.#ahead.get(key) ??
      new Map(clientsAhead(this.#state, claim, prng(0)).map((it) => [clientKey(it), it]));
    this.#ahead.set(key, ahead);
    return ahead;
  }

  /** The first client that is offered the claim's held resources, and wants them. */
  firstAhead(claim: ClaimRow): Client | undefined {
    return this.#firstWanting([...this.aheadOf(claim).values()], claim);
  }

  /** The claims before this one in the queue that hold resources on agents that it could use. */
  holdersBefore(claim: ClaimRow): readonly ClaimRow[] {
    const { claims, index, tables } = this.#state;
    const rankOf = (it: ClaimRow): number => claims.ranks.get(keyOf.claim(it)) ?? -1;
    this.#holders ??= holdersOf(this.#state).flatMap((key) => tables.claim.get(key) ?? []);
    const earlier = this.#holders.filter((it) => rankOf(it) < rankOf(claim));
    if (earlier.length === 0) return [];
    const fitter = new Fitter(this.#state, claim);
    return earlier.filter((it) =>
      index
        .holdsOfClaim(keyOf.claim(it))
        .slice(0, AGENTS_COMPARED)
        .some(({ agentId }) => {
          const agent = tables.agent.get(agentId);
          return agent !== undefined && fitter.accepts(agent);
        }),
    );
  }

  /** Whether a claim in the queue may yet take this claim's room, apart from winning a contest. */
  mayBeDisplaced(claim: ClaimRow): boolean {
    const { claims, tables } = this.#state;
    const key = keyOf.claim(claim);
    const queue = [...claims.ranks.keys()];
    // An earlier holder may move to its room, and a third claim take the room that this leaves.
    if (queue.length > 2 && this.holdersBefore(claim).length > 0) return true;
    if (
      claims.mayPreempt &&
      this.#mayBePassedForVictims(claim, queue.slice(queue.indexOf(key) + 1))
    )
      return true;
    const numberOf = (it: string): number => claims.precedences.get(it)?.number ?? Infinity;
    const isOfOther = (it: string): boolean =>
      clientKey(tables.claim.get(it) ?? claim) !== clientKey(claim);
    // An older precedence goes first again as soon as it passes one more client.
    const mayReturn = (it: string): boolean =>
      numberOf(it) < numberOf(key) &&
      !outranks(this.#state, claim.role, tables.claim.get(it)?.role ?? "");
    const isEarlierOwn = (it: string): boolean =>
      !isOfOther(it) && (tables.claim.get(it) ?? claim).position < claim.position;
    const later = isWithinGuarantee(this.#state, claim) ? [] : queue.slice(queue.indexOf(key) + 1);
    return queue.some(isOfOther) && later.some((it) => mayReturn(it) || isEarlierOwn(it));
  }

  /** Whether one of its team's later claims may yet preempt, and pass it (`stuckBefore`). */
  #mayBePassedForVictims(claim: ClaimRow, later: readonly string[]): boolean {
    const state = this.#state;
    const mayPreempt = (it: ClaimRow): boolean =>
      topRole(it.role) === topRole(claim.role) &&
      new Entitlement(state, { ...it, count: unitOf(it) }).hasTargets();
    return (
      startsLate({ state, nowMs: this.#nowMs }, claim) &&
      later.flatMap((key) => state.tables.claim.get(key) ?? []).some(mayPreempt)
    );
  }

  /**
   * Whether a waiting claim may reach an earlier tier than this one by `startMs`, because its
   * team's tasks end. It would then be within its guarantee, or could reclaim its fair share.
   */
  mayBeOutranked(claim: ClaimRow, startMs: number): boolean {
    const state = this.#state;
    const { allocation, claims, index, tables } = state;
    if (isWithinGuarantee(state, claim)) return false;
    const { reclaimAfterMs = Infinity } = tables.cluster.get("cluster")?.sharing ?? {};
    const mayBeGuaranteed = (other: ClaimRow): boolean => {
      const team = topRole(other.role);
      const { guarantees = {} } = tables.role.get(team)?.quota ?? {};
      const kinds = Object.keys(other.resources).filter((it) => quantityOf(guarantees, it) > 0);
      const fits = (kind: string): boolean =>
        allocation.roleUse().lastingOrKeptIn(team, kind) + quantityOf(other.resources, kind) <=
        quantityOf(guarantees, kind);
      return team !== topRole(claim.role) && kinds.length > 0 && kinds.every(fits);
    };
    const mayReclaim = ({ role, reclaims }: ClaimRow): boolean =>
      role !== claim.role &&
      !outranks(state, claim.role, role) &&
      (reclaims || tables.belowDue.has(role) || this.#nowMs + reclaimAfterMs <= startMs);
    const all = [...claims.ranks.keys()].flatMap((key) => tables.claim.get(key) ?? []);
    // A claim with victims stays ahead of its teammates. A reclaiming team passes it, unless it is
    // reclaiming too.
    if (index.hasVictims(keyOf.claim(claim)))
      return (
        all.some(mayBeGuaranteed) ||
        (reclaimingOf(state, claim, { ignoresHolds: true }) === undefined &&
          all.some((it) => topRole(it.role) !== topRole(claim.role) && mayReclaim(it)))
      );
    const mayReplace = (it: ClaimRow): boolean =>
      it.reclaims === true && !outranks(state, claim.role, it.role);
    return (
      all.some((it) => mayBeGuaranteed(it) || (claims.mayPreempt && mayReclaim(it))) ||
      all.slice(all.indexOf(claim) + 1).some(mayReplace)
    );
  }

  /**
   * Whether a client that wants more may yet be offered the claim's held resources. Without
   * precedence that can be anybody, because a share falls whenever a task ends.
   */
  mayBePassed(claim: ClaimRow, { isLastInstance }: { readonly isLastInstance: boolean }): boolean {
    const state = this.#state;
    if (isWithinGuarantee(state, claim)) return false;
    const ahead = isLastInstance
      ? state.claims.precedences.get(keyOf.claim(claim))?.ahead
      : undefined;
    // A launch of another client in its role would end its precedence, and let others go first.
    const related = this.#clients().filter((it) => areRelated(it, claim));
    const mayEnd =
      isPrecedenceIdle(state, keyOf.claim(claim)) &&
      (related.some((it) => this.#hasShownNeed(it)) || this.#firstWanting(related, claim));
    // No framework in its own role can have a smaller share than none.
    const usesNothing = isEmptyQuantities(allocationOf(state).useOrder().useOf(claim));
    const asked = this.#contestantsFor(claim);
    const others = this.#clients().filter(
      (it) =>
        clientKey(it) !== clientKey(claim) &&
        ((ahead?.has(clientKey(it)) ?? true) ||
          asked.has(clientKey(it)) ||
          (mayEnd && !(usesNothing && it.role === claim.role))) &&
        !outranks(state, claim.role, it.role),
    );
    // A claim that lacks room behind this one would find it in front.
    const crowded = new Set(
      [...state.claims.ranks.keys()]
        .filter((key) => state.tables.plan.get(key)?.obstacle?.type === "NO_ROOM")
        .map((key) => clientKey(state.tables.claim.get(key) ?? claim)),
    );
    // Runs at their person's limit make no claim and decline offers, but only until a task ends.
    const isLimited = ({ role }: Client): boolean =>
      Boolean(state.tables.role.get(role)?.personLimit);
    if (others.some((it) => crowded.has(clientKey(it)) || isLimited(it))) return true;
    return this.#firstWanting(others, claim) !== undefined;
  }

  /** The clients that have an offer of the claim's room, although it may have passed them since. */
  #contestantsFor(claim: ClaimRow): ReadonlySet<string> {
    const { index } = this.#state;
    const offers = index.holdsOfClaim(keyOf.claim(claim)).flatMap((hold) => {
      const isLacking = ({ resources }: OfferRow): boolean =>
        !isEmpty(common(resources, without(hold.wanted, hold.resources)));
      return index.offersOfAgent(hold.agentId).filter((it) => it.contest && isLacking(it));
    });
    return new Set(offers.map(clientKey));
  }

  /** The first client in the policy's order that has shown that it wants more. */
  neediest(): Client | undefined {
    this.#neediest ??= { client: this.#clients().find((it) => this.#hasShownNeed(it)) };
    return this.#neediest.client;
  }

  #hasShownNeed(client: Client): boolean {
    return this.claimants().has(clientKey(client)) || this.#answerOf(client) === "USED";
  }

  #clients(): readonly Client[] {
    this.#order ??= allocationOf(this.#state)
      .useOrder()
      .read({ random: prng(0), tied: [], ties: "WON" }, (all) => [...all]);
    return this.#order;
  }

  #answerOf(client: Client) {
    return this.#state.claims.contestAnswers.get(clientKey(client))?.type;
  }

  /** A client that has not been asked yet may want more, unless it has declined as much. */
  #firstWanting(clients: readonly Client[], claim: ClaimRow): Client | undefined {
    if (clients.length === 0) return undefined;
    const [state, nowMs] = [this.#state, this.#nowMs];
    const fitter = new Fitter(state, claim);
    const rooms = state.index
      .holdsOfClaim(fitter.key)
      .slice(0, Math.ceil(PAIRS_MAX / clients.length))
      .flatMap(({ agentId }) => state.tables.agent.get(agentId) ?? [])
      .map((agent) => ({ agent, role: claim.role, resources: fitter.wantedOn(agent, 1) }));
    return clients.find((client) => {
      const rival = this.claimants().get(clientKey(client));
      if (rival !== undefined) {
        const theirs = new Fitter(state, rival);
        if (rooms.some(({ agent }) => theirs.accepts(agent))) return true;
      }
      const framework = state.tables.framework.get(client.frameworkId);
      const answer = this.#answerOf(client);
      if (framework?.connection.state !== "CONNECTED") return false;
      if (answer !== undefined) return answer === "USED";
      const candidate = { state, nowMs, framework, role: client.role, stage: "REST" } as const;
      return rooms.some((it) => couldUse({ ...candidate, agent: it.agent, skipsBrakes: true }, it));
    });
  }
}
