/** A master that takes only the turns that a test or a follower asks for, so days pass quickly. */
import { randomUUID } from "node:crypto";
import { MemoryStore } from "../../../agent/testing/hosts/store.ts";
import { holdsResources } from "../../../worker/core/facts/task.ts";
import type { Input } from "../../../worker/core/state/input.ts";
import type { AgentRow, OfferRow, TaskRow } from "../../../worker/core/state/rows.ts";
import { defaultSettings } from "../../../worker/core/state/settings.ts";
import { Life } from "../../../worker/durable/life.ts";
import { queryNamed, runQuery } from "../../../worker/durable/records/queries.ts";
import { eventIn, type LogBounds } from "../../../worker/durable/store/event-log.ts";
import { quantitiesOf } from "../../../worker/resources/quantities.ts";
import { systemRuntime } from "../../../worker/runtime/runtime.ts";
import { infoOf, registration, scalar } from "../../access/walk/lab.ts";

export const START_MS = Date.parse("2026-03-01T10:30Z");

export class World {
  readonly store = new MemoryStore();
  nowMs = START_MS;
  life: Life;
  readonly events = [];
  /** Thousandths of a core times milliseconds by `hour role agent`, summed from the tables. */
  readonly allocated = new Map<string, number>();
  readonly #logBounds: LogBounds | undefined;
  #seed = 0;

  constructor(logBounds?: LogBounds) {
    this.#logBounds = logBounds;
    this.restart();
  }

  get tables() {
    return this.life.state.tables;
  }

  restart(): void {
    const runtime = {
      ...systemRuntime,
      nowMs: () => this.nowMs,
      seed: () => ++this.#seed,
      after: () => () => {},
    };
    const ports = { clusterId: "default", store: this.store, runtime, logBounds: this.#logBounds };
    this.life = new Life(ports, { ...defaultSettings, offerTimeoutMs: undefined }, () => {});
    this.apply({ type: "RESTARTED" });
  }

  apply(input: Input): void {
    const { log } = this.life.recorder;
    const before = log.last;
    const turn = this.life.takeTurn({}, input);
    if (!turn.ok) throw turn.error.thrown;
    this.events.push(...[...log.after(before, log.last)].map(eventIn));
  }

  holders() {
    const { task, executor, agent } = this.tables;
    return [...task.rows().filter(holdsResources), ...executor.rows()].filter(
      ({ agentId }) => agent.get(agentId).connection.state === "CONNECTED",
    );
  }

  /** Lets time pass without a turn, as for a master that is stopped. */
  skip(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      const hourMs = this.nowMs - (this.nowMs % 3_600_000);
      const stepMs = Math.min(endMs, hourMs + 3_600_000) - this.nowMs;
      for (const { role, agentId, resources } of this.holders()) {
        const key = `${new Date(hourMs).toISOString()} ${role} ${agentId}`;
        this.allocated.set(
          key,
          (this.allocated.get(key) ?? 0) + quantitiesOf(resources).cpus * stepMs,
        );
      }
      this.nowMs += stepMs;
    }
  }

  dueMs(): number {
    const { usage, series, samples } = this.life.recorder.followers;
    return Math.min(...[usage, series, samples].map((follower) => follower.dueMs() ?? Infinity));
  }

