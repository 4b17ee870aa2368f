/**
 * The variables with the addresses of the other services in a task's group, for tasks that cannot
 * use DNS (service-discovery.md#environment-variables). They come from the framework's own state,
 * because an agent's copy of the endpoints may not have a database that has just become ready.
 */

import { dependenciesOf, portsOf } from "../../../protocol/services/run-spec.ts";
import { maySee } from "../../core/rights.ts";
import { parentOf } from "../model/ids.ts";
import { variableName } from "../model/variables.ts";
import { isServing } from "./instance-facts.ts";
import type { Definition, InstanceRow, ServiceRow } from "./rows.ts";
import { addressesOf, definitionOf, hostOf, ownedOf, rowsOf } from "./selectors.ts";
import type { State } from "./state.ts";

/** Every task stores and carries them, so they are kept small. */
const NEWEST_SERVICES = 20;
const LENGTH_MAX = 4_096;

type Variables = Readonly<Record<string, string>>;

/** What the launches on one batch of offers share. No instance becomes ready between them. */
interface Shared {
  /** By role and group. */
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

/** Its dependencies first. Another role may be another tenant. */
function neighborsOf(state: State, shared: Shared, { spec, author }: Definition): ServiceRow[] {
  const group = parentOf(spec.id);
  const isNeighbor = (it: ServiceRow): boolean =>
    it.spec.role === spec.role && parentOf(it.id) === group;
  const newest = kept(shared.newest, `${spec.role} ${group}`, () =>
    rowsOf(state.services, state.index.servicesOfGroup.get(group))
      .filter((it) => it.spec.role === spec.role)
      .slice(-NEWEST_SERVICES)
      .reverse(),
  );
  const named = dependenciesOf(spec).flatMap((id) => state.services.get(id) ?? []);
  return [...new Set([...named.filter(isNeighbor), ...newest])].filter(
    (it) => it.id !== spec.id && maySee(author, ownedOf(it)),
  );
}

function variablesOf(state: State, service: ServiceRow): Variables {
  const instance = lastingInstance(state, service);
  const host = instance && hostOf(state, instance);
  if (instance === undefined || host === undefined) return {};
  const ports = portsOf(definitionOf(state, instance).spec);
  const addresses = addressesOf(instance, ports, host);
  const first = addresses.find((address) => address !== null);
  const prefix = `RIMROCK_SERVICE_${variableName(service.id.slice(service.id.lastIndexOf("/") + 1))}`;
  const variables = { [`${prefix}_HOST`]: first?.ip ?? host.ip };
  if (first) variables[`${prefix}_PORT`] = String(first.port);
  for (const [index, { name }] of ports.entries()) {
    const address = addresses[index];
    if (name && address && address.ip === first?.ip)
      variables[`${prefix}_PORT_${variableName(name)}`] = String(address.port);
  }
  return variables;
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
