/** An administrator with a deployment, and frameworks and agents that need no credentials. */

import { join } from "node:path";
import { expect } from "vitest";
import { smallBounds } from "../../../agent/testing/hosts/cells.ts";
import { checkInvariants } from "../../../worker/core/invariants.ts";
import { RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";
import { checkedStore } from "../../control-plane/checked-store.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";
import { SITE, User } from "../user.ts";

export const cpus = (value: number) => ({ name: "cpus", type: "SCALAR", scalar: { value } });
const mem = (value: number) => ({ ...cpus(value), name: "mem" });
const info = { user: "u", name: "f", capabilities: [{ type: "PARTITION_AWARE" }] };

export class Scene extends User {
  readonly backup = join(this.home, "backup");
  frameworkId = "";
  /** "task state", from the framework's latest stream. */
  updates: string[] = [];
  /** Resolves when that stream is over. */
  ended: Promise<unknown> = Promise.resolve();
  streamId = "";
  #markMs = Date.now() - 60_000;

  static async start(): Promise<Scene> {
    const scene = new Scene(await TestDeployment.start({ openRealms: ["agents", "frameworks"] }));
    scene.site.planeOptions = { openStore: checkedStore(smallBounds(300)) };
    await scene.json(`login ${SITE}`, { input: scene.site.admin });
    return scene;
  }

  get tables() {
    return this.site.plane().state.tables;
  }

  /** Returns the command that restores the cluster to its present state. */
  mark(): string {
    const time = this.site.plane().recovery.mark(new Date(this.#markMs++).toISOString());
    return `cluster restore --to ${time}`;
  }

  async pass(ms: number): Promise<void> {
    await this.site.clock.runUntil(this.site.clock.nowMs + ms);
    expect(checkInvariants(this.site.plane().state)).toEqual([]);
  }

  async subscribe(): Promise<void> {
    const id = this.frameworkId ? { value: this.frameworkId } : undefined;
    const body = {
      type: "SUBSCRIBE",
      framework_id: id,
      subscribe: { framework_info: { ...info, id } },
    };
    const answer = await this.site.request("/api/v1/scheduler", { body });
    this.streamId = answer.headers.get("Mesos-Stream-Id") ?? "";
    this.frameworkId = this.tables.stream.get(this.streamId)?.frameworkId ?? "";
    this.updates = [];
    this.ended = Promise.allSettled([this.#read(answer)]);
  }

  async call(type: string, fields: object = {}): Promise<void> {
    const body = { type, framework_id: { value: this.frameworkId }, ...fields };
    const headers = { "Mesos-Stream-Id": this.streamId };
    expect(await this.site.status("/api/v1/scheduler", { body, headers })).toBe(202);
    await this.pass(10);
  }

  /** Returns the task as an agent that runs it names it in a registration. */
  async launch(agentId: string, name: string, command: object = { value: "true" }) {
    await this.call("REVIVE");
    await this.pass(2_000);
    const offers = this.tables.offer.rows().filter((offer) => offer.agentId === agentId);
    const task = {
      name,
      task_id: { value: name },
      agent_id: { value: agentId },
      resources: [cpus(1), mem(32)],
    };
    const operations = [{ type: "LAUNCH", launch: { task_infos: [{ ...task, command }] } }];
    await this.call("ACCEPT", {
      accept: { offer_ids: offers.map(({ id }) => ({ value: id })), operations },
    });
    const run_number = this.tables.task.get(`${this.frameworkId}/${name}`)?.run ?? 0;
    expect(run_number).toBeGreaterThan(0);
    return {
      task: { ...task, framework_id: { value: this.frameworkId }, state: "TASK_RUNNING" },
      run_number,
    };
  }

  /** The agent's session is `session-HOSTNAME`. */
  async register(
    hostname: string,
    { id, ...fields }: Record<string, unknown> = {},
  ): Promise<string> {
    const body = {
      protocol_version: 1,
      session_id: `session-${hostname}`,
      ip: "192.0.2.2",
      version: "1",
      agent_info: { hostname, id: id && { value: id }, resources: [cpus(8), mem(1024)] },
      frameworks: id ? [{ ...info, id: { value: this.frameworkId } }] : [],
      ...fields,
    };
    const { agent_id } = await this.site.json("/agent-link/v1/register", { body, as: undefined });
    await this.pass(10);
    return agent_id.value;
  }

  async #read({ body }: Response): Promise<void> {
    const decoder = new RecordDecoder(2 ** 24);
    for await (const chunk of body ?? []) {
      for (const record of decoder.push(chunk).records) {
        const status = JSON.parse(Buffer.from(record).toString()).update?.status;
        if (status) this.updates.push(`${status.task_id.value} ${status.state}`);
      }
    }
  }
}
