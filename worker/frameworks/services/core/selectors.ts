/** Reads of the present state. A function that takes a caller leaves out what it may not see. */

import type { Identity } from "../../../api/identity.ts";
import { shortId } from "../../../protocol/ids.ts";
import type { Address, InstanceHost } from "../../../protocol/services/endpoints.ts";
import { isPod, type Port, tasksOf } from "../../../protocol/services/run-spec.ts";
import { isOnPrivateNetwork } from "../../../protocol/tasks/networks.ts";
import { reachableHostOf } from "../../../sdk/placement/site.ts";
import { defined } from "../../../std/assert.ts";
import type { Row, Table } from "../../../std/table.ts";
import { mayChange, maySee, type Owned, seesAll } from "../../core/rights.ts";
import { bindPorts } from "../../task/ports.ts";
import { isConfidential, withHiddenValues } from "../model/confidential.ts";
import { ROOT } from "../model/ids.ts";
import type { Tree } from "../model/tree.ts";
import type { RecordRow, StrayRow } from "./rows/volumes.ts";
import type * as rows from "./rows.ts";
import type { State } from "./state.ts";

/** The root before the first change. */
export const EMPTY_ROOT: rows.VersionedGroup = {
  id: ROOT,
  dependencies: [],
  enforceRole: false,
  version: "1970-01-01T00:00:00.000Z",
};

/** The whole tree, whoever asks. */
export function treeOf(state: State): Tree {
  const { servicesOfGroup, groupsOfGroup, servicesOfPort } = state.index;
  return {
    spec: (id) => state.services.get(id)?.spec,
    group: (id) => {
      const group = groupOf(state, id);
      return group && { id, dependencies: group.dependencies, enforceRole: group.enforceRole };
    },
    children: (id) => [...servicesOfGroup.get(id), ...groupsOfGroup.get(id)],
    hasServicePort: (port) => servicesOfPort.has(port),
  };
}

export function ownedOf({ spec, owner }: Pick<rows.Definition, "spec" | "owner">): Owned {
  return { role: spec.role, owner, user: spec.user ?? tasksOf(spec)[0]?.user };
}

/** For deployments and notices. */
export function seesScopes(
  caller: Identity,
  about: { readonly scopes: readonly Owned[] },
): boolean {
  return seesAll(caller) || about.scopes.every((owned) => maySee(caller, owned));
}

export function findService(
  state: State,
  caller: Identity,
  id: string,
): rows.ServiceRow | undefined {
  const service = state.services.get(id);
  return service && maySee(caller, ownedOf(service)) ? service : undefined;
}

/**
 * A version as the caller may read it, for responses only. `service` is the newest, whose options
 * and owner also protect the versions before it.
 */
export function shownDefinition<Shown extends rows.Definition>(
  caller: Identity,
  definition: Shown,
  service: rows.Definition = definition,
): Shown {
  const { spec } = definition;
  if (isPod(spec) || !(isConfidential(spec) || isConfidential(service.spec))) return definition;
  if (mayChange(caller, ownedOf(service))) return definition;
  return { ...definition, spec: withHiddenValues(spec) };
}

/** All services below a group, at any depth. */
export function listServices(
  state: State,
  caller: Identity,
  groupId: string = ROOT,
): readonly rows.ServiceRow[] {
  const all = groupId === ROOT ? state.services.rows() : servicesBelow(state, groupId);
  return seesAll(caller) ? all : all.filter((service) => maySee(caller, ownedOf(service)));
}

export function servicesBelow(state: State, groupId: string): readonly rows.ServiceRow[] {
  const { servicesOfGroup, groupsOfGroup } = state.index;
  const deeper = [...groupsOfGroup.get(groupId)].flatMap((id) => servicesBelow(state, id));
  return [...rowsOf(state.services, servicesOfGroup.get(groupId)), ...deeper];
}

export function groupOf(state: State, id: string): rows.VersionedGroup | undefined {
  return state.groups.get(id) ?? (id === ROOT ? EMPTY_ROOT : undefined);
}

/** Oldest first, whatever their goal. */
export function instancesOfService(state: State, serviceId: string): readonly rows.InstanceRow[] {
  return rowsOf(state.instances, state.index.instancesOfService.get(serviceId));
}

/** A version that a target or an instance names. Such a version is never dropped. */
export function definitionAt(state: State, id: string, version: rows.Version): rows.Definition {
  const newest = state.services.get(id);
  if (newest?.version === version) return newest;
  return state.recent.of(`${id} ${version}`, (key) => {
    const stored = state.cold.definitions.get(key);
    return defined(stored === "DELETED" ? undefined : stored, `version ${key} is kept`);
  });
}

/** The instance's own ports, checks and sizes; of the newest version if that restarted nothing. */
export function definitionOf(state: State, instance: rows.InstanceRow): rows.Definition {
  const newest = state.services.get(instance.serviceId);
  if (newest?.revision === instance.revision) return newest;
  return definitionAt(state, instance.serviceId, instance.version);
}

