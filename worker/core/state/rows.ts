/**
 * The rows of the master's tables: plain JSON values that the store writes as they are.
 *
 * `durable` says which rows are stored. A volatile row stands for something that ends with the
 * object's memory anyway: an offer, for example, ends with the stream it was sent on.
 */

import type { Identity, Proof } from "../../api/identity.ts";
import type { AgentFeature } from "../../protocol/agents/abilities.ts";
import type {
  AgentId,
  ClusterId,
  ExecutorId,
  FrameworkId,
  OfferId,
  OperationUuid,
  RelayId,
  SessionId,
  StreamId,
  TaskId,
} from "../../protocol/ids.ts";
import type { TaskUse } from "../../protocol/records/records.ts";
import type { AgentNetwork } from "../../protocol/rimrock/checks.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import type { Row } from "../../std/table.ts";
import type { AclRow, CredentialRow, IsolationSetting } from "./access-rows.ts";
import type { AgentConnection } from "./agent-connection.ts";
import type { AgentService } from "./agent-service.ts";
import type { AuditRow } from "./audit-rows.ts";
import type { AuthorLimitRow, BuiltInRow } from "./built-in-rows.ts";
import type {
  BudgetRow,
  ClaimRow,
  CpuLoan,
  Delivery,
  HoldRow,
  PlanRow,
  Preemption,
  TaskTerms,
} from "./claim-rows.ts";
import type { CommandRow } from "./command-rows.ts";
import type { DemandRow, FleetMachineRow, FleetMembership, FleetRow } from "./fleet-rows.ts";
import type { HookRow } from "./hook-rows.ts";
import type { KeepRow, KeptRow } from "./kept-rows.ts";
import type { KeptStatuses } from "./kept-statuses.ts";
import type { InverseAnswerRow, InverseOfferRow, MachineRow } from "./maintenance-rows.ts";
import type { RemovedSecrets, SecretRow, SecretUse } from "./secret-rows.ts";
import type { BelowShareRow, PastUseRow, SharingSettings } from "./share-rows.ts";
import type { SpareLeaseRow, SpareRow } from "./spare-rows.ts";

/** The cluster itself: one row, made at the first start. */
export interface ClusterRow extends Row {
  readonly id: ClusterId;
  readonly createdMs: number;
  /** Name of the allocation policy. */
  readonly policy: string;
  readonly sharing?: SharingSettings;
  /** Absent until an operator sets it, which counts as trusted. */
  readonly isolation?: IsolationSetting;
  readonly removedSecrets?: RemovedSecrets;
  /** The latest import or restore, each of which replaces `id`. */
  readonly renewal?: {
    readonly atMs: number;
    /** Rows with a lower seq come from before it. */
    readonly firstSeq: number;
    /** The id before the first one. */
    readonly firstId: ClusterId;
  };
}

/** Sequences that must never repeat. Numbers are reserved on disk a block at a time. */
export type CounterName = "seq" | "agent" | "framework" | "offer";
export interface CounterRow extends Row {
  readonly name: CounterName;
  /** Numbers below this may be in use. */
  readonly reserved: number;
}

export type FrameworkConnection =
  | { readonly state: "CONNECTED"; readonly streamId: StreamId }
  /** The client closed or broke the stream; removed after the failover timeout. */
  | { readonly state: "DISCONNECTED"; readonly sinceMs: number; readonly removeAtMs: number }
  /** The master lost the stream, so the framework has at least 10 minutes to return. */
  | { readonly state: "RECOVERED"; readonly sinceMs: number; readonly removeAtMs: number };

export interface FrameworkRow extends Row {
  readonly id: FrameworkId;
  /** FrameworkInfo as wire JSON, id included; `frameworkInfo(row)` decodes it. */
  readonly info: string;
  /** Effective roles: `roles`, or the one `role` of a framework without MULTI_ROLE. */
  readonly roles: readonly string[];
  readonly suppressedRoles: readonly string[];
  readonly capabilities: readonly mesos.FrameworkInfoCapabilityType[];
  readonly principal?: string;
  /** It has last subscribed without an operator's credentials, and is not built in. */
  readonly isTenant?: true;
  readonly failoverTimeoutMs: number;
  /** OfferConstraints as wire JSON, known to be valid; absent = none. */
  readonly offerConstraints?: string;
  /** Minimum offer sizes, for the roles that have their own offer filter. */
  readonly offerMinimums?: readonly OfferMinimum[];
  readonly registeredMs: number;
  readonly reregisteredMs: number;
  readonly connection: FrameworkConnection;
  /** Its removal has begun, and goes on at `removeAtMs`. It cannot subscribe again. */
  readonly isBeingRemoved?: true;
  /** From its last REQUEST: the roles that take backfill offers, and notices of preemption. */
  readonly backfillRoles?: readonly string[];
  readonly wantsNotice?: true;
}

