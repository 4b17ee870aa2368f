/**
 * The simulated agent: the production host and session on a simulated `Machine` and network. Its
 * process crashes before a commit or between any two effects, and restarts on the same machine.
 */

import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Effect } from "../../core/effect.ts";
import { defaultExecutorTimes } from "../../core/limits.ts";
import { agentCapabilities } from "../../core/registration.ts";
import { type AgentFacts, type AgentState, newState } from "../../core/state.ts";
import { EndpointCopy } from "../../endpoints/copy.ts";
import { AgentHost, type Batch, type CommitError, type LeaveReason } from "../../host/host.ts";
import { BACKOFF_CAP_MS } from "../../host/link/poll.ts";
import { failed, type Session } from "../../host/link/session.ts";
import type { Wire } from "../../host/link/socket.ts";
import { type LinkMode, SocketTransport } from "../../host/link/socket-transport.ts";
import type { LinkAnswer, LinkRequest, Runtime, Transport, Verb } from "../../host/ports.ts";
import type { Timer } from "./clock.ts";
import { faultyDialer } from "./dialer.ts";
import type { Environment } from "./environment.ts";
import { Machine, type MachineOptions } from "./machine.ts";
import { type Answering, request } from "./network.ts";

/** The other end of the link: the real master and relays, or a script. */
export interface LinkServer {
  readonly serve: {
    readonly [V in Verb]?: (request: LinkRequest<V>, answering: Answering<LinkAnswer<V>>) => void;
  };
  readonly acceptSocket?: (path: string) => Promise<Wire>;
}

export interface AgentOptions extends MachineOptions {
  readonly info: mesos.AgentInfo;
  readonly controlPlane: LinkServer;
  readonly facts?: Partial<
    Pick<
      AgentFacts,
      "ip" | "limits" | "keepsSecrets" | "enforcesStrictIsolation" | "offersSpareCpus"
    >
  >;
  /** Absent: poll. */
  readonly link?: LinkMode;
  /** As with `--dns`. */
  readonly followsEndpoints?: boolean;
}

interface Process {
  readonly state: AgentState;
  /** The process crashes after this many more effects. */
  effectsLeft: number;
}

export abstract class MemoryAgent {
  readonly name: string;
  readonly machine: Machine;
  crashes = 0;
  lostPowerMs = 0;
  /** Until then, its commits fail. */
  diskFullUntilMs = 0;
  /** That of the latest process. */
  endpoints: EndpointCopy | undefined;
  readonly #world: Environment;
  readonly #options: AgentOptions;
  #process: Process | undefined;
  #sessions = 0;
  #cutUntilMs = 0;
  #hasMachineRestarted = false;
  #session: Session | undefined;
  #nextStart: Timer | undefined;

  constructor(world: Environment, options: AgentOptions) {
    this.name = options.name;
    this.machine = new Machine(world, options);
    this.#world = world;
    this.#options = options;
    this.#start();
  }

  /** A process has ended by itself. `restart` does nothing if it had crashed already. */
  protected abstract exited(reason: LeaveReason, restart: MemoryAgent["restart"]): void;

  /** An operator calls the agent's API through the master. */
  protected abstract serveCall(effect: Effect & { type: "CALL" }, session: Session): void;

  /** Ends the process, if there is one, and starts another later. Containers keep running. */
  restart(why: string, downMs: number): void {
    this.#restart(this.#process, why, downMs);
  }

  /** Undefined while the agent is down. */
  get state(): AgentState | undefined {
    return this.#process?.state;
  }

  /** That of the latest process. */
  get session(): Session | undefined {
    return this.#session;
  }

  cutOff(forMs: number): void {
    this.#cutUntilMs = this.#world.clock.nowMs + forMs;
    this.#world.trace(this.name, () => `is cut off ${spanText(forMs)}`);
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

  isCut(): boolean {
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
      ...this.#options.facts,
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
      serveCall: (effect) => this.serveCall(effect, host.session),
      stop: () => this.machine.detach(),
      exit: (reason) => this.exited(reason, (why, downMs) => this.#restart(process, why, downMs)),
    });
    this.#session = host.session;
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
      wallMs: () => world.wallMs(),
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
      accept && faultyDialer(this.#world, { accept, isAlive, isCut: () => this.isCut() });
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
      backoffCapMs: BACKOFF_CAP_MS,
      send: <V extends Verb>(sent: LinkRequest<V>, done: (answer: LinkAnswer<V>) => void) => {
        request<LinkAnswer<V>>(this.#world, {
          timeoutMs: sent.timeoutMs,
          isCut: () => this.isCut(),
          serve: (answering) => serve[sent.verb]?.(sent, answering),
          done: (answer) => done(answer ?? failed("no answer")),
        });
      },
      // Abandoned requests stay on their way, which is the worse case.
      abort: () => {},
      close: () => {},
    };
  }

  #commit(process: Process, batch: Batch): Result<void, CommitError> {
    const { inputs, changes, effects } = batch;
    const { witness } = this.#options;
    const world = this.#world;
    const { clock } = world;
    if (changes.length > 0 && clock.nowMs < this.diskFullUntilMs) {
      return err({ message: "ENOSPC", disk: "full" });
    }
    witness?.stepped(batch);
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
      witness?.took(input.commands.filter(({ number = 0n }) => number <= lastCommand));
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
    this.#world.trace(this.name, () => `${why}, ${spanText(downMs)}`);
    if (this.#nextStart !== undefined) this.#nextStart.cancelled = true;
    this.#nextStart = this.#world.clock.after(downMs, () => this.#start());
  }
}

function spanText(ms: number): string {
  return Number.isFinite(ms) ? `for ${ms} ms` : "until further notice";
}
