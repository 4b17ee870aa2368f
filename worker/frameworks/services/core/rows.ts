/** What the services framework stores. Every row is plain JSON. */

import type { ExecRight } from "../../../protocol/access/exec-rights.ts";
import type { Peer, PeerReport } from "../../../protocol/link/peers.ts";
import type {
  Gauge,
  GaugeReading,
  ReadinessResult,
  RestartStatus,
} from "../../../protocol/rimrock/checks.ts";
import type { Group } from "../../../protocol/services/group.ts";
import type { OfflineMode } from "../../../protocol/services/policies.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import type { VolumeRename } from "../../../protocol/services/volume-rename.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import type { FailedLaunch } from "../../../sdk/placement/failures.ts";
import type { Closure } from "../../../sdk/placement/maintenance.ts";
import type { Site } from "../../../sdk/placement/site.ts";
import type { Row } from "../../../std/table.ts";
import type { Author } from "../../core/contract.ts";
import type { Owned } from "../../core/rights.ts";
import type { InstanceFailures, Problem, Relapses } from "./rows/problems.ts";
import type { Kept, Returned, RoomSearch } from "./rows/room.ts";
import type { RenameHistory, VolumeSize } from "./rows/volumes.ts";

/** When a change was accepted, as `2026-01-31T10:11:12.345Z`. No two changes share a version. */
export type Version = string;

/** One version of an app or a pod. */
export interface Definition {
  readonly id: string;
  readonly spec: RunSpec;
  readonly version: Version;
  /** Absent if an earlier release stored it: see `version-numbers.ts`. */
  readonly number?: number;
  /** Versions whose instances can stand in for each other share a revision. */
  readonly revision: Version;
  readonly createdAt: Version;
  readonly lastConfigChangeAt: Version;
  readonly lastScalingAt: Version;
  /** Absent for checks that an earlier release stored: those also pass on loopback. */
  readonly checksAddress?: true;
  /** HTTP checks send a name from `rimrock.hosts`. Earlier releases sent the address. */
  readonly checksHost?: true;
  /** The principal that created the service. */
  readonly owner?: string;
  readonly author: Author;
  /** The principal whose roll-back saved this version. `author` is then that of the old one. */
  readonly restoredBy?: string;
  /** While it is scaled to 0: the number of instances that it had before. */
  readonly stoppedCount?: number;
  /** For each rename that has taken data from the service, the rename that would return it. */
  readonly renamedAway?: readonly VolumeRename[];
  /** A rename has stopped it and is complete, but nothing has started it since. */
  readonly awaitsStart?: boolean;
  /** For a pool: the service of its demand command, as it was when the command was authorized. */
  readonly demandGrant?: Owned;
  /** For a step: the version that last asked for a run. Absent after a rollback. */
  readonly run?: Version;
  /** A cancellation has returned to a run that never completed. It counts as failed. */
  readonly isRunMissed?: true;
  /** For a one-off task, which has no row among the services: the service that it copies. */
  readonly oneOffOf?: string;
}

/** The newest definition. The row goes as soon as a deletion is accepted. */
export interface ServiceRow extends Definition, Row {}

export interface VersionedGroup extends Group {
  /** The last change of the group, or of anything below it. */
  readonly version: Version;
}

export interface GroupRow extends VersionedGroup, Row {
  /** The principal that created it. The group counts against that principal's share. */
  readonly owner?: string;
}

/** A version of a service or a group that `replacedAt` has changed or deleted. */
export interface OldVersion extends Pick<Definition, "id" | "version" | "owner"> {
  readonly kind: "SERVICE" | "GROUP";
  readonly replacedAt: Version;
  readonly bytes: number;
}

/** The sum of a principal's old versions. */
export interface VersionUsageRow extends Row, Pick<OldVersion, "owner" | "bytes"> {}

/**
 * What the engine keeps running for a service. It lags behind the definition until the service's
 * step begins, and outlasts a deleted definition until its last task and volume are gone.
 */
