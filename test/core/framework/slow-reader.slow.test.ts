/** A framework that reads slowly hears everything it is owed, and others notice nothing. */
import { expect, test } from "vitest";
import { Disk } from "../../../agent/testing/hosts/disk.ts";
import { createState } from "../../../worker/core/load.ts";
import { nextDueMs, step } from "../../../worker/core/master.ts";
import type { Input } from "../../../worker/core/state/input.ts";
import { defaultOutflowLimits, weightOf } from "../../../worker/core/state/outflow.ts";
import type { StreamId } from "../../../worker/protocol/ids.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import type * as scheduler from "../../../worker/protocol/v1/scheduler.ts";
import { searched } from "../../support/search.ts";

/** A search goes up to the most that a framework is promised. */
const TASKS = Math.min(100_000, searched(20_000));
const UPDATES = TASKS / 2;

/** A master whose frameworks read when a test says so. */
class Cluster {
  readonly disk = new Disk();
  readonly state = createState({ cold: this.disk.cold });
  #turn = 0;
  #nowMs = 1_000_000;
  readonly #told = new Map<StreamId, scheduler.Event[]>();
  readonly #awaited = new Set<StreamId>();
  /** The most that one turn sent, and that one reader had not taken. */
  heaviestTurn = 0;
  heaviestQueue = 0;
  readonly #queued = new Map<StreamId, number>();

  constructor() {
    this.apply({ type: "RESTARTED" });
  }

