/**
 * A shortcut through the rules (`rules.ts`) for plain agents and clients, on arrays and bit masks.
 * Agents and clients are named by their slots.
 *
 * 1. It makes exactly the offers that `OfferMaker.allocateAgent` would; tests search for a case in
 *    which it does not.
 * 2. It counts work instead of timing it, so that a turn decides the same on every machine.
 */
import { topRole } from "../../../resources/roles.ts";
import type { Prng } from "../../../std/prng.ts";
import type { Client } from "../../state/rows.ts";
import { type AgentTable, Mode, NO_RANGES } from "../agent-table.ts";
import { CPUS, MEM, NONE, withRoom } from "../arrays.ts";
import { minimumBits } from "../minimum.ts";
import type { QuotaLedger, QuotaStage } from "../quota.ts";
import type { Sorter } from "../sorter/sorter.ts";
import { Walk } from "../sorter/walk.ts";
import { type ClientFacts, ClientMasks } from "./client-masks.ts";
import { FilterMasks } from "./filter-masks.ts";

/** Does for the engine whatever needs rows. An offer counts as held as soon as it is made. */
export interface OfferMaker {
  /** Allocates the agent by the rules alone. */
  allocateAgent(agent: number, stage: QuotaStage): void;
  /** Offers what the rules allow, and counts the turn and the budget; false if they reject. */
  offerByRules(client: Client, agent: number, stage: QuotaStage): boolean;
  isFiltered(client: Client, agent: number, grant: Grant): boolean;
  /** Makes the offer; false if the framework is at its offer cap. */
  offer(client: number, agent: number, grant: Grant): boolean;
  waitForQuota(agent: number): void;
}

/** The scalars of an offer, by kind; free ranges, sets and spare CPUs go along. It is reused. */
export interface Grant {
  thousandths: Float64Array;
  /** Quota has cut nothing. */
  isWhole: boolean;
}

/** What a turn may still do. */
export interface Budget {
  offers: number;
  /** Steps of about 0.1 µs. */
  work: number;
}

interface Batch {
  readonly agents: readonly number[];
  readonly maker: OfferMaker;
  readonly budget: Budget;
  readonly random: Prng;
}

/** It pays to sift out hopeless agents first if a batch has so many, and such a share of all. */
const SIFTED_AT_LEAST = 64;
const SIFTED_SHARE = 1 / 8;
/** What looking up a client's filters costs, in steps of the budget. */
const FILTER_WORK = 20;
/** Joins the `minimumBits` of the second stage: a client with its own minimum may take less. */
const NEEDS_RULES = 4;

export class Engine {
  readonly sorter: Sorter;
  readonly agents: AgentTable;
  readonly clients = new ClientMasks();
  readonly filters: FilterMasks;
  readonly #walk: Walk;
  #quota: QuotaLedger | undefined;
  /** The active clients by top-level role, and the reverse. */
  readonly #clientsOf = new Map<string, Set<number>>();
  readonly #tops: string[] = [];
  /** The `QuotaBits` of each top-level role, by its node. */
  readonly #roleBits = { GUARANTEED: new Int32Array(16), REST: new Int32Array(16) };
  /** A role needs one of these bits to be offered the current agent. */
  #wantedBits = 0;
  // Scratch space: the hot path allocates nothing.
  #mask = new Int32Array(1);
  #hopeless = new Uint8Array(0);
  readonly #grant: Grant = { thousandths: new Float64Array(4), isWhole: true };

  constructor(sorter: Sorter, agents: AgentTable) {
    this.sorter = sorter;
    this.agents = agents;
    this.filters = new FilterMasks(agents);
    this.#walk = new Walk(sorter);
  }

  /** Activates the client or updates its facts, and returns its slot. */
  activate(client: Client, facts: ClientFacts): number {
    const slot = this.sorter.activate(client);
    const top = topRole(client.role);
    this.#tops[slot] = top;
    this.#clientsOf.set(top, (this.#clientsOf.get(top) ?? new Set<number>()).add(slot));
    this.clients.set(slot, facts);
    this.filters.setWords(this.clients.words);
    this.#copyQuotaBits(top);
    return slot;
  }

