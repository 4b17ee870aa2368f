/** A closed cluster in memory with an agent and a busy framework, whose names are all marked. */

import { randomBytes } from "node:crypto";
import type { Upgrader } from "../../../agent/upgrade/upgrader.ts";
import { Keys } from "../../../worker/auth/keys.ts";
import { keyIdOf } from "../../../worker/auth/machines.ts";
import { signToken } from "../../../worker/auth/tokens.ts";
import { Bucket } from "../../../worker/http/bucket.ts";
import { decodeJson } from "../../../worker/protocol/wire/json.ts";
import { Secret } from "../../../worker/std/secret.ts";
import { addRun, paperView, responseOf } from "../../agent/api/paper-view.ts";
import { type Sent, TestDeployment } from "../../control-plane/deployment.ts";
import { MemoryBucket } from "../../support/memory-bucket.ts";
import { Stream } from "./stream.ts";

export const MARK = "topsecret";
export const OWNER = `${MARK}-principal`;
export const ROLE = `${MARK}-role`;
export const TASK = `${MARK}-task`;

export const scalar = (name: string, value: number) => ({
  name,
  type: "SCALAR",
  scalar: { value },
});
export const reserved = {
  ...scalar("disk", 8),
  reservations: [{ type: "DYNAMIC", role: ROLE, principal: OWNER }],
};
export const volume = (id: string) => ({
  ...reserved,
  disk: { persistence: { id, principal: OWNER }, volume: { mode: "RW", container_path: "data" } },
});
export const draining = { hostname: "draining", ip: "10.0.0.8" };
export const down = { hostname: "down", ip: "10.0.0.9" };
export const schedule = {
  windows: [{ machine_ids: [draining, down], unavailability: { start: { nanoseconds: 0 } } }],
};
export const container_id = { value: "session", parent: { value: TASK } };

export function infoOf(name: string, role: string) {
  return {
    user: "u",
    name,
    roles: [role],
    capabilities: [{ type: "MULTI_ROLE" }, { type: "RESERVATION_REFINEMENT" }],
  };
}

export function registration(session_id: string, id?: { value: string }) {
  const fixed = {
    ...scalar("cpus", 8),
    reservations: [{ type: "STATIC", role: `${MARK}-static` }],
  };
  const resources = [scalar("cpus", 4), scalar("mem", 1024), scalar("disk", 100), fixed];
  return {
    protocol_version: 1,
    session_id,
    ip: "10.0.0.1",
    version: "1.12.0",
    capabilities: [
      "MULTI_ROLE",
      "HIERARCHICAL_ROLE",
      "RESERVATION_REFINEMENT",
      "RESIZE_VOLUME",
      "AGENT_DRAINING",
    ].map((type) => ({ type })),
    agent_info: { id, hostname: "host", resources },
  };
}

/** Its bucket has output of the owner under every name of the default cluster. */
async function siteWithBucket(): Promise<TestDeployment> {
  const site = await TestDeployment.start();
  const settings = {
    url: "http://bucket.invalid",
    keyId: "k",
    secret: new Secret("s"),
    tailBytes: 1024,
  };
  const headers = { "x-amz-meta-owner": btoa(OWNER), "x-amz-meta-user": btoa("u") };
  const bucket = new Bucket(settings, async ({ url }) =>
    url.includes("/default/")
      ? new Response(`${MARK}-output`, { headers })
      : new Response("<Code>NoSuchKey</Code>", { status: 404 }),
  );
  site.options = { bucket, blobs: new MemoryBucket() };
  site.newEdge();
  return site;
}

export class Lab {
  readonly site: TestDeployment;
  readonly prefix: string;
  /** Tokens of the framework's principal, and of the machine. */
  readonly tokens = { operator: "", framework: "", agent: "", join: "" };
  readonly session = { agent_id: { value: "" }, session_id: "session" };
  framework = new Stream(new Response(""));
  /** False: the agent drops the field with a caller's rights, as an older release does. */
  knowsRights = true;
  /** Without one, the agent cannot be upgraded. */
  upgrader: Upgrader | undefined;
  #polls = 0;

  constructor(site: TestDeployment, prefix = "") {
    this.site = site;
    this.prefix = prefix;
  }