export interface TargetRow extends Row {
  readonly id: string;
  readonly version: Version;
  readonly count: number;
  /** The last version that ran in full. A failed deployment returns to it. */
  readonly provedVersion?: Version;
  /** In a set, by number: the `seq` of the instance that last ran as that member. */
  readonly ranAs?: Readonly<Record<number, number>> | undefined;
  /** In a set, by number: the instance that was last ready as that member, and its IP address. */
  readonly readyAs?: Readonly<Record<number, ReadyMember>> | undefined;
  /** The shared volumes with a project's files that a task has run on. Absent: none. */
  readonly seeded?: readonly string[];
  readonly pool?: Pool;
  readonly rollout?: Rollout;
  /** Its deployment ended before its step: the target lags until this dependency is deployed. */
  readonly awaits?: string;
  readonly backoff?: Backoff;
  /** `service.crash_loop` or `service.stuck` was announced, and `service.recovered` not yet. */
  readonly isAlerting?: boolean;
  /** Its deployment failed without a rollback, so the alert ends if the version runs after all. */
  readonly isFailureOpen?: true;
  readonly problem?: Problem;
  readonly relapses?: Relapses;
  readonly lastFailure?: Failure;
  readonly failedOn?: FailedOn;
  readonly lastRun?: StepRun;
  /** Set if the instances of the proved version had all exited. A rollback does not run them. */
  readonly provedExit?: Exit;
  /** In a project: its agent when the service was last looked at, or "" for none. */
  readonly home?: string;
  /** With `everyAgent`: one of its last agents, if those all belonged to fleets. */
  readonly fleetSite?: Site;
  readonly want?: Want;
  readonly kept?: Kept;
  /** The instance count before an agent's loss, a drain or a move; the limit for reclaiming. */
  readonly hadCount?: number;
  readonly returned?: Returned;
  /** For a one-off task: until when it waits, because tasks are being preempted for it. */
  readonly preemptsUntilMs?: number;
  /** Since when it has had instances left to launch. */
  readonly queuedMs?: number;
  /** It was last looked at during a reconciliation, and needs another look after it. */
  readonly isUninformed?: boolean;
  readonly dueMs?: number;
}

/** How a step ended. It has completed unless there is a `problem`, which follows "The step". */
export interface StepRun {
  readonly run: Version | undefined;
  readonly taskId?: string;
  readonly problem?: string;
}

/** The end of an instance that `rimrock.restart` does not start again. */
export interface Exit extends Pick<Failure, "taskId" | "state" | "message" | "hostname"> {
  /** How long its task ran. Absent if an earlier release stored it. */
  readonly ranMs?: number;
}

export interface ReadyMember {
  readonly seq: number;
  readonly ip: string;
}

/** The state of autoscaling. */
export interface Pool {
  /** False while the service is suspended. */
  readonly isOn: boolean;
  readonly pushed?: number;
  readonly source?: DemandSource;
  readonly measured?: Demand;
  readonly hasMeasured?: boolean;
  /** The count that demand and CPU use ask for now, and the higher ones that they lately did. */
  readonly needed?: number;
  readonly peaks?: readonly { readonly count: number; readonly untilMs: number }[] | undefined;
  readonly scaled?: Scaling;
  /** When it last scaled up from zero. */
  readonly wokeMs?: number;
  /** The count before the scalings that no event has reported yet. */
  readonly unannouncedFrom?: number;
  readonly scaledEventMs?: number;
  readonly isFailureAnnounced?: boolean;
  readonly failedEventMs?: number;
}

/** The service in which a pool's demand command runs. */
export interface DemandSource {
  readonly id: string;
  readonly gauge: Gauge;
  readonly grant: Owned | undefined;
  /** Of the pool. */
  readonly author: Author;
  readonly role: string;
}

export interface Demand {
  readonly value?: number;
  readonly problem?: string;
  /** The problem is that the source has no instance to ask. */
  readonly isAway?: boolean;
}

export interface Scaling {
  readonly atMs: number;
  readonly from: number;
  readonly to: number;
  readonly reason: string;
}

/** A service needs offers. */
export interface Want {
  readonly roles: readonly string[];
  /** Changes whenever an offer that the service has declined might suit it now. */
  readonly digest: number;
}

/** A service's action in the current step of a deployment, until that action is done. */
export interface Rollout extends RoomSearch {
  readonly deploymentId: string;
  readonly action: ActionType;
  readonly startedMs: number;
  readonly isRollBack: boolean;
  readonly deadlineMs?: number;
  /** How many instances of the new revision may run before a promotion. */
  readonly canaries?: number;
  /** The canaries have proved themselves. No deadline runs. */
  readonly isPaused?: boolean;
  /** Why the action cannot succeed. The deployment fails once its other actions have ended. */
  readonly failure?: string;
}

/** When the master last answered. The one row exists while a deadline runs. */
export interface ContactRow extends Row {
  readonly heardMs: number;
  readonly isAsking: boolean;
}

export interface Backoff {
  /** Failures in a row. Instances that were launched together and fail count once. */
  readonly failures: number;
  readonly failedMs: number;
  readonly delayMs: number;
  /**
   * A revision that has never worked has reached `crashLimit`: nothing is launched until a change,
   * a restart or RESET_DELAY.
   */
  readonly isCrashLoop: boolean;
}

/** Where the recent launches of one revision failed. */
export interface FailedOn {
  readonly revision: Version;
  readonly launches: readonly FailedLaunch[];
  readonly lastMs: number;
}

