/** A whole cluster in this process, on virtual time. */
import { isPolicyName, policies } from "../../worker/core/allocator/policies/index.ts";
import { isInService, machineOf } from "../../worker/core/facts/agent.ts";
import { defaultSettings, type MasterSettings } from "../../worker/core/state/settings.ts";
import { DEFAULT_CLUSTER } from "../../worker/protocol/deployment.ts";
import type { Clock } from "../../worker/sdk/clock.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { inProcessTransport, type Transport } from "../../worker/sdk/transport.ts";
import { formatSpan } from "../../worker/std/readable.ts";
import { badArgument, checkFields, choices, type Duration, durationMs } from "./arguments.ts";
import {
  applyDefinitions,
  type CliOptions,
  type CommandLine,
  type CommandTarget,
  type Definitions,
  runCommand,
} from "./commands.ts";
import { type AgentFault, Faults } from "./faults/faults.ts";
import { attachFaults, FaultInjector, faultsOf } from "./faults/injector.ts";
import { ControlPlane } from "./hosts/control-plane.ts";
import { memoryDirectory } from "./hosts/directory.ts";
import { startProgram, type TestProgram } from "./program.ts";
import { CALM_MS, unfinished } from "./quiet.ts";
import { conditionText, describeCluster, lastLines } from "./report.ts";
import {
  type LaunchedTask,
  type RanTask,
  type TaskBehavior,
  Tasks,
  type TestTask,
} from "./tasks.ts";
import {
  type AgentContext,
  type AgentOptions,
  SimulatedAgent,
  type TestAgent,
} from "./test-agent.ts";
import { MASTER_URL, TestEdge } from "./test-edge.ts";
import { hostOptionsOf, TestWorld } from "./test-world.ts";
import { DEFAULT_LIMIT_MS, VirtualTime } from "./virtual-time.ts";

/** The options of a `TestCluster`. */
export interface TestClusterOptions {
  /**
   * The agents by name, each with its resources or further options. A number gives so many default
   * agents, named "a1", "a2" and so on. Default: 1.
   */
  readonly agents?: number | Readonly<Record<string, string | AgentOptions>>;
  /** Decides all IDs and random choices: the same seed gives the same trace. Default: 1. */
  readonly seed?: number;
  /** Where virtual time starts, which matters to schedules. Default: "2026-01-01T00:00:00Z". */
  readonly now?: string | Date;
  /** The master's settings. */
  readonly master?: MasterOptions;
}

export const CLUSTER_OPTIONS = ["agents", "seed", "now", "master"];

/** The settings of a `TestCluster`'s master. */
export interface MasterOptions {
  /** The allocation policy. Default: "drf". */
  readonly policy?: "drf" | "priority" | "random";
  /** How long an agent may be disconnected before it becomes unreachable. Default: "75s". */
  readonly agentTimeout?: Duration;
  /** How long a framework may hold an offer before it is rescinded. Default: "10min". */
  readonly offerTimeout?: Duration;
  /** The least time that a disconnected framework has to return. Default: none. */
  readonly minFailoverTimeout?: Duration;
}

/** Spread it into the options of a `Scheduler` or an `Operator`. */
export interface TestConnection {
  /** The master's URL. Only `transport` reaches it. */
  readonly master: string;
  /** Carries requests to the cluster, within this process. */
  readonly transport: Transport;
  /** The virtual time. Use it for your framework's own timers too. */
  readonly clock: Clock;
  /** Returns numbers from 0 up to 1 that depend only on the seed. */
  readonly random: () => number;
}

/** The options of a wait. */
export interface WaitOptions {
  /** The wait fails after this much virtual time. Default: "15min", and "30min" for `quiet`. */
  readonly within?: Duration;
}

/** Controls the master of a `TestCluster`. */
export interface TestMaster {
  /** Restarts it from its stored state, at once or after `downtime`. Event streams break. */
  restart(downtime?: Duration): void;
}

