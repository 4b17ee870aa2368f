/** A real cluster for a test: `rimrock start --temporary`, behind the API of `TestCluster`. */

import { setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Clock, sleep, systemClock } from "../../worker/sdk/clock.ts";
import { withAccess } from "../../worker/sdk/credentials.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { abortable, httpTransport, type Transport } from "../../worker/sdk/transport.ts";
import { formatSpan } from "../../worker/std/readable.ts";
import { badArgument, checkFields, type Duration, durationMs } from "./arguments.ts";
import { type ClusterAddress, ClusterProcess } from "./cluster-process.ts";
import {
  applyDefinitions,
  type CliOptions,
  type CommandLine,
  type CommandTarget,
  type Definitions,
  runCommand,
} from "./commands.ts";
import { conditionText, describeCluster, lastLines } from "./report.ts";
import type { TestConnection, WaitOptions } from "./test-cluster.ts";

/** The options of `LocalCluster.start`. */
export interface LocalClusterOptions {
  /** The number of agents, from 0 to 64. Default: 1. */
  readonly agents?: number;
  /** The CPUs that each agent offers, whatever this machine has. Default: 4. */
  readonly cpus?: number;
  /** The memory that each agent offers, in MB. Default: 4,096. */
  readonly mem?: number;
  /** Variables for the cluster's processes, such as `RIMROCK_POLICY`, besides `process.env`. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** How long the start may take. Default: "2min". */
  readonly within?: Duration;
}

const ASK_EVERY_MS = 20;

/**
 * A real cluster on this machine, in real time: its tasks are processes that run your commands. It
 * needs Linux. It uses free ports and a temporary directory, and leaves nothing behind, even if the
 * test's process is killed.
 */
export class LocalCluster {
  /** The master's address, such as "http://127.0.0.1:41234", for any client. */
  readonly url: string;
  /** The address of the HTTP router for services. Undefined if the cluster has no agent. */
  readonly routerUrl: string | undefined;
  /** The temporary directory, with `logs/` and the tasks' sandboxes. `close` removes it. */
  readonly directory: string;
  /** Options to spread into those of a `Scheduler` or an `Operator`. */
  readonly connection: TestConnection;
  /** A client for this cluster, with an administrator's permissions. */
  readonly operator: Operator;
  readonly #process: ClusterProcess;
  readonly #administrator: TestConnection;
  /** Aborts, with the error for later calls, when the cluster is closed or has ended. */
  readonly #ended = new AbortController();
  readonly #clock = new StoppableClock();

  /**
   * Starts a cluster, and resolves when its agents have joined. Rejects with the cluster's own
   * output if it cannot start.
   */
  static async start(options: LocalClusterOptions = {}): Promise<LocalCluster> {
    checkFields("The argument of LocalCluster.start()", options, [
      "agents",
      "cpus",
      "mem",
      "env",
      "within",
    ]);
    const { agents = 1, cpus = 4, mem = 4_096, env = {}, within = "2min" } = options;
    const withinMs = durationMs('"within"', within);
    const flags = Object.entries({ agents, cpus, mem }).map(([name, value]) => {
      if (typeof value === "number") return `--${name}=${value}`;
      throw badArgument(`"${name}"`, "a number", value);
    });
    if (process.platform !== "linux")
      throw new Error(`LocalCluster needs Linux; on ${process.platform}, use TestCluster`);
    const started = new ClusterProcess(flags, env);
    return new LocalCluster(started, await started.ready(withinMs));
  }