  deactivate(client: Client): void {
    const slot = this.sorter.deactivate(client);
    const top = topRole(client.role);
    const others = this.#clientsOf.get(top);
    others?.delete(slot);
    if (others?.size === 0) this.#clientsOf.delete(top);
    this.clients.set(slot, undefined);
    this.filters.forgetClient(slot);
    this.#copyQuotaBits(top);
  }

  setQuota(quota: QuotaLedger | undefined): void {
    if (quota === this.#quota) return;
    this.#quota = quota;
    if (quota === undefined) return;
    quota.onBitsChanged = (top) => this.#copyQuotaBits(top);
    for (const top of this.#clientsOf.keys()) this.#copyQuotaBits(top);
  }

  /** Whether quota may leave enough for an offer to a client in the active top-level role. */
  hasRoom(top: string): boolean {
    const bits = this.#roleBits.REST[this.sorter.roleNode(top) ?? NONE] ?? 0;
    return this.#quota === undefined || (bits & surplusBits(this.#quota)) !== 0;
  }

  /** Runs both stages over the agents, in order. Returns those that the budget did not reach. */
  decide(batch: Batch): readonly number[] {
    const { agents, budget } = batch;
    const reached = this.#serveGuarantees(batch);
    if (budget.offers <= 0) return agents;
    const hopeless = this.#findHopeless(batch);
    for (let at = 0; at < reached; at++) {
      if (hopeless?.[agents[at] ?? 0] === 1) continue;
      const isDone = this.#allocate(agents[at] ?? 0, "REST", batch);
      const isLast = budget.offers <= 0 || budget.work <= 0;
      if (!isDone || isLast) return agents.slice(isDone ? at + 1 : at);
    }
    return agents.slice(reached);
  }

  /** Books scalars to a client, or back with sign -1, when the engine runs without offer rows. */
  transfer(client: number, agent: number, thousandths: Float64Array, sign: 1 | -1): void {
    this.sorter.addAll(client, thousandths, sign);
    this.agents.deduct(agent, thousandths, sign);
    if (this.#quota === undefined) return;
    for (let kind = 0; kind < thousandths.length; kind++) {
      this.#quota.consume(this.#tops[client] ?? "", kind, sign * (thousandths[kind] ?? 0));
    }
  }

  /** Returns how many agents it reached. Spares half the work, so the second stage advances too. */
  #serveGuarantees(batch: Batch): number {
    const { agents, budget } = batch;
    const half = budget.work / 2;
    for (let at = 0; at < agents.length && this.#quota?.hasUnmetGuarantees(); at++) {
      this.#allocate(agents[at] ?? 0, "GUARANTEED", batch);
      if (budget.offers <= 0 || budget.work < half) return at + 1;
    }
    return agents.length;
  }

  /**
   * Marks the agents that no client can be offered, which no later offer of the batch can change.
   * Goes in slot order, which suits the processor's cache better than the batch's random order.
   */
  #findHopeless(batch: Batch): Uint8Array | undefined {
    const { end } = this.agents;
    if (batch.agents.length < Math.max(SIFTED_AT_LEAST, SIFTED_SHARE * end)) return undefined;
    batch.budget.work -= end >> 6;
    const marks = withRoom(this.#hopeless, end).fill(0);
    this.#hopeless = marks;
    for (const agent of batch.agents) marks[agent] = 1;
    for (let agent = 0; agent < end; agent++) {
      if (marks[agent] === 1 && !this.#isHopeless(agent, batch)) marks[agent] = 0;
    }
    return marks;
  }

  #isHopeless(agent: number, batch: Batch): boolean {
    this.agents.settle(agent);
    const mode = this.agents.mode[agent];
    if (mode !== Mode.BY_ENGINE) return mode === Mode.NONE;
    if (this.#quota !== undefined) return this.#clientsFor(agent, "REST", batch) === undefined;
    const eligible = this.clients.eligible[this.agents.mismatches[agent] ?? 0];
    if (eligible === undefined || !this.#hasEnough(agent)) return true;
    const at = this.filters.at(agent);
    if (at < 0) return false;
    const { covered } = this.filters;
    for (let word = 0; word < eligible.length; word++) {
      if (((eligible[word] ?? 0) & ~(covered[at + word] ?? 0)) !== 0) return false;
    }
    return true;
  }

  /** Returns false if the budget ran out before the agent was done. */
  #allocate(agent: number, stage: QuotaStage, batch: Batch): boolean {
    const { maker, budget } = batch;
    budget.work--;
    this.agents.settle(agent);
    const mode = this.agents.mode[agent];
    if (mode === Mode.BY_RULES) maker.allocateAgent(agent, stage);
    if (mode !== Mode.BY_ENGINE) return true;
    let among = this.#clientsFor(agent, stage, batch);
    if (among === undefined) return true;
    const walk = this.#walk;
    const before = walk.steps;
    const roleBits = this.#quota === undefined ? undefined : this.#roleBits[stage];
    walk.begin(batch, agent);
    while (among !== undefined) {
      const client = walk.next(among, roleBits, this.#wantedBits);
      if (client === NONE) break;
      if (!this.#offerTo(client, agent, stage, batch)) continue;
      if (!this.#hasEnough(agent)) break;
      if (budget.offers <= 0) return false;
      among = this.#clientsFor(agent, stage, batch);
    }
    budget.work -= walk.steps - before;
    return true;
  }

  /** Whether enough is free for an offer to any client. */
  #hasEnough(agent: number): boolean {
    if (this.#hasDefaultMinimum(agent)) return true;
    const { free, ranges } = this.agents;
    return this.clients.isAnyNeedingRules && (ranges[agent] !== NO_RANGES || !free.isZero(agent));
  }

  #hasDefaultMinimum(agent: number): boolean {
    const { columns, stride } = this.agents.free;
    return reachesMinimum(columns, agent * stride);
  }

  /** The mask of the clients worth asking; undefined if there are none. */
  #clientsFor(agent: number, stage: QuotaStage, batch: Batch): Int32Array | undefined {
    const fits = this.#hasDefaultMinimum(agent);
    const eligible = this.clients.eligible[this.agents.mismatches[agent] ?? 0];
    if (eligible === undefined || (!fits && !this.#hasEnough(agent))) return undefined;
    const at = this.filters.at(agent);
    const quota = this.#quota;
    if (at < 0 && fits && quota === undefined) return eligible;
    const { words, needingRules } = this.clients;
    const { covered } = this.filters;
    batch.budget.work -= words >> 3;
    if (this.#mask.length !== words) this.#mask = new Int32Array(words);
    const mask = this.#mask;
    let any = 0;
    for (let word = 0; word < words; word++) {
      let clients = eligible[word] ?? 0;
      if (!fits) clients &= needingRules[word] ?? 0;
      if (at >= 0) clients &= ~(covered[at + word] ?? 0);
      mask[word] = clients;
      any |= clients;
    }
    if (any === 0) return undefined;
    if (quota === undefined) return mask;
    this.#wantedBits = stage === "REST" ? surplusBits(quota) : this.#freeBits(agent);
    return this.#narrowByQuota(agent, stage, batch) ? mask : undefined;
  }

  /** Keeps the clients in `#mask` that have a wanted bit, and returns whether there are any. */
  #narrowByQuota(agent: number, stage: QuotaStage, { maker }: Batch): boolean {
    const masks = this.clients.byQuota[stage];
    const mask = this.#mask;
    const wanted = this.#wantedBits;
    let kept = 0;
    let dropped = 0;
    for (let word = 0; word < mask.length; word++) {
      const before = mask[word] ?? 0;
      if (before === 0) continue;
      let allowed = 0;
      for (let bit = 0; bit < masks.length; bit++) {
        if ((wanted >> bit) & 1) allowed |= masks[bit]?.[word] ?? 0;
      }
      mask[word] = before & allowed;
      kept |= before & allowed;
      dropped |= before & ~allowed;
    }
    if (stage === "REST" && dropped !== 0) maker.waitForQuota(agent);
    return kept !== 0;
  }

  /** One bit for each kind that is free on the agent. */
  #freeBits(agent: number): number {
    const { columns, stride } = this.agents.free;
    let bits = 0;
    for (let kind = 0; kind < stride; kind++) {
      if ((columns[agent * stride + kind] ?? 0) > 0) bits |= 1 << kind;
    }
    return bits;
  }

  /** The rules that the masks leave open: quota, filters and the offer cap. */
  #offerTo(client: number, agent: number, stage: QuotaStage, batch: Batch): boolean {
    const { maker, budget } = batch;
    const grant = this.#grantAll(agent);
    if (this.clients.needsRules(client)) {
      if (this.#isFiltered(client, agent, batch)) return false;
      return maker.offerByRules(this.sorter.clientAt(client), agent, stage);
    }
    if (this.#quota !== undefined) this.#cutGrant(this.#quota, client, stage);
    if (!grant.isWhole) {
      if (stage === "REST") maker.waitForQuota(agent);
      if (!reachesMinimum(grant.thousandths, 0)) return false;
    }
    if (this.#isFiltered(client, agent, batch) || !maker.offer(client, agent, grant)) return false;
    this.sorter.countTurn(client);
    budget.offers--;
    return true;
  }

  #isFiltered(client: number, agent: number, { maker, budget }: Batch): boolean {
    if (!this.filters.isUnchecked(agent, client)) return false;
    budget.work -= FILTER_WORK;
    if (!maker.isFiltered(this.sorter.clientAt(client), agent, this.#grant)) return false;
    if (this.#grant.isWhole) this.filters.cover(agent, client);
    return true;
  }

  #grantAll(agent: number): Grant {
    const { columns, stride } = this.agents.free;
    const grant = this.#grant;
    if (grant.thousandths.length !== stride) grant.thousandths = new Float64Array(stride);
    for (let kind = 0; kind < stride; kind++) {
      grant.thousandths[kind] = columns[agent * stride + kind] ?? 0;
    }
    grant.isWhole = true;
    return grant;
  }

  #cutGrant(quota: QuotaLedger, client: number, stage: QuotaStage): void {
    const { thousandths } = this.#grant;
    const { role } = this.sorter.clientAt(client);
    for (let kind = 0; kind < thousandths.length; kind++) {
      const free = thousandths[kind] ?? 0;
      if (free === 0) continue;
      const allowed = quota.allowance(this.#tops[client] ?? "", kind, free, stage, role);
      if (allowed < free) this.#grant.isWhole = false;
      thousandths[kind] = allowed;
    }
  }

  #copyQuotaBits(top: string): void {
    const bits = this.#quota?.bitsOf(top);
    const node = this.sorter.roleNode(top);
    if (bits === undefined || node === undefined) return;
    let rest = 0;
    for (const client of this.#clientsOf.get(top) ?? []) {
      const own = bits.REST | (this.clients.needsRules(client) ? NEEDS_RULES : 0);
      this.clients.setQuota(client, "GUARANTEED", bits.GUARANTEED);
      this.clients.setQuota(client, "REST", own);
      rest |= own;
    }
    const roleBits = this.#roleBits;
    roleBits.GUARANTEED = withRoom(roleBits.GUARANTEED, node + 1);
    roleBits.REST = withRoom(roleBits.REST, node + 1);
    roleBits.GUARANTEED[node] = bits.GUARANTEED;
    roleBits.REST[node] = rest;
  }
}

/** The bits of the second stage that the headroom leaves open to some role. */
function surplusBits(quota: QuotaLedger): number {
  return minimumBits(quota.widestSurplusOf(CPUS), quota.widestSurplusOf(MEM)) | NEEDS_RULES;
}

function reachesMinimum(thousandths: Float64Array, at: number): boolean {
  return minimumBits(thousandths[at + CPUS] ?? 0, thousandths[at + MEM] ?? 0) !== 0;
}