export interface Failure {
  readonly instanceId: string;
  readonly taskId: string;
  readonly state: mesos.TaskState;
  readonly message: string;
  readonly agentId: string;
  readonly hostname: string;
  readonly version: Version;
  readonly atMs: number;
  /** The master or the agent could not start the task. */
  readonly isAtLaunch?: true;
}

/** STOPPED keeps its volumes or its number for a scale-up. DECOMMISSIONED goes for good. */
export type Goal = "RUNNING" | "STOPPED" | "DECOMMISSIONED";

export interface InstanceRow extends Row, RenameHistory {
  readonly id: string;
  readonly serviceId: string;
  /** Of its launch, or of its next launch while it has none. */
  readonly version: Version;
  readonly revision: Version;
  readonly goal: Goal;
  /** The number of launches so far. */
  readonly incarnation: number;
  /** When it was created, or when its last launch ended. */
  readonly sinceMs: number;
  /** Its number in a named set, from 0. */
  readonly member?: number;
  /** When a member first ran with its revision. */
  readonly firstRunMs?: number;
  /** Where it runs. Without a launch: the only place where it may run. */
  readonly site?: InstanceSite;
  readonly reservation?: Reservation;
  readonly launch?: Launch;
  /** It has no launch and no site, and counts towards the target until the next version. */
  readonly exit?: Exit;
  /** With `rimrock.maxRestarts`: how often it was restarted after a failure. */
  readonly restarts?: number;
  readonly failures?: InstanceFailures;
  /** Since when its agent has been unreachable or gone. */
  readonly lostSinceMs?: number;
  /** The `lostSinceMs` for which `service.stuck` was announced. */
  readonly announcedLossMs?: number;
  /** With `lostSinceMs`: a drain has ended its launch, and the agent is still connected. */
  readonly isDrained?: boolean;
  /** After a failure of an old revision, which does not share the backoff. */
  readonly retryMs?: number;
  /** It has worked, then crashed during an update. Until then, no new instance takes its room. */
  readonly keepsRoomMs?: number;
  /** Until then, this replacement waits for the unreachable instances of its service. */
  readonly deferredUntilMs?: number;
  /** An update has stopped it, and its next launch is of the target's version. */
  readonly isUpdating?: boolean;
  /** It took over existing volumes, which the rollback of its deployment must not destroy. */
  readonly hasOlderData?: boolean;
}

export interface InstanceSite {
  readonly agentId: string;
  readonly hostname: string;
  /** One for each of the definition's ports that has a host port. */
  readonly hostPorts: readonly number[];
}

export interface Reservation {
  readonly role: string;
  /** Persistence ids. */
  readonly volumeIds: readonly string[];
  /** Set once volumes were added or attached: after a rollback, the definition lacks some. */
  readonly volumes?: readonly VolumeSize[];
  /** An offer or a task has shown that the agent has it. */
  readonly isConfirmed: boolean;
  /** What other work could take, since it was reserved for the whole role already. */
  readonly unprotected?:
    | { readonly revision: Version; readonly scalars: Readonly<Record<string, number>> }
    | undefined;
}

/** The tasks of one incarnation, until all of them have ended. */
export interface Launch {
  readonly stagedMs: number;
  /** An app has one; a pod has one for each container. */
  readonly tasks: readonly Task[];
  /** It has been healthy and ready or, without checks, has run for `proofSeconds`. */
  readonly isProved: boolean;
  /** The task whose CPUs it was launched on (`instances/loans.ts`). */
  readonly lender?: string;
  /** Set once it has left the list of endpoints. */
  readonly stop?: Stop;
  /** A pool with a `busy` command has stopped it in order to shrink. */
  readonly isScaledIn?: boolean;
  /** Witnesses report its machine as dead, so it neither counts nor serves. */
  readonly isPresumedLost?: boolean;
}

export type Stop =
  | { readonly state: "DRAINING"; readonly dueMs: number; readonly isProlonged?: boolean }
  | { readonly state: "KILLING" };

export interface Task {
  readonly id: string;
  readonly name: string;
  /** As the master reported it. Views show `shownState`. */
  readonly state: mesos.TaskState;
  readonly changedMs: number;
  readonly startedMs?: number;
  readonly message?: string;
  readonly ipAddresses: readonly string[];
  /** One for each health check. */
  readonly health: readonly Health[];
  /** True from the start if there is no readiness check. */
  readonly isReady: boolean;
  readonly readiness?: readonly ReadinessResult[];
  /** Why clients cannot reach it at its published address, as its agent has reported. */
  readonly unreachable?: string;
  /** Sentences from its agent, such as why a published port is not open. */
  readonly warning?: string;
  /** The last result of the definition's `check`. */
  readonly check?: mesos.CheckStatusInfo;
  /** As last reported before its launch was stopped. `number` counts the agent's reports. */
  readonly gauges?: { readonly number: number; readonly readings: readonly Reading[] } | undefined;
  /** What the master last said about its demand commands: see `demand-rights.ts`. */
  readonly rights?:
    | { readonly digest: number; readonly dueMs: number; readonly answers: readonly ExecRight[] }
    | undefined;
  /** The mode that was last sent to its agent. Absent if an earlier release launched it. */
  readonly offline?: OfflineMode;
  /** Set until its agent confirms that mode. Without `dueMs`, it awaits the agent's upgrade. */
  readonly policyRequest?:
    | { readonly number: number; readonly tries: number; readonly dueMs?: number }
    | undefined;
  /** As last reported. Absent if its agent has no restart policy for it. */
  readonly restart?: RestartStatus;
  /** The gauges that its agent has yet to confirm. */
  readonly gaugeRequest?:
    | { readonly digest: number; readonly tries: number; readonly dueMs: number }
    | undefined;
}

