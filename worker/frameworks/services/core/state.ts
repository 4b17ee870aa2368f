/** The tables of the services framework, and what is derived from them. */

import { builtInPrincipal } from "../../../protocol/access/built-in-principal.ts";
import type { VolumeBackup } from "../../../protocol/services/backups.ts";
import { dnsLabelOf } from "../../../protocol/services/endpoints.ts";
import { sharedVolumesOf } from "../../../protocol/services/run-spec.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import type { TaskLedger } from "../../../sdk/scheduler/task-ledger.ts";
import { memorySize } from "../../../std/memory-size.ts";
import { Recent } from "../../../std/recent.ts";
import { TimerQueue } from "../../../std/timer-queue.ts";
import type { Author, Stored } from "../../core/contract.ts";
import { Session } from "../../core/session.ts";
import { SetIndex } from "../../core/set-index.ts";
import { dueTimes, type Follower, Tables } from "../../core/tables.ts";
import { hostBucketsOf } from "../model/hosts.ts";
import { parentOf, ROOT } from "../model/ids.ts";
import { servicePortsOf } from "../model/service-ports.ts";
import type { Command, Reply } from "./commands.ts";
import type { Notice } from "./notices.ts";
import {
  type BackupTaskRow,
  holdsRepository,
  repositoryKey,
  type SeriesRow,
  seriesName,
} from "./rows/backups.ts";
import { keepOf } from "./rows/bounds.ts";
import { InstanceLists } from "./rows/instance-lists.ts";
import { OfferLine } from "./rows/offer-line.ts";
import type { OfferRecord } from "./rows/offer-record.ts";
import type { RouterFaultsRow, TrafficRow } from "./rows/traffic.ts";
import {
  type RecordRow,
  type RecoveryRow,
  type SharedVolumeRow,
  type StrayRow,
  type SyncRow,
  sharedKeyOf,
} from "./rows/volumes.ts";
import type * as rows from "./rows.ts";
import { ServiceUsage } from "./usage.ts";

export const FRAMEWORK_NAME = "marathon";
export const CONTACT_KEY = "master";
export const RECOVERY_KEY = "volumes";
/** A cached definition counts once for each this many bytes, so the cache stays near 10 MB. */
const RECENT_BYTES = 300_000;

export interface ServicesKinds {
  readonly state: State;
  readonly command: Command;
  readonly reply: Reply;
  readonly notice: Notice;
}

export interface State
  extends Readonly<
    ReturnType<typeof openTables> & ReturnType<typeof openVolumes> & ReturnType<typeof openBackups>
  > {
  readonly tables: Tables;
  readonly index: Index;
  readonly cold: Readonly<ReturnType<typeof openCold>>;
  /** Old definitions that were read lately, by their cold key. */
  readonly recent: Recent<string, rows.Definition>;
  readonly session: Session;
  /** For invariant 16: the changes of a volume's copy that its state did not allow. */
  readonly oddTransitions: Set<string>;
}

type Index = Readonly<ReturnType<typeof emptyIndex>>;

export function loadState(stored: Stored): State {
  const tables = new Tables(stored);
  const index = emptyIndex();
  const session = new Session(tables, builtInPrincipal(FRAMEWORK_NAME));
  return {
    ...openTables(tables, index, session.ledger),
    ...openVolumes(tables, index, session.ledger),
    ...openBackups(tables, index, session.ledger),
    tables,
    index,
    cold: openCold(stored),
    recent: new Recent(16, ({ spec }) => Math.ceil(memorySize(spec) / RECENT_BYTES)),
    session,
    oddTransitions: new Set(),
  };
}

function emptyIndex() {
  return {
    servicesOfGroup: new SetIndex(),
    groupsOfGroup: new SetIndex(),
    servicesOfName: new SetIndex(),
    servicesOfHost: new SetIndex<number>(),
    servicesOfPort: new SetIndex<number>(),
    servicesOfRole: new SetIndex(),
    budgeted: new Set<string>(),
    keeping: new Set<string>(),
    everyAgent: new Set<string>(),
    wantingOfRole: new SetIndex(),
    poolsOfSource: new SetIndex(),
    waitersOfService: new SetIndex(),
    rolloutsOfDeployment: new SetIndex(),
    deploymentsOfService: new SetIndex(),
    instancesOfService: new SetIndex(),
    instanceLists: new InstanceLists(),
    instancesOfAgent: new SetIndex(),
    instancesOfStop: new SetIndex<rows.Stop["state"]>(),
    releasesOfAgent: new SetIndex(),
    releasesOfRole: new SetIndex(),
    straysOfService: new SetIndex(),
    sharedOfGroup: new SetIndex(),
    /** Of shared volumes, by group and name. */
    copiesOfName: new SetIndex(),
    /** By `sharedKeyOf`. */
    servicesOfShared: new SetIndex(),
    targetsOfGroup: new SetIndex(),
    slotsOfKey: new SetIndex(),
    slotsOfDivergedKey: new SetIndex(),
    strayTasksOfAgent: new SetIndex(),
    syncTimers: new TimerQueue<string>(),
    /** Shared and detached volumes that no offer has shown yet. */
    unseenVolumesOfRole: new SetIndex(),
    backupsOfService: new SetIndex(),
    backupTasksOfService: new SetIndex(),
    pendingBackupsOfRole: new SetIndex(),
    usersOfRepository: new SetIndex(),
    lostOfHost: new SetIndex(),
    uninformed: new Set<string>(),
    timers: new TimerQueue<string>(),
    deadlines: new TimerQueue<string>(),
    maintenanceTimers: new TimerQueue<string>(),
    peerTimers: new TimerQueue<string>(),
    faultTimers: new TimerQueue<string>(),
    closuresOfAgent: new SetIndex(),
    line: new OfferLine(),
    usage: new ServiceUsage(),
  };
}