/** An offer for the role must contain one of these sets. With no sets, any offer will do. */
export interface OfferMinimum {
  readonly role: string;
  readonly anyOf: readonly Quantities[];
}

/** A removed framework, kept for the state documents and to refuse its id; the oldest go first. */
export interface CompletedFrameworkRow extends Row {
  readonly id: FrameworkId;
  readonly info: string;
  /** The `seq` of its former framework row, which locates its completed tasks. */
  readonly frameworkSeq: number;
  readonly registeredMs: number;
  readonly reregisteredMs: number;
  readonly unregisteredMs: number;
}

export type AnyFramework = FrameworkRow | CompletedFrameworkRow;

/** The live stream of a framework (volatile): when its next heartbeat is due. */
export interface StreamRow extends Row {
  readonly id: StreamId;
  readonly frameworkId: FrameworkId;
  /** The stream ends with the credential that opened it. */
  readonly proof?: Proof;
  /** A built-in framework gets no heartbeats. */
  readonly heartbeatDueMs?: number;
  /** While a built-in framework has pending work: when to rescind the offers that others hold. */
  readonly rescindDueMs?: number;
}

export interface AgentRow extends Row {
  readonly id: AgentId;
  /** AgentInfo as wire JSON without id, host name and attributes; see `agentInfo(row)`. */
  readonly info: string;
  /** An AgentInfo with only the attributes, as wire JSON; absent if there are none. */
  readonly attributes?: string;
  readonly hostname: string;
  readonly ip: string;
  readonly port: number;
  /** Of the Mesos API. */
  readonly version: string;
  /** Agents of 0.1.0 report none. */
  readonly rimrockVersion?: string;
  readonly capabilities: readonly mesos.AgentInfoCapabilityType[];
  /** Features that agents of older releases lack: see `protocol/link/README.md`. */
  readonly resolvesSecrets?: boolean;
  readonly runsSeveralChecks?: boolean;
  readonly mountsSharedVolumes?: boolean;
  readonly runsLauncher?: boolean;
  readonly sendsSignals?: boolean;
  readonly runsProjects?: boolean;
  readonly features?: readonly string[];
  /** Such as "linux/amd64". An agent that reports it can download blobs. */
  readonly platform?: string;
  readonly enforcesStrictIsolation?: boolean;
  /** What else it cannot run; agents of older releases do not say. */
  readonly lacks?: readonly AgentFeature[];
  readonly hasOciRuntime?: boolean;
  /** For containers with Docker's defaults, separated by commas. Absent: all, or unknown. */
  readonly allowedCapabilities?: string;
  /** Its CNI networks. Agents of older releases have none. */
  readonly networks?: readonly AgentNetwork[];
  /** The registered resources, as converted by offer operations since. */
  readonly total: Resources;
  readonly relayId: RelayId;
  readonly sessionId: SessionId;
  readonly registeredMs: number;
  readonly reregisteredMs?: number;
  /** When it last came back after being unreachable. */
  readonly returnedMs?: number;
  /** When the key of its latest session was revoked. */
  readonly revokedMs?: number;
  /** It has reported an obstacle, but not its end. Unlike its standing, it outlasts a restart. */
  readonly wasObstructed?: true;
  readonly connection: AgentConnection;
  readonly service: AgentService;
  readonly fleet?: FleetMembership;
}

/** An agent that an operator marked gone, which may never return; the oldest rows go first. */
export interface GoneAgentRow extends Row {
  readonly id: AgentId;
  /** Absent if it was marked gone before format 5, or after it had been forgotten. */
  readonly hostname?: string;
  readonly goneMs: number;
  /** The key that its machine had. */
  readonly keyId?: string;
  /** The fleet of its machine, if that was temporary. */
  readonly fleet?: string;
}

/** An outstanding offer (volatile). */
export interface OfferRow extends Row {
  readonly id: OfferId;
  readonly frameworkId: FrameworkId;
  readonly role: string;
  readonly agentId: AgentId;
  readonly resources: Resources;
  readonly createdMs: number;
  /** When the offer is rescinded; absent = never. */
  readonly timeoutAtMs?: number;
  readonly delivery?: Delivery;
  readonly loan?: CpuLoan;
  /** Marks a backfill offer, whose tasks must end by this time. */
  readonly untilMs?: number;
  /** Marks an offer of what a claim waits for, to a client that is ahead of the claim. */
  readonly contest?: { readonly likelyUse: Resources };
}

