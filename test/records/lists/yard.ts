/** A cluster in memory whose tasks start and end as the test says. */
import { randomBytes } from "node:crypto";
import type { RelayMessage } from "../../../worker/core/relay/exchange.ts";
import type { ListKind, ListPage } from "../../../worker/protocol/records/lists.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../worker/std/assert.ts";
import { cpus, Scene } from "../../access/backup/scene.ts";
import { SITE } from "../../access/user.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";

export const numbered = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, n) => `${prefix}-${n}`);

export class Yard extends Scene {
  agentId = "";

  static override async start(ports: TestDeployment["ports"] = {}): Promise<Yard> {
    const yard = new Yard(await TestDeployment.start({ openRealms: ["agents", "frameworks"] }));
    Object.assign(yard.site.ports, ports);
    await yard.json(`login ${SITE}`, { input: yard.site.admin });
    yard.agentId = await yard.addAgent("node-10", "east");
    await yard.subscribe();
    return yard;
  }

  addAgent(
    hostname: string,
    rack: string,
    fields: { id?: string; tasks?: object[] } = {},
  ): Promise<string> {
    const attributes = [{ name: "rack", type: "TEXT", text: { value: rack } }];
    const id = fields.id && { value: fields.id };
    const session_id = randomBytes(8).toString("hex");
    return this.register(hostname, {
      ...fields,
      session_id,
      agent_info: { id, hostname, attributes, resources: [cpus(1_000)] },
    });
  }

  /** Each task takes one core of the first agent. */
  async launchAll(ids: readonly string[], more: object = {}): Promise<void> {
    await this.call("REVIVE");
    await this.pass(1_000);
    const offers = this.tables.offer.rows().filter(({ agentId }) => agentId === this.agentId);
    const task_infos = ids.map((id) => ({
      name: id,
      task_id: { value: id },
      agent_id: { value: this.agentId },
      resources: [cpus(1)],
      command: { value: "true" },
      ...more,
    }));
    const operations = [{ type: "LAUNCH", launch: { task_infos } }];
    await this.call("ACCEPT", {
      accept: { offer_ids: offers.map(({ id }) => ({ value: id })), operations },
    });
  }

  /** Sends an update, and returns what acknowledges it. */
  async report(id: string, state: mesos.TaskState, more: Partial<mesos.TaskStatus> = {}) {
    const { run } = defined(this.tables.task.get(`${this.frameworkId}/${id}`), "the task is live");
    const [agent_id, task_id, uuid] = [{ value: this.agentId }, { value: id }, randomBytes(16)];
    const status = {
      task_id,
      state,
      uuid,
      source: "SOURCE_EXECUTOR",
      timestamp: this.site.clock.nowMs / 1_000,
      ...more,
    } as const;
    const updates = [
      {
        framework_id: { value: this.frameworkId },
        status,
        latest_state: state,
        run_number: BigInt(run),
      },
    ];
    await this.#fromRelay({
      type: "REPORT",
      report: { agent_id, session_id: this.#agent.sessionId, report_number: 1, updates },
    });
    return { agent_id, task_id, uuid: uuid.toString("base64") };
  }

  async update(...reported: Parameters<Yard["report"]>): Promise<void> {
    await this.call("ACKNOWLEDGE", { acknowledge: await this.report(...reported) });
  }

  /** Sends one sample for each task: its cores and megabytes. */
  async measure(uses: Readonly<Record<string, readonly [number, number]>>): Promise<void> {
    const clock_ms = this.site.clock.nowMs;
    const tasks = this.tables.task.rows().flatMap(({ id, frameworkId, run }) => {
      if (!uses[id]) return [];
      const [cpus, mem] = uses[id];
      const task = {
        framework_id: { value: frameworkId },
        task_id: { value: id },
        run_number: BigInt(run),
      };
      return { task, samples: [{ clock_ms, cpus, mem, used: { cpu_seconds: 1 } }] };
    });
    const from = { agent_id: { value: this.agentId }, session_id: this.#agent.sessionId };
    await this.#fromRelay({
      type: "REPORT",
      report: { ...from, report_number: 1, usage: { clock_ms, tasks } },
    });
  }

  loseAgent(): Promise<void> {
    return this.#fromRelay({
      type: "SILENT",
      agentId: this.#agent.id,
      sessionId: this.#agent.sessionId,
    });
  }

  /** Tears the framework down, which completes its tasks, and subscribes another. */
  async replaceFramework(): Promise<void> {
    await this.call("TEARDOWN");
    this.frameworkId = "";
    await this.subscribe();
  }

  search<K extends ListKind>(kind: K, query = ""): Promise<ListPage<K>> {
    return this.site.json(`/${kind}/search?${query}`);
  }

  async taskIds(query: string): Promise<string[]> {
    return (await this.search("tasks", query)).tasks.map(({ id }) => id);
  }

  get #agent() {
    return defined(this.tables.agent.get(this.agentId), "the agent is known");
  }

  async #fromRelay(message: RelayMessage): Promise<void> {
    const batch = { relayId: this.#agent.relayId, messages: [message] };
    await this.site.settle(this.site.plane().master.call((host) => host.relayBatch(batch)));
    await this.pass(10);
  }
}
