/**
 * The form in which tables keep their most numerous rows. A lean row has the same JSON value, but
 * shares equal parts with other rows. Fields are listed because a spread reserves room for more.
 */

import { isTerminal } from "../../protocol/task-state.ts";
import type { Resources } from "../../resources/resource.ts";
import type { CredentialRow } from "./access-rows.ts";
import { packStatuses } from "./kept-statuses.ts";
import type { AgentRow, ExecutorRow, Rows, TableName, TaskRow } from "./rows.ts";
import type { SharedValues } from "./shared-values.ts";
import type { MasterState } from "./state.ts";

type Lean<R> = (row: R, state: MasterState, before: R | undefined) => R;

export const leanRows: { readonly [T in TableName]?: Lean<Rows[T]> } = {
  agent: leanAgent,
  credential: leanKey,
  executor: leanExecutor,
  task: leanTask,
};

/** Shared names stay in a cache after their tasks. */
const SHARED_NAME_LENGTH_MAX = 200;

function leanAgent(row: AgentRow, { shared, index }: MasterState, before?: AgentRow): AgentRow {
  // Keys are loaded first.
  const machine = index.keysOfAgent(row.id)[0]?.machine;
  const lean: AgentRow = {
    seq: row.seq,
    id: reuse(row.id, machine?.agentId),
    info: shared.text(row.info),
    attributes: row.attributes === undefined ? undefined : shared.text(row.attributes),
    hostname: reuse(row.hostname, machine?.name),
    ip: row.ip,
    port: row.port,
    version: shared.text(row.version),
    rimrockVersion: row.rimrockVersion && shared.text(row.rimrockVersion),
    capabilities: shared.json(row.capabilities),
    resolvesSecrets: row.resolvesSecrets,
    mountsSharedVolumes: row.mountsSharedVolumes,
    runsSeveralChecks: row.runsSeveralChecks,
    platform: row.platform,
    runsLauncher: row.runsLauncher,
    sendsSignals: row.sendsSignals,
    runsProjects: row.runsProjects,
    features: row.features && shared.json(row.features),
    enforcesStrictIsolation: row.enforcesStrictIsolation,
    lacks: row.lacks && shared.json(row.lacks),
    hasOciRuntime: row.hasOciRuntime,
    allowedCapabilities: row.allowedCapabilities && shared.text(row.allowedCapabilities),
    networks: row.networks && shared.json(row.networks),
    total: sharedResources(row.total, before?.total, shared),
    relayId: shared.text(row.relayId),
    sessionId: row.sessionId,
    registeredMs: row.registeredMs,
    reregisteredMs: row.reregisteredMs,
    returnedMs: row.returnedMs,
    revokedMs: row.revokedMs,
    wasObstructed: row.wasObstructed,
    connection: shared.json(row.connection),
    service: shared.json(row.service),
  };
  return row.fleet ? { ...lean, fleet: shared.json(row.fleet) } : lean;
}

function leanKey(row: CredentialRow, { shared, tables }: MasterState): CredentialRow {
  const { machine } = row;
  if (machine === undefined) return row;
  return withRestOf(row, {
    seq: row.seq,
    id: row.id,
    kind: shared.text(row.kind),
    principal: shared.text(row.principal),
    createdMs: row.createdMs,
    createdBy: row.createdBy && shared.text(row.createdBy),
    createdWith: row.createdWith && shared.text(row.createdWith),
    machine: withRestOf(machine, {
      name: reuse(machine.name, tables.agent.get(machine.agentId ?? "")?.hostname),
      joinedWith: shared.text(machine.joinedWith),
      agentId: machine.agentId,
      challengeMs: machine.challengeMs,
    }),
  });
}

function leanExecutor(
  row: ExecutorRow,
  { shared, tables }: MasterState,
  before?: ExecutorRow,
): ExecutorRow {
  return withRestOf(row, {
    seq: row.seq,
    frameworkId: shared.text(row.frameworkId),
    id: row.id,
    agentId: reuse(row.agentId, tables.agent.get(row.agentId)?.id),
    info: row.info,
    role: shared.text(row.role),
    resources: sharedResources(row.resources, before?.resources, shared),
  });
}

function leanTask(row: TaskRow, { shared, tables }: MasterState, before?: TaskRow): TaskRow {
  // An ended task is about to leave.
  if (before !== undefined && isTerminal(row.state)) return row;
  const { id, name, statuses } = row;
  const agentId = reuse(row.agentId, tables.agent.get(row.agentId)?.id);
  const isStarting = row.statusState === "TASK_STARTING";
  // All instances of a service have the same terms.
  const isShared = before === undefined && row.terms?.endless;
  return withRestOf(isShared ? { ...row, terms: shared.json(row.terms) } : row, {
    seq: row.seq,
    frameworkId: reuse(row.frameworkId, tables.framework.get(row.frameworkId)?.id),
    id,
    agentId,
    run: row.run,
    launchedMs: row.launchedMs,
    executorId: row.executorId && reuse(row.executorId, id),
    name: name === id || name.length > SHARED_NAME_LENGTH_MAX ? reuse(name, id) : shared.text(name),
    role: shared.text(row.role),
    resources: sharedResources(row.resources, before?.resources, shared),
    state: shared.text(row.state),
    statusState: shared.text(row.statusState),
    statusUuid: row.statusUuid,
    statuses: isStarting
      ? statuses
      : packStatuses({ id, agentId, statuses }, (pattern) => shared.text(pattern)),
  });
}

/** The allocator recognises unchanged resources by identity. */
function sharedResources(
  resources: Resources,
  before: Resources | undefined,
  shared: SharedValues,
): Resources {
  return resources === before ? resources : shared.resources(resources);
}

/** The copy that is in memory anyway, if it is equal. */
function reuse<T extends string>(text: T, known: string | undefined): T {
  const isEqual = (other: string | undefined): other is T => other === text;
  return isEqual(known) ? known : text;
}

/** Adds the rare fields, which then take room only in the rows that have them. */
function withRestOf<T extends object>(whole: T, lean: NoInfer<T>): T {
  for (const name in whole)
    if (whole[name] !== undefined && !(name in lean)) lean[name] = whole[name];
  return lean;
}
