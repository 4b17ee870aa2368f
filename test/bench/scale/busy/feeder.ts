/**
 * Keeps one task on each agent of a master, through the master's RPC methods.
 *
 * The tasks end on a clock whose unit is their mean duration, so a step can change that mean
 * without waiting for new tasks. The clock stands still while too many agents are idle. That
 * bounds the master's queue, and shows that the master does not keep up.
 */
import type { MasterCall } from "../../../../worker/core/relay/exchange.ts";
import { CallRouter } from "../../../../worker/objects/call-router.ts";
import type { MergedCall } from "../../../../worker/ports/merging.ts";
import type { MasterRpc } from "../../../../worker/ports/rpc.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { Merger } from "../../../../worker/relay/merger.ts";
import { assert } from "../../../../worker/std/assert.ts";
import { prng } from "../../../../worker/std/prng.ts";
import { TimerQueue } from "../../../../worker/std/timer-queue.ts";
import { registerRequest } from "../../inputs.ts";
import { duration, remainders } from "../durations.ts";
import { type TaskKind, taskOf } from "../task-kinds.ts";
import { Agent, Relay } from "./agents.ts";
import { Framework, type FrameworkPorts } from "./framework.ts";

const FRAMEWORKS = 200;
const IDLE_MAX = 1_000;
const REGISTERED_AT_ONCE = 250;
const TICK_MS = 5;
const PROBE_MS = 10_000;
const PROBE_COMMAND = `sleep ${PROBE_MS / 1_000}`;
const PROBE_EVERY_MS = 200;

type Master = Pick<MasterRpc, "apply" | "applyMerged" | "relayBatch"> & {
  fetch(url: string, init: RequestInit): Promise<Response>;
};

/** Since the start. */
export interface Counts {
  ended: number;
  stalledMs: number;
  /** The calls to the master that carry a relay's batch, and the others. */
  relayCalls: number;
  frameworkCalls: number;
  callsToRelays: number;
}

const pause = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

export class Feeder {
  readonly counts: Counts = {
    ended: 0,
    stalledMs: 0,
    relayCalls: 0,
    frameworkCalls: 0,
    callsToRelays: 0,
  };
  readonly #master: Master;
  readonly #kind: TaskKind;
  readonly #random = prng(1);
  readonly #relays = new Map<string, Relay>();
  readonly #mergers = new Map<string, Merger>();
  readonly #router = new CallRouter(Date.now);
  readonly #ends = new TimerQueue<Agent>();
  #firstDurations: number[] = [];
  #clock = 0;
  #idle = 0;
  #launched = 0;

