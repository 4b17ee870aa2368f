/**
 * The variables with the addresses of the other services in a task's group, for tasks that cannot
 * use DNS (guides/networking.md#environment-variables). They come from the framework's own state,
 * because an agent's copy of the endpoints may not have a database that has just become ready.
 */

import { isTenant } from "../../../../api/identity.ts";
import { addressVariablesOf } from "../../../../protocol/services/endpoints.ts";
import { dependenciesOf, portsOf } from "../../../../protocol/services/run-spec.ts";
import { isOnPrivateNetwork } from "../../../../protocol/tasks/networks.ts";
import { parentOf } from "../../model/ids.ts";
import { isServing } from "../rows/instance-facts.ts";
import type { Definition, InstanceRow, ServiceRow } from "../rows.ts";
import { addressesOf, definitionOf, hostOf, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";

/** Every task stores and carries them, so they are kept small. */
const NEWEST_SERVICES = 20;
const LENGTH_MAX = 4_096;

type Variables = Readonly<Record<string, string>>;

/** What the launches on one batch of offers share. No instance becomes ready between them. */
interface Shared {
  /** By group, tenant and owner. */
  readonly newest: Map<string, readonly ServiceRow[]>;
  readonly ofService: Map<string, Variables>;
  readonly forDefinition: Map<Definition, Variables>;
}

const batches = new WeakMap<object, Shared>();

/** `batch` identifies the batch of offers. */
export function addressVariables(state: State, batch: object, definition: Definition): Variables {
  const shared = kept(batches, batch, () => ({
    newest: new Map(),
    ofService: new Map(),
    forDefinition: new Map(),
  }));
  return kept(shared.forDefinition, definition, () => {
    const all: Record<string, string> = {};
    let length = 0;
    for (const service of neighborsOf(state, shared, definition)) {
      const own = Object.entries(
        kept(shared.ofService, service.id, () => variablesOf(state, service)),
      );
      const added = own.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
      // `a-b` and `a.b` have the same variables, which must not be mixed.
      if (length + added > LENGTH_MAX || own.some(([name]) => name in all)) continue;
      length += added;
      for (const [name, value] of own) all[name] = value;
    }
    return all;
  });
}

/** Its dependencies first. */
function neighborsOf(state: State, shared: Shared, definition: Definition): ServiceRow[] {
  const { spec, owner } = definition;
  const [group, tenant] = [parentOf(spec.id), tenantOf(definition)];
  // After a transfer, the new owner has deployed only some of its services.
  const isNeighbor = (it: ServiceRow): boolean =>
    (tenantOf(it) === tenant || (owner !== undefined && it.owner === owner)) &&
    parentOf(it.id) === group;
  const newest = kept(shared.newest, `${group} ${tenant} ${owner}`, () =>
    rowsOf(state.services, state.index.servicesOfGroup.get(group))
      .filter(isNeighbor)
      .slice(-NEWEST_SERVICES)
      .reverse(),
  );
  const named = dependenciesOf(spec).flatMap((id) => state.services.get(id) ?? []);
  return [...new Set([...named.filter(isNeighbor), ...newest])].filter((it) => it.id !== spec.id);
}

/** The operators count as one. Roles would not do: a set's default differs from that of others. */
function tenantOf({ author, owner = "" }: Definition): string {
  return isTenant(author) ? `tenant ${owner}` : "operators";
}

function variablesOf(state: State, service: ServiceRow): Variables {
  const instance = lastingInstance(state, service);
  const host = instance && hostOf(state, instance);
  if (instance === undefined || host === undefined) return {};
  const { spec } = definitionOf(state, instance);
  // Its name leads to its stable address.
  if (isOnPrivateNetwork(spec)) return {};
  const ports = portsOf(spec);
  const addresses = addressesOf(instance, ports, host);
  return addressVariablesOf({ id: service.id, ports }, { ip: host.ip, addresses });
}

/** A ready instance, preferably of the newest version; then a set's first member, or the oldest. */
function lastingInstance(state: State, service: ServiceRow): InstanceRow | undefined {
  const isOutdated = (it: InstanceRow): number => Number(it.revision !== service.revision);
  const order = (a: InstanceRow, b: InstanceRow): number =>
    isOutdated(a) - isOutdated(b) || (a.member ?? 0) - (b.member ?? 0) || a.seq - b.seq;
  let best: InstanceRow | undefined;
  for (const id of state.index.instancesOfService.get(service.id)) {
    const instance = state.instances.get(id);
    if (instance && (!best || order(instance, best) < 0) && isServing(instance)) best = instance;
  }
  return best;
}

interface Cache<K, V> {
  get(key: K): V | undefined;
  set(key: K, value: V): unknown;
}

function kept<K, V>(cache: Cache<K, V>, key: K, make: () => NoInfer<V>): V {
  const value = cache.get(key) ?? make();
  cache.set(key, value);
  return value;
}
