/** Runs the master's host in a Durable Object. Every method with a string name is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { settingsOf } from "../config.ts";
import { clusterOfObject, type Env, stubsOf } from "../env.ts";
import type { MasterRpc } from "../objects.ts";
import type { Served } from "../ports.ts";
import { systemRuntime } from "../runtime.ts";
import { MasterHost, type MasterPorts } from "./master-host.ts";
import { Store } from "./store/store.ts";

/** Gives tests the object's store. RPC cannot reach a symbol. */
export const store = Symbol("store");

export class MasterObject extends DurableObject<Env> implements Served<MasterRpc> {
  readonly [store] = new Store(this.ctx.storage);
  readonly #host: MasterHost;

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const stubs = stubsOf(env, clusterOfObject(ctx));
    const ports: MasterPorts = {
      runtime: systemRuntime,
      store: this[store],
      alarm: ctx.storage,
      abort: (reason) => ctx.abort(reason),
      callRelay: (call) => stubs.relay(call.relayId).fromMaster(call),
    };
    this.#host = new MasterHost(ports, settingsOf(env));
    ctx.blockConcurrencyWhile(() => this.#host.start());
  }

  apply(...args: Parameters<MasterHost["apply"]>) {
    return this.#host.apply(...args);
  }

  applyEverywhere(...args: Parameters<MasterHost["applyEverywhere"]>) {
    return this.#host.applyEverywhere(...args);
  }

  admitMachine(...args: Parameters<MasterHost["admitMachine"]>) {
    return this.#host.admitMachine(...args);
  }

  hasRelay(...args: Parameters<MasterHost["hasRelay"]>) {
    return this.#host.hasRelay(...args);
  }

  relayBatch(...args: Parameters<MasterHost["relayBatch"]>) {
    return this.#host.relayBatch(...args);
  }

  authorize(...args: Parameters<MasterHost["authorize"]>) {
    return this.#host.authorize(...args);
  }

  passwordOf(...args: Parameters<MasterHost["passwordOf"]>) {
    return this.#host.passwordOf(...args);
  }

  passwords(...args: Parameters<MasterHost["passwords"]>) {
    return this.#host.passwords(...args);
  }

  loginFailed(...args: Parameters<MasterHost["loginFailed"]>) {
    return this.#host.loginFailed(...args);
  }

  hungUp(...args: Parameters<MasterHost["hungUp"]>) {
    return this.#host.hungUp(...args);
  }

  agentRefused(...args: Parameters<MasterHost["agentRefused"]>) {
    return this.#host.agentRefused(...args);
  }

  relayOf(...args: Parameters<MasterHost["relayOf"]>) {
    return this.#host.relayOf(...args);
  }

  read(...args: Parameters<MasterHost["read"]>) {
    return this.#host.read(...args);
  }

  ask(...args: Parameters<MasterHost["ask"]>) {
    return this.#host.ask(...args);
  }

  sealedSecrets(...args: Parameters<MasterHost["sealedSecrets"]>) {
    return this.#host.sealedSecrets(...args);
  }

  serves(...args: Parameters<MasterHost["serves"]>) {
    return this.#host.serves(...args);
  }

  setLoggingLevel(...args: Parameters<MasterHost["setLoggingLevel"]>) {
    return this.#host.setLoggingLevel(...args);
  }

  /** RPC could return a stream too, but would not cancel it when the client has gone. */
  override fetch(request: Request): Promise<Response> {
    return this.#host.fetch(request);
  }

  override alarm(): void {
    this.#host.alarm();
  }
}
