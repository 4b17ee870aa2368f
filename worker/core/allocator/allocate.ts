/**
 * Offers free resources at the end of every turn, on the queued agents only.
 *
 * `allocateAgent` is the algorithm: ask the clients in the policy's order, and offer each what the
 * rules allow. The engine does the same faster where it can, and calls back here where it cannot.
 * When the turn's budget runs out, the next turn continues at once (`nextDueMs`).
 */

import type { FrameworkId } from "../../protocol/ids.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { add, isEmpty, subtract } from "../../resources/algebra.ts";
import { isIndivisible } from "../../resources/compare.ts";
import { isMetered } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { shared } from "../../resources/shared.ts";
import { defined } from "../../std/assert.ts";
import { isInService } from "../facts/agent.ts";
import { makeOffer } from "../offer/offer.ts";
import { markWanted, offerToSend } from "../offer/offer-message.ts";
import {
  AGENTS_ALLOCATED_AT_ONCE,
  ALLOCATION_WORK_PER_TURN,
  OFFERS_PER_TURN,
} from "../state/constants.ts";
import { portionsOf } from "../state/outflow.ts";
import type { Client, FrameworkRow } from "../state/rows.ts";
import { sendEvent, type Turn } from "../state/turn.ts";
import { type Allocation, allocationOf } from "./allocation.ts";
import { withSpare } from "./capabilities.ts";
import type { Budget, Grant, OfferMaker } from "./engine/engine.ts";
import { isWantedByEvictor } from "./evictors.ts";
import type { QuotaStage } from "./quota.ts";
import { rescindOverCommitted, rescindOverLimits } from "./rescind.ts";
import { applyRules, offerCapRule } from "./rules.ts";

/** What applying the rules to one client costs, in steps of the budget. */
const RULES_WORK = 25;

/** `spent`: the part of the budget that the planner of claims has used. */
export function allocate(turn: Turn, spent = 0): void {
  const { state, random } = turn;
  const allocation = allocationOf(state);
  prepareAllocation(turn);
  if (!allocation.hasWork()) return;
  const budget = {
    offers: Math.ceil(OFFERS_PER_TURN * (1 - spent)),
    work: Math.ceil(ALLOCATION_WORK_PER_TURN * (1 - spent)),
  };
  const maker = new TurnOfferMaker(turn, budget);
  while (budget.offers > 0 && budget.work > 0 && allocation.hasWork()) {
    const agents = allocation.takeAgents(AGENTS_ALLOCATED_AT_ONCE, random);
    // Charge for an empty batch too, so that the loop always ends.
    budget.work--;
    allocation.queue.putBack(allocation.engine().decide({ agents, maker, random, budget }));
  }
  maker.send();
}

/** What no turn may leave to a later one: the invariants depend on it. */
export function prepareAllocation(turn: Turn): void {
  rescindOverLimits(turn);
  allocationOf(turn.state).queue.wakeWithheld(turn.nowMs);
  rescindOverCommitted(turn);
}

class TurnOfferMaker implements OfferMaker {
  readonly #turn: Turn;
  readonly #allocation: Allocation;
  readonly #budget: Budget;
  readonly #offers = new Map<FrameworkId, mesos.Offer[]>();
  /** By agent. A shared volume always counts as free, but goes into only one offer per turn. */
  readonly #volumesOffered = new Map<number, Resources>();
  #lastFree: { readonly agent: number; readonly free: Resources } | undefined;

  constructor(turn: Turn, budget: Budget) {
    this.#turn = turn;
    this.#allocation = allocationOf(turn.state);
    this.#budget = budget;
  }