  static async start(site?: TestDeployment, prefix = ""): Promise<Lab> {
    const lab = new Lab(site ?? (await siteWithBucket()), prefix);
    const { tokens } = lab;
    tokens.operator = await lab.token("operator", OWNER);
    tokens.framework = await lab.token("framework", OWNER, [ROLE]);
    tokens.join = (await lab.site.token({ kind: "join", uses: 10 }, prefix)).token;
    tokens.agent = await lab.machine();
    await lab.#fill();
    return lab;
  }

  async #fill(): Promise<void> {
    const { agent_id } = await this.register(this.tokens.agent, this.session.session_id);
    this.session.agent_id = agent_id;
    await this.call("RESERVE_RESOURCES", { agent_id, resources: [reserved, reserved] });
    await this.call("CREATE_VOLUMES", { agent_id, volumes: [volume("v")] });
    await this.call("UPDATE_QUOTA", {
      quota_configs: [{ role: ROLE, limits: { cpus: { value: 9 } } }],
    });
    await this.call("UPDATE_WEIGHTS", { weight_infos: [{ role: ROLE, weight: 2 }] });
    await this.call("UPDATE_MAINTENANCE_SCHEDULE", { schedule });
    await this.call("START_MAINTENANCE", { machines: [down] });
    await this.json("/priorities", {
      method: "PUT",
      body: { priorities: [{ role: ROLE, priority: 2 }] },
    });
    await this.json("/preemptible", {
      method: "PUT",
      body: { roles: [{ role: ROLE, notice_seconds: 30 }] },
    });
    this.framework = await this.subscribe(this.tokens.framework, infoOf(`${MARK}-name`, ROLE));
    const executor = {
      executor_id: { value: `${MARK}-executor` },
      command: { value: `${MARK}-command` },
      resources: [scalar("cpus", 0.5), scalar("mem", 32)],
    };
    await this.launch(TASK, { executor });
    const claims = [{ id: `${MARK}-claim`, role: ROLE, resources: { cpus: 1_000 } }];
    await this.json("/api/v1/scheduler", this.schedulerCall("REQUEST", { rimrock: { claims } }));
  }

  /** Two services, two jobs and a run of the owner. None gets a task. */
  async addDefinitions(): Promise<void> {
    const as = this.tokens.framework;
    for (const id of [`${MARK}-service`, "taken"])
      await this.json("/services", { as, body: { id, cmd: "true", role: ROLE, instances: 0 } });
    await this.json("/jobs?anyway=true", {
      as,
      body: [`${MARK}-job`, "taken"].map((name) => ({ name, cmd: "true", role: ROLE })),
    });
    await this.json("/runs", {
      as,
      body: { name: `${MARK}-run`, command: "true", role: ROLE, cpus: 100 },
    });
  }

  /** The fleet that the walk's paths name. It is for the owner's role, and has no machine. */
  async addFleet(): Promise<void> {
    const fleets = [{ name: "1", resources: "cpus:1;mem:1", max: 1, roles: [ROLE] }];
    await this.json("/fleets/sync", { body: { fleets } });
  }

  async token(kind: string, principal: string, roles?: string[]): Promise<string> {
    return (await this.site.token({ kind, principal, roles }, this.prefix)).token;
  }

  /** Joins a new machine, and returns the token that it would get for a signed challenge. */
  async machine(): Promise<string> {
    const key = randomBytes(32);
    const body = { public_key: key.toString("base64"), hostname: "host" };
    await this.json("/agent-link/v1/join", { as: this.tokens.join, body });
    const { clusters } = await this.site.directory.listing();
    const scope = clusters.find(({ name }) => this.prefix === `/c/${name}`)?.id ?? "default";
    const id = await keyIdOf(key);
    return (
      await signToken(new Keys(this.site.secrets), { scope, kind: "agent", principal: id, id })
    ).reveal();
  }

  register(as: string, session: string) {
    return this.json("/agent-link/v1/register", { as, body: registration(session) });
  }

  json(path: string, sent: Sent = {}) {
    return this.site.json(`${this.prefix}${path}`, sent);
  }

  call(type: string, part?: object, as = this.tokens.operator) {
    return this.json("/api/v1", { as, body: { type, [type.toLowerCase()]: part } });
  }

  setAcls(body: object) {
    return this.json("/acls", { method: "PUT", body });
  }

  /** Resolves when the stream's first event has arrived. */
  async open(path: string, sent: Sent): Promise<Stream> {
    const stream = new Stream(await this.site.request(`${this.prefix}${path}`, sent));
    await this.site.settle(stream.opened);
    return stream;
  }

  subscribe(as: string | undefined, info: object, id?: string): Promise<Stream> {
    const framework_id = id && { value: id };
    const subscribe = { framework_info: { ...info, id: framework_id } };
    return this.open("/api/v1/scheduler", {
      as,
      body: { type: "SUBSCRIBE", framework_id, subscribe },
    });
  }

  /** A call on the stream of `this.framework`. */
  schedulerCall(type: string, part?: object): Sent {
    const { frameworkId: value, id } = this.framework;
    const body = { type, framework_id: { value }, [type.toLowerCase()]: part };
    return { as: this.tokens.framework, headers: { "Mesos-Stream-Id": id }, body };
  }

  /** Accepts the framework's next offer, and lets it have the rest again. */
  async accept(operation: object, headers?: Sent["headers"]): Promise<void> {
    const { clock } = this.site;
    await clock.runUntil(clock.nowMs + 1_000);
    const { offers } = await this.site.settle(this.framework.next("OFFERS"));
    const accept = {
      offer_ids: [offers.offers[0].id],
      operations: [operation],
      filters: { refuse_seconds: 0 },
    };
    const sent = this.schedulerCall("ACCEPT", accept);
    await this.json("/api/v1/scheduler", { ...sent, headers: { ...sent.headers, ...headers } });
  }

  task(name: string, more: object) {
    const resources = [scalar("cpus", 0.5), scalar("mem", 64)];
    return { name, task_id: { value: name }, agent_id: this.session.agent_id, resources, ...more };
  }

  launch(name: string, more: object): Promise<void> {
    return this.accept({ type: "LAUNCH", launch: { task_infos: [this.task(name, more)] } });
  }

  /** Answers relayed calls with the agent's own API until a poll is refused or replaced. */
  async serveCalls(): Promise<void> {
    const view = paperView("/nonexistent");
    const run = addRun(view, TASK, { principal: OWNER });
    const ports = { name: "ports", type: "RANGES", ranges: { range: [{ begin: 80, end: 80 }] } };
    const info = JSON.stringify({ ...JSON.parse(run.info), resources: [ports] });
    view.state.run.put({ ...run, info });
    const input = {
      type: "ATTACH_CONTAINER_INPUT",
      attach_container_input: { type: "CONTAINER_ID", container_id },
    };
    for (let acknowledged_command = 0; ;) {
      const polled = await this.#link("poll", { poll_number: ++this.#polls, acknowledged_command });
      const answer = decodeJson("rimrock.link.PollResponse", await polled.text());
      if (!answer.ok || !answer.value.commands?.length) return;
      for (const { number, call } of answer.value.commands) {
        acknowledged_command = Number(number ?? acknowledged_command);
        if (call === undefined) continue;
        const known = this.knowsRights ? call : { ...call, restricted: undefined };
        const isForward = (call.restricted?.call ?? call).port_forward !== undefined;
        const { status, headers, body } =
          (call.upgrade && this.upgrader?.answer(call.upgrade)) ??
          (await responseOf(view, known, isForward ? [] : [input]));
        const data = Buffer.from(body).toString("base64");
        await this.#link("call-reply", {
          call_id: call.call_id,
          sequence: 0,
          status,
          content_type: headers?.["Content-Type"] ?? "",
          data,
          last: true,
        });
      }
    }
  }

  /** Bypasses `settle`, which would spin for as long as the relay holds a poll. */
  async #link(verb: string, message: object): Promise<Response> {
    return await this.site.edge.request(`${this.prefix}/agent-link/v1/relay/relay-1/${verb}`, {
      method: "POST",
      headers: { "Content-Type": "application/json", Authorization: `Bearer ${this.tokens.agent}` },
      body: JSON.stringify({ ...this.session, ...message }),
    });
  }
}
