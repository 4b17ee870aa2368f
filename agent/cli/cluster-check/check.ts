/** What a check of `rimrock cluster check` is, what it gets, and what it finds. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ProbeQuery, ProbeResult } from "../../../worker/protocol/cloudflare/probe.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import type { Operator } from "../../../worker/sdk/operator.ts";
import type { Transport } from "../../../worker/sdk/transport.ts";
import type { EmulatedAgent } from "./emulated-agent.ts";

/** `measurement` is a clause, and for a skipped check the reason. `remedy` is a sentence. */
export type Finding =
  | { readonly result: "ok" | "skipped"; readonly measurement: string }
  | {
      readonly result: "warning" | "failed";
      readonly measurement: string;
      readonly remedy: string;
    };

export interface Check {
  readonly name: string;
  /** For an exception or a timeout, which count as a failure. */
  readonly remedy: string;
  /** A long check that needs no quiet cluster. Each new cluster writes about 1,500 rows. */
  readonly sharesCluster?: true;
  run(scene: Scene): Promise<Finding>;
}

/** A cluster, as reached through one address. */
export interface Reached {
  readonly url: string;
  /** Adds the credentials. */
  readonly transport: Transport;
  readonly operator: Operator;
}

export interface Scene extends Reached {
  /** The user's own cluster. Checks only read it; the rest of the scene is the scratch cluster. */
  readonly live: Reached;
  /** The URL of the installation at this scene's address. */
  readonly address: string;
  readonly waits: Waits;
  /** Aborts at the time limit and at Ctrl-C. */
  readonly signal: AbortSignal;
  /** Reaches the scratch cluster with a password instead of the administrator's token. */
  transportAs(login: { readonly principal: string; readonly secret: string }): Transport;
  /** The scene's agent, which joins at the first call. */
  agent(): Promise<EmulatedAgent>;
}

export interface Waits {
  /** The time limit of the quick part, with the removal of its scratch cluster. */
  readonly quickMs: number;
  /** Data that has not arrived after this time counts as held back. */
  readonly heldMs: number;
  /** The time limit of the long part. */
  readonly longMs: number;
  /** An idle object leaves memory after 10 s. */
  readonly sleepMs: number;
  readonly alarmMs: number;
  /** How late an alarm, or the notice of a hang-up, may come. */
  readonly lateMs: number;
  readonly idleMs: number;
  /** Between the time to restore to and the writes before and after it. */
  readonly restoreGapMs: number;
}

export function waitsFor(quickMs: number): Waits {
  return {
    quickMs,
    heldMs: quickMs / 6,
    longMs: 330_000,
    sleepMs: 45_000,
    alarmMs: 20_000,
    lateMs: 60_000,
    idleMs: 300_000,
    restoreGapMs: 30_000,
  };
}

export const REPORT_BUG = "Run the check again. If it fails again, report a bug with --json.";

export function ok(measurement: string): Finding {
  return { result: "ok", measurement };
}

export function skipped(reason: string): Finding {
  return { result: "skipped", measurement: reason };
}

export function warning(measurement: string, remedy: string): Finding {
  return { result: "warning", measurement, remedy };
}

export function failed(measurement: string, remedy: string): Finding {
  return { result: "failed", measurement, remedy };
}

/** Ends a check that cannot run here. */
export class Skip extends Error {}

export function probe({ operator, signal }: Scene, query: ProbeQuery): Promise<ProbeResult> {
  return orSkipIfOlder(operator.clusters.probe({ ...query, signal }));
}

export async function orSkipIfOlder<T>(call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    const { status, serverCode } = error;
    const lacksRoute = status === 404 && serverCode !== "CLUSTER_NOT_FOUND";
    // An earlier release rejects a step of the probe that it does not know.
    if (lacksRoute || serverCode === "PARAMETER_INVALID")
      throw new Skip("the control plane is too old for this check; upgrade it");
    if (serverCode === "MASTER_OLDER")
      throw new Skip("an upgrade is still under way; try again in five minutes");
    throw error;
  }
}

/** Starts a stopwatch. The result reads it, in ms. */
export function stopwatch(): () => number {
  const startMs = performance.now();
  return () => performance.now() - startMs;
}

export function timeText(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : `${Number((ms / 1_000).toFixed(1))} s`;
}

export async function wait({ signal }: Scene, ms: number): Promise<void> {
  await sleep(ms, undefined, { signal });
}

/** The first value that `look` returns, or undefined after `withinMs`. */
export async function until<T>(
  scene: Scene,
  { withinMs, everyMs }: { readonly withinMs: number; readonly everyMs: number },
  look: () => Promise<T | undefined>,
): Promise<T | undefined> {
  for (const elapsedMs = stopwatch(); ; await wait(scene, everyMs)) {
    const value = await look();
    if (value !== undefined || elapsedMs() >= withinMs) return value;
  }
}

export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  // `fetch` says "fetch failed", and has the reason in its cause.
  return error instanceof TypeError && error.cause ? messageOf(error.cause) : error.message;
}