  allocateAgent(agent: number, stage: QuotaStage): void {
    const allocation = this.#allocation;
    if (!isInService(allocation.agents.rowAt(agent)) || isEmpty(this.#free(agent))) return;
    const { sorter } = allocation.engine();
    const skipsTree = this.#skippedRoles(agent, stage);
    let hasOffered = false;
    for (const client of sorter.order({ random: this.#turn.random, skipsTree }, agent)) {
      if (!this.offerByRules(client, agent, stage)) continue;
      hasOffered = true;
      if (isEmpty(this.#free(agent))) return;
    }
    if (!hasOffered || stage !== "REST" || allocation.quota() === undefined) return;
    // A client whose quota went on a divisible disk that it had refused may take the mounted one.
    const hasMount = this.#free(agent).some((each) => isMetered(each) && isIndivisible(each));
    if (hasMount) allocation.queue.add(agent);
  }

  offerByRules(client: Client, agent: number, stage: QuotaStage): boolean {
    const { state, nowMs } = this.#turn;
    const { agents, queue } = this.#allocation;
    const { frameworkId, role } = client;
    const framework = this.#framework(frameworkId);
    const spare = agents.spareLeft(agent);
    const candidate = { state, nowMs, framework, role, agent: agents.rowAt(agent), stage, spare };
    const { rejectedBy, resources, isCutByQuota } = applyRules(candidate, this.#free(agent));
    this.#budget.work -= RULES_WORK;
    if (isCutByQuota && stage === "REST") queue.waitForQuota(agent);
    if (rejectedBy === offerCapRule) queue.waitForCap(frameworkId, agent);
    if (rejectedBy !== undefined) return false;
    this.#make(client, agent, resources);
    this.#allocation.engine().sorter.tookTurn(client);
    this.#budget.offers--;
    const volumes = add(this.#volumesOffered.get(agent) ?? [], shared(resources));
    if (!isEmpty(volumes)) this.#volumesOffered.set(agent, volumes);
    return true;
  }

  isFiltered(client: Client, agent: number, grant: Grant): boolean {
    const { filters } = this.#turn.state;
    return filters.matching(client, agent, this.#resourcesOf(client, agent, grant)) !== undefined;
  }

  offer(slot: number, agent: number, grant: Grant): boolean {
    const { queue } = this.#allocation;
    const client = this.#allocation.engine().sorter.clientAt(slot);
    const isAtCap = queue.isAtCap(client.frameworkId);
    if (isAtCap) queue.waitForCap(client.frameworkId, agent);
    else this.#make(client, agent, this.#resourcesOf(client, agent, grant));
    return !isAtCap;
  }

  waitForQuota(agent: number): void {
    this.#allocation.queue.waitForQuota(agent);
  }

  send(): void {
    for (const [id, all] of this.#offers) {
      for (const offers of portionsOf(all)) {
        sendEvent(this.#turn, this.#framework(id), { type: "OFFERS", offers: { offers } });
      }
    }
  }

  /** Saves time only: skips top-level roles in which the quota rule would reject every client. */
  #skippedRoles(agent: number, stage: QuotaStage): ((top: string) => boolean) | undefined {
    const quota = this.#allocation.quota();
    if (quota === undefined) return undefined;
    if (stage === "GUARANTEED") return (top) => !quota.lacksGuarantee(top);
    const hasExempt = this.#free(agent).some((each) => each.kind === "SCALAR" && !isMetered(each));
    if (hasExempt) return undefined;
    const engine = this.#allocation.engine();
    return (top) => {
      if (engine.hasRoom(top)) return false;
      this.waitForQuota(agent);
      return true;
    };
  }

  #make({ frameworkId, role }: Client, agent: number, resources: Resources): void {
    const { agents } = this.#allocation;
    const framework = this.#framework(frameworkId);
    const row = agents.rowAt(agent);
    const isWanted = isWantedByEvictor(this.#turn, { framework, role, agent: row, resources });
    const offer = makeOffer(this.#turn, framework, role, row, resources);
    const made = this.#offers.get(frameworkId) ?? [];
    const message = offerToSend(this.#turn.state, offer, framework, row);
    made.push(isWanted ? markWanted(message) : message);
    this.#offers.set(frameworkId, made);
    this.#lastFree = undefined;
    agents.settle(agent);
  }

  /** Cached, because many clients in a row are asked about the same agent. */
  #free(agent: number): Resources {
    if (this.#lastFree?.agent === agent) return this.#lastFree.free;
    const unheld = this.#allocation.free(this.#allocation.agents.rowAt(agent)) ?? [];
    const volumes = this.#volumesOffered.get(agent);
    const free = volumes === undefined ? unheld : subtract(unheld, volumes);
    this.#lastFree = { agent, free };
    return free;
  }

  #resourcesOf({ frameworkId }: Client, agent: number, grant: Grant): Resources {
    const granted = this.#granted(agent, grant);
    const spare = this.#allocation.agents.spare[agent];
    return spare ? withSpare(this.#framework(frameworkId), granted, spare) : granted;
  }

  #granted(agent: number, grant: Grant): Resources {
    if (grant.isWhole) return this.#free(agent);
    const { kinds } = this.#allocation.agents;
    return this.#free(agent).flatMap((resource): Resources => {
      if (resource.kind !== "SCALAR") return [resource];
      const thousandths = grant.thousandths[kinds.numberOf(resource.name)] ?? 0;
      if (thousandths === resource.thousandths) return [resource];
      return thousandths === 0 ? [] : [{ ...resource, thousandths }];
    });
  }

  #framework(id: FrameworkId): FrameworkRow {
    return defined(this.#turn.state.tables.framework.get(id), "an active client has a framework");
  }
}
