/**
 * The simulated agent: the production host and session on a simulated `Machine` and network. Its
 * process crashes before a commit or between any two effects, and restarts on the same machine.
 */
import { defaultExecutorTimes } from "../../agent/core/limits.ts";
import { agentCapabilities } from "../../agent/core/registration.ts";
import { type AgentState, newState } from "../../agent/core/state.ts";
import { EndpointCopy } from "../../agent/endpoints/copy.ts";
import { AgentHost, type Batch, type CommitError } from "../../agent/shell/host.ts";
import { failed } from "../../agent/shell/link/session.ts";
import type { Wire } from "../../agent/shell/link/socket.ts";
import { type LinkMode, SocketTransport } from "../../agent/shell/link/socket-transport.ts";
import type { LinkAnswer, LinkRequest, Runtime, Transport, Verb } from "../../agent/shell/ports.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { Timer } from "./clock.ts";
import { Machine } from "./machine.ts";
import { type Answering, request } from "./network.ts";
import { faultyDialer } from "./sockets.ts";
import { Violation, type World } from "./world.ts";

/** The other end of the link: the real master and relays, or a script. */
export interface ControlPlane {
  readonly serve: {
    readonly [V in Verb]?: (request: LinkRequest<V>, answering: Answering<LinkAnswer<V>>) => void;
  };
  readonly acceptSocket?: (path: string) => Promise<Wire>;
  /** How its view of an idle agent still differs from the agent's own, if it does. */
  disagreement(state: AgentState): string | undefined;
}

interface AgentOptions {
  readonly name: string;
  readonly info: mesos.AgentInfo;
  readonly controlPlane: ControlPlane;
  /** Absent: poll. */
  readonly link?: LinkMode | undefined;
  /** As with `--dns`. */
  readonly followsEndpoints?: boolean | undefined;
}

interface Process {
  readonly state: AgentState;
  /** The process crashes after this many more effects. */
  effectsLeft: number;
}

export class AgentNode {
  readonly name: string;
  readonly machine: Machine;
  crashes = 0;
  lostPowerMs = 0;
  /** That of the latest process. */
  endpoints: EndpointCopy | undefined;
  readonly #world: World;
  readonly #options: AgentOptions;
  #process: Process | undefined;
  #sessions = 0;
  #cutUntilMs = 0;
  #diskFullUntilMs = 0;
  #hasMachineRestarted = false;
  #nextStart: Timer | undefined;

  constructor(world: World, options: AgentOptions) {
    this.name = options.name;
    this.machine = new Machine(world, options.name);
    this.#world = world;
    this.#options = options;
    this.#start();
  }

  /** Once a second while faults occur. */
  tick(): void {
    const world = this.#world;
    const { nowMs } = world.clock;
    this.machine.tick();
    if (world.fault("agentDiskFull")) {
      this.#diskFullUntilMs = nowMs + world.between("disk", 500, 100_000);
    }
    if (!this.#isCut() && world.fault("partitioned")) {
      const shortMs = world.between("partition", 1_000, 120_000);
      // Some networks are down for an hour, and some machines sleep.
      const forMs =
        world.dice("longPartition").below(4) === 0
          ? world.options.longPartitionFactor * shortMs
          : shortMs;
      this.cutOff(forMs);
    }
  }

  cutOff(forMs: number): void {
    this.#cutUntilMs = this.#world.clock.nowMs + forMs;
    this.#world.trace(this.name, () => `is cut off for ${forMs} ms`);
  }

  /** With an infinite time the machine never comes back. */
  losePower(downMs: number): void {
    this.lostPowerMs = this.#world.clock.nowMs;
    this.#hasMachineRestarted = true;
    this.#restart(this.#process, "loses power", downMs);
    this.machine.losePower();
  }

  /** Undefined while the agent is down or has never registered. */
  get id(): string | undefined {
    return this.#process?.state.agent.get("agent")?.id;
  }

  /** Whether it is up, and the faults that struck it have worn off. */
  get isBack(): boolean {
    const state = this.#process?.state;
    if (state === undefined || state.link.state === "UNREGISTERED" || this.#isCut()) return false;
    return (
      this.#world.clock.nowMs >= this.#diskFullUntilMs &&
      this.#options.controlPlane.disagreement(state) === undefined
    );
  }

  /** What is left to do, in a few words. */
  unfinished(): string | undefined {
    const state = this.#process?.state;
    if (state === undefined) return `${this.name} is down`;
    if (state.link.state === "UNREGISTERED") return `${this.name} is not registered`;
    for (const table of ["run", "update", "executor", "volumeRemoval", "drain"] as const) {
      const [row] = state[table].values();
      if (row !== undefined) return `${this.name} has ${table} ${JSON.stringify(row)}`;
    }
    if (state.launchedTasks.size > 0) return `${this.name} still caches a task`;
    if (!this.machine.isEmpty) return `${this.name} has a container`;
    const disagreement = this.#options.controlPlane.disagreement(state);
    return disagreement && `${this.name} ${disagreement}`;
  }

  #isCut(): boolean {
    return this.#world.clock.nowMs < this.#cutUntilMs;
  }

