/** Runs the master's host in a Durable Object. Every method with a string name is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { Keys } from "../auth/keys.ts";
import { configOf } from "../config/config.ts";
import { Keeper } from "../durable/backup/keeper.ts";
import { MasterHost, type MasterPorts } from "../durable/master-host.ts";
import { Store } from "../durable/store/store.ts";
import { historyOf } from "../history/postgres.ts";
import type { KeeperPort } from "../ports/backup.ts";
import type { MasterRpc } from "../ports/rpc.ts";
import type { Served } from "../runtime/runtime.ts";
import { objectRuntime } from "../runtime/runtime.ts";
import {
  clusterOfObject,
  directoryOf,
  type Env,
  hookNetworkOf,
  rememberCluster,
  stubsOf,
} from "./env.ts";

/** Gives tests the object's store. RPC cannot reach a symbol. */
export const store = Symbol("store");

export class MasterObject extends DurableObject<Env> implements Served<MasterRpc & KeeperPort> {
  readonly [store] = new Store(this.ctx.storage);
  readonly #keeper: Keeper;

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const clusterId = clusterOfObject(ctx, env, "MASTER");
    const { master: settings, secrets, hookReach } = configOf(env);
    const stubs = stubsOf(env, clusterId);
    const ports: MasterPorts = {
      clusterId,
      runtime: objectRuntime("master", clusterId),
      store: this[store],
      alarm: ctx.storage,
      hooks: { keys: new Keys(secrets), network: hookNetworkOf(env, hookReach) },
      history: historyOf(env),
      abort: (reason) => ctx.abort(reason),
      pause: (durationMs) => scheduler.wait(durationMs),
      callRelay: (call) => stubs.relay(call.relayId).fromMaster(call),
      callBuiltIn: (name, delivered) => stubs.framework(name).exchange(delivered),
    };
    this.#keeper = new Keeper(new MasterHost(ports, settings), {
      ...ports,
      settings,
      store: this[store],
      directory: directoryOf(env),
      recovery: ctx.storage,
      exclusively: (work) => ctx.blockConcurrencyWhile(work),
      deleteAll: () => ctx.storage.deleteAll(),
      onListed: () => rememberCluster(ctx, clusterId),
    });
  }

  stage(...args: Parameters<Keeper["stage"]>) {
    return this.#keeper.stage(...args);
  }

  renew(...args: Parameters<Keeper["renew"]>) {
    return this.#keeper.renew(...args);
  }

  census(...args: Parameters<Keeper["census"]>) {
    return this.#keeper.census(...args);
  }

  wipe(...args: Parameters<Keeper["wipe"]>) {
    return this.#keeper.wipe(...args);
  }

  apply(...args: Parameters<MasterHost["apply"]>) {
    return this.#keeper.serve((host) => host.apply(...args));
  }

  applyCalls(...args: Parameters<MasterHost["applyCalls"]>) {
    return this.#keeper.serve((host) => host.applyCalls(...args));
  }

  applyEverywhere(...args: Parameters<MasterHost["applyEverywhere"]>) {
    return this.#keeper.serve((host) => host.applyEverywhere(...args));
  }

  admitMachine(...args: Parameters<MasterHost["admitMachine"]>) {
    return this.#keeper.serve((host) => host.admitMachine(...args));
  }

  hasRelay(...args: Parameters<MasterHost["hasRelay"]>) {
    return this.#keeper.serve((host) => host.hasRelay(...args));
  }

  relayBatch(...args: Parameters<MasterHost["relayBatch"]>) {
    return this.#keeper.serve((host) => host.relayBatch(...args));
  }

  authorize(...args: Parameters<MasterHost["authorize"]>) {
    return this.#keeper.serve((host) => host.authorize(...args));
  }

  admit(...args: Parameters<MasterHost["admit"]>) {
    return this.#keeper.serve((host) => host.admit(...args));
  }

  collect(...args: Parameters<MasterHost["collect"]>) {
    return this.#keeper.serve((host) => host.collect(...args));
  }

  passwordOf(...args: Parameters<MasterHost["passwordOf"]>) {
    return this.#keeper.serve((host) => host.passwordOf(...args));
  }

  passwords(...args: Parameters<MasterHost["passwords"]>) {
    return this.#keeper.serve((host) => host.passwords(...args));
  }

  loginFailed(...args: Parameters<MasterHost["loginFailed"]>) {
    return this.#keeper.serve((host) => host.loginFailed(...args));
  }

  hungUp(...args: Parameters<MasterHost["hungUp"]>) {
    return this.#keeper.serve((host) => host.hungUp(...args));
  }

  agentRefused(...args: Parameters<MasterHost["agentRefused"]>) {
    return this.#keeper.serve((host) => host.agentRefused(...args));
  }

  relayOf(...args: Parameters<MasterHost["relayOf"]>) {
    return this.#keeper.serve((host) => host.relayOf(...args));
  }

  read(...args: Parameters<MasterHost["read"]>) {
    return this.#keeper.serve((host) => host.read(...args));
  }

  ask(...args: Parameters<MasterHost["ask"]>) {
    return this.#keeper.serve((host) => host.ask(...args));
  }

  query(...args: Parameters<MasterHost["query"]>) {
    return this.#keeper.serve((host) => host.query(...args));
  }

  mayUpload(...args: Parameters<MasterHost["mayUpload"]>) {
    return this.#keeper.serve((host) => host.mayUpload(...args));
  }

  sealedSecrets(...args: Parameters<MasterHost["sealedSecrets"]>) {
    return this.#keeper.serve((host) => host.sealedSecrets(...args));
  }

  serves(...args: Parameters<MasterHost["serves"]>) {
    return this.#keeper.serve((host) => host.serves(...args));
  }

  setLoggingLevel(...args: Parameters<MasterHost["setLoggingLevel"]>) {
    return this.#keeper.serve((host) => host.setLoggingLevel(...args));
  }

  /** RPC could return a stream too, but would not cancel it when the client has gone. */
  override fetch(request: Request): Response | Promise<Response> {
    return this.#keeper.serve((host) => host.fetch(request));
  }

  override alarm(): void | Promise<void> {
    return this.#keeper.serve((host) => host.alarm());
  }
}
