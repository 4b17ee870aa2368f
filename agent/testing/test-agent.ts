/** The agents of a `TestCluster`: what a test may ask for, and what it can do to them. */
import { BRIDGE_NETWORK, PRIVATE_NETWORK } from "../../worker/protocol/tasks/networks.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { renderResources } from "../../worker/resources/render.ts";
import {
  describeTextError,
  parseAttributesText,
  parseResourcesText,
} from "../../worker/resources/text.ts";
import type { Operator } from "../../worker/sdk/operator.ts";
import type { Effect } from "../core/effect.ts";
import type { LeaveReason } from "../host/host.ts";
import { callPort } from "../host/link/linked-call.ts";
import type { Session } from "../host/link/session.ts";
import { badArgument, checkFields, type Duration, durationMs } from "./arguments.ts";
import { type LinkServer, MemoryAgent } from "./hosts/agent.ts";
import type { Environment } from "./hosts/environment.ts";
import { TaskPrograms } from "./task-programs.ts";
import type { Tasks } from "./tasks.ts";

/** A simulated machine. It accepts every kind of container, image, volume and secret. */
export interface AgentOptions {
  /**
   * As for `rimrock-agent --resources`. What you omit defaults to
   * "cpus:4;mem:8192;disk:102400;ports:[31000-32000]".
   */
  readonly resources?: string;
  /** As for `rimrock-agent --attributes`: "rack:r1;ssd:true". */
  readonly attributes?: string;
  /** Its fault domain. Set both or neither. */
  readonly region?: string;
  /** The zone within `region`. */
  readonly zone?: string;
  /** The names of its container networks, besides the built-in ones that every agent has. */
  readonly networks?: readonly string[];
  /** As `rimrock-agent --keep-secrets`. */
  readonly keepSecrets?: boolean;
  /** A project on the private network spreads only over agents that have it. Default: false. */
  readonly wireGuard?: boolean;
}

/** Controls one agent and its machine. The cluster reacts during the next wait. */
export interface TestAgent {
  /** Its name, which is also its hostname. */
  readonly name: string;
  /** The ID that the master gave it. Throws before it has registered, which any wait lets it do. */
  readonly id: string;
  /** Cuts its network, for a time or until `reconnect`. Its tasks keep running. */
  cut(duration?: Duration): void;
  /** Ends a cut. The agent is back after its next attempt to connect. */
  reconnect(): void;
  /** Ends the agent's process, which starts again after `downtime` (default: "1s"). */
  crash(downtime?: Duration): void;
  /** Cuts the machine's power, which ends its tasks. It boots after `downtime` or on `restart`. */
  kill(downtime?: Duration): void;
  /** Starts the agent now if it is down, and otherwise replaces its process. */
  restart(): void;
  /** Keeps its output from the bucket for this time, so that a fleet cannot stop its machine. */
  delayUploads(duration: Duration): void;
  /**
   * Starts to move its work elsewhere, as `rimrock agent drain` does. With `duration`, it is
   * reactivated after that time, or by `quiet`.
   */
  drain(options?: { readonly deadline?: Duration; readonly duration?: Duration }): Promise<void>;
}

const DEFAULT_RESOURCES = "cpus:4;mem:8192;disk:102400;ports:[31000-32000]";
const REACTIVATE_RETRY_MS = 5_000;
const FOREVER = Number.POSITIVE_INFINITY;

export interface AgentContext {
  readonly world: Environment;
  readonly link: LinkServer;
  readonly tasks: Tasks;
  /** Without faults. */
  readonly operator: Operator;
  /** Whether the master knows the agent, and has drained or deactivated it. */
  isOutOfService(agentId: string): boolean;
  /** Makes a change to the cluster, unless that has closed. */
  change(action: () => void): void;
}

export class SimulatedAgent extends MemoryAgent {
  /** The master has shut it down for good. */
  hasLeft = false;
  readonly handle: TestAgent;
  /** Set while it is drained for a time. Calling it ends the drain. */
  endDrain: (() => void) | undefined;
  #lastId: string | undefined;

  constructor(context: AgentContext, name: string, number: number, given: string | AgentOptions) {
    const options = typeof given === "string" ? { resources: given } : given;
    const info = agentInfo(name, options);
    const networks = [BRIDGE_NETWORK, PRIVATE_NETWORK, ...(options.networks ?? [])];
    const { world, tasks, link } = context;
    const keepsSecrets = options.keepSecrets ?? false;
    super(world, {
      name,
      info,
      controlPlane: link,
      link: "auto",
      programs: new TaskPrograms(world, tasks, {
        agent: name,
        number,
        keepsSecrets,
        session: () => this.session,
      }),
      facts: {
        ip: `10.0.${Math.floor(number / 256)}.${number % 256}`,
        keepsSecrets,
        enforcesStrictIsolation: true,
        limits: {
          lacks_oci_runtime: false,
          networks: [...new Set(networks)].map((name) => ({
            name,
            maps_ports: true,
            ...(options.wireGuard && name === PRIVATE_NETWORK && { tunnels: true }),
          })),
        },
      },
    });
    this.handle = this.#handle(context);
  }

  /** Ends a cut, an outage or a temporary drain now. */
  bringBack(): void {
    this.endDrain?.();
    if (this.isCut()) this.cutOff(0);
    if (this.state === undefined && !this.hasLeft) this.restart("starts again", 0);
  }

