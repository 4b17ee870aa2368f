/** Runs the master's host in a Durable Object. Its whole prototype is open to RPC. */

import { DurableObject } from "cloudflare:workers";
import { Keys } from "../auth/keys.ts";
import { configOf } from "../config/config.ts";
import { Keeper } from "../durable/backup/keeper.ts";
import { MasterHost, type MasterPorts } from "../durable/master-host.ts";
import { Store } from "../durable/store/store.ts";
import { historyOf } from "../history/postgres.ts";
import { objectRuntime } from "../runtime/runtime.ts";
import { CallDepth } from "./call-depth.ts";
import { depthOfRequest, stubsWithDepth } from "./depth-stubs.ts";
import {
  clusterOfObject,
  directoryOf,
  type Env,
  hookNetworkOf,
  rememberCluster,
  stubsOf,
} from "./env.ts";
import { expose, KEEPER_METHODS, MASTER_METHODS } from "./methods.ts";

/** Gives tests the object's store. RPC cannot reach a symbol. */
export const store = Symbol("store");

export class MasterObject extends DurableObject<Env> {
  readonly [store] = new Store(this.ctx.storage);
  readonly #keeper: Keeper;
  readonly #depth: CallDepth;

  static {
    expose(MasterObject.prototype, KEEPER_METHODS, (self, call, depth) =>
      self.#depth.serve(depth, () => call(self.#keeper)),
    );
    expose(MasterObject.prototype, MASTER_METHODS, (self, call, depth) =>
      self.#depth.serve(depth, () => self.#keeper.serve(call)),
    );
  }

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const clusterId = clusterOfObject(ctx, env, "MASTER");
    const { master: settings, secrets, hookReach } = configOf(env);
    const runtime = objectRuntime("master", clusterId);
    this.#depth = new CallDepth({ runtime, alarm: ctx.storage });
    const stubs = stubsWithDepth(stubsOf(env, clusterId), this.#depth);
    const ports: MasterPorts = {
      clusterId,
      runtime,
      store: this[store],
      alarm: this.#depth.alarm,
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

  /** RPC could return a stream too, but would not cancel it when the client has gone. */
  override fetch(request: Request): Response | Promise<Response> {
    return this.#depth.serve(depthOfRequest(request), () =>
      this.#keeper.serve((host) => host.fetch(request)),
    );
  }

  override alarm(): void | Promise<void> {
    return this.#depth.serveAlarm(() => this.#keeper.serve((host) => host.alarm()));
  }
}
