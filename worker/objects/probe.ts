/**
 * An object's part in `rimrock cluster check`: it measures what only the platform can show.
 *
 * 1. Chains use raw stubs, because they are meant to reach the limit that `CallDepth` avoids.
 * 2. Only the objects of a scratch cluster write or wait. The directory only describes itself.
 * 3. TRY_WRITE is the exception: a master sends it to any object that has found its disk full.
 */

import { builtInNames } from "../api/built-ins.ts";
import {
  CHAIN_CALLS_MAX,
  type ProbedCalls,
  type ProbedObject,
  type ProbedWakeUp,
  type ProbeResult,
  SCRATCH_CLUSTER,
} from "../protocol/cloudflare/probe.ts";
import { systemRuntime, within } from "../runtime/runtime.ts";
import { defined, unreachable } from "../std/assert.ts";
import { hexOf } from "../std/binary.ts";
import { type CallDepth, DEPTH_MAX, REFUSED, SOONEST_ALARM_MS } from "./call-depth.ts";
import { type Env, stubMaker } from "./env.ts";

export type ProbedKind = "master" | "relay" | "services" | "runs" | "jobs" | "directory";
type WakingEvent = "alarm" | "frame";

export type ProbeCall =
  | { readonly type: "DESCRIBE"; readonly kind: ProbedKind; readonly name: string }
  | { readonly type: "COMMIT" | "WAKE_UP" | "ASSETS" | "SECOND_ALARM" | "PING" }
  /** Calls another object until the platform refuses, or `count` calls have arrived. */
  | { readonly type: "CALLS"; readonly count: number }
  | { readonly type: "TRY_WRITE" }
  | { readonly type: "EVICT"; readonly alarmAfterMs: number }
  /** `calls` have arrived with this one. */
  | { readonly type: "CHAIN"; readonly calls: number }
  /** Descends `left` more calls, and stays open there until the event starts a new chain. */
  | { readonly type: "DESCEND"; readonly left: number; readonly event: WakingEvent };

export interface ProbeReply
  extends Pick<ProbeResult, "chain" | "wakeUp" | "assets" | "secondAlarmMs" | "calls"> {
  readonly object?: ProbedObject;
}

interface Probed {
  probe(call: ProbeCall): Promise<ProbeReply>;
}

interface Eviction {
  readonly dueMs: number;
  readonly wakeUp?: ProbedWakeUp;
}

export const EVICTED = "evicted by rimrock cluster check";
const EVENT_WAIT_MS = 10_000;
export const CALLS_AT_ONCE = 50;
const KEY = "probe";
const TRIAL_KEY = "trial-write";
/** A few bytes would still fit into the space that the failed write has left. */
const TRIAL_BYTES = 120_000;

let isolate: string | undefined;

/** The platform has no randomness while it loads a module. */
export function isolateId(): string {
  isolate ??= crypto.randomUUID();
  return isolate;
}

export function objectName(clusterId: string, kind: ProbedKind): string {
  if (kind === "master") return clusterId;
  return kind === "directory" ? kind : `${clusterId}/${kind === "relay" ? "relay-1" : kind}`;
}

export function callProbe(
  env: Env,
  { clusterId, kind }: { readonly clusterId: string; readonly kind: ProbedKind },
  call: ProbeCall,
): Promise<ProbeReply> {
  const { MASTER: master, RELAY: relay, DIRECTORY: directory, FRAMEWORK: framework } = env;
  const bindings = { master, relay, directory, services: framework, runs: framework };
  const binding = kind === "jobs" ? framework : bindings[kind];
  const stub = stubMaker<Probed>(env, binding);
  return stub(objectName(clusterId, kind)).probe(call);
}

/** `object`: `directory`, or the name of a relay or a built-in framework. */
export function tryWrite(env: Env, clusterId: string, object: string): Promise<ProbeReply> {
  const call = { type: "TRY_WRITE" } as const;
  const kind = (["directory", ...builtInNames] as const).find((name) => name === object);
  if (kind) return callProbe(env, { clusterId, kind }, call);
  return stubMaker<Probed>(env, env.RELAY)(`${clusterId}/${object}`).probe(call);
}