  protected exited({ type }: LeaveReason, restart: MemoryAgent["restart"]): void {
    this.#lastId = this.id ?? this.#lastId;
    this.hasLeft = true;
    restart(`exits (${type})`, FOREVER);
  }

  protected serveCall({ callId }: Effect & { type: "CALL" }, session: Session): void {
    const data = encodeUtf8("A TestCluster's agents have no API, files or logs. Use LocalCluster.");
    const piece = { sequence: 0, status: 501, content_type: "text/plain", data, last: true };
    void callPort(session, callId).reply(piece);
  }

  #reactivateAfter(ms: number, agentId: string, { operator, isOutOfService }: AgentContext): void {
    const reactivate_agent = { agent_id: { value: agentId } };
    const end = (): void => {
      cancel();
      if (this.endDrain !== end) return;
      const done = (): void => {
        if (this.endDrain === end) this.endDrain = undefined;
      };
      // The master refuses until the last task has exited, and may be down.
      const retry = (): void => {
        cancel();
        if (isOutOfService(agentId)) cancel = operator.clock.after(REACTIVATE_RETRY_MS, end);
        else done();
      };
      operator.change({ type: "REACTIVATE_AGENT", reactivate_agent }).then(done, retry);
    };
    let cancel = operator.clock.after(ms, end);
    this.endDrain = end;
  }

  #handle(context: AgentContext): TestAgent {
    const { change, operator } = context;
    const ms = (what: string, duration: Duration | undefined): number =>
      duration === undefined ? FOREVER : durationMs(what, duration);
    const id = (): string => {
      this.#lastId = this.id ?? this.#lastId;
      if (this.#lastId !== undefined) return this.#lastId;
      throw new Error(`Agent "${this.name}" has not registered yet. Await cluster.advance("0s").`);
    };
    const act = (action: () => void): void => {
      this.#lastId = this.id ?? this.#lastId;
      change(action);
    };
    return {
      name: this.name,
      get id() {
        return id();
      },
      cut: (duration) => act(() => this.cutOff(ms("The argument of cut()", duration))),
      reconnect: () => act(() => this.isCut() && this.cutOff(0)),
      crash: (downtime = "1s") => {
        const downMs = ms("The argument of crash()", downtime);
        act(() => this.state && this.restart("crashes", downMs));
      },
      kill: (downtime) => act(() => this.losePower(ms("The argument of kill()", downtime))),
      restart: () => act(() => this.restart("restarts", 0)),
      delayUploads: (duration) => {
        const delayMs = durationMs("The argument of delayUploads()", duration);
        this.machine.uploadsUntilMs = context.world.clock.nowMs + delayMs;
      },
      drain: async (options = {}) => {
        checkFields("The argument of drain()", options, ["deadline", "duration"]);
        const forMs = ms('"duration" in drain()', options.duration);
        const deadlineMs = ms('"deadline" in drain()', options.deadline);
        // The agent registers before the master serves any request of the test.
        if (this.id === undefined) await operator.whoami();
        const deadline = deadlineMs < FOREVER && { deadline_seconds: deadlineMs / 1_000 };
        this.endDrain = undefined;
        if (forMs < FOREVER) this.#reactivateAfter(forMs, id(), context);
        await operator.drainAgent({ agent_id: id(), ...deadline });
      },
    };
  }
}

function agentInfo(hostname: string, options: AgentOptions): mesos.AgentInfo {
  const what = `Agent "${hostname}"`;
  checkFields(what, options, [
    "resources",
    "attributes",
    "region",
    "zone",
    "networks",
    "keepSecrets",
    "wireGuard",
  ]);
  const { networks = [], keepSecrets = false, wireGuard = false, ...texts } = options;
  for (const [field, value] of Object.entries({ keepSecrets, wireGuard }))
    if (typeof value !== "boolean")
      throw badArgument(`${what}: "${field}"`, "true or false", value);
  for (const [field, text] of Object.entries(texts)) {
    if (text !== undefined && typeof text !== "string")
      throw badArgument(`${what}: "${field}"`, "a string", text);
  }
  if (!Array.isArray(networks) || networks.some((name) => typeof name !== "string"))
    throw badArgument(`${what}: "networks"`, "a list of names", networks);
  const { region, zone } = texts;
  if ((region === undefined) !== (zone === undefined))
    throw new TypeError(`${what} needs both "region" and "zone", or neither`);
  const attributes = parseAttributesText(texts.attributes ?? "");
  if (!attributes.ok)
    throw new TypeError(`${what} has invalid attributes: ${describeTextError(attributes.error)}`);
  const parse = (text: string) => {
    const parsed = parseResourcesText(text);
    if (parsed.ok) return parsed.value;
    throw new TypeError(`${what} has invalid resources: ${describeTextError(parsed.error)}`);
  };
  const text = texts.resources ?? "";
  const given = parse(text);
  // An amount of zero leaves no resource behind, but is not an omission.
  const isNamed = (name: string): boolean =>
    given.some((it) => it.name === name) || new RegExp(`(^|;)\\s*${name}\\s*:`).test(text);
  const all = [...given, ...parse(DEFAULT_RESOURCES).filter(({ name }) => !isNamed(name))];
  return {
    hostname,
    port: 5051,
    resources: renderResources(all, { refinedReservations: true }),
    attributes: attributes.value,
    ...(region !== undefined &&
      zone !== undefined && {
        domain: { fault_domain: { region: { name: region }, zone: { name: zone } } },
      }),
  };
}