export interface Reading extends GaugeReading {
  /** When this value was first reported. */
  readonly sinceMs: number;
}

/** Agents report failures and recoveries, not every success. */
export interface Health {
  /** Undefined before the first result. */
  readonly isAlive?: boolean;
  readonly consecutiveFailures: number;
  readonly firstSuccessMs?: number;
  readonly lastSuccessMs?: number;
  readonly lastFailureMs?: number;
  readonly lastFailureCause?: string;
  /** It passes, but the task's own address refuses connections. */
  readonly isOnlyOnLoopback?: boolean;
}

/** SCALE also stands for a change that restarts nothing. */
export type ActionType = "STOP" | "START" | "SCALE" | "RESTART";

export interface Action {
  readonly type: ActionType;
  readonly id: string;
  readonly isPod: boolean;
  /** After this STOP, the instances with data stay, for a service with the same id. */
  readonly keepsVolumes?: boolean;
}

export interface Deployment {
  readonly id: string;
  readonly version: Version;
  readonly author: Author;
  /** The trace of its request. Tasks that start after it has ended have none. */
  readonly traceparent?: string;
  readonly startedMs: number;
  readonly steps: readonly (readonly Action[])[];
  /** The current step, from 0. */
  readonly step: number;
  readonly isRollBack: boolean;
  /** The deployment that this one undoes. */
  readonly rollBackOf?: string;
  /** The groups that it created, changed or removed. */
  readonly groupIds: readonly string[];
  /** A caller sees the deployment if it may see all of these. */
  readonly scopes: readonly Owned[];
}

export interface DeploymentRow extends Deployment, Row {}

export interface Ending {
  /** FAILED: by its deadline or a crash loop. SUPERSEDED: by a forced or corrected change. */
  readonly outcome: "SUCCEEDED" | "FAILED" | "CANCELLED" | "SUPERSEDED";
  /** A sentence, unless it succeeded. */
  readonly reason?: string;
  /** The deployment that undoes it. */
  readonly rolledBackBy?: string;
}

export interface PastDeployment extends Deployment, Ending {
  readonly endedMs: number;
  /** Unless it succeeded: the services with data that it finished updating, and left so. */
  readonly proved?: readonly string[];
}

/** An agent, as its last offer described it. */
export interface AgentRow extends Site, Row {
  /** The master has reported its loss. The row stays while an instance names it. */
  readonly isLost?: boolean;
  /** It was lost because its key was revoked. */
  readonly isRevoked?: true;
  /** It has WireGuard. */
  readonly tunnels?: true;
}

/** `keyId`: of the machine's key that sent it. Absent if agents need no credentials. */
export type KeyedReport = PeerReport & { readonly keyId?: string };
export interface PeerRow extends Peer, Pick<KeyedReport, "keyId">, Row {
  readonly agentId: string;
  /** While a witness reports it as dead: when to look at that again (`witnesses.ts`). */
  readonly dueMs?: number;
  /** Its agent has not disputed that in time, but another peer still reaches it. */
  readonly isUndisputed?: boolean;
  /** When it was last presumed lost, for the rate limit. */
  readonly presumedLostMs?: number;
}

/** An inverse offer that awaits our answer. */
export interface MaintenanceRow extends Closure, Row {
  readonly id: string;
  readonly agentId: string;
  /** `fromMs` has passed, so instances leave the agent. */
  readonly isClosed: boolean;
  /** The agent is being drained, so the instances that cannot move are stopped. */
  readonly isDrain?: boolean;
  /** The drain waits for jobs and runs, which may need the instances that stay in place. */
  readonly awaitsBatchWork?: boolean;
}

/** The reservation of a wiped or deleted instance, until an offer shows that it is gone. */
export interface ReleaseRow extends Row {
  /** The instance's. */
  readonly id: string;
  readonly agentId: string;
  readonly role: string;
  readonly isSent: boolean;
  /** Tasks that may still use the reservation, so that offers would not show it. */
  readonly taskIds?: readonly string[] | undefined;
}
