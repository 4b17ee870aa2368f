/** A real cluster for a test: `rimrock start --temporary`, behind the API of `TestCluster`. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Clock, sleep, systemClock } from "../../worker/sdk/clock.ts";
import { withAccess } from "../../worker/sdk/credentials.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { abortable, httpTransport, type Transport } from "../../worker/sdk/transport.ts";
import { formatSpan } from "../../worker/std/readable.ts";
import { badArgument, checkFields, type Duration, durationMs } from "./arguments.ts";
import { type ClusterAddress, ClusterProcess } from "./cluster-process.ts";
import { applyDefinitions, type CliOptions, type Definitions, runCommand } from "./commands.ts";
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
    const transport = untilEnded(httpTransport(), signal);
    const token = readFileSync(join(data, "admin-token"), "utf8").trim();
    this.#process = started;
    this.url = url;
    this.routerUrl = router;
    this.directory = data;
    this.connection = { master: url, transport, clock: this.#clock, random: Math.random };
    this.#administrator = {
      ...this.connection,
      clock: systemClock,
      transport: withAccess(transport, { master: url, credentials: { token } }),
    };
    this.operator = new Operator(this.#administrator);
    void started.ended.then((how) =>
      this.#ended.abort(new Error(`The LocalCluster has ended: ${started.describe(how)}`)),
    );
  }

  /**
   * Waits until `condition` returns a truthy value, and resolves with it. After `within` (default:
   * "30s"), rejects with the state of the cluster and the reasons why work is pending.
   */
  async until<T>(condition: () => T, options: WaitOptions = {}): Promise<NonNullable<Awaited<T>>> {
    if (typeof condition !== "function")
      throw badArgument("The condition of until()", "a function", condition);
    checkFields("The options of until()", options, ["within"]);
    const withinMs = durationMs('"within"', options.within ?? "30s");
    const late = new AbortController();
    const cancel = systemClock.after(withinMs, () => late.abort());
    const over = AbortSignal.any([late.signal, this.#ended.signal]);
    try {
      while (!over.aborted) {
        const value = await abortable(Promise.resolve(condition()), over);
        if (value) return value;
        await sleep(systemClock, ASK_EVERY_MS, over);
      }
    } catch (error) {
      if (!over.aborted) throw error;
    } finally {
      cancel();
    }
    this.#ended.signal.throwIfAborted();
    const { output } = this.#process;
    const report = [
      `The condition did not hold within ${formatSpan(withinMs)}:\n${conditionText(condition)}`,
      await describeCluster(this.operator),
      ...(output.length > 0 ? [lastLines("Output", output)] : []),
    ];
    throw new Error(report.join("\n\n"));
  }

  /** Applies service and job definitions, as `rimrock apply` does. */
  apply(definitions: Definitions): Promise<void> {
    return applyDefinitions({ connection: this.#administrator }, definitions);
  }

  /** Runs a `rimrock` command, such as "service scale web 3", and resolves with its output. */
  cli(command: string | readonly string[], options?: CliOptions): Promise<string> {
    return runCommand({ connection: this.#administrator }, command, options);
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