export function isOutdated(state: State, instance: rows.InstanceRow): boolean {
  return state.services.get(instance.serviceId)?.revision !== instance.revision;
}

/** Has the region, the zone and the attributes. */
export function agentOf(state: State, { site }: rows.InstanceRow): rows.AgentRow | undefined {
  return site && state.agents.get(site.agentId);
}

/** Where programs connect to the instance. Undefined until it has been placed. */
export function publishedHostOf(state: State, instance: rows.InstanceRow): string | undefined {
  const agent = agentOf(state, instance);
  return agent ? reachableHostOf(agent) : instance.site?.hostname;
}

/** For a suggested command. After an import, an old and a new agent can share their short ID. */
export function agentOperand(state: State, agentId: string): string {
  const ending = `-${shortId(agentId)}`;
  const isShared = state.agents
    .rows()
    .some((it) => it.agentId !== agentId && it.agentId.endsWith(ending));
  return isShared ? agentId : shortId(agentId);
}

/** Where an instance is reached, once it has an agent. */
export function hostOf(state: State, instance: rows.InstanceRow): InstanceHost | undefined {
  const agent = agentOf(state, instance);
  if (agent?.ip === undefined) return undefined;
  const { id, member } = instance;
  const { spec } = definitionOf(state, instance);
  // Other machines cannot reach an address on a bridge. A set's members need each other's.
  const isLocal = isOnPrivateNetwork(spec) && member === undefined;
  const own =
    spec.networks[0]?.mode === "container" && !isLocal ? containerIpOf(state, instance) : undefined;
  return { id, member, hostname: agent.hostname, agentIp: agent.ip, ip: own ?? agent.ip };
}

/** An executor in Docker reports its own address. It must not be one on a router's machine. */
const ROUTABLE =
  /^(?!127\.|169\.254\.)[1-9]\d{0,2}(?:\.(?:0|[1-9]\d{0,2})){3}$|^(?:[23][\da-f]|f[cd])[\da-f]{2}:[\da-f:]+$/i;

/** The instance's own address, in bridge mode or on a named network. */
export function containerIpOf(state: State, instance: rows.InstanceRow): string | undefined {
  const addresses = instance.launch?.tasks[0]?.ipAddresses.filter((ip) => ROUTABLE.test(ip)) ?? [];
  if (addresses.length === 0) return undefined;
  if (definitionOf(state, instance).spec.networks[0]?.mode === "host") return undefined;
  return addresses.find((address) => !address.includes(":")) ?? addresses[0];
}

/** `ports`: those of the instance's own version. */
export function addressesOf(
  { site }: rows.InstanceRow,
  ports: readonly Port[],
  host: InstanceHost,
): (Address | null)[] {
  return bindPorts(ports, site?.hostPorts ?? []).map(({ hostPort, listening }, index) => {
    const isDirect = ports[index]?.hostPort === undefined;
    const [ip, port] = isDirect ? [host.ip, listening] : [host.agentIp, hostPort];
    return port ? { ip, port } : null;
  });
}

export function listDeployments(state: State, caller: Identity): readonly rows.DeploymentRow[] {
  return state.deployments.rows().filter((deployment) => seesScopes(caller, deployment));
}

/** The deployment that locks a service. */
export function lockOf(state: State, serviceId: string): rows.DeploymentRow | undefined {
  return rowsOf(state.deployments, state.index.deploymentsOfService.get(serviceId))[0];
}

export function affectedIds({ steps }: Pick<rows.Deployment, "steps">): readonly string[] {
  return [...new Set(steps.flat().map(({ id }) => id))];
}

/** The services of the current step that are not done. Each has a `rollout`. */
export function pendingTargets(state: State, deploymentId: string): readonly rows.TargetRow[] {
  return rowsOf(state.targets, state.index.rolloutsOfDeployment.get(deploymentId));
}

/** The record that names the volumes with this key as a current copy. */
export function recordOf(state: State, key: string): RecordRow | undefined {
  return rowsOf(state.volumeRecords, state.index.slotsOfKey.get(key))[0];
}

export function straysOf(state: State, serviceId: string): readonly StrayRow[] {
  return rowsOf(state.strays, state.index.straysOfService.get(serviceId));
}

/** In the order of their creation, which an index does not keep across a reload. */
export function rowsOf<R extends Row>(table: Table<R>, keys: Iterable<string>): R[] {
  const found = Array.from(keys, (key) => defined(table.get(key), "an index names a row"));
  return found.sort((a, b) => a.seq - b.seq);
}

/** A service has a target as long as it has an instance. */
export function targetOf(state: State, serviceId: string): rows.TargetRow {
  return defined(state.targets.get(serviceId), `${serviceId} has a target`);
}

/** Until a reconciliation is over, an instance that looks healthy may be dead. */
export function isInformed({ session }: State): boolean {
  return session.ledger.isReconciled;
}
