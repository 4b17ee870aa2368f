/**
 * A master in memory with as many agents and frameworks as a figure wants, on which whole cycles of
 * its allocator can be run.
 */

import { createState } from "../../worker/core/load.ts";
import { step } from "../../worker/core/master.ts";
import type { Input } from "../../worker/core/state/input.ts";
import type { FrameworkRow, TaskRow } from "../../worker/core/state/rows.ts";
import { defaultSettings } from "../../worker/core/state/settings.ts";
import { type MasterState, newSeq } from "../../worker/core/state/state.ts";
import type { StreamId, TaskId } from "../../worker/protocol/ids.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { Resources } from "../../worker/resources/resource.ts";
import {
  gpusOfAgent,
  hasGpus,
  hasPolicyOptions,
  POLICY_WITH_OPTIONS,
  preemptibleRoles,
} from "./sharing-features.ts";

export interface Shape {
  readonly agents: number;
  readonly frameworks: number;
  /** Every framework is in a role of its own instead of all in one. */
  readonly roleEach?: true;
  /** A task has half of every agent, and its ports are in 16 pieces. */
  readonly halfUsed?: true;
  /** Frameworks take spare CPUs, and agents can estimate them. */
  readonly spare?: true;
}

/** What it took until no agent waited any more, ms. */
export interface Cycle {
  readonly totalMs: number;
  readonly turnsMs: readonly number[];
}

const CPUS = 24;
const MEM = 4_096;
const DISK = 4_096;

export class BenchCluster {
  readonly state: MasterState;
  nowMs = 1_000;
  #turn = 0;

  constructor({ agents, frameworks, roleEach, halfUsed, spare }: Shape) {
    const settings = { ...defaultSettings, maxOffersPerFramework: undefined };
    this.state = createState({ cold: { get: () => undefined, range: () => [] }, settings });
    this.apply({ type: "RESTARTED" });
    for (let n = 0; n < frameworks; n++)
      this.apply(subscription(n, roleEach ? `role-${n}` : "web", spare));
    for (let n = 0; n < agents; n++) this.apply(registration(n, halfUsed ? 16 : 1, spare));
    if (halfUsed) this.useHalf();
    if (hasPolicyOptions) this.#setPolicyOptions();
  }

  #setPolicyOptions(): void {
    const set_preemptible = preemptibleRoles(this.frameworks().flatMap(({ roles }) => roles));
    this.apply({ type: "OWN_CALL", call: { type: "SET_PREEMPTIBLE", set_preemptible } });
    this.apply({ type: "OWN_CALL", call: { type: "SET_POLICY", set_policy: POLICY_WITH_OPTIONS } });
  }

  apply(input: Input, { defersAllocation = false } = {}): void {
    const turn = ++this.#turn;
    const { state, nowMs } = this;
    const { effects } = step(state, {
      turn,
      nowMs,
      seed: turn,
      principal: {},
      input,
      defersAllocation,
    });
    // These frameworks read at once.
    for (const effect of effects) {
      if (effect.type === "AWAIT_READER") this.state.outflow.taken(effect.streamId);
    }
  }

  frameworks(): readonly FrameworkRow[] {
    return this.state.tables.framework.rows();
  }

  /** From now on frameworks want offers; until then they were suppressed. */
  wantOffers(): void {
    const { framework } = this.state.tables;
    for (const row of this.frameworks()) framework.put({ ...row, suppressedRoles: [] });
  }

  /** Every agent reports spare CPUs: 0.25 to 12 if `hasSome`, and otherwise none. */
  estimateSpare({ hasSome }: { readonly hasSome: boolean }): void {
    const { agent, relay } = this.state.tables;
    for (const { id: relayId } of relay.rows()) {
      const messages = this.state.index.agentsOfRelay(relayId).map(({ id, sessionId, seq }) => {
        const spare = { number: this.#turn, cpus: hasSome ? (1 + (seq % 48)) / 4 : 0 };
        const report = { agent_id: { value: id }, session_id: sessionId, report_number: 0, spare };
        return { type: "REPORT", report } as const;
      });
      this.apply({ type: "RELAY_BATCH", relayId, messages });
    }
    if (this.state.tables.spare.size !== agent.size) throw new Error("an estimate was ignored");
  }

  /** All offers end at once, so that all agents have to be looked at. */
  endOffers(): void {
    const { offer } = this.state.tables;
    for (const { id } of offer.rows()) offer.delete(id);
  }

  /** Turns of the master until nothing waits: deciding, offer rows, Changes and messages. */
  cycle(): Cycle {
    const turnsMs: number[] = [];
    while (this.state.allocation.hasWork()) {
      const startMs = performance.now();
      this.apply({ type: "TIMER_DUE" });
      turnsMs.push(performance.now() - startMs);
    }
    return { totalMs: turnsMs.reduce((sum, tookMs) => sum + tookMs, 0), turnsMs };
  }

  /** Starts a task of the first framework on half of every agent. */
  useHalf(): void {
    const { state } = this;
    const [first] = this.frameworks();
    const resources: Resources = [
      { name: "cpus", reservations: [], kind: "SCALAR", thousandths: CPUS * 500 },
      { name: "mem", reservations: [], kind: "SCALAR", thousandths: MEM * 500 },
    ];
    for (const { id: agentId } of state.tables.agent.rows()) {
      if (first === undefined) return;
      const seq = newSeq(state);
      const task: TaskRow = {
        seq,
        frameworkId: first.id,
        id: `task-${seq}` as TaskId,
        agentId,
        run: seq,
        name: "",
        role: first.roles[0] ?? "",
        resources,
        state: "TASK_RUNNING",
        statusState: "TASK_RUNNING",
        statuses: [],
      };
      state.tables.task.put(task);
    }
  }
}

function subscription(n: number, role: string, spare?: true): Input {
  const framework_info: mesos.FrameworkInfo = {
    user: "root",
    name: `framework-${n}`,
    failover_timeout: 60,
    roles: [role],
    capabilities: [
      { type: "MULTI_ROLE" },
      { type: "RESERVATION_REFINEMENT" },
      ...(spare ? [{ type: "REVOCABLE_RESOURCES" } as const] : []),
      ...(hasGpus ? [{ type: "GPU_RESOURCES" } as const] : []),
    ],
  };
  const subscribe = { framework_info, suppressed_roles: [role] };
  const streamId = `stream-${n}` as StreamId;
  return { type: "SUBSCRIBE", streamId, call: { type: "SUBSCRIBE", subscribe } };
}

export function registration(n: number, pieces: number, spare?: true): Input {
  const scalar = (name: string, value: number): mesos.Resource => ({
    name,
    type: "SCALAR",
    scalar: { value },
  });
  const range = Array.from({ length: pieces }, (_, piece) => {
    const begin = 31_000n + BigInt(piece * 60);
    return { begin, end: begin + (pieces === 1 ? 1_000n : 40n) };
  });
  return {
    type: "AGENT_REGISTER",
    request: {
      protocol_version: 1,
      session_id: `session-${n}`,
      agent_info: {
        hostname: `agent-${n}.example.org`,
        resources: [
          scalar("cpus", CPUS),
          scalar("mem", MEM),
          scalar("disk", DISK),
          ...(gpusOfAgent(n) > 0 ? [scalar("gpus", gpusOfAgent(n))] : []),
          { name: "ports", type: "RANGES", ranges: { range } },
        ],
      },
      ip: "10.0.0.1",
      version: "1.12.0",
      features: spare && ["spare_cpus"],
      capabilities: [{ type: "MULTI_ROLE" }, { type: "HIERARCHICAL_ROLE" }],
    },
  };
}