  wait(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.dueMs() <= endMs) {
      this.skip(this.dueMs() - this.nowMs);
      this.apply({ type: "TIMER_DUE" });
    }
    this.skip(endMs - this.nowMs);
  }

  /** `number` chooses its book. A known agent returns with its tasks, and lacks one executor. */
  agent(number = 0): AgentRow {
    const id = { value: `elsewhere-S${number}` };
    const tasks = this.life.state.index.tasksOfAgent(id.value).map((task) => {
      const { run_number, ...ids } = keyOf(task);
      return { run_number, task: { ...ids, name: "", agent_id: id, state: "TASK_RUNNING" } };
    });
    const executors = this.life.state.index
      .executorsOfAgent(id.value)
      .slice(1)
      .map(({ frameworkId, info }) => ({
        framework_id: { value: frameworkId },
        executor: JSON.parse(info),
      }));
    this.apply({
      type: "AGENT_REGISTER",
      request: { ...registration(randomUUID(), id), tasks, executors },
    });
    return this.tables.agent.get(id.value);
  }

  subscribe(role: string): void {
    const known = this.tables.framework.rows().find(({ roles }) => roles.includes(role));
    const id = known && { value: known.id };
    const capabilities = [{ type: "MULTI_ROLE" }, { type: "PARTITION_AWARE" }];
    const framework_info = { ...infoOf(role, role), id, capabilities, failover_timeout: 1e9 };
    this.apply({
      type: "SUBSCRIBE",
      streamId: randomUUID(),
      call: { type: "SUBSCRIBE", framework_id: id, subscribe: { framework_info } },
    });
  }

  call(frameworkId: string, type: string, part: object = {}): void {
    const { streamId } = this.tables.framework.get(frameworkId).connection;
    this.apply({
      type: "SCHEDULER_CALL",
      streamId,
      call: { type, framework_id: { value: frameworkId }, [type.toLowerCase()]: part },
    });
  }

  /** Half a core and 64 MB. The rest of the offer is refused for a year. */
  launch(
    name: string,
    offer: OfferRow = this.tables.offer.rows()[0],
    more: object = { command: { value: "true" } },
  ): TaskRow {
    const resources = [scalar("cpus", 0.5), scalar("mem", 64)];
    const task = {
      name,
      task_id: { value: name },
      agent_id: { value: offer.agentId },
      resources,
      ...more,
    };
    const operations = [{ type: "LAUNCH", launch: { task_infos: [task] } }];
    this.call(offer.frameworkId, "ACCEPT", {
      offer_ids: [{ value: offer.id }],
      operations,
      filters: { refuse_seconds: 3e7 },
    });
    return this.tables.task.get(`${offer.frameworkId}/${name}`);
  }

  report(agentId: string, part: object): void {
    const { relayId, sessionId } = this.tables.agent.get(agentId);
    const report = {
      agent_id: { value: agentId },
      session_id: sessionId,
      report_number: 0,
      ...part,
    };
    this.apply({ type: "RELAY_BATCH", relayId, messages: [{ type: "REPORT", report }] });
  }

  silence({ id: agentId, sessionId, relayId }: AgentRow): void {
    this.apply({
      type: "RELAY_BATCH",
      relayId,
      messages: [{ type: "SILENT", agentId, sessionId }],
    });
  }

  /** Reports the task's end, and acknowledges it. */
  finish(task: TaskRow, used?: object): void {
    const { task_id, ...run } = keyOf(task);
    const ids = { task_id, agent_id: { value: task.agentId }, uuid: new Uint8Array(16).fill(7) };
    const [state, timestamp] = ["TASK_FINISHED", this.nowMs / 1_000];
    this.report(task.agentId, {
      updates: [{ ...run, latest_state: state, status: { ...ids, state, timestamp }, used }],
    });
    this.call(task.frameworkId, "ACKNOWLEDGE", ids);
  }

  /** Returns the answer or the error. `between` runs wherever the query pauses. */
  query(name: string, asked: object, between = () => {}) {
    const { state, recorder } = this.life;
    const context = {
      state,
      principal: {},
      nowMs: this.nowMs,
      log: recorder.log,
      followers: recorder.followers,
    };
    const running = runQuery(queryNamed(name), context, asked);
    for (let step = running.next(); ; step = running.next()) {
      if (step.done) return step.value.ok ? step.value.value.found : step.value.error;
      between();
    }
  }

  usage(query: object = {}, more: object = {}, between?: () => void) {
    const whole = { by: ["role"], sinceMs: 0, untilMs: Infinity, ...query };
    return this.query("GET_USAGE", { query: whole, limit: 10_000, ...more }, between);
  }

  batches() {
    return this.events.flatMap(({ usage }) => usage ?? []);
  }
}

export function keyOf({ frameworkId, id, run }: TaskRow) {
  return { framework_id: { value: frameworkId }, task_id: { value: id }, run_number: BigInt(run) };
}

export function worldWithTask(): { world: World; task: TaskRow } {
  const world = new World();
  world.agent();
  world.subscribe("web");
  return { world, task: world.launch("task") };
}
