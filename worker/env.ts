/** The Worker's bindings, and the stubs of the Durable Objects behind them. */

import type { Variables } from "./config.ts";
import type { Stubs } from "./objects.ts";
import { directoryPort } from "./objects.ts";
import type { DirectoryPort } from "./ports.ts";
import { DEFAULT_CLUSTER } from "./protocol/deployment.ts";
import { Recent } from "./std/recent.ts";

export interface Env extends Variables {
  readonly MASTER: DurableObjectNamespace;
  readonly RELAY: DurableObjectNamespace;
  readonly DIRECTORY: DurableObjectNamespace;
  /** The folder that wrangler.toml names; `rimrock start` serves its own agent there. */
  readonly ASSETS?: Fetcher;
}

/** Relay names come from requests, so a client could fill an unbounded cache. */
const CACHED_IDS = 1_000;

export function stubsOf(env: Env, clusterId: string): Stubs {
  const master = stubMaker<ReturnType<Stubs["master"]>>(env, env.MASTER);
  const relay = stubMaker<ReturnType<Stubs["relay"]>>(env, env.RELAY);
  return {
    master: () => master(clusterId),
    relay: (relayId) => relay(`${clusterId}/${relayId}`),
  };
}

export function directoryOf(env: Env): DirectoryPort {
  const stub = stubMaker<DirectoryPort>(env, env.DIRECTORY);
  return directoryPort(() => stub("directory"));
}

/** Every stub comes from here: a jurisdiction gives other ids for the same names. */
function stubMaker<Stub>(env: Env, binding: DurableObjectNamespace): (name: string) => Stub {
  // The configuration has checked both. The platform's types lack some valid values.
  const jurisdiction = env.RIMROCK_JURISDICTION as DurableObjectJurisdiction | undefined;
  const locationHint = env.RIMROCK_LOCATION as DurableObjectLocationHint | undefined;
  const namespace = jurisdiction ? binding.jurisdiction(jurisdiction) : binding;
  const options = locationHint ? { locationHint } : undefined;
  // Deriving an id from a name costs more than a call.
  const ids = new Recent<string, DurableObjectId>(CACHED_IDS);
  const idOf = (name: string): DurableObjectId => namespace.idFromName(name);
  // The platform's stub type cannot express recursive messages such as ContainerID.
  return (name) => namespace.get(ids.of(name, idOf), options) as Stub;
}

/**
 * The id of the cluster that an object belongs to. An object that its alarm wakes does not know its
 * name, so it stores the id. Those of the default cluster store none, as in earlier releases.
 */
export function clusterOfObject({ id, storage }: DurableObjectState): string {
  const stored = storage.kv.get<string>("cluster");
  const cluster = stored ?? id.name?.split("/")[0] ?? DEFAULT_CLUSTER;
  if (stored === undefined && cluster !== DEFAULT_CLUSTER) storage.kv.put("cluster", cluster);
  return cluster;
}