  private constructor(started: ClusterProcess, { url, data, router }: ClusterAddress) {
    const { signal } = this.#ended;
    // Each wait listens to it.
    setMaxListeners(0, signal);
    const transport = untilEnded(httpTransport(), signal);
    const token = readFileSync(join(data, "admin-token"), "utf8").trim();
    this.#process = started;
    this.url = url;
    this.routerUrl = router;
    this.directory = data;
    this.connection = { master: url, transport, clock: this.#clock, random: Math.random };
    this.#administrator = {
      ...this.connection,
      transport: withAccess(transport, { master: url, credentials: { token } }),
    };
    this.operator = new Operator({ ...this.#administrator, clock: systemClock });
    void started.ended.then((how) =>
      this.#ended.abort(new Error(`The LocalCluster has ended: ${started.describe(how)}`)),
    );
  }

  /**
   * Waits until `condition` returns a truthy value, and resolves with it. After `within` (default:
   * "1min"), rejects with the state of the cluster and the reasons why work is pending.
   */
  async until<T>(condition: () => T, options: WaitOptions = {}): Promise<NonNullable<Awaited<T>>> {
    if (typeof condition !== "function")
      throw badArgument("The condition of until()", "a function", condition);
    checkFields("The options of until()", options, ["within"]);
    const poll = async (over: AbortSignal): Promise<NonNullable<Awaited<T>>> => {
      for (;;) {
        const value = await condition();
        if (value) return value;
        await sleep(systemClock, ASK_EVERY_MS, over);
        over.throwIfAborted();
      }
    };
    const headline = (limit: string) =>
      `The condition did not hold within ${limit}:\n${conditionText(condition)}`;
    return await this.#wait(limitOf(options), poll, headline);
  }

  /** Applies service and job definitions, as `rimrock apply` does. It does not wait for them. */
  apply(definitions: Definitions): Promise<void> {
    return applyDefinitions(this.#commandTarget(limitOf({})), definitions);
  }

  /**
   * Runs a `rimrock` command, such as "service scale web 3", and resolves with its standard output.
   * Rejects unless it exits with code 0 before `within` (default: "1min").
   */
  async cli(command: CommandLine, options: CliOptions & WaitOptions = {}): Promise<string> {
    checkFields("The options of cli()", options, ["input", "within"]);
    return await runCommand(this.#commandTarget(limitOf(options)), command, options);
  }

  /**
   * Stops the cluster and its tasks, and removes its files. It also cancels the timers of
   * `connection.clock`, so that a scheduler stops reconnecting. You may call it more than once.
   */
  async close(): Promise<void> {
    this.#ended.abort(new Error("The LocalCluster is closed."));
    this.#clock.stop();
    await this.#process.stop();
  }

  /** Calls `close`, at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #commandTarget(withinMs: number): CommandTarget {
    return {
      connection: this.#administrator,
      wait: (promise, line) =>
        this.#wait(
          withinMs,
          () => promise,
          (limit) => `${line} did not end within ${limit}.`,
        ),
    };
  }

  /** Rejects when time runs out or the cluster ends, even if `work` never settles. */
  async #wait<T>(
    withinMs: number,
    work: (over: AbortSignal) => Promise<T>,
    headline: (limit: string) => string,
  ): Promise<T> {
    const ended = this.#ended.signal;
    ended.throwIfAborted();
    const over = new AbortController();
    const abort = (): void => over.abort();
    const cancel = systemClock.after(withinMs, abort);
    ended.addEventListener("abort", abort);
    try {
      return await abortable(work(over.signal), over.signal);
    } catch (error) {
      if (!over.signal.aborted) throw error;
    } finally {
      cancel();
      ended.removeEventListener("abort", abort);
    }
    ended.throwIfAborted();
    const { output } = this.#process;
    const report = [
      headline(formatSpan(withinMs)),
      await describeCluster(this.operator),
      ...(output.length > 0 ? [lastLines("Output", output)] : []),
    ];
    throw new Error(report.join("\n\n"));
  }
}

function limitOf({ within = "1min" }: WaitOptions): number {
  return durationMs('"within"', within);
}

/** Real time, with timers that cannot keep the test's process alive after the cluster is closed. */
class StoppableClock implements Clock {
  readonly #timers = new Set<() => void>();
  #isStopped = false;

  readonly now = (): number => systemClock.now();

  readonly after = (ms: number, callback: () => void): (() => void) => {
    if (this.#isStopped) return () => {};
    const cancel = (): void => {
      cancelTimer();
      this.#timers.delete(cancel);
    };
    const cancelTimer = systemClock.after(ms, () => {
      cancel();
      callback();
    });
    this.#timers.add(cancel);
    return cancel;
  };

  stop(): void {
    this.#isStopped = true;
    for (const cancel of this.#timers) cancel();
  }
}

/** Clients must not reach the next program that gets the port. */
function untilEnded(transport: Transport, ended: AbortSignal): Transport {
  return {
    send: async (request, signal) => {
      ended.throwIfAborted();
      return await transport.send(request, signal);
    },
  };
}
