/** Bindings whose calls are counted, limited and delayed. `object.ts` receives those calls. */

import type { Env } from "../objects/env.ts";
import type { ObjectKind } from "../protocol/cloudflare/strict.ts";
import { type Caller, type Chain, countedFetch } from "./caller.ts";
import { realNowMs, tick } from "./clock.ts";
import { refuseIfUsedUp, spend } from "./free-plan.ts";
import { strict } from "./meter.ts";

/**
 * Travels with a call. The receiver of a message waits out its latency, because arguments and
 * results must be copied when they are sent.
 */
export interface Envelope {
  readonly chain: Chain;
  readonly arrivesAtMs: number;
}

export interface Reply {
  readonly value: unknown;
  readonly arrivesAtMs: number;
}

export const ENVELOPE_HEADER = "Rimrock-Strict-Envelope";

export interface StrictStub {
  call(envelope: Envelope, method: string, args: unknown[]): Promise<Reply>;
  fetch(request: Request): Promise<Response>;
  evict(): Promise<void>;
}

export const NAMESPACES = {
  master: "MASTER",
  relay: "RELAY",
  framework: "FRAMEWORK",
  directory: "DIRECTORY",
} as const satisfies Record<ObjectKind, keyof Env>;

/** The chain of a call on its way, by object ID: the object's constructor already belongs to it. */
export const arriving = new Map<string, Chain>();

/** When a message that `sender` sends now arrives. It leaves once earlier writes are durable. */
export function arrivalMs(sender: Caller): number {
  return Math.max(realNowMs(), sender.durableAtMs) + strict.settings.callLatencyMs;
}

export function strictEnv(env: Env, caller: () => Caller): Env {
  const namespaces = Object.entries(NAMESPACES).map(([kind, key]) => [
    key,
    strictNamespace(env[key], kind, caller),
  ]);
  const services = (["ASSETS", "HOOK_NETWORK"] as const).map((key) => {
    const service = env[key];
    return [key, service && { fetch: countedFetch(service.fetch.bind(service)) }];
  });
  const IMAGES = env.IMAGES && strictBucket(env.IMAGES, caller);
  return { ...env, IMAGES, ...Object.fromEntries([...namespaces, ...services]) };
}

/** Each operation on R2 is a subrequest. */
function strictBucket(bucket: R2Bucket, caller: () => Caller): R2Bucket {
  const call = (method: string | symbol, args: unknown[]): Promise<unknown> => {
    caller().admit(`r2.${String(method)}`);
    return Reflect.get(bucket, method).apply(bucket, args).finally(tick);
  };
  return new Proxy(bucket, {
    get:
      (_, method) =>
      (...args: unknown[]) =>
        call(method, args),
  });
}

/** Local workerd has no jurisdictions. */
function strictNamespace(namespace: DurableObjectNamespace, kind: string, caller: () => Caller) {
  const get: DurableObjectNamespace["get"] = (id, options) => {
    const stub = namespace.get(id, options);
    const target = { id: id.toString(), kind, stub: asStrict(stub), caller };
    return new Proxy(stub, {
      get: (_stub, method) => {
        if (typeof method !== "string" || method === "then") return undefined;
        if (method === "id" || method === "name") return stub[method];
        if (method === "fetch") return fetchOf(target);
        return (...args: unknown[]) => callMethod(target, method, args);
      },
    });
  };
  return {
    get,
    idFromName: (name: string) => namespace.idFromName(name),
    idFromString: (text: string) => namespace.idFromString(text),
    newUniqueId: () => namespace.newUniqueId(),
  };
}

export function asStrict(stub: DurableObjectStub): StrictStub {
  // Every class of the strict Worker comes from `strictObject`.
  return stub as unknown as StrictStub;
}

interface Target {
  readonly id: string;
  readonly kind: string;
  readonly stub: StrictStub;
  caller(): Caller;
}

function envelopeFor({ id, kind, caller }: Target, method: string): Envelope {
  const chain = caller().admit(`${kind}.${method}`);
  refuseIfUsedUp("object_requests", "awake_seconds");
  spend("object_requests", 1);
  arriving.set(id, chain);
  return { chain, arrivesAtMs: arrivalMs(caller()) };
}

async function callMethod(target: Target, method: string, args: unknown[]): Promise<unknown> {
  const caller = target.caller();
  const reply = await target.stub.call(envelopeFor(target, method), method, args).finally(tick);
  await caller.waitUntil(reply.arrivesAtMs);
  return reply.value;
}

function fetchOf(target: Target): typeof fetch {
  return async (input, init) => {
    const request = new Request(input, init);
    request.headers.set(ENVELOPE_HEADER, JSON.stringify(envelopeFor(target, "fetch")));
    return await target.stub.fetch(request).finally(tick);
  };
}