/**
 * A cluster for unit tests: the production master, agents and built-in frameworks on simulated
 * machines. It opens no port and replaces no global. Virtual time passes in `until`, `advance`,
 * `wait` and `quiet`, and elsewhere only for a call that cannot end without it.
 */
export class TestCluster extends FaultInjector {
  /** Connects a `Scheduler` or an `Operator` to this cluster. */
  readonly connection: TestConnection;
  /** A client for services, jobs, runs and the rest. Injected faults do not affect its calls. */
  readonly operator: Operator;
  /** Controls the master. */
  readonly master: TestMaster = { restart: (downtime) => this.#restartMaster(downtime) };
  readonly #world: TestWorld;
  readonly #time: VirtualTime;
  readonly #plane: ControlPlane;
  readonly #tasks = new Tasks();
  readonly #agents = new Map<string, SimulatedAgent>();
  readonly #context: AgentContext;
  readonly #administrator: TestConnection;

  constructor(options: TestClusterOptions = {}) {
    super();
    checkFields("The argument of TestCluster", options, CLUSTER_OPTIONS);
    const { agents = 1, seed = 1, now = "2026-01-01T00:00:00Z" } = options;
    if (!Number.isSafeInteger(seed)) throw badArgument('"seed"', "an integer", seed);
    const startMs = new Date(now).getTime();
    if (!(startMs > 0)) throw badArgument('"now"', "a time like 2026-03-01T08:30:00Z", now);
    const world = new TestWorld(seed, startMs);
    const time = new VirtualTime(world.clock);
    const directory = memoryDirectory();
    this.#world = world;
    this.#time = time;
    const hosts = hostOptionsOf(options, world);
    this.#plane = new ControlPlane({
      ...hosts,
      clock: world.clock,
      random: world.dice("master"),
      settings: settingsOf(options.master),
      listed: { clusterId: DEFAULT_CLUSTER, directory },
      observeMaster(state, stamped) {
        const observe = hosts.observeMaster?.(state, stamped);
        return (outcome) => {
          world.traceTurn(stamped.input, outcome);
          observe?.(outcome);
        };
      },
    });
    const edge = new TestEdge(world, this.#plane, directory);
    time.isEdgeBusy = () => edge.isBusy;
    time.countItems = () => this.#agents.size + world.taskCount;
    time.lastMessages = () => lastLines("Trace", world.lines);
    // Reaches the master without faults.
    const direct = edgeTransport(edge, time);
    const base = { master: MASTER_URL, clock: time.clientClock };
    this.connection = {
      ...base,
      transport: time.watched(this.#addFaults(direct)),
      random: () => world.dice("client").next(),
    };
    const random = () => world.dice("operator").next();
    this.#administrator = { ...base, transport: time.watched(direct), random };
    const operator = new Operator(this.#administrator);
    this.operator = operator;
    const change = (action: () => void) => this.#change(action);
    const isOutOfService = (id: string) =>
      (this.#plane.state.tables.agent.get(id)?.service.state ?? "ACTIVE") !== "ACTIVE";
    const link = edge.link();
    this.#context = { world, link, tasks: this.#tasks, operator, change, isOutOfService };
    for (const [name, agent] of agentsOf(agents)) this.addAgent(name, agent);
  }

  /**
   * Lets virtual time pass until `condition` returns a truthy value, which becomes the result. The
   * condition is checked whenever something has happened; if it is async, up to 5 s later. Rejects
   * with the cluster's state if the time runs out.
   */
  async until<T>(condition: () => T, options: WaitOptions = {}): Promise<NonNullable<Awaited<T>>> {
    if (typeof condition !== "function")
      throw badArgument(
        "The condition of until()",
        "a function (for a promise, use wait())",
        condition,
      );
    const withinMs = limitOf("until", options, DEFAULT_LIMIT_MS);
    let last: T | undefined;
    const check = (): T => {
      last = condition();
      return last;
    };
    // The condition has returned a truthy value.
    if (await this.#time.until(check, withinMs)) return (await last) as NonNullable<Awaited<T>>;
    const headline = `The condition did not hold within ${formatSpan(withinMs)} of virtual time:`;
    throw new Error(await this.#report(`${headline}\n${conditionText(condition)}`));
  }

  /** Lets exactly this much virtual time pass. */
  async advance(duration: Duration): Promise<void> {
    await this.#time.advance(durationMs("The argument of advance()", duration));
  }

  /** Lets virtual time pass until the promise settles, and returns or throws its result. */
  async wait<T>(promise: PromiseLike<T>, options: WaitOptions = {}): Promise<T> {
    if (typeof promise?.then !== "function")
      throw badArgument(
        "The argument of wait()",
        "a promise (see also until() and advance())",
        promise,
      );
    const withinMs = limitOf("wait", options, DEFAULT_LIMIT_MS);
    return await this.#settle(promise, withinMs, "The promise did not settle");
  }

  /**
   * Stops all faults, brings the agents and the master back, and lets time pass until no task has
   * started or ended for two minutes. Tasks that run until they are killed keep running.
   */
  async quiet(options: WaitOptions = {}): Promise<void> {
    const withinMs = limitOf("quiet", options, 2 * DEFAULT_LIMIT_MS);
    const { clock } = this.#world;
    const plane = this.#plane;
    const tasks = this.#tasks;
    this.#change(() => {
      this.#world.trace("test", () => "faults stop");
      faultsOf(this).stop();
      for (const agent of this.#agents.values()) agent.bringBack();
      plane.master.downUntilMs = 0;
    });
    await this.wait(plane.wake());
    const oldOffers = [...plane.state.tables.offer.values()].map(({ id }) => id);
    const endMs = clock.nowMs + withinMs;
    for (let busyMs = clock.nowMs; ; await this.#time.advance(QUIET_STEP_MS)) {
      const work = unfinished({
        master: plane.state,
        agents: this.#agents.values(),
        tasks,
        oldOffers,
      });
      const left = faultsOf(this).transport.isDelaying ? "a call or event is delayed" : work;
      busyMs = left === undefined ? Math.max(busyMs, tasks.changedMs) : clock.nowMs;
      if (clock.nowMs >= busyMs + CALM_MS) return;
      if (busyMs <= endMs) continue;
      const why = left ?? "tasks keep starting or ending";
      throw new Error(
        await this.#report(
          `The cluster was not quiet within ${formatSpan(withinMs)} of virtual time: ${why}.`,
        ),
      );
    }
  }

  /** Applies service and job definitions, as `rimrock apply` does. It does not wait for them. */
  apply(definitions: Definitions): Promise<void> {
    return applyDefinitions(this.#commandTarget(DEFAULT_LIMIT_MS), definitions);
  }

  /**
   * Runs a `rimrock` command, such as "quota set batch --limit cpus=4", and resolves with its
   * standard output. Virtual time passes while it waits. Rejects unless its exit code is 0.
   */
  async cli(command: CommandLine, options: CliOptions & WaitOptions = {}): Promise<string> {
    checkFields("The options of cli()", options, ["input", "within"]);
    const withinMs = limitOf("cli", { within: options.within }, DEFAULT_LIMIT_MS);
    return await runCommand(this.#commandTarget(withinMs), command, options);
  }

  /**
   * Starts the program under test, such as your scheduler, as if in a process of its own. `main`
   * must use only the connection that it is given. If it rejects, the current or next wait throws
   * that error. `everySeed` restarts the program at random times, as the fault "restart NAME".
   *
   * @example cluster.program("queue", (connection) => new Queue({ ...connection, store }).run());
   */
  program<T>(name: string, main: (connection: TestConnection) => PromiseLike<T>): TestProgram<T> {
    if (typeof main !== "function")
      throw badArgument("The second argument of program()", "an async function", main);
    this.defineFault(`restart ${name}`, () => program.restart());
    const program = startProgram(this.connection, faultsOf(this), main);
    return program;
  }

  /** The agent with this name. */
  agent(name: string): TestAgent {
    const agent = this.#agents.get(name);
    if (agent !== undefined) return agent.handle;
    throw new Error(
      `There is no agent "${name}". ${choices(String(name), [...this.#agents.keys()])}`,
    );
  }

  /** Adds an agent, with its resources or further options. */
  addAgent(name: string, options: string | AgentOptions = {}): TestAgent {
    if (typeof name !== "string" || !/^[a-z0-9][\w.-]{0,62}$/i.test(name))
      throw badArgument("An agent's name", 'a hostname like "a1"', name);
    if (this.#agents.has(name)) throw new Error(`There already is an agent "${name}".`);
    this.#change(() => {
      this.#agents.set(
        name,
        new SimulatedAgent(this.#context, name, this.#agents.size + 1, options),
      );
    });
    return this.agent(name);
  }

  /** Decides what each task does that is launched from now on. Replaces an earlier function. */
  tasks(decide: (task: LaunchedTask) => TaskBehavior | undefined): void {
    if (typeof decide !== "function")
      throw badArgument("The argument of tasks()", "a function like () => ({ exits: 0 })", decide);
    this.#tasks.decide = decide;
  }

  /** The running task with this ID, or the only one with this name. */
  task(idOrName: string): TestTask {
    return this.#tasks.handle(idOrName, () => this.#change(() => {}));
  }

  /** Every task that has started on a machine so far, oldest first. */
  ran(): RanTask[] {
    return this.#tasks.processes.map(({ record }) => record);
  }

  /** What has happened so far, one line each. The wording may change between releases. */
  trace(): string[] {
    return [...this.#world.lines];
  }

  /** Ends all waits and connections. Throws an error of the cluster that no wait has thrown. */
  async close(): Promise<void> {
    faultsOf(this).close();
    const failure = this.#time.stop(new Error("The test cluster is closed."));
    if (failure !== undefined) throw failure.thrown;
  }

  /** Closes the cluster at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #change(action: () => void): void {
    this.#time.stopped.throwIfAborted();
    action();
    this.#time.run();
  }

  #addFaults(transport: Transport): Transport {
    const faults = new Faults({
      clock: this.#time.clientClock,
      transport,
      agentsFor: (fault) => this.#agentsFor(fault),
      trace: (line) => this.#world.trace("fault", () => line),
      fail: (error) => this.#time.fail(error),
    });
    this.#tasks.faultOf = (taskId) => faults.forTask(taskId);
    return attachFaults(this, faults).transport;
  }

  #agentsFor(fault: AgentFault): string[] {
    const plane = this.#plane;
    const canSuffer = (agent: SimulatedAgent): boolean => {
      if (agent.id === undefined) return false;
      if (fault !== "drain") return fault !== "cut" || !agent.isCut();
      const row = plane.state.tables.agent.get(agent.id);
      const isMasterUp = this.#world.clock.nowMs > plane.master.downUntilMs;
      return isMasterUp && row !== undefined && isInService(row) && !machineOf(plane.state, row);
    };
    return [...this.#agents.values()].filter(canSuffer).map(({ name }) => name);
  }

  #restartMaster(downtime: Duration = "0s"): void {
    const downMs = durationMs("The argument of master.restart()", downtime);
    const { clock } = this.#world;
    const { master } = this.#plane;
    this.#change(() => {
      this.#world.trace("master", () => `restarts after ${downMs} ms`);
      master.evict();
      master.downUntilMs = clock.nowMs + downMs;
      // This fails if another restart has come in between, which then wakes it.
      clock.after(downMs, () => this.#plane.wake().catch(() => {}));
    });
  }

  async #settle<T>(promise: PromiseLike<T>, withinMs: number, failure: string): Promise<T> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
    };
    promise.then(settle, settle);
    if (await this.#time.until(() => isSettled, withinMs)) return await promise;
    throw new Error(
      await this.#report(`${failure} within ${formatSpan(withinMs)} of virtual time.`),
    );
  }

  #commandTarget(withinMs: number): CommandTarget {
    return {
      settle: () => this.advance("0s"),
      connection: this.#administrator,
      wait: (ended, line) => this.#settle(ended, withinMs, `"${line}" did not end`),
    };
  }

  /** The message of every wait that has run out of time. */
  async #report(headline: string): Promise<string> {
    const trace = lastLines("Trace", this.#world.lines);
    const { clock, startMs } = this.#world;
    const elapsed = formatSpan(clock.nowMs - startMs);
    const time = `Virtual time: ${new Date(clock.nowMs).toISOString()}, ${elapsed} after the start`;
    const unfired = faultsOf(this).unfiredLines();
    let state: string | undefined;
    void describeCluster(this.#context.operator).then((text) => {
      state = text;
    });
    // A later failure must not replace the first.
    await this.#time
      .until(() => state !== undefined, DEFAULT_LIMIT_MS)
      .catch((error: unknown) => {
        state = `The state is unknown, because of another failure: ${String(error)}`;
      });
    return [headline, "", time, state, ...unfired, trace].join("\n");
  }
}

const QUIET_STEP_MS = 5_000;

function edgeTransport(edge: TestEdge, time: VirtualTime): Transport {
  const closable = inProcessTransport(async (request) => {
    await time.turn();
    return await edge.fetch(request);
  });
  return inProcessTransport((request) => {
    const { origin } = new URL(request.url);
    if (origin === MASTER_URL) return closable.send(request, time.stopped);
    throw new TypeError(`A TestCluster's transport reaches only ${MASTER_URL}, not ${origin}.`);
  });
}

function limitOf(method: string, options: WaitOptions, defaultMs: number): number {
  checkFields(`The options of ${method}()`, options, ["within"]);
  return options.within === undefined ? defaultMs : durationMs('"within"', options.within);
}

function agentsOf(
  agents: NonNullable<TestClusterOptions["agents"]>,
): [string, string | AgentOptions][] {
  if (typeof agents === "number" && Number.isInteger(agents) && agents >= 0)
    return Array.from({ length: agents }, (_, at) => [`a${at + 1}`, {}]);
  if (typeof agents === "object" && agents !== null && !Array.isArray(agents))
    return Object.entries(agents);
  throw badArgument('"agents"', 'a count, or an object like { a1: "cpus:4;mem:1024" }', agents);
}

function settingsOf(options: MasterOptions = {}): Partial<MasterSettings> {
  checkFields('"master"', options, [
    "policy",
    "agentTimeout",
    "offerTimeout",
    "minFailoverTimeout",
  ]);
  const { policy = "drf", agentTimeout, offerTimeout, minFailoverTimeout } = options;
  if (!isPolicyName(policy))
    throw badArgument('"policy"', `one of ${Object.keys(policies).join(", ")}`, policy);
  const ms = (name: string, duration: Duration, least: Duration): number => {
    const value = durationMs(`"${name}"`, duration);
    if (value >= durationMs(name, least)) return value;
    throw badArgument(`"${name}"`, `at least ${least}`, duration);
  };
  const { maxTimeouts } = defaultSettings.agentPing;
  return {
    policy,
    ...(agentTimeout !== undefined && {
      agentPing: {
        timeoutMs: Math.ceil(ms("agentTimeout", agentTimeout, "5s") / maxTimeouts),
        maxTimeouts,
      },
    }),
    ...(offerTimeout !== undefined && { offerTimeoutMs: ms("offerTimeout", offerTimeout, "1s") }),
    ...(minFailoverTimeout !== undefined && {
      minFailoverTimeoutMs: ms("minFailoverTimeout", minFailoverTimeout, "0s"),
    }),
  };
}
