/**
 * The ports through which the hosts of master and relay reach their environment. Durable Objects
 * implement them in production; tests implement them in memory, on virtual time.
 */

import type { BuiltInName } from "../api/built-ins.ts";
import type { LogFields } from "../std/log-line.ts";
import { writeLog } from "./log.ts";
import { MemoryBudget } from "./memory.ts";

export type CancelTimer = () => void;

/** Everything that is not deterministic: clocks, timers, randomness and the log. */
export interface Runtime {
  /** Shared by everything that runs in the same isolate. */
  readonly memory: MemoryBudget;
  /** Wall-clock time; may jump backwards. */
  nowMs(): number;
  /** For measuring durations. On the edge it stands still while code runs. */
  monotonicMs(): number;
  after(delayMs: number, run: () => void): CancelTimer;
  uuid(): string;
  /** 32 random bits. */
  seed(): number;
  log(message: string, fields?: LogFields): void;
  logError(message: string, fields?: LogFields): void;
}

/** The object that a host lives in. */
export interface ObjectPorts {
  readonly runtime: Runtime;
  /** The object's single alarm, which survives eviction. Setting it counts as a write. */
  readonly alarm: {
    getAlarm(): Promise<number | null>;
    setAlarm(atMs: number): Promise<void>;
    deleteAlarm(): Promise<void>;
  };
  /** Drops this instance and breaks its open requests. The next call starts a new instance. */
  abort(reason: string): void;
}

/** Every turn takes a seed, and drawing many costs as much as drawing one. */
const SEEDS_AT_ONCE = 256;
const seeds: number[] = [];

export const systemRuntime: Runtime = {
  memory: new MemoryBudget(),
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  after: (delayMs, run) => {
    const timeout = setTimeout(run, delayMs);
    return () => clearTimeout(timeout);
  },
  uuid: () => crypto.randomUUID(),
  seed: () => {
    if (seeds.length === 0) seeds.push(...crypto.getRandomValues(new Uint32Array(SEEDS_AT_ONCE)));
    return seeds.pop() ?? 0;
  },
  ...logOf({}),
};

/** Its log lines name the object. */
export function objectRuntime(
  component: "master" | "relay" | BuiltInName,
  clusterId: string,
): Runtime {
  return { ...systemRuntime, ...logOf({ component, cluster_id: clusterId }) };
}

function logOf(source: LogFields): Pick<Runtime, "log" | "logError"> {
  return {
    log: (message, fields) => writeLog("info", message, { ...source, ...fields }),
    logError: (message, fields) => writeLog("error", message, { ...source, ...fields }),
  };
}

export function stackOf(thrown: unknown): string {
  return thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown);
}

/** Undefined if the work takes longer. It goes on in that case. */
export function within<T>(
  runtime: Runtime,
  limitMs: number,
  work: Promise<T>,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = runtime.after(limitMs, () => resolve(undefined));
    work.finally(cancel).then(resolve, reject);
  });
}

/** A port as its object implements it: callers always wait, the object need not. */
export type Served<Port> = {
  [M in keyof Port]: Port[M] extends (...parameters: infer P) => Promise<infer R>
    ? (...parameters: P) => R | Promise<R>
    : never;
};