  #start(): void {
    const facts = {
      agentInfo: this.#options.info,
      ip: "10.0.0.1",
      version: "1.12.0",
      capabilities: agentCapabilities,
      executorTimes: defaultExecutorTimes,
      hasMachineRestarted: this.#hasMachineRestarted,
      sessionId: `${this.name}.${++this.#sessions}`,
    };
    const state = newState(facts, this.machine.rows());
    const process = { state, effectsLeft: Number.POSITIVE_INFINITY };
    this.#process = process;
    const runtime = this.#runtime(process);
    const waitsForNeed = !this.#options.followsEndpoints;
    this.endpoints = new EndpointCopy(runtime.log, { waitsForNeed });
    const host = new AgentHost(state, {
      runtime,
      endpoints: this.endpoints,
      transport: this.#transport(process),
      commit: (batch) => this.#commit(process, batch),
      perform: (effect) => {
        if (this.#survivesEffect(process)) this.machine.perform(effect);
      },
      serveCall: () => {
        throw new Violation(`${this.name} gets a call that no operator made`);
      },
      stop: () => this.machine.detach(),
      exit: ({ type }) => {
        if (type !== "SIGNAL") throw new Violation(`${this.name} exits: ${type}`);
        // For a moment, or for longer than the master waits.
        this.#restart(process, "leaves", this.#world.between("stop", 10, 120_000));
      },
    });
    this.#world.trace(this.name, () => `${facts.sessionId} starts`);
    this.machine.attach({ state, submit: (input) => host.submit(input) });
  }

  #runtime(process: Process): Runtime {
    const world = this.#world;
    const after: Runtime["after"] = (delayMs, action) => {
      const timer = world.clock.after(delayMs, () => this.#process === process && action());
      return () => {
        timer.cancelled = true;
      };
    };
    return {
      nowMs: () => world.clock.nowMs,
      // The wall clock jumps by an hour all the time.
      wallMs: () => world.clock.nowMs + world.between("wall", -1, 1) * 3_600_000,
      random: () => world.dice("agent").next(),
      soon: (action) => after(0, action),
      after,
      log: (message) => world.trace(this.name, () => message),
    };
  }

  #transport(process: Process): Transport {
    const { link: mode = "poll", controlPlane } = this.#options;
    const { acceptSocket: accept } = controlPlane;
    const http = this.#http();
    const isAlive = () => this.#process === process;
    const dialer =
      accept && faultyDialer(this.#world, { accept, isAlive, isCut: () => this.#isCut() });
    const transport = dialer
      ? new SocketTransport({ mode, http, dialer, runtime: this.#runtime(process) })
      : http;
    return {
      ...http,
      send: (sent, done) => {
        if (this.#survivesEffect(process))
          transport.send(sent, (answer) => isAlive() && done(answer));
      },
      abort: () => transport.abort(),
      close: () => transport.close(),
    };
  }

  #http(): Transport {
    const { serve } = this.#options.controlPlane;
    return {
      address: "the simulator",
      backoffCapMs: 60_000,
      send: <V extends Verb>(sent: LinkRequest<V>, done: (answer: LinkAnswer<V>) => void) => {
        request<LinkAnswer<V>>(this.#world, {
          timeoutMs: sent.timeoutMs,
          isCut: () => this.#isCut(),
          serve: (answering) => serve[sent.verb]?.(sent, answering),
          done: (answer) => done(answer ?? failed("no answer")),
        });
      },
      // Abandoned requests stay on their way, which is the worse case.
      abort: () => {},
      close: () => {},
    };
  }

  #commit(process: Process, { inputs, changes, effects }: Batch): Result<void, CommitError> {
    const world = this.#world;
    const { clock } = world;
    if (changes.length > 0 && clock.nowMs < this.#diskFullUntilMs) {
      return err({ message: "ENOSPC", isDiskFull: true });
    }
    world.trace(this.name, () => `${types(inputs)} -> ${types(effects)}`);
    if (!world.options.restartAlways) world.audit.add([clock.nowMs, inputs, changes, effects]);
    const crashes = world.fault("agentCrashed");
    // -1: before the commit.
    if (crashes) process.effectsLeft = world.between("crash", -1, effects.length);
    if (process.effectsLeft < 0) {
      this.#crash(process, "before the commit");
      return ok(undefined);
    }
    this.machine.commit(changes);
    const lastCommand = BigInt(process.state.agent.get("agent")?.lastCommand ?? 0);
    for (const input of inputs) {
      if (input.type !== "COMMANDS") continue;
      world.truth.agentTook(input.commands.filter(({ number = 0n }) => number <= lastCommand));
    }
    this.#hasMachineRestarted = false;
    if (crashes) {
      this.machine.checkDisk(process.state);
      clock.after(world.between("crash", 0, 40), () => this.#crash(process, "a moment later"));
    }
    return ok(undefined);
  }

  #survivesEffect(process: Process): boolean {
    if (process.effectsLeft-- === 0) this.#crash(process, "before an effect");
    return this.#process === process;
  }

  #crash(process: Process, when: string): void {
    if (this.#process !== process) return;
    this.crashes++;
    const longestMs = this.#world.dice("crash").below(2) === 0 ? 100 : 15_000;
    this.#restart(process, `crashes ${when}`, this.#world.between("crash", 10, longestMs));
  }

  #restart(process: Process | undefined, why: string, downMs: number): void {
    if (this.#process !== process) return;
    this.#process = undefined;
    this.machine.detach();
    this.#world.trace(this.name, () => `${why}, for ${downMs} ms`);
    if (this.#nextStart !== undefined) this.#nextStart.cancelled = true;
    this.#nextStart = this.#world.clock.after(downMs, () => this.#start());
  }
}

export function agentInfo(
  hostname: string,
  { ports, ...scalars }: Readonly<Record<"cpus" | "mem" | "disk" | "ports", number>>,
): mesos.AgentInfo {
  const range = [{ begin: 31_000n, end: BigInt(30_999 + ports) }];
  return {
    hostname,
    port: 5051,
    resources: [
      ...Object.entries(scalars).map(
        ([name, value]): mesos.Resource => ({ name, type: "SCALAR", scalar: { value } }),
      ),
      { name: "ports", type: "RANGES", ranges: { range } },
    ],
  };
}

function types(list: readonly { readonly type: string }[]): string {
  return list.map(({ type }) => type).join(" ");
}
