/** Runs a relay's host in a Durable Object. Every method with a string name is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { settingsOf } from "../config.ts";
import { clusterOfObject, type Env, stubsOf } from "../env.ts";
import type { RelayRpc } from "../objects.ts";
import type { Served } from "../ports.ts";
import { systemRuntime } from "../runtime.ts";
import { RelayHost, type RelayPorts } from "./relay-host.ts";

export class RelayObject extends DurableObject<Env> implements Served<RelayRpc> {
  readonly #host: RelayHost;

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const stubs = stubsOf(env, clusterOfObject(ctx));
    const ports: RelayPorts = {
      runtime: systemRuntime,
      store: ctx.storage,
      alarm: ctx.storage,
      abort: (reason) => ctx.abort(reason),
      callMaster: (batch) => stubs.master().relayBatch(batch),
    };
    this.#host = new RelayHost(ports, settingsOf(env));
    ctx.blockConcurrencyWhile(() => this.#host.start());
  }

  poll(...args: Parameters<RelayHost["poll"]>) {
    return this.#host.poll(...args);
  }

  report(...args: Parameters<RelayHost["report"]>) {
    return this.#host.report(...args);
  }

  callReply(...args: Parameters<RelayHost["callReply"]>) {
    return this.#host.callReply(...args);
  }

  callInput(...args: Parameters<RelayHost["callInput"]>) {
    return this.#host.callInput(...args);
  }

  fromMaster(...args: Parameters<RelayHost["fromMaster"]>) {
    return this.#host.fromMaster(...args);
  }

  callerHungUp(...args: Parameters<RelayHost["callerHungUp"]>) {
    return this.#host.callerHungUp(...args);
  }

  /** RPC could return a stream too, but would not cancel it when the client has gone. */
  override fetch(request: Request): Promise<Response> {
    return this.#host.fetch(request);
  }

  override alarm(): void {
    this.#host.alarm();
  }
}