/** A task that is not completed: staging, running, unreachable, or ended but not acknowledged. */
export interface TaskRow extends Row {
  readonly frameworkId: FrameworkId;
  readonly id: TaskId;
  readonly agentId: AgentId;
  /** Number of its RUN_TASK command; distinguishes runs with the same task id. */
  readonly run: number;
  /** Absent if it was adopted, or launched before format 5. */
  readonly launchedMs?: number;
  /** The trace of its ACCEPT, if any. */
  readonly traceparent?: string;
  readonly executorId?: ExecutorId;
  /** Launched with a custom executor, whose id may equal the task's. */
  readonly hasOwnExecutor?: true;
  /** Known only from its agent, so `run` may also be the number of an unrelated command. */
  readonly isAdopted?: true;
  /** Its LAUNCH_GROUP; all tasks of a group have the same `run`. */
  readonly group?: { readonly executorId: ExecutorId; readonly taskIds: readonly TaskId[] };
  readonly name: string;
  /** The user that the task or its executor names instead of the framework's. */
  readonly user?: string;
  /** The principal for which a built-in framework has launched it. */
  readonly author?: string;
  /** The role its resources are allocated to. */
  readonly role: string;
  readonly resources: Resources;
  /** The latest known state, which may be ahead of the updates sent to the framework. */
  readonly state: mesos.TaskState;
  /** State of the last update for the framework, and its base64 uuid if it needs acknowledging. */
  readonly statusState: mesos.TaskState;
  readonly statusUuid?: string;
  /** TaskStatus as wire JSON without `data`, oldest first; of repeated states only the last. */
  readonly statuses: KeptStatuses;
  /** Absent while `statuses` has lost none. */
  readonly timeline?: Timeline;
  /** When the task was reported unreachable; absent while it is reachable. */
  readonly unreachableMs?: number;
  /** The final totals, if its agent has reported them. */
  readonly used?: TaskUse;
  /** Absent if it refers to no secret. */
  readonly secretUse?: SecretUse;
  readonly terms?: TaskTerms;
  readonly loan?: CpuLoan;
  readonly preemption?: Preemption;
  /** The latest kill request by an operator; `principal` is absent if anonymous. */
  readonly killedBy?: { readonly principal?: string; readonly atMs: number };
}

/** See `task/timeline.ts`. */
export interface Timeline {
  readonly text: string;
  readonly leftOut: number;
}

/** A custom executor, or the default executor of task groups. Command tasks have no row here. */
export interface ExecutorRow extends Row {
  /** The principal for which a built-in framework has started it. */
  readonly author?: string;
  readonly frameworkId: FrameworkId;
  readonly id: ExecutorId;
  readonly agentId: AgentId;
  /** ExecutorInfo as wire JSON. */
  readonly info: string;
  /** The role its own resources are allocated to. */
  readonly role: string;
  readonly resources: Resources;
  readonly loan?: CpuLoan;
  /** It is shut down after its notice. `dueMs` is absent once the shutdown is sent. */
  readonly preemption?: { readonly endsMs: number; readonly dueMs?: number };
}

/** An offer operation that is not finished, or whose last status is not acknowledged. */
export interface OperationRow extends Row {
  readonly uuid: OperationUuid;
  /** Absent if an operator requested it. */
  readonly frameworkId?: FrameworkId;
  readonly agentId: AgentId;
  /** The principal for which a built-in framework has started it. */
  readonly author?: string;
  /** Chosen by the framework; absent if it wants no feedback. */
  readonly operationId?: string;
  /** Offer.Operation as wire JSON. */
  readonly info: string;
  /** OperationStatus as wire JSON: the latest one. */
  readonly status: string;
  readonly state: mesos.OperationState;
  /** The next resend of the unacknowledged status, and the interval after that. */
  readonly resend?: { readonly dueMs: number; readonly intervalMs: number };
}

/**
 * An update reported by an agent (volatile: the agent keeps the truth). Rows stay in report order
 * until they are acknowledged; the framework has the first one.
 */
export interface UpdateRow extends Row {
  readonly frameworkId: FrameworkId;
  readonly taskId: TaskId;
  readonly agentId: AgentId;
  /** base64 */
  readonly uuid: string;
  /** TaskStatus as wire JSON, `data` included. */
  readonly status: string;
  readonly state: mesos.TaskState;
  /** When it was last sent to its framework; absent = not yet. */
  readonly deliveredMs?: number;
  /** The stream on which it was sent or is queued. */
  readonly streamId?: StreamId;
  /** Set unless it is one of the few short updates that the total of tasks covers. */
  readonly chargedTo?: { readonly holder: string | undefined };
}

