/** A task on an emulated agent. Nothing runs: the test says what becomes of it. */

import { randomBytes } from "node:crypto";
import type { Gauge, GaugeReading } from "../../../worker/protocol/rimrock/checks.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { passedChecks } from "../../support/passed-checks.ts";
import type { TestAgent } from "./agent.ts";

export interface Launch {
  readonly framework: mesos.FrameworkInfo;
  readonly task: mesos.TaskInfo;
  readonly executor?: mesos.ExecutorInfo | undefined;
  readonly run_number: bigint;
}

export class TestTask {
  readonly agent: TestAgent;
  readonly launch: Launch;
  readonly info: mesos.TaskInfo;
  readonly id: string;
  readonly unacknowledged: mesos.TaskStatus[] = [];
  state: mesos.TaskState = "TASK_STAGING";
  gauges: readonly Gauge[] = [];
  /** The grace period of the latest kill that named one. */
  graceMs: number | undefined;
  #checks: Pick<mesos.TaskStatus, "healthy" | "rimrock"> = {};

  constructor(agent: TestAgent, launch: Launch) {
    this.agent = agent;
    this.launch = launch;
    this.info = launch.task;
    this.id = launch.task.task_id.value;
  }

  get isLive(): boolean {
    return !isTerminal(this.state);
  }

  /** Running, with no result of any check yet. */
  run(): void {
    this.report({ state: "TASK_RUNNING" });
  }

  /** Does nothing for a task without health checks. */
  setHealthy(healthy: boolean): void {
    const passed = passedChecks(this.info, this.agent.seconds());
    if (!passed?.healthy) return;
    const failure = { healthy, consecutive_failures: 1, last_failure: this.agent.seconds() };
    const health_checks = passed.rimrock?.health_checks?.map((check) =>
      healthy ? check : failure,
    );
    this.#checks = {
      healthy,
      rimrock: passed.rimrock && { ...this.#checks.rimrock, health_checks },
    };
    this.report({ reason: "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED" });
  }

  /** Does nothing for a task without readiness checks. */
  setReady(ready: boolean): void {
    const readiness_checks = this.info.rimrock?.readiness_checks?.map(({ name }) => ({
      name,
      ready,
    }));
    if (!readiness_checks?.length) return;
    this.#checks = {
      ...this.#checks,
      rimrock: { ...this.#checks.rimrock, readiness_checks, ready },
    };
    this.report({ reason: "REASON_TASK_CHECK_STATUS_UPDATED" });
  }

  setGauges(gauges: readonly Gauge[]): void {
    this.gauges = gauges;
    this.measure("", {});
  }

  /** Reports a reading of the gauges whose names begin with the word `purpose`. */
  measure(purpose: string, reading: Omit<GaugeReading, "name">): void {
    const { number = 0, readings: old = [] } = this.#checks.rimrock?.gauges ?? {};
    const readings = this.gauges.map(({ name }) =>
      name.startsWith(`${purpose} `)
        ? { name, ...reading }
        : (old.find((it) => it.name === name) ?? { name }),
    );
    const gauges = { number: number + 1, readings };
    this.#checks = { ...this.#checks, rimrock: { ...this.#checks.rimrock, gauges } };
    this.report({ reason: "REASON_TASK_CHECK_STATUS_UPDATED" });
  }

  end(state: mesos.TaskState = "TASK_FAILED", message?: string): void {
    this.report({ state, message });
  }

  /** Does nothing once the task has ended. */
  report(status: Partial<mesos.TaskStatus>): void {
    if (!this.isLive) return;
    const { task_id, agent_id } = this.info;
    this.state = status.state ?? this.state;
    this.unacknowledged.push({
      task_id,
      agent_id,
      state: this.state,
      source: "SOURCE_EXECUTOR",
      executor_id: this.launch.executor?.executor_id ?? task_id,
      container_status: {
        network_infos: this.#networks(),
      },
      timestamp: this.agent.seconds(),
      uuid: new Uint8Array(randomBytes(16)),
      ...(this.isLive && this.#checks),
      ...status,
    });
    this.agent.changed(this);
  }

  /** On the Nth CNI network, the task has the address 172.16.N.2. */
  #networks(): readonly mesos.NetworkInfo[] {
    const { type, network_infos = [] } =
      this.launch.executor?.container ?? this.info.container ?? {};
    const at = (ip_address: string) => ({
      ip_addresses: [{ protocol: "IPv4" as const, ip_address }],
    });
    if (type !== "MESOS" || network_infos.length === 0) return [at(this.agent.ip)];
    return network_infos.map(({ name }, index) => ({ name, ...at(`172.16.${index}.2`) }));
  }
}
