/**
 * Cycles of the allocator's engine over a master's real rows, without a cap and without making
 * offer rows: from the trigger to the complete list of who is given what, which can be taken back.
 */

import { AgentQueue } from "../../worker/core/allocator/agent-queue.ts";
import { allocationOf } from "../../worker/core/allocator/allocation.ts";
import type { Engine, Grant, OfferMaker } from "../../worker/core/allocator/engine/engine.ts";
import { prng } from "../../worker/std/prng.ts";
import type { BenchCluster } from "./allocator-cluster.ts";

/** One decision: who is given how much of which agent. Thousandths by kind. */
interface Decision {
  readonly client: number;
  readonly agent: number;
  readonly thousandths: Float64Array;
}

const NO_END = { offers: Number.POSITIVE_INFINITY, work: Number.POSITIVE_INFINITY };
const random = prng(1);

export class EngineCycle {
  readonly #engine: Engine;
  readonly #allAgents: readonly number[];
  readonly #clientCount: number;
  readonly #queue = new AgentQueue();
  /** Of each agent with nothing offered, to be put back. */
  readonly #ranges: Int32Array;
  /** Columns of the list of decisions: it is complete, and does not cost an object for each. */
  #clients = new Int32Array(1_024);
  #agents = new Int32Array(1_024);
  #thousandths = new Float64Array(1_024 * 4);
  #count = 0;
  /** For `freeOne`: the offers there were, and who has those that were made again. */
  #freed: readonly Decision[] | undefined;
  #next = 0;
  readonly #holders = new Map<number, number>();
  #kinds = 4;

  constructor({ state }: BenchCluster) {
    this.#engine = allocationOf(state).engine();
    this.#engine.agents.settleAll();
    this.#clientCount = state.tables.framework.size;
    this.#allAgents = [...allocationOf(state).agents.slots()];
    this.#ranges = this.#engine.agents.ranges.slice();
  }

  get count(): number {
    return this.#count;
  }

  /** Every agent is worth looking at: ms until the list is complete. */
  askAll(): number {
    return this.#timed(() => this.#queue.addAll(this.#allAgents));
  }

  /** One agent's offer ends: ms until it is offered again. */
  freeOne(): number {
    this.#freed ??= [...this.decisions()];
    const first = this.#freed[this.#next++ % this.#freed.length];
    if (first === undefined) throw new Error("something is offered");
    const holder = this.#holders.get(first.agent) ?? first.client;
    this.#release({ ...first, client: holder });
    const tookMs = this.#timed(() => this.#queue.add(first.agent));
    this.#holders.set(first.agent, this.#clients[0] ?? 0);
    if (this.#count !== 1) throw new Error("what is freed is offered once");
    return tookMs;
  }

  /** All that was given is taken back, and refused for long if `isRefused`. */
  takeBack({ isRefused }: { readonly isRefused: boolean }): void {
    const { filters } = this.#engine;
    const thousandths = new Float64Array(this.#kinds);
    for (let at = 0; at < this.#count; at++) {
      const agent = this.#agents[at] ?? 0;
      const client = this.#clients[at] ?? 0;
      for (let kind = 0; kind < this.#kinds; kind++) {
        thousandths[kind] = this.#thousandths[at * this.#kinds + kind] ?? 0;
      }
      this.#release({ client, agent, thousandths });
      this.#queue.add(agent);
      if (!isRefused) continue;
      filters.add(agent, client);
      filters.cover(agent, client);
    }
  }

  /** Goes on with agents of which something was taken back: ms. */
  goOn(): number {
    return this.#timed(() => undefined);
  }

  /** Everybody refuses all of every agent, for long. */
  refuseAll(): void {
    const { filters } = this.#engine;
    for (const agent of this.#allAgents) {
      for (let client = 0; client < this.#clientCount; client++) {
        filters.add(agent, client);
        filters.cover(agent, client);
      }
    }
  }

  /** Nobody refuses anything any more. */
  forgetRefusals(): void {
    const { filters } = this.#engine;
    for (const agent of this.#allAgents) {
      for (let client = 0; client < this.#clientCount; client++) {
        filters.remove(agent, client);
      }
    }
  }

  /** Agents of which something was taken back are not to be looked at. */
  clearQueue(): void {
    this.#queue.restore(new AgentQueue().marks());
  }

  *decisions(): Generator<Decision, void, undefined> {
    for (let at = 0; at < this.#count; at++) yield this.#decision(at);
  }

  #timed(trigger: () => void): number {
    const maker = this.#maker();
    const startMs = performance.now();
    this.#count = 0;
    trigger();
    const agents = this.#queue.take(this.#queue.size, random);
    this.#engine.decide({ agents, maker, random, budget: { ...NO_END } });
    return performance.now() - startMs;
  }

  #maker(): OfferMaker {
    const unasked = (): never => {
      throw new Error("a benchmark's clients and agents are plain");
    };
    return {
      allocateAgent: unasked,
      offerByRules: unasked,
      isFiltered: unasked,
      waitForQuota: () => undefined,
      offer: (client, agent, grant) => this.#offer(client, agent, grant),
    };
  }

  #offer(client: number, agent: number, grant: Grant): boolean {
    this.#note(client, agent, grant.thousandths);
    this.#engine.transfer(client, agent, grant.thousandths, 1);
    this.#engine.agents.ranges[agent] = 0;
    return true;
  }

  #note(client: number, agent: number, thousandths: Float64Array): void {
    if (this.#count === this.#clients.length) this.#grow();
    this.#clients[this.#count] = client;
    this.#agents[this.#count] = agent;
    this.#kinds = thousandths.length;
    const begin = this.#count * this.#kinds;
    for (let kind = 0; kind < this.#kinds; kind++) {
      this.#thousandths[begin + kind] = thousandths[kind] ?? 0;
    }
    this.#count++;
  }

  #grow(): void {
    const [clients, agents, thousandths] = [this.#clients, this.#agents, this.#thousandths];
    this.#clients = new Int32Array(clients.length * 2);
    this.#clients.set(clients);
    this.#agents = new Int32Array(agents.length * 2);
    this.#agents.set(agents);
    this.#thousandths = new Float64Array(thousandths.length * 2);
    this.#thousandths.set(thousandths);
  }

  #decision(at: number): Decision {
    const begin = at * this.#kinds;
    return {
      client: this.#clients[at] ?? 0,
      agent: this.#agents[at] ?? 0,
      thousandths: this.#thousandths.slice(begin, begin + this.#kinds),
    };
  }

  #release({ client, agent, thousandths }: Decision): void {
    this.#engine.transfer(client, agent, thousandths, -1);
    this.#engine.agents.ranges[agent] = this.#ranges[agent] ?? 0;
  }
}
