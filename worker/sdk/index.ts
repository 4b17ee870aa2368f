/** The SDK's one entry, `rimrock/sdk`: what authors of frameworks import. */

export { AGENT_LOG_PATH } from "../protocol/files/task-output.ts";
export type * as fleets from "../protocol/fleets/fleets.ts";
export type { BodyOf, ParametersOf, ResponseOf, RouteName } from "../protocol/http/contract.ts";
export type * as jobs from "../protocol/jobs/answers.ts";
export type { Job, JobDefinition } from "../protocol/jobs/job.ts";
export type { ClaimList, ListedClaim } from "../protocol/records/claims.ts";
export type { ClusterEvent } from "../protocol/records/events.ts";
export type * as hooks from "../protocol/records/hooks.ts";
export type * as records from "../protocol/records/records.ts";
export type * as rimrock from "../protocol/rimrock/operator.ts";
export type * as sharing from "../protocol/rimrock/sharing.ts";
export type * as runs from "../protocol/runs/runs.ts";
export type * as services from "../protocol/services/answers.ts";
export type { App, AppFile } from "../protocol/services/app.ts";
export type { VolumeBackup } from "../protocol/services/backups.ts";
export type { ServiceEndpoints } from "../protocol/services/endpoints.ts";
export type { GroupFile } from "../protocol/services/group.ts";
export type { Pod, PodFile } from "../protocol/services/pod.ts";
export type { RunSpec, ServiceFile } from "../protocol/services/run-spec.ts";
export type { VolumeRename } from "../protocol/services/volume-rename.ts";
export type { ShortJob, ShortRun, ShortService, WrittenFile } from "../protocol/short-form.ts";
export { isTerminal } from "../protocol/task-state.ts";
export type * as agent from "../protocol/v1/agent.ts";
export type * as master from "../protocol/v1/master.ts";
export type * as mesos from "../protocol/v1/mesos.ts";
export type * as scheduler from "../protocol/v1/scheduler.ts";
export type { BackOffOptions } from "../std/back-off.ts";
export { listAgentLosses } from "./agent-operations/data.ts";
export { DataLossError } from "./agent-operations/remains.ts";
export {
  planRetirement,
  type RetirementCallbacks,
  type RetirementOptions,
  type RetirementPlan,
  type RetirementStep,
} from "./agent-operations/retire.ts";
export type { AgentToUpgrade, UpgradeOutcome } from "./agent-operations/rollout.ts";
export {
  planUpgrade,
  type UpgradeCallbacks,
  type UpgradeOptions,
  type UpgradePlan,
} from "./agent-operations/upgrade.ts";
export type { ClaimOptions, ResourceClaim } from "./claims.ts";
export { type Clock, type ClockOptions, sleep, systemClock } from "./clock.ts";
export { type AccessOptions, type Credentials, credentialsFromEnvironment } from "./credentials.ts";
export { SchedulerError, type SchedulerErrorCode } from "./error.ts";
export type { SchedulerEvent, SchedulerEventType } from "./event.ts";
export type { CallOptions } from "./master-client.ts";
export type {
  OperationCallbacks,
  OperationCallbacks as VolumeCallbacks,
  OperationQuestion,
  OperationQuestion as VolumeQuestion,
} from "./operation.ts";
export { Operator, type OperatorOptions } from "./operator.ts";
export { type Capacity, capacityFor } from "./placement/capacity.ts";
export { checkConstraint } from "./placement/constraints.ts";
export { type FailedLaunch, type Failures, withFailure } from "./placement/failures.ts";
export type { Constraint, Needs, PartNeeds, VolumeNeeds } from "./placement/needs.ts";
export { type Holding, OfferPool } from "./placement/offer-pool.ts";
export { Leftovers } from "./placement/packing.ts";
export type { Circumstances, Claim, Placement, Placer, Wish } from "./placement/placer.ts";
export { type FunnelStep, type RejectionReason, Rejections } from "./placement/reasons.ts";
export { type Site, siteOf } from "./placement/site.ts";
export { Spread } from "./placement/spread.ts";
export { chooseVictims } from "./placement/victims.ts";
export type { PlainIds } from "./plain-ids.ts";
export {
  cpusOf,
  memOf,
  portCountOf,
  type Shortage,
  scalar,
  scalarOf,
  type TakeResult,
  takeResources,
  type Wanted,
} from "./resources.ts";
export {
  type ClaimDelivery,
  ClaimOffers,
  type CollectedOffers,
  fitsOffer,
  type TaskTermsOptions,
  taskTerms,
} from "./scheduler/claim-offers.ts";
export {
  type DelayDecision,
  type DelayPolicy,
  DelayScheduling,
  decideDelay,
  type Locality,
  localityOf,
  type OfferPlace,
  type Preference,
} from "./scheduler/delay-scheduling.ts";
export { fileStore } from "./scheduler/file-store.ts";
export { longLived } from "./scheduler/long-lived.ts";
export type {
  EventIds,
  ReceivedEvent,
  ReceivedInverseOffer,
  ReceivedOffer,
} from "./scheduler/received-event.ts";
export { Scheduler } from "./scheduler/scheduler.ts";
export type { NewTask, OfferOrId, TaskToLaunch } from "./scheduler/scheduler-calls.ts";
export { SCHEDULER_DEFAULTS, type SchedulerOptions } from "./scheduler/scheduler-options.ts";
export type { Handlers, ReceivedHandlers } from "./scheduler/session.ts";
export {
  memoryStore,
  type SchedulerStore,
  type StoredFramework,
  type StoredTask,
} from "./scheduler/store.ts";
export { TaskLedger } from "./scheduler/task-ledger.ts";
export { type LastOutput, lastOutput, type OutputLine } from "./service-failure.ts";
export { replaceSecret, type SecretReplacement, setVariables } from "./service-settings.ts";
export type { PortForward } from "./task-io/port-forward.ts";
export { type FollowOptions, followFile, outputPath } from "./task-io/sandbox.ts";
export {
  type FoundOutput,
  findOutput,
  type KeptOutput,
  keptOutput,
  outputPlace,
  sandboxPlace,
  type TaskIds,
} from "./task-io/task-output.ts";
export type { ForwardedConnection } from "./task-io/tunnel.ts";
export { createTeamToken, type TeamTerms, type TeamToken } from "./team-token.ts";
export type { Team, TeamChanges, TeamDetails, TeamPlan, TeamSettings } from "./teams.ts";
export { transferService } from "./transfer.ts";
export {
  type HttpTransportOptions,
  httpTransport,
  inProcessTransport,
  type RequestHandler,
  type Transport,
} from "./transport.ts";
export type { TeamAmounts, TeamNumbers } from "./views/team.ts";
export { backUpService, listBackups } from "./volume-operations/backups.ts";
export {
  backUpGroup,
  type GroupBackupPlan,
  planGroupBackup,
} from "./volume-operations/group-backup.ts";
export { moveVolume } from "./volume-operations/move.ts";
export { type Renamed, renameVolume } from "./volume-operations/rename.ts";
export type { Replaced } from "./volume-operations/replace.ts";
export { type Restored, type RestoreOptions, restoreService } from "./volume-operations/restore.ts";
