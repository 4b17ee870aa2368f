/**
 * A cluster in this process, on virtual time: the production edge, master, relay and built-in
 * frameworks, with emulated agents. Time passes only in `advance`. Declined resources return after
 * a second at the soonest, so a second launch on the same agent may need `advance(1_000)`.
 *
 * It has the same hosts as the published `TestCluster`, whose agents are the production ones. Here
 * the test scripts the agents, which can therefore report any status or act as an earlier release.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type {
  ControlPlane,
  ControlPlaneOptions,
} from "../../../agent/testing/hosts/control-plane.ts";
import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import { realms } from "../../../worker/api/realms.ts";
import type { MasterSettings } from "../../../worker/core/state/settings.ts";
import { type AgentFeature, limitsLacking } from "../../../worker/protocol/agents/abilities.ts";
import type { AgentLimits, AgentNetwork } from "../../../worker/protocol/rimrock/checks.ts";
import type { CreateToken } from "../../../worker/protocol/rimrock/operator.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { renderResources } from "../../../worker/resources/render.ts";
import { parseAttributesText, parseResourcesText } from "../../../worker/resources/text.ts";
import { assert } from "../../../worker/std/assert.ts";
import { prng } from "../../../worker/std/prng.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";
import { fileEnded } from "../../support/current-file.ts";
import { TestAgent } from "./agent.ts";
import type { TestTask } from "./task.ts";

const IDLE_TURNS_MAX = 20;

export interface AgentSpec {
  readonly hostname?: string;
  /** Both in the form of the agent's options. */
  readonly resources?: string;
  readonly attributes?: string;
  readonly domain?: mesos.DomainInfo;
  readonly lacks?: readonly AgentFeature[];
  /** Reported only together with `lacks`. */
  readonly networks?: readonly AgentNetwork[];
  readonly allowedCapabilities?: readonly string[] | undefined;
  /** Exactly what it reports, instead of the three fields above. */
  readonly limits?: AgentLimits;
}

export interface ClusterOptions
  extends Pick<ControlPlaneOptions, "builtIns" | "observeFramework" | "openStore" | "textFaults"> {
  readonly agents?: number | readonly AgentSpec[];
  /** Callers need credentials. Agents never do. */
  readonly secure?: boolean;
  readonly settings?: Partial<MasterSettings>;
  /** Where virtual time starts. Tokens expire by the real clock too. */
  readonly nowMs?: number;
  /** Clusters with the same seed have the same ID. */
  readonly seed?: number;
}

export interface RequestOptions {
  /** The administrator's if absent; none if empty. */
  readonly token?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export async function startCluster(options: ClusterOptions = {}): Promise<ScriptedCluster> {
  const { agents = 1, secure, settings, nowMs, seed = 1, ...planeOptions } = options;
  const site = await TestDeployment.start({
    openRealms: secure ? ["agents"] : realms,
    ...settings,
  });
  site.clock.nowMs = nowMs ?? site.clock.nowMs;
  const cluster = new ScriptedCluster(site, {
    ...planeOptions,
    ...(seed !== 1 && { random: prng(seed) }),
  });
  const specs = typeof agents === "number" ? Array.from({ length: agents }, () => ({})) : agents;
  for (const spec of specs) await cluster.addAgent(spec);
  return cluster;
}

export class ScriptedCluster {
  readonly url = "http://master.example";
  readonly site: TestDeployment;
  readonly plane: ControlPlane;
  readonly agents: TestAgent[] = [];
  /** Carries each call between the master and a framework's object. */
  network = <T>(call: () => Promise<T>): Promise<T> => call();

  onLaunch = (task: TestTask): void => {
    task.run();
    task.setHealthy(true);
    task.setReady(true);
  };

  onKill = (task: TestTask): void => task.end("TASK_KILLED");

  constructor(site: TestDeployment, options: ControlPlaneOptions) {
    this.site = site;
    site.planeOptions = {
      ...options,
      onRpc: undefined,
      frameworkNetwork: (call) => this.network(call),
    };
    this.plane = site.plane();
  }