/** Two objects that are otherwise idle call each other in turn. */
export function continueChain(env: Env, clusterId: string, calls: number): Promise<ProbeReply> {
  if (calls >= CHAIN_CALLS_MAX) return Promise.resolve({ chain: { calls } });
  const call = { type: "CHAIN", calls: calls + 1 } as const;
  return callProbe(env, { clusterId, kind: calls % 2 === 0 ? "jobs" : "services" }, call).catch(
    (error: unknown) => ({ chain: { calls, error: String(error) } }),
  );
}

export function descend(
  env: Env,
  clusterId: string,
  { left, event }: { readonly left: number; readonly event: WakingEvent },
): Promise<ProbeReply> {
  const last = event === "frame" ? "relay" : "services";
  const kind = left === 0 ? last : left % 2 === 1 ? "jobs" : "services";
  return callProbe(env, { clusterId, kind }, { type: "DESCEND", left, event });
}

export class Probe {
  readonly #ctx: DurableObjectState;
  readonly #env: Env;
  readonly #clusterId: string;
  readonly #depth: CallDepth | undefined;
  readonly #instance = crypto.randomUUID();
  readonly #waiting = new Map<WakingEvent, () => void>();

  constructor(
    ctx: DurableObjectState,
    env: Env,
    { clusterId, depth }: { readonly clusterId: string; readonly depth?: CallDepth },
  ) {
    this.#ctx = ctx;
    this.#env = env;
    this.#clusterId = clusterId;
    this.#depth = depth;
  }

