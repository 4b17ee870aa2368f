/**
 * The agents that may have something to offer, by slot: now, when a framework drops below its offer
 * cap, or when quota frees up.
 *
 * A cycle that runs out of budget finishes its own agents first; new ones wait for the next cycle.
 * An agent that is freed again and again therefore cannot starve the others.
 */
import type { FrameworkId } from "../../protocol/ids.ts";
import { assert } from "../../std/assert.ts";
import type { Prng } from "../../std/prng.ts";
import { AGENTS_ALLOCATED_AT_ONCE, MIN_REFUSE_MS } from "../state/constants.ts";
import { withRoom } from "./arrays.ts";

/** The agents that wait for each framework at its cap, and how many to wake next at least. */
type Capped = Map<FrameworkId, { readonly agents: Set<number>; batch: number }>;

export class AgentQueue {
  #now: number[] = [];
  #next: number[] = [];
  /** 1 for the agents in `#now` or `#next`. */
  #isIn = new Uint8Array(16);
  #isMidCycle = false;
  readonly #offerCap: number;
  readonly #offers = new Map<FrameworkId, number>();
  #capped: Capped = new Map();
  /** The agents of which quota withheld something, and when they were last woken. */
  #withheld = { agents: new Set<number>(), isFreed: false, wokenMs: 0 };

  constructor(offerCap = Number.POSITIVE_INFINITY) {
    assert(offerCap >= 1, "every framework may have an offer");
    this.#offerCap = offerCap;
  }

  get size(): number {
    return this.#now.length + this.#next.length;
  }