  /** As the administrator, unless it has `Authorization`. The cluster settles before it returns. */
  readonly fetch = async (input: string | URL | Request, init?: RequestInit): Promise<Response> => {
    const request = new Request(typeof input === "string" ? new URL(input, this.url) : input, init);
    if (!request.headers.has("Authorization"))
      request.headers.set("Authorization", `Bearer ${this.site.admin}`);
    return this.until(this.site.edge.fetch(request));
  };

  /** `body` is sent as JSON unless it is a text. */
  async request(method: string, path: string, body?: unknown, options: RequestOptions = {}) {
    const { token = this.site.admin } = options;
    const answer = await this.fetch(this.url + path, {
      method,
      headers: {
        "Content-Type": "application/json",
        Authorization: token && `Bearer ${token}`,
        ...options.headers,
      },
      body: typeof body === "string" ? body : JSON.stringify(body),
    });
    const { status, headers } = answer;
    const text = await this.until(answer.text());
    const isJson =
      text !== "" &&
      !headers.has("Mesos-Stream-Id") &&
      headers.get("Content-Type")?.startsWith("application/json");
    return { status, headers, text, json: isJson ? JSON.parse(text) : undefined };
  }

  async token(terms: CreateToken): Promise<string> {
    return (await this.site.token(terms)).token;
  }

  nowMs(): number {
    return this.site.clock.nowMs;
  }

  /** Does everything that takes no time. */
  settle(): Promise<void> {
    return this.advance(0);
  }

  advance(ms: number): Promise<void> {
    return this.site.clock.runUntil(this.nowMs() + ms);
  }

  /** Settles the cluster until the promise has settled too. */
  async until<T>(promise: T | Promise<T>): Promise<T> {
    const ended = fileEnded();
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    let idleTurns = 0;
    do {
      // A command that waits for a real timer must not keep a core busy.
      await (idleTurns < IDLE_TURNS_MAX ? new Promise(setImmediate) : sleep(1));
      idleTurns = this.site.clock.nextMs <= this.nowMs() ? 0 : idleTurns + 1;
      await this.settle();
    } while (!isSettled && !ended.aborted);
    return promise;
  }

  /** The live ones, also on agents that are disconnected. */
  tasks(): TestTask[] {
    return this.agents.flatMap(({ tasks }) => [...tasks.values()]).filter(({ isLive }) => isLive);
  }

  async addAgent(spec: AgentSpec = {}): Promise<TestAgent> {
    const agent = this.startAgent(spec);
    await this.settle();
    return agent;
  }

  /** It registers when time next passes. */
  startAgent(spec: AgentSpec): TestAgent {
    const number = this.agents.length + 1;
    const resources = parseResourcesText(
      spec.resources ?? "cpus:8;mem:16384;disk:100000;ports:[31000-32000]",
    );
    const attributes = parseAttributesText(spec.attributes ?? "");
    assert(resources.ok && attributes.ok, "the agent's resources and attributes are valid");
    const agent = new TestAgent(this, {
      hostname: spec.hostname ?? `agent-${number}`,
      ip: `10.0.${number >> 8}.${number & 255}`,
      resources: renderResources(resources.value, { refinedReservations: true }),
      attributes: attributes.value,
      domain: spec.domain,
      limits:
        spec.limits ??
        (spec.lacks && {
          lacks_oci_runtime: false,
          ...limitsLacking(spec.lacks, spec.networks, spec.allowedCapabilities?.join()),
        }),
    });
    this.agents.push(agent);
    return agent;
  }

  async restartMaster(): Promise<void> {
    this.plane.master.evict();
    await this.until(this.plane.wake());
  }

  /** The object starts again at its next call or alarm. */
  restartFramework(name: BuiltInName = "services"): void {
    this.plane.framework(name).evict();
  }

  /** Loses the next calls between the master and the frameworks' objects, or only their answers. */
  loseCalls(count = 1, what: "CALL" | "ANSWER" = "CALL"): void {
    let left = count;
    this.network = async (call) => {
      if (left-- <= 0) return call();
      if (what === "ANSWER") await call();
      throw new Error("the call was lost");
    };
  }
}