  async #tryWrite(): Promise<ProbeReply> {
    const { storage } = this.#ctx;
    storage.kv.put(TRIAL_KEY, new Uint8Array(TRIAL_BYTES).fill(1));
    await storage.sync();
    storage.kv.delete(TRIAL_KEY);
    return {};
  }

  async serve(call: ProbeCall): Promise<ProbeReply> {
    if (call.type === "TRY_WRITE") return await this.#tryWrite();
    if (call.type === "DESCRIBE") return { object: this.#describe(call.kind, call.name) };
    if (!this.#isScratch) throw new Error("only the objects of a scratch cluster can be probed");
    const { storage } = this.#ctx;
    switch (call.type) {
      case "COMMIT":
        storage.kv.put(KEY, { dueMs: Date.now() } satisfies Eviction);
        await storage.sync();
        return {};
      case "EVICT":
        return await this.#evict(Date.now() + call.alarmAfterMs);
      case "WAKE_UP":
        return { wakeUp: storage.kv.get<Eviction>(KEY)?.wakeUp };
      case "ASSETS":
        return { assets: this.#env.ASSETS ? await digestsOf(this.#env.ASSETS) : [] };
      case "SECOND_ALARM":
        return await this.#after("alarm", () => this.#secondAlarm());
      case "PING":
        return {};
      case "CALLS":
        return { calls: await this.#countCalls(call.count) };
      case "CHAIN":
        return await continueChain(this.#env, this.#clusterId, call.calls);
      case "DESCEND":
        if (call.left === 0)
          return await this.#after(call.event, () => continueChain(this.#env, this.#clusterId, 0));
        return await descend(this.#env, this.#clusterId, { ...call, left: call.left - 1 });
      default:
        return unreachable(call);
    }
  }

  /** Call it in the event's handler, so that a waiting chain belongs to the event. */
  notice(event: WakingEvent): void {
    this.#waiting.get(event)?.();
  }

  /** Call it once the master has served an alarm. It may leave memory before anyone asks. */
  noteWakeUp({ startedByAlarm }: Pick<ProbedWakeUp, "startedByAlarm">): void {
    const { kv } = this.#ctx.storage;
    const eviction = this.#isScratch ? kv.get<Eviction>(KEY) : undefined;
    if (eviction === undefined || eviction.wakeUp !== undefined) return;
    const wakeUp = { lateMs: Date.now() - eviction.dueMs, startedByAlarm };
    kv.put(KEY, { ...eviction, wakeUp } satisfies Eviction);
  }

  get #isScratch(): boolean {
    return SCRATCH_CLUSTER.test(this.#clusterId.split("~")[0] ?? "");
  }

  #describe(kind: ProbedKind, name: string): ProbedObject {
    return {
      kind,
      knowsName: this.#ctx.id.name === name,
      isolate: isolateId(),
      instance: this.#instance,
      version: this.#env.RIMROCK_VERSION?.id,
      jurisdiction: this.#ctx.id.jurisdiction,
      refusedCalls: this.#depth?.refusedCalls ?? 0,
    };
  }

  #evict(dueMs: number): Promise<ProbeReply> {
    const { storage } = this.#ctx;
    return this.#ctx.blockConcurrencyWhile(async () => {
      storage.kv.put(KEY, { dueMs } satisfies Eviction);
      await storage.setAlarm(dueMs);
      await storage.sync();
      this.#ctx.abort(EVICTED);
      return {};
    });
  }

  async #countCalls(count: number): Promise<ProbedCalls> {
    const needed = defined(this.#depth, "a framework counts its calls").callsMax;
    const ping = () =>
      callProbe(this.#env, { clusterId: this.#clusterId, kind: "services" }, { type: "PING" });
    let arrived = 0;
    while (arrived < count) {
      const results = await Promise.allSettled(Array.from({ length: CALLS_AT_ONCE }, ping));
      const errors = results.flatMap((one) =>
        one.status === "rejected" ? String(one.reason) : [],
      );
      arrived += results.length - errors.length;
      const [error] = errors;
      if (error !== undefined) return { arrived, needed, error, isRecognized: REFUSED.test(error) };
    }
    return { arrived, needed };
  }

  /** Makes `CallDepth` hold a call during an alarm, so that it sets the alarm that releases it. */
  async #secondAlarm(): Promise<ProbeReply> {
    const depth = defined(this.#depth, "a framework counts its calls");
    // `notice` comes before the alarm's handler, which would release the call at once.
    await Promise.resolve();
    const heldMs = Date.now();
    await depth.serve(DEPTH_MAX, () => depth.call(async () => {}));
    return { secondAlarmMs: Date.now() - heldMs };
  }

  /** Starts `work` in the handler of the next such event. The reply is empty if either is late. */
  async #after(event: WakingEvent, work: () => Promise<ProbeReply>): Promise<ProbeReply> {
    const done = new Promise<ProbeReply>((resolve) =>
      this.#waiting.set(event, () => {
        this.#waiting.delete(event);
        resolve(work());
      }),
    );
    // Every host accepts an early alarm, and then sets its own again.
    if (event === "alarm") await this.#ctx.storage.setAlarm(Date.now() + SOONEST_ALARM_MS);
    const reply = await within(systemRuntime, EVENT_WAIT_MS, done);
    this.#waiting.delete(event);
    return reply ?? {};
  }
}

/** The agent, the UI's page, and the files that the page names. A missing file is left out. */
async function digestsOf(assets: Fetcher): Promise<ProbeReply["assets"]> {
  const paths = ["/agent/rimrock-agent.mjs", "/ui/"];
  const digests: { path: string; sha256: string }[] = [];
  for (const path of paths) {
    const file = await assets.fetch(new Request(`https://assets${path}`));
    const body = await file.arrayBuffer();
    if (!file.ok) continue;
    const sha256 = hexOf(new Uint8Array(await crypto.subtle.digest("SHA-256", body)));
    digests.push({ path, sha256 });
    if (path !== "/ui/") continue;
    const named = new TextDecoder().decode(body).match(/\/ui\/assets\/[\w-]+\.(?:js|css)/g);
    paths.push(...(named ?? []).slice(0, 2));
  }
  return digests;
}