  apply(input: Input): void {
    const stamp = { turn: ++this.#turn, nowMs: ++this.#nowMs, seed: this.#turn, principal: {} };
    const outcome = step(this.state, { ...stamp, input });
    this.disk.write(outcome);
    let sent = 0;
    for (const effect of outcome.effects) {
      if (effect.type === "AWAIT_READER") this.#awaited.add(effect.streamId);
      if (effect.type !== "SEND_EVENT") continue;
      const { streamId, event } = effect;
      const told = this.#told.get(streamId) ?? [];
      this.#told.set(streamId, told);
      told.push(event);
      const weight = weightOf(event);
      sent += weight;
      const queued = (this.#queued.get(streamId) ?? 0) + weight;
      this.#queued.set(streamId, queued);
      this.heaviestQueue = Math.max(this.heaviestQueue, queued);
    }
    this.heaviestTurn = Math.max(this.heaviestTurn, sent);
  }

  subscribe(name: string, id?: string): { streamId: StreamId; id: string } {
    const streamId = `${name}-${this.#turn}` as StreamId;
    const framework_info = {
      user: "",
      name,
      id: id === undefined ? undefined : { value: id },
      failover_timeout: 3_600,
    };
    const call: scheduler.Call = { type: "SUBSCRIBE", subscribe: { framework_info } };
    this.apply({ type: "SUBSCRIBE", streamId, call });
    const subscribed = this.#told.get(streamId)?.find(({ type }) => type === "SUBSCRIBED");
    return { streamId, id: subscribed?.subscribed?.framework_id.value ?? "" };
  }

  call(to: { streamId: StreamId; id: string }, call: scheduler.Call): void {
    const framework_id = { value: to.id };
    this.apply({
      type: "SCHEDULER_CALL",
      streamId: to.streamId,
      call: { framework_id, ...call },
    });
  }

  /** What the reader finds; it takes all of it. */
  read({ streamId }: { streamId: StreamId }): scheduler.Event[] {
    const told = this.#told.get(streamId) ?? [];
    this.#told.delete(streamId);
    this.#queued.delete(streamId);
    if (this.#awaited.delete(streamId)) this.apply({ type: "STREAM_READ", streamId });
    while ((nextDueMs(this.state) ?? this.#nowMs) < this.#nowMs) this.apply({ type: "TIMER_DUE" });
    return told;
  }

  /** Reads until nothing more comes. */
  readAll(from: { streamId: StreamId }): scheduler.Event[][] {
    const portions: scheduler.Event[][] = [];
    for (;;) {
      const events = this.read(from);
      if (events.length === 0) return portions;
      portions.push(events);
    }
  }

  /** An agent that runs these tasks of the framework already. */
  registerWith(frameworkId: string, taskIds: readonly string[]): link.RegisterRequest {
    const request: link.RegisterRequest = {
      protocol_version: 1,
      session_id: "session",
      agent_info: {
        id: { value: "agent" },
        hostname: "agent",
        resources: [{ name: "cpus", type: "SCALAR", scalar: { value: taskIds.length } }],
      },
      ip: "10.0.0.1",
      version: "1.12.0",
      capabilities: [{ type: "MULTI_ROLE" }],
      tasks: taskIds.map((value) => ({
        run_number: 1n,
        task: {
          name: value,
          task_id: { value },
          framework_id: { value: frameworkId },
          agent_id: { value: "agent" },
          state: "TASK_RUNNING",
          resources: [{ name: "cpus", type: "SCALAR", scalar: { value: 1 } }],
        },
      })),
      frameworks: [{ user: "", name: "slow", id: { value: frameworkId }, failover_timeout: 3_600 }],
    };
    this.apply({ type: "AGENT_REGISTER", request });
    return request;
  }

  /** The agent says that these have ended. */
  report(frameworkId: string, taskIds: readonly string[], data?: Uint8Array): void {
    const updates = taskIds.map((value, at) => ({
      framework_id: { value: frameworkId },
      run_number: 1n,
      latest_state: "TASK_FINISHED" as const,
      status: {
        task_id: { value },
        agent_id: { value: "agent" },
        state: "TASK_FINISHED" as const,
        source: "SOURCE_EXECUTOR" as const,
        uuid: uuidOf(at, value),
        data,
      },
    }));
    const [agent] = this.state.tables.agent.values();
    if (agent === undefined) throw new Error("the agent is registered");
    const report = {
      agent_id: { value: agent.id },
      session_id: agent.sessionId,
      report_number: 1,
      updates,
    };
    const messages = [{ type: "REPORT", report }] as const;
    this.apply({ type: "RELAY_BATCH", relayId: agent.relayId, messages });
  }
}

function uuidOf(at: number, taskId: string): Uint8Array {
  const uuid = new Uint8Array(16);
  new DataView(uuid.buffer).setUint32(0, at);
  uuid.set(new TextEncoder().encode(taskId.slice(-12)), 4);
  return uuid;
}

function updates(events: readonly scheduler.Event[]) {
  return events.flatMap(({ update }) => (update === undefined ? [] : [update.status]));
}

const ids = Array.from({ length: TASKS }, (_, at) => `task-${at}`);

test("a framework that was away while its tasks ended hears of each once, and reconciles twice as many meanwhile", () => {
  const cluster = new Cluster();
  const before = cluster.subscribe("slow");
  cluster.apply({ type: "STREAM_CLOSED", streamId: before.streamId, cause: "CLIENT_CLOSED" });
  cluster.registerWith(before.id, ids);
  for (let at = 0; at < UPDATES; at += 1_000) {
    cluster.report(before.id, ids.slice(at, at + 1_000));
  }
  cluster.heaviestTurn = 0;
  const slow = cluster.subscribe("slow", before.id);
  cluster.call(slow, { type: "RECONCILE", reconcile: {} });
  const other = cluster.subscribe("other");
  const portions = cluster.readAll(slow);
  const told = updates(portions.flat());
  const ended = told.filter(({ uuid }) => uuid !== undefined);
  const reconciled = told.filter(({ reason }) => reason === "REASON_RECONCILIATION");
  expect(ended.map(({ task_id }) => task_id.value)).toEqual(ids.slice(0, UPDATES));
  expect(reconciled.map(({ task_id }) => task_id.value)).toEqual(ids);
  expect(told.findIndex(({ uuid }) => uuid === undefined)).toBe(UPDATES);
  expect(cluster.heaviestTurn).toBeLessThan(2.1 * defaultOutflowLimits.most);
  expect(cluster.heaviestQueue).toBeLessThan(2.1 * defaultOutflowLimits.most);
  expect(portions.length).toBeGreaterThan(TASKS / 5_000);
  expect(cluster.read(other).map(({ type }) => type)).toEqual(["SUBSCRIBED", "HEARTBEAT"]);
}, 120_000);

test("one that does not read costs a portion, and what its agents repeat is not told twice", () => {
  const cluster = new Cluster();
  const slow = cluster.subscribe("slow");
  cluster.registerWith(slow.id, ids.slice(0, 100));
  const data = new Uint8Array(100_000);
  for (let times = 0; times < 3; times++) cluster.report(slow.id, ids.slice(0, 100), data);
  expect(cluster.heaviestQueue).toBeLessThan(2.5 * defaultOutflowLimits.most);
  const ended = updates(cluster.readAll(slow).flat()).filter(({ uuid }) => uuid !== undefined);
  expect(ended.map(({ task_id }) => task_id.value)).toEqual(ids.slice(0, 100));
});

test("who asks again before it has read the answer is answered once, also for tasks that are new", () => {
  const cluster = new Cluster();
  const slow = cluster.subscribe("slow");
  cluster.registerWith(slow.id, ids.slice(0, 10_000));
  const tasks = ids.slice(9_000, 11_000).map((value) => ({ task_id: { value } }));
  for (let times = 0; times < 10; times++) {
    cluster.call(slow, { type: "RECONCILE", reconcile: {} });
    cluster.call(slow, { type: "RECONCILE", reconcile: { tasks } });
  }
  const told = updates(cluster.readAll(slow).flat());
  const times = new Map<string, number>();
  for (const { task_id } of told) times.set(task_id.value, (times.get(task_id.value) ?? 0) + 1);
  expect([...times.keys()].toSorted()).toEqual(ids.slice(0, 11_000).toSorted());
  // The first one was on its way when the second one came, which stands for all later ones.
  expect(Math.max(...times.values())).toBeLessThanOrEqual(4);
});

test("an offer that is withdrawn before its framework reads of it is never told, nor is its end", () => {
  const cluster = new Cluster();
  const slow = cluster.subscribe("slow");
  cluster.registerWith(slow.id, ids.slice(0, 5_000));
  cluster.read(slow);
  cluster.call(slow, { type: "RECONCILE", reconcile: {} });
  // The agent has room again: an offer, which stands in line.
  cluster.report(slow.id, ids.slice(0, 1));
  const [agent] = cluster.state.tables.agent.values();
  if (agent === undefined) throw new Error("the agent is registered");
  expect(cluster.state.tables.offer.size).toBe(1);
  const call = {
    type: "DEACTIVATE_AGENT",
    deactivate_agent: { agent_id: { value: agent.id } },
  } as const;
  cluster.apply({ type: "OPERATOR_CALL", call });
  const types = new Set(
    cluster
      .readAll(slow)
      .flat()
      .map(({ type }) => type),
  );
  expect([...types]).toEqual(["UPDATE"]);
});

test("a framework is not cut off for the size of the offers that wait for it", () => {
  const cluster = new Cluster();
  const slow = cluster.subscribe("slow");
  const attributes = [
    { name: "notes", type: "TEXT", text: { value: "x".repeat(300_000) } },
  ] as const;
  const resources = [{ name: "cpus", type: "SCALAR", scalar: { value: 1 } }] as const;
  const hostnames = Array.from({ length: 80 }, (_, at) => `host-${at}`);
  for (const hostname of hostnames) {
    const agent_info = { hostname, attributes, resources };
    const request = {
      protocol_version: 1,
      session_id: hostname,
      ip: "10.0.0.1",
      version: "1.12.0",
      agent_info,
    };
    cluster.apply({ type: "AGENT_REGISTER", request });
  }
  const offers = cluster
    .readAll(slow)
    .flat()
    .flatMap((event) => event.offers?.offers ?? []);
  expect(offers.map(({ hostname }) => hostname)).toEqual(hostnames);
});