/** A framework in one of its roles: what the allocator makes offers to. */
export interface Client {
  readonly role: string;
  readonly frameworkId: FrameworkId;
}

/** An operator's settings for a role. */
export interface RoleRow extends Row {
  readonly name: string;
  /** Absent = 1. */
  readonly weight?: number;
  /** Higher first, under the policy `priority`. Absent = 0. */
  readonly priority?: number;
  /** Top-level roles only. A resource that `limits` omits is unlimited. */
  readonly quota?: { readonly guarantees: Quantities; readonly limits: Quantities };
  /** Preemptible roles may use what it leaves unused of its guarantees. */
  readonly lends?: true;
  /** Makes the role preemptible, and its subroles unless they have a notice of their own. */
  readonly noticeMs?: number;
  /** For each person's runs in exactly this role. The runs framework enforces it. */
  readonly personLimit?: Quantities;
}

/** An open stream of operator events (volatile): when its next heartbeat is due. */
export interface SubscriberRow extends Row {
  readonly id: StreamId;
  readonly principal: Identity;
  readonly heartbeatDueMs: number;
}

export interface RelayRow extends Row {
  readonly id: RelayId;
  /** The highest `relayLife` seen, if any. */
  readonly life?: number;
}

/** When the master wakes a silent relay (volatile). */
export interface RelayWatchRow extends Row {
  readonly relayId: RelayId;
  readonly heardMs: number;
  readonly dueMs: number;
}

/** Every table by name. */
export interface Rows {
  cluster: ClusterRow;
  counter: CounterRow;
  framework: FrameworkRow;
  completedFramework: CompletedFrameworkRow;
  stream: StreamRow;
  agent: AgentRow;
  goneAgent: GoneAgentRow;
  offer: OfferRow;
  task: TaskRow;
  executor: ExecutorRow;
  operation: OperationRow;
  update: UpdateRow;
  command: CommandRow;
  acl: AclRow;
  role: RoleRow;
  audit: AuditRow;
  credential: CredentialRow;
  machine: MachineRow;
  secret: SecretRow;
  hook: HookRow;
  builtIn: BuiltInRow;
  authorLimit: AuthorLimitRow;
  claim: ClaimRow;
  budget: BudgetRow;
  everyAgent: ClaimRow;
  keep: KeepRow;
  kept: KeptRow;
  belowDue: BelowShareRow;
  pastUse: PastUseRow;
  fleet: FleetRow;
  fleetMachine: FleetMachineRow;
  demand: DemandRow;
  plan: PlanRow;
  hold: HoldRow;
  inverseOffer: InverseOfferRow;
  inverseAnswer: InverseAnswerRow;
  subscriber: SubscriberRow;
  relay: RelayRow;
  relayWatch: RelayWatchRow;
  spare: SpareRow;
  spareLease: SpareLeaseRow;
}
export type TableName = keyof Rows;

/** Whether a row is written to disk. */
export const durable: { readonly [T in TableName]: (row: Rows[T]) => boolean } = {
  cluster: () => true,
  counter: () => true,
  framework: () => true,
  completedFramework: () => true,
  stream: () => false,
  agent: () => true,
  goneAgent: () => true,
  offer: () => false,
  task: () => true,
  executor: () => true,
  operation: () => true,
  update: () => false,
  // `launchCommands` rebuilds launches from the task rows.
  command: ({ command }) => command.type !== "RUN_TASK" && command.type !== "RUN_TASK_GROUP",
  acl: () => true,
  role: () => true,
  audit: () => true,
  credential: () => true,
  machine: () => true,
  secret: () => true,
  hook: () => true,
  builtIn: () => true,
  authorLimit: () => true,
  claim: () => true,
  budget: () => true,
  everyAgent: () => true,
  keep: () => true,
  kept: () => true,
  belowDue: () => true,
  pastUse: () => true,
  fleet: () => true,
  fleetMachine: () => true,
  demand: () => true,
  plan: () => false,
  hold: () => false,
  inverseOffer: () => false,
  inverseAnswer: () => true,
  subscriber: () => false,
  relay: () => true,
  relayWatch: () => false,
  spare: () => false,
  spareLease: () => false,
};

/** Whether the framework gets TASK_LOST for an unreachable task, and so considers it ended. */
export function expectsTaskLost({ capabilities }: Pick<FrameworkRow, "capabilities">): boolean {
  return !capabilities.includes("PARTITION_AWARE");
}
