/** The Worker's bindings, and the stubs of the Durable Objects behind them. */
import type { Variables } from "./config.ts";
import type { Stubs } from "./objects.ts";

export interface Env extends Variables {
  readonly MASTER: DurableObjectNamespace;
  readonly RELAY: DurableObjectNamespace;
  /** The folder that wrangler.toml names; `rimrock start` serves its own agent there. */
  readonly ASSETS?: Fetcher;
}

/** A deployment has one cluster. */
const CLUSTER_NAME = "default";

/** Relay names come from requests, so a client could fill an unbounded cache. */
const CACHED_IDS = 1_000;

export function stubsOf(env: Env): Stubs {
  // Deriving an id from a name costs more than a call.
  const ids = new Map<string, DurableObjectId>();
  const stub = <Stub>(namespace: DurableObjectNamespace, name: string): Stub => {
    const id = ids.get(name) ?? namespace.idFromName(name);
    if (ids.size < CACHED_IDS) ids.set(name, id);
    // The platform's stub type cannot express recursive messages such as ContainerID.
    return namespace.get(id) as Stub;
  };
  return {
    master: () => stub(env.MASTER, CLUSTER_NAME),
    relay: (relayId) => stub(env.RELAY, `${CLUSTER_NAME}/${relayId}`),
  };
}