function serviceFollowers(index: Index): Follower<rows.ServiceRow>[] {
  return [
    index.servicesOfGroup.follower(({ id }) => [parentOf(id)]),
    index.servicesOfShared.follower(({ id, spec }) =>
      sharedVolumesOf(spec).map(({ name }) =>
        sharedKeyOf({ groupId: parentOf(id), role: spec.role, name }),
      ),
    ),
    index.servicesOfName.follower(({ id }) => [dnsLabelOf(id)]),
    index.servicesOfHost.follower(({ spec }) => hostBucketsOf(spec)),
    index.servicesOfPort.follower(({ spec }) => servicePortsOf(spec)),
    index.servicesOfRole.follower(({ spec }) => [spec.role]),
    (id, _, after) =>
      after && keepOf(after.spec, 0) !== undefined
        ? index.budgeted.add(id)
        : index.budgeted.delete(id),
    (id, _, after) =>
      after?.spec.rimrock.everyAgent ? index.everyAgent.add(id) : index.everyAgent.delete(id),
    index.usage.followService,
  ];
}

const idOf = ({ id }: { readonly id: string }): string => id;

function openTables(tables: Tables, index: Index, ledger: TaskLedger) {
  return {
    services: tables.open<rows.ServiceRow>("service", idOf, serviceFollowers(index)),
    groups: tables.open<rows.GroupRow>("group", idOf, [
      index.groupsOfGroup.follower(({ id }) => (id === ROOT ? [] : [parentOf(id)])),
      index.usage.followGroup,
    ]),
    versionUsage: tables.open<rows.VersionUsageRow>("version_usage", ({ owner }) => owner ?? "", [
      index.usage.followVersions,
    ]),
    targets: tables.open<rows.TargetRow>("target", idOf, [
      index.targetsOfGroup.follower(({ id }) => [parentOf(id)]),
      index.poolsOfSource.follower(({ pool }) => (pool?.source ? [pool.source.id] : [])),
      index.waitersOfService.follower(({ awaits }) => (awaits ? [awaits] : [])),
      index.wantingOfRole.follower(({ want }) => want?.roles ?? []),
      (id, before, after) => index.line.follow(id, before?.want, after?.want),
      index.rolloutsOfDeployment.follower(({ rollout }) => (rollout ? [rollout.deploymentId] : [])),
      (id, _, after) =>
        after?.isUninformed ? index.uninformed.add(id) : index.uninformed.delete(id),
      (id, _, after) => (after?.kept ? index.keeping.add(id) : index.keeping.delete(id)),
      dueTimes(index.timers, ({ dueMs }) => dueMs),
      dueTimes(index.deadlines, ({ rollout }) => rollout?.deadlineMs),
    ]),
    contact: tables.open<rows.ContactRow>("contact", () => CONTACT_KEY),
    instances: tables.open<rows.InstanceRow>("instance", idOf, [
      index.instancesOfService.follower(({ serviceId }) => [serviceId]),
      index.instancesOfAgent.follower(({ site }) => (site ? [site.agentId] : [])),
      index.instancesOfStop.follower(({ launch }) => (launch?.stop ? [launch.stop.state] : [])),
      index.lostOfHost.follower(({ site, lostSinceMs }) =>
        site && lostSinceMs !== undefined ? [site.hostname] : [],
      ),
      index.instanceLists.follow,
      liveTasks(ledger),
    ]),
    deployments: tables.open<rows.DeploymentRow>("deployment", idOf, [
      index.deploymentsOfService.follower(({ steps }) => steps.flat().map(idOf)),
      index.usage.followDeployment,
    ]),
    agents: tables.open<rows.AgentRow>("agent", ({ agentId }) => agentId),
    peers: tables.open<rows.PeerRow>("peer", ({ agentId }) => agentId, [
      dueTimes(index.peerTimers, ({ dueMs }) => dueMs),
    ]),
    routerFaults: tables.open<RouterFaultsRow>("router_faults", ({ agentId }) => agentId, [
      dueTimes(index.faultTimers, ({ dueMs }) => dueMs),
    ]),
    maintenance: tables.open<rows.MaintenanceRow>("maintenance", idOf, [
      index.closuresOfAgent.follower(({ agentId, isClosed }) => (isClosed ? [agentId] : [])),
      dueTimes(index.maintenanceTimers, (it) => (it.isClosed ? it.untilMs : it.fromMs)),
    ]),
    releases: tables.open<rows.ReleaseRow>("release", idOf, [
      index.releasesOfAgent.follower(({ agentId }) => [agentId]),
      index.releasesOfRole.follower(({ role }) => [role]),
    ]),
  };
}

