/**
 * What a big cluster takes of the 128 MB that a Durable Object has: tables, look-ups and the
 * allocator, after a collection, array buffers included. In Node, whose pointers are twice as long
 * as those of workerd.
 */
import { createState } from "../../worker/core/load.ts";
import { type Outcome, step } from "../../worker/core/master.ts";
import { addFilter } from "../../worker/core/offer/refuse.ts";
import { slavesDocument } from "../../worker/core/operator/documents/agents.ts";
import { wholeText } from "../../worker/core/operator/documents/long-text.ts";
import type { Input } from "../../worker/core/state/input.ts";
import type { AgentRow } from "../../worker/core/state/rows.ts";
import { defaultSettings } from "../../worker/core/state/settings.ts";
import type { MasterState } from "../../worker/core/state/state.ts";
import type { Turn } from "../../worker/core/state/turn.ts";
import type { FrameworkId, OfferId } from "../../worker/protocol/ids.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import { prng } from "../../worker/std/prng.ts";
import type { Benchmark, Figure, Measured } from "./figure.ts";
import { collector, megabytes } from "./heap.ts";
import { registration, subscription } from "./inputs.ts";

const AGENTS = 50_000;
const FRAMEWORKS = 200;
/** Agents that one DECLINE names: those of one OFFERS event, in no order. */
const AGENTS_PER_CALL = 200;
/** A framework's calls follow one another after so long. */
const CALL_EVERY_MS = 20;
const REFUSED_MS = 365 * 86_400_000;

export const memory: Benchmark = {
  name: "memory",
  async measure(): Promise<readonly Measured[]> {
    const gc = collector();
    const before = megabytes(gc);
    const cluster = new Cluster();
    const measured: Measured[] = [];
    const note = (name: string, budget?: number): void => {
      const figure: Figure = {
        name: `${name}, ${AGENTS} agents`,
        unit: "MB",
        budget: budget === undefined ? undefined : { atMost: budget },
      };
      const heapMb = megabytes(gc) - before;
      console.error(`${figure.name}: ${heapMb.toFixed(1)} MB`);
      measured.push({ figure, samples: [heapMb] });
    };
    cluster.registerAll();
    note("idle", 35);
    cluster.readAll();
    note("after everybody's agents were read once", 40);
    cluster.subscribeAll();
    cluster.offerAll();
    note(`all offered to ${FRAMEWORKS} frameworks, their events written`, 64);
    cluster.refuseAll();
    note(`all refused by ${FRAMEWORKS} frameworks, in calls of ${AGENTS_PER_CALL}`, 64);
    return measured;
  },
};

class Cluster {
  readonly #state: MasterState;
  #turn = 0;
  #nowMs = 1_795_000_000_000;

  constructor() {
    const settings = { ...defaultSettings, maxOffersPerFramework: AGENTS };
    this.#state = createState({ cold: { get: () => undefined, range: () => [] }, settings });
    this.#apply({ type: "RESTARTED" });
  }

  registerAll(): void {
    for (let n = 0; n < AGENTS; n++) this.#apply(registration(n));
  }

  /** As a client of /slaves does. */
  readAll(): void {
    wholeText(slavesDocument(this.#state, {}));
  }

  /** They do not want anything yet. */
  subscribeAll(): void {
    for (let n = 0; n < FRAMEWORKS; n++) this.#apply(subscription(n));
  }

  /** All want offers at once; what they are sent is written as it is for a stream, and let go. */
  offerAll(): void {
    const { allocation, tables } = this.#state;
    for (const row of tables.framework.rows())
      tables.framework.put({ ...row, suppressedRoles: [] });
    while (allocation.hasWork()) {
      for (const effect of this.#apply({ type: "TIMER_DUE" }).effects) {
        if (effect.type === "AWAIT_READER") this.#state.outflow.taken(effect.streamId);
        if (effect.type !== "SEND_EVENT") continue;
        encodeJson("mesos.v1.scheduler.Event", effect.event);
      }
    }
  }

  /** As they do who are offered some agents after the others, and decline them for long. */
  refuseAll(): void {
    const { tables } = this.#state;
    const agents = tables.agent.rows();
    for (const { id, roles, seq } of tables.framework.rows()) {
      for (const { id: offerId } of this.#state.index.offersOfFramework(id)) {
        tables.offer.delete(offerId);
      }
      const shuffled = prng(seq).shuffle([...agents]);
      for (let at = 0; at < shuffled.length; at += AGENTS_PER_CALL) {
        this.#refuse(id, roles[0] ?? "", shuffled.slice(at, at + AGENTS_PER_CALL));
      }
    }
    while (this.#state.allocation.hasWork()) this.#apply({ type: "TIMER_DUE" });
    if (tables.offer.size > 0) throw new Error("what is refused is not offered");
  }

  /** What a DECLINE does once its offers are gone: ten million of them are not made here. */
  #refuse(frameworkId: FrameworkId, role: string, agents: readonly AgentRow[]): void {
    const offers = agents.map(({ id: agentId, total: refused }) => {
      const id = "" as OfferId;
      const facts = { frameworkId, role, agentId, resources: refused, createdMs: this.#nowMs };
      return { offer: { seq: 0, id, ...facts }, refused };
    });
    const state = this.#state;
    const turn: Turn = { state, nowMs: this.#nowMs, random: prng(0), principal: {}, effects: [] };
    for (const { offer, refused } of offers) {
      addFilter(turn, offer, { refused, cause: "DECLINED", durationMs: REFUSED_MS });
    }
    this.#state.changes = [];
    this.#nowMs += CALL_EVERY_MS;
  }

  #apply(input: Input): Outcome {
    const turn = ++this.#turn;
    return step(this.#state, { turn, nowMs: this.#nowMs, seed: turn, principal: {}, input });
  }
}
