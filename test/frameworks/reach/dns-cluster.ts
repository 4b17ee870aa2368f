/** The production control plane and agents on virtual time. Objects sleep when they may. */
import { finderOf } from "../../../agent/dns/finder.ts";
import { type Find, lookUp } from "../../../agent/dns/zone.ts";
import type { Poster } from "../../../agent/host/link/poster.ts";
import type { LinkMode } from "../../../agent/host/link/socket-transport.ts";
import type { ControlPlaneOptions } from "../../../agent/testing/hosts/control-plane.ts";
import { realms } from "../../../worker/api/realms.ts";
import type { RelayId } from "../../../worker/protocol/ids.ts";
import { assert, defined } from "../../../worker/std/assert.ts";
import { ok } from "../../../worker/std/result.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";
import { clusterLink } from "../../simulator/agent-link.ts";
import { AgentNode, agentInfo, type ControlPlane } from "../../simulator/agent-node.ts";
import { commandOf, Process } from "../../simulator/built-ins/process.ts";
import { faultKinds, optionsOf } from "../../simulator/options.ts";
import { World } from "../../simulator/world.ts";
import { ScriptedCluster } from "../support/cluster.ts";

export const RELAY = "relay-1" as RelayId;
const SLEEP_AFTER_MS = 10_000;

export async function dnsCluster(options: ControlPlaneOptions = {}): Promise<DnsCluster> {
  const world = new World(optionsOf(1, { long: false }, faultKinds), { checked: false });
  const site = Object.assign(await TestDeployment.start({ openRealms: realms }), {
    clock: world.clock,
  });
  return new DnsCluster(site, world, options);
}

export function app(id: string, instances: number, more: object = {}) {
  const cmd = commandOf({ of: "services", name: id, warmMs: 0, code: 0, termMs: 0 });
  const portDefinitions = [{ name: "http", port: 0 }];
  return { id, cmd, instances, cpus: 0.1, mem: 32, portDefinitions, ...more };
}

export class DnsCluster extends ScriptedCluster {
  readonly nodes: AgentNode[] = [];
  /** The requests that DNS servers have sent to the API. */
  reads = 0;
  /** The agents' other requests to the Worker. */
  linkRequests = 0;
  readonly world: World;
  readonly #finders = new WeakMap<object, Find>();

  constructor(site: TestDeployment, world: World, options: ControlPlaneOptions) {
    super(site, {
      ...options,
      observeMaster: () => (outcome) => world.truth.masterDid(outcome),
    });
    this.world = world;
  }

  addNode(
    link: LinkMode,
    { hasDns = true, controlPlane = this.link(), attributes = [] } = {},
  ): AgentNode {
    const name = `node${this.nodes.length + 1}`;
    const info = agentInfo(name, { cpus: 64, mem: 65_536, disk: 4_096, ports: 1_000 });
    const options = {
      name,
      info: { ...info, attributes },
      link,
      controlPlane,
      followsEndpoints: hasDns,
    };
    const node = new AgentNode(this.world, options);
    node.machine.startProgram = (task, exit) =>
      new Process(this.world.clock, { task, agent: node, exit }).program(() => {});
    this.nodes.push(node);
    return node;
  }

  link(): ControlPlane {
    const { serve, acceptSocket, ...rest } = clusterLink(this.plane);
    const counted =
      <A extends unknown[], R>(request: ((...args: A) => R) | undefined) =>
      (...args: A): R => {
        this.linkRequests++;
        return defined(request, "the link serves it")(...args);
      };
    const { register, poll, report } = serve;
    return {
      ...rest,
      serve: { register: counted(register), poll: counted(poll), report: counted(report) },
      acceptSocket: counted(acceptSocket),
    };
  }

  async change(path: string, body?: unknown): Promise<void> {
    const { status, text } = await this.request("POST", path, body);
    assert(status < 300, text);
  }

  /** The node's answer, as `agent/dns/message.ts` would get it. */
  lookUp(node: AgentNode, name: string): ReturnType<typeof lookUp> {
    const endpoints = defined(node.endpoints, "the node has DNS");
    const post: Poster["post"] = async (path) => {
      this.reads++;
      return ok((await this.request("GET", path)).text);
    };
    const find =
      this.#finders.get(endpoints) ??
      finderOf({ endpoints, poster: { post, close: () => {} }, log: () => {} });
    this.#finders.set(endpoints, find);
    return lookUp(name, find);
  }

  objects() {
    const relays = this.plane.state.tables.relay.rows().map(({ id }) => this.plane.relay(id));
    return [this.plane.master, this.plane.framework("services"), ...relays];
  }

  async pass(ms: number, eachSecond: () => unknown = () => {}): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 1_000) {
      await this.advance(1_000);
      await eachSecond();
      for (const object of this.objects()) object.sleep(SLEEP_AFTER_MS);
    }
  }
}