  hasWork(): boolean {
    if (this.size > 0) return true;
    for (const frameworkId of this.#capped.keys()) if (!this.isAtCap(frameworkId)) return true;
    return false;
  }

  add(agent: number): void {
    if (!this.#mark(agent)) return;
    if (this.#isMidCycle) this.#next.push(agent);
    else this.#now.push(agent);
  }

  /** `agents` must list every agent once. */
  addAll(agents: Iterable<number>): void {
    if (this.#isMidCycle) {
      for (const agent of agents) this.add(agent);
      return;
    }
    const all = [...agents];
    for (let at = 0; at < all.length; at++) this.#mark(all[at] ?? 0);
    this.#now = all;
  }

  remove(agent: number): void {
    this.#withheld.agents.delete(agent);
    for (const [frameworkId, { agents }] of this.#capped) {
      if (agents.delete(agent) && agents.size === 0) this.#capped.delete(frameworkId);
    }
    if (this.#isIn[agent] !== 1) return;
    this.#isIn[agent] = 0;
    this.#now = this.#now.filter((each) => each !== agent);
    this.#next = this.#next.filter((each) => each !== agent);
    if (this.#now.length === 0) this.#advance();
  }

  /** Takes up to `count` agents, in random order. */
  take(count: number, random: Prng): readonly number[] {
    if (this.#capped.size > 0) this.#wakeCapped();
    const now = this.#now;
    const left = Math.max(0, now.length - count);
    // A Fisher-Yates shuffle that stops early.
    for (let last = now.length - 1; last > 0 && last >= left; last--) {
      const other = random.below(last + 1);
      const agent = now[last] ?? 0;
      now[last] = now[other] ?? 0;
      now[other] = agent;
    }
    const taken = left === 0 ? now : now.splice(left);
    if (left === 0) this.#now = [];
    for (const agent of taken) this.#isIn[agent] = 0;
    this.#advance();
    return taken;
  }

  /** Returns taken agents that the budget did not reach to their cycle. */
  putBack(agents: readonly number[]): void {
    if (agents.length === 0) return;
    // Taking the last agents began the next cycle; postpone it again.
    if (!this.#isMidCycle) this.#next = this.#now.splice(0);
    for (const agent of agents) if (this.#mark(agent)) this.#now.push(agent);
    this.#advance();
  }

  countOffer(frameworkId: FrameworkId, sign: 1 | -1): void {
    const count = this.offersOf(frameworkId) + sign;
    assert(count >= 0, "the framework had the offer that ended");
    if (count === 0) this.#offers.delete(frameworkId);
    else this.#offers.set(frameworkId, count);
  }

  offersOf(frameworkId: FrameworkId): number {
    return this.#offers.get(frameworkId) ?? 0;
  }

  isAtCap(frameworkId: FrameworkId): boolean {
    return this.offersOf(frameworkId) >= this.#offerCap;
  }

  waitForCap(frameworkId: FrameworkId, agent: number): void {
    const agents = this.#capped.get(frameworkId)?.agents ?? new Set();
    this.#capped.set(frameworkId, { agents: agents.add(agent), batch: 1 });
  }

  forgetFramework(frameworkId: FrameworkId): void {
    this.#capped.delete(frameworkId);
  }

  waitForQuota(agent: number): void {
    this.#withheld.agents.add(agent);
  }

  /** Resources were freed somewhere, so quota may now allow more. */
  noteFreed(): void {
    this.#withheld.isFreed = true;
  }

  /** Withheld agents wake at most once a second: they may be many, and little may be freed. */
  wakeAtMs(): number | undefined {
    const { agents, isFreed, wokenMs } = this.#withheld;
    return isFreed && agents.size > 0 ? wokenMs + MIN_REFUSE_MS : undefined;
  }

  wakeWithheld(nowMs: number): void {
    const atMs = this.wakeAtMs();
    // Resources that are freed while no agent waits must not wake later ones.
    if (atMs === undefined) this.#withheld.isFreed = false;
    if (atMs === undefined || nowMs < atMs) return;
    for (const agent of this.#withheld.agents) this.add(agent);
    this.#withheld = { agents: new Set(), isFreed: false, wokenMs: nowMs };
  }

  forgetWithheld(): void {
    this.#withheld = { agents: new Set(), isFreed: false, wokenMs: 0 };
  }

  /** A copy for what-if, to be restored once. */
  marks() {
    const capped: Capped = new Map();
    for (const [id, { agents, batch }] of this.#capped) {
      capped.set(id, { agents: new Set(agents), batch });
    }
    const withheld = { ...this.#withheld, agents: new Set(this.#withheld.agents) };
    const isMidCycle = this.#isMidCycle;
    return { now: [...this.#now], next: [...this.#next], isMidCycle, capped, withheld };
  }

  restore({ now, next, isMidCycle, capped, withheld }: ReturnType<AgentQueue["marks"]>): void {
    this.#isIn.fill(0);
    for (const agent of [...now, ...next]) this.#mark(agent);
    this.#now = now;
    this.#next = next;
    this.#isMidCycle = isMidCycle;
    this.#capped = capped;
    this.#withheld = withheld;
  }

  /** Wakes as many agents as a framework has room for, and twice as many if that was too few. */
  #wakeCapped(): void {
    for (const [frameworkId, waiting] of this.#capped) {
      if (this.isAtCap(frameworkId)) continue;
      const room = this.#offerCap - this.offersOf(frameworkId);
      let count = Math.min(AGENTS_ALLOCATED_AT_ONCE, Math.max(room, waiting.batch));
      waiting.batch = count * 2;
      for (const agent of waiting.agents) {
        if (count-- === 0) break;
        waiting.agents.delete(agent);
        this.add(agent);
      }
      if (waiting.agents.size === 0) this.#capped.delete(frameworkId);
    }
  }

  /** Returns false if the agent is queued already. */
  #mark(agent: number): boolean {
    if (agent >= this.#isIn.length) this.#isIn = withRoom(this.#isIn, agent + 1);
    if (this.#isIn[agent] === 1) return false;
    this.#isIn[agent] = 1;
    return true;
  }

  /** Begins the next cycle if this one has no agents left. */
  #advance(): void {
    this.#isMidCycle = this.#now.length > 0;
    if (this.#isMidCycle) return;
    this.#now = this.#next;
    this.#next = [];
  }
}