function openVolumes(tables: Tables, index: Index, ledger: TaskLedger) {
  return {
    volumeRecords: tables.open<RecordRow>("volume_record", ({ record }) => record.slot, [
      index.slotsOfKey.follower(({ record }) => [record.key]),
      index.slotsOfDivergedKey.follower(({ record }) => record.diverged_keys ?? []),
    ]),
    volumeSyncs: tables.open<SyncRow>("volume_sync", ({ agentId }) => agentId, [
      dueTimes(index.syncTimers, ({ dueMs }) => dueMs),
    ]),
    recovery: tables.open<RecoveryRow>("recovery", () => RECOVERY_KEY),
    sharedVolumes: tables.open<SharedVolumeRow>("shared_volume", idOf, [
      index.copiesOfName.follower(({ groupId, name }) => [`${groupId} ${name}`]),
      index.sharedOfGroup.follower(({ groupId }) => [groupId]),
      index.unseenVolumesOfRole.follower(({ role, pending }) => (pending ? [role] : [])),
    ]),
    strays: tables.open<StrayRow>("stray", idOf, [
      index.straysOfService.follower(({ serviceId }) => [serviceId]),
      index.unseenVolumesOfRole.follower((it) =>
        it.kind === "VOLUME" && (it.pending || !it.volumes) ? [it.role] : [],
      ),
      index.strayTasksOfAgent.follower(({ kind, agentId }) => (kind === "TASK" ? [agentId] : [])),
      (id, _, after) => after?.kind === "TASK" && ledger.add(id, after.agentId),
    ]),
  };
}

function openBackups(tables: Tables, index: Index, ledger: TaskLedger) {
  return {
    backups: tables.open<SeriesRow>("backup", seriesName, [
      index.backupsOfService.follower(({ serviceId }) => [serviceId]),
    ]),
    backupTasks: tables.open<BackupTaskRow>("backup_task", idOf, [
      index.backupTasksOfService.follower(({ serviceId }) => [serviceId]),
      index.pendingBackupsOfRole.follower(({ state, role }) => (state === "pending" ? [role] : [])),
      index.usersOfRepository.follower((it) => (holdsRepository(it) ? [repositoryKey(it)] : [])),
      (id, _, after) =>
        after && (after.state === "running" ? ledger.add(id, after.agentId) : ledger.forget(id)),
    ]),
  };
}

/** A space parts the pieces of a key: it sorts before every character of an id. */
function openCold(stored: Stored) {
  return {
    /** By id and version. */
    definitions: stored.cold<rows.Definition | "DELETED">("definition"),
    groups: stored.cold<rows.VersionedGroup | "DELETED">("group_version"),
    /** By a hash of the owner, version and id. */
    oldVersions: stored.cold<rows.OldVersion>("old_version"),
    /** By version and id: what was deleted then. */
    deletions: stored.cold<"SERVICE" | "GROUP">("deletion"),
    /** By version. */
    history: stored.cold<rows.PastDeployment>("history"),
    /** Keys of `history`: by a deployment's id, and by a service's id and the version. */
    historyKeys: stored.cold<rows.Version>("history_key"),
    /** By id: the last run of a step that completed. It outlasts the step's deletion. */
    completedRuns: stored.cold<rows.Version>("completed_run"),
    /** By the id of a backup task, while it has a row. */
    backupResults: stored.cold<readonly VolumeBackup[]>("backup_result"),
    /** The totals, and by "minute N" or "hour N". */
    traffic: stored.cold<TrafficRow>("traffic"),
    /** By service id, while it is queued. */
    offers: stored.cold<OfferRecord>("offers"),
    /** By instance or task id: when it was given up while it might still run. */
    abandoned: stored.cold<number>("abandoned"),
    /** By instance id: who gave up its volumes. Nothing else permits destroying them. */
    wiped: stored.cold<Author>("wiped"),
    /** By time and id: when the records in `abandoned` and `wiped` may go. */
    expiries: stored.cold<{ readonly id: string; readonly untilMs: number }>("expiry"),
  };
}

function liveTasks(ledger: TaskLedger): Follower<rows.InstanceRow> {
  return (_, before, after) => {
    const live = after?.launch?.tasks.filter(({ state }) => !isTerminal(state)) ?? [];
    for (const { id } of before?.launch?.tasks ?? []) {
      if (!live.some((task) => task.id === id)) ledger.forget(id);
    }
    for (const { id } of live) {
      ledger.add(id, after?.site?.agentId);
      if (after?.launch?.stop?.state === "KILLING") ledger.kill(id);
    }
  };
}
