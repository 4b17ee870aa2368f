/** Wraps a Durable Object class, so that all its events and calls pass through the imitation. */

import { DurableObject } from "cloudflare:workers";
import type { Env } from "../objects/env.ts";
import { MESSAGES_PER_REQUEST } from "../protocol/cloudflare/billing.ts";
import type { ObjectKind } from "../protocol/cloudflare/strict.ts";
import { imitateAlarms } from "./alarms.ts";
import {
  arrivalMs,
  arriving,
  asStrict,
  ENVELOPE_HEADER,
  type Envelope,
  NAMESPACES,
  type Reply,
  strictEnv,
} from "./bindings.ts";
import { Caller, type Chain, newChain, running } from "./caller.ts";
import { tick, waitUntil } from "./clock.ts";
import { delayCommits } from "./commits.ts";
import { IdleWatch } from "./eviction.ts";
import { isUsedUp, limitStorage, spend } from "./free-plan.ts";
import { strict } from "./meter.ts";

type ObjectClass = new (ctx: DurableObjectState, env: Env) => object;

const EVICTED = "The Durable Object was evicted (rimrock start --strict).";

/** By ID: the objects that have started since their last eviction. Some may be hibernating. */
const started = new Map<string, { readonly kind: ObjectKind; readonly name: string | undefined }>();

export async function evictObjects(env: Env, kinds: readonly ObjectKind[]): Promise<void> {
  const chosen = [...started].filter(([, { kind }]) => kinds.includes(kind));
  await Promise.allSettled(
    chosen.map(([text, { kind, name }]) => {
      const namespace = env[NAMESPACES[kind]];
      const id = name === undefined ? namespace.idFromString(text) : namespace.idFromName(name);
      // The call fails, because the object ends while it serves it.
      return asStrict(namespace.get(id)).evict();
    }),
  );
}

export function strictObject(kind: ObjectKind, Class: ObjectClass): ObjectClass {
  return class extends StrictObject {
    constructor(ctx: DurableObjectState, env: Env) {
      super(ctx, env, { kind, Class });
    }
  };
}

class StrictObject extends DurableObject<Env> {
  readonly #kind: ObjectKind;
  readonly #caller: Caller;
  readonly #idle = new IdleWatch(() => void this.evict());
  readonly #inner: object;

  constructor(ctx: DurableObjectState, env: Env, of: { kind: ObjectKind; Class: ObjectClass }) {
    super(ctx, env);
    tick();
    const { kind, Class } = of;
    const id = ctx.id.toString();
    const caller = new Caller(kind, arriving.get(id) ?? newChain("start"), this.#idle);
    this.#kind = kind;
    this.#caller = caller;
    strict.meter.starts[kind]++;
    started.set(id, { kind, name: ctx.id.name });
    delayCommits(ctx.storage, caller);
    imitateAlarms(ctx, caller);
    strict.isFreePlan = env.RIMROCK_PLAN === "free";
    if (strict.isFreePlan) limitStorage(ctx);
    const block = ctx.blockConcurrencyWhile.bind(ctx);
    ctx.blockConcurrencyWhile = (work) =>
      block(async () => {
        caller.isExclusive = true;
        try {
          return await running.run(caller, work);
        } finally {
          caller.isExclusive = false;
        }
      });
    const bindings = strictEnv(env, () => caller);
    this.#inner = running.run(caller, () => new Class(ctx, bindings));
  }

  async call(envelope: Envelope, method: string, args: unknown[]): Promise<Reply> {
    const value = await this.#receive(envelope, method, args);
    return { value, arrivesAtMs: arrivalMs(this.#caller) };
  }

  override async fetch(request: Request): Promise<Response> {
    const envelope: Envelope = JSON.parse(request.headers.get(ENVELOPE_HEADER) ?? "");
    // The wrapped class has the same method.
    const response = (await this.#receive(envelope, "fetch", [request])) as Response;
    await waitUntil(arrivalMs(this.#caller));
    return response;
  }

  override async alarm(...args: unknown[]): Promise<void> {
    // Cloudflare does not say what becomes of such an alarm, so this assumes the worst.
    if (isUsedUp("object_requests") || isUsedUp("awake_seconds")) return;
    spend("object_requests", 1);
    strict.meter.alarms[this.#kind]++;
    this.#caller.isInAlarm = true;
    try {
      await this.#serve(this.#chainOf("alarm"), "alarm", args);
    } finally {
      this.#caller.isInAlarm = false;
    }
  }

  override async webSocketMessage(...args: unknown[]): Promise<void> {
    strict.meter.frames[this.#kind]++;
    spend("object_requests", 1 / MESSAGES_PER_REQUEST);
    await this.#serve(this.#chainOf("frame"), "webSocketMessage", args);
  }

  override async webSocketClose(...args: unknown[]): Promise<void> {
    await this.#serve(this.#chainOf("close"), "webSocketClose", args);
  }

  override async webSocketError(...args: unknown[]): Promise<void> {
    await this.#serve(this.#chainOf("close"), "webSocketError", args);
  }

  async evict(): Promise<void> {
    await this.ctx.storage.sync();
    strict.meter.evictions[this.#kind]++;
    started.delete(this.ctx.id.toString());
    this.ctx.abort(EVICTED);
  }

  #chainOf(event: string): Chain {
    return strict.settings.eventsResetDepth ? newChain(event) : this.#caller.chain;
  }

  async #receive(envelope: Envelope, method: string, args: unknown[]): Promise<unknown> {
    arriving.delete(this.ctx.id.toString());
    await waitUntil(envelope.arrivesAtMs);
    return await this.#serve(envelope.chain, method, args);
  }

  async #serve(chain: Chain, method: string, args: unknown[]): Promise<unknown> {
    const handler: unknown = Reflect.get(this.#inner, method);
    if (typeof handler !== "function")
      throw new TypeError(`The RPC receiver does not implement the method "${method}".`);
    tick();
    this.#caller.enter(chain);
    const end = this.#idle.open();
    try {
      return await running.run(this.#caller, () => handler.apply(this.#inner, args));
    } finally {
      end();
    }
  }
}