  readonly #ports: FrameworkPorts = {
    subscribe: (call) => {
      const body = JSON.stringify({
        type: "SUBSCRIBE",
        principal: {},
        call,
        encoding: "application/json",
      });
      return this.#master.fetch("http://master/", { method: "POST", body });
    },
    apply: (input) =>
      this.#router.send({
        direct: () => {
          this.counts.frameworkCalls++;
          return this.#master.apply({}, input);
        },
        merged: (id) => this.#merger(id).merge({}, input),
      }),
  };

  constructor(master: Master, kind: TaskKind) {
    this.#master = master;
    this.#kind = kind;
  }

  fromMaster({ relayId, life, messages }: MasterCall): void {
    this.counts.callsToRelays++;
    this.#relay(relayId).step({ type: "FROM_MASTER", life, messages });
  }

  /** Afterwards every agent has a task. The clock has not started. */
  async fill(agents: number): Promise<void> {
    this.#firstDurations = remainders(agents, this.#random).reverse();
    for (let number = 0; number < FRAMEWORKS; number++) {
      const offered = (offer: mesos.Offer) => this.#launch(framework, offer, "exec ./work");
      const framework: Framework = new Framework(this.#ports, { offered, finished: () => {} });
      void framework.run(`framework-${number}`);
    }
    for (let first = 0; first < agents; first += REGISTERED_AT_ONCE) {
      await this.#register(first, Math.min(REGISTERED_AT_ONCE, agents - first));
      while (this.#idle > IDLE_MAX / 2) await pause(TICK_MS);
    }
    while (this.#idle > 0) await pause(TICK_MS);
  }

  /** Runs the clock until so many tasks have ended. */
  async run(meanMs: number, tasks: number): Promise<void> {
    const goal = this.counts.ended + tasks;
    await this.#runUntil(meanMs, () => this.counts.ended >= goal);
  }

  /** Runs the clock beside so many new frameworks, and returns their overheads. */
  async probe(meanMs: number, probes: number): Promise<number[]> {
    const overheads: number[] = [];
    for (let at = 0; at < probes; at++)
      setTimeout(() => this.#startProbe((ms) => overheads.push(ms)), at * PROBE_EVERY_MS);
    await this.#runUntil(meanMs, () => overheads.length === probes);
    return overheads;
  }

  async #runUntil(meanMs: number, isDone: () => boolean): Promise<void> {
    for (let lastMs = Date.now(); !isDone();) {
      await pause(TICK_MS);
      const passedMs = Date.now() - lastMs;
      lastMs += passedMs;
      if (this.#idle >= IDLE_MAX) this.counts.stalledMs += passedMs;
      else this.#clock += passedMs / meanMs;
      while ((this.#ends.nextDueMs() ?? Infinity) <= this.#clock)
        this.#finish(this.#ends.takeDue(this.#clock));
    }
  }

  #startProbe(onOverhead: (ms: number) => void): void {
    const beganMs = Date.now();
    let hasLaunched = false;
    const framework: Framework = new Framework(this.#ports, {
      offered: (offer) => {
        if (hasLaunched)
          void framework.call({ type: "DECLINE", decline: { offer_ids: [offer.id] } });
        else {
          hasLaunched = true;
          void framework.call({ type: "SUPPRESS" });
          this.#launch(framework, offer, PROBE_COMMAND);
        }
      },
      finished: () => {
        onOverhead(Date.now() - beganMs - PROBE_MS);
        setTimeout(() => framework.call({ type: "TEARDOWN" }), PROBE_MS);
      },
    });
    void framework.run("probe");
  }

  #launch(framework: Framework, offer: mesos.Offer, command: string): void {
    framework.launch(offer, taskOf(this.#kind, offer, { number: this.#launched++, command }));
  }

  #finish(agent: Agent): void {
    this.#idle++;
    this.counts.ended++;
    agent.finish();
  }

  async #register(first: number, count: number): Promise<void> {
    const requests = Array.from({ length: count }, (_, at) => registerRequest(first + at));
    this.#idle += count;
    const calls = requests.map((request): MergedCall => [{}, { type: "AGENT_REGISTER", request }]);
    for (const [at, applied] of (await this.#master.applyMerged(calls)).entries()) {
      assert(applied.type === "REPLIED" && applied.reply.type === "REGISTERED", "it registers");
      const { session_id, ip } = requests[at];
      new Agent({
        relay: this.#relay(applied.reply.relayId),
        sender: { agent_id: { value: applied.reply.agentId }, session_id },
        ip,
        onLaunch: this.#onLaunch,
      });
    }
  }

  readonly #onLaunch = (agent: Agent, { command }: mesos.TaskInfo): void => {
    this.#idle--;
    if (command?.value === PROBE_COMMAND) setTimeout(() => this.#finish(agent), PROBE_MS);
    else
      this.#ends.set(agent, this.#clock + (this.#firstDurations.pop() ?? duration(this.#random)));
  };

  #relay(id: MasterCall["relayId"]): Relay {
    const relay = this.#relays.get(id) ?? new Relay(id, this.#relayCaller());
    this.#relays.set(id, relay);
    return relay;
  }

  #relayCaller(): MasterRpc["relayBatch"] {
    const router = new CallRouter(Date.now);
    const direct: MasterRpc["relayBatch"] = (batch) => {
      this.counts.relayCalls++;
      return this.#master.relayBatch(batch);
    };
    const merger = (id: string) => this.#merger(id);
    // The relays of earlier commits use no mergers.
    return (batch) => router.sendBatch?.(batch, { direct, merger }) ?? direct(batch);
  }

  #merger(id: string): Merger {
    const callMaster: MasterRpc["applyMerged"] = (calls) => {
      const hasBatch = calls.some(([, { type }]) => type === "RELAY_BATCH");
      this.counts[hasBatch ? "relayCalls" : "frameworkCalls"]++;
      return this.#master.applyMerged(calls);
    };
    const merger = this.#mergers.get(id) ?? new Merger({ callMaster, pause });
    this.#mergers.set(id, merger);
    return merger;
  }
}
