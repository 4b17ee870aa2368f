/**
 * The handlers of the operator API. A read sees the state between two steps; a long read renders a
 * snapshot piece by piece. A change is a turn, which asks the authorizer and replies.
 */
import { masterCalls } from "../../api/master-calls.ts";
import type * as master from "../../protocol/v1/master.ts";
import { type LongMessage, longMessage } from "../../protocol/wire/long-message.ts";
import type { MasterState } from "../state/state.ts";
import { refuse, type Turn } from "../state/turn.ts";
import {
  deactivateAgentCall,
  drainAgentCall,
  getAgents,
  markAgentGone,
  reactivateAgentCall,
} from "./agents.ts";
import { audited } from "./audit.ts";
import { getState } from "./events.ts";
import { getFlags, getHealth, getMaster, getVersion } from "./flags.ts";
import { getFrameworks, teardown } from "./frameworks.ts";
import {
  getMaintenanceSchedule,
  getMaintenanceStatus,
  startMaintenanceCall,
  stopMaintenanceCall,
  updateMaintenanceSchedule,
} from "./maintenance.ts";
import {
  createVolumes,
  destroyVolumes,
  getOperations,
  growVolume,
  reserveResources,
  shrinkVolume,
  unreserveResources,
} from "./operations.ts";
import { getQuota, removeQuota, setQuota, updateQuota } from "./quota.ts";
import { getRoles } from "./roles.ts";
import type { Snapshot } from "./snapshot.ts";
import { getExecutors, getTasks } from "./tasks.ts";
import { getWeights, updateWeights } from "./weights.ts";

export type OperatorRead = (
  state: MasterState,
  nowMs: number,
  call: master.Call,
) => master.Response;

/** Renders the response lazily from the snapshot. */
export type OperatorLongRead = (
  snapshot: Snapshot,
  call: master.Call,
) => LongMessage<"mesos.v1.master.Response">;

/** The edge has checked that the call has its sub-message. */
export type OperatorChange = (turn: Turn, call: master.Call) => void;

export type OperatorCall =
  | { readonly kind: "READ"; readonly read: OperatorRead }
  | { readonly kind: "LONG_READ"; readonly read: OperatorLongRead }
  | { readonly kind: "CHANGE"; readonly change: OperatorChange }
  /** SUBSCRIBE: answered with a stream of events. */
  | { readonly kind: "STREAM" }
  /** Concerns the object rather than the cluster, so the shell answers it. */
  | { readonly kind: "SHELL_READ" | "SHELL_CHANGE" }
  | { readonly kind: "NOT_SERVED" };

const read = (call: OperatorRead) => ({ kind: "READ", read: call }) as const;
const change = (call: OperatorChange) => ({ kind: "CHANGE", change: call }) as const;
const shell = { kind: "SHELL_READ" } as const;
const longRead = (
  type: master.CallType & master.ResponseType,
  field: keyof master.Response,
  part: (snapshot: Snapshot) => LongMessage,
) =>
  ({
    kind: "LONG_READ",
    read: (snapshot: Snapshot) =>
      longMessage("mesos.v1.master.Response", (of) => [
        of.fields({ type }),
        of.message(field, part(snapshot)),
      ]),
  }) as const;

export const operatorCalls: {
  readonly [T in master.CallType]: OperatorCall & Pick<(typeof masterCalls)[T], "kind">;
} = {
  GET_HEALTH: read(getHealth),
  GET_VERSION: read(getVersion),
  GET_MASTER: read(getMaster),
  GET_STATE: longRead("GET_STATE", "get_state", getState),
  GET_AGENTS: longRead("GET_AGENTS", "get_agents", getAgents),
  GET_FRAMEWORKS: longRead("GET_FRAMEWORKS", "get_frameworks", getFrameworks),
  GET_EXECUTORS: longRead("GET_EXECUTORS", "get_executors", getExecutors),
  GET_TASKS: longRead("GET_TASKS", "get_tasks", getTasks),
  GET_ROLES: longRead("GET_ROLES", "get_roles", getRoles),
  TEARDOWN: change(teardown),
  UNKNOWN: { kind: "NOT_SERVED" },
  GET_FLAGS: read(getFlags),
  GET_METRICS: shell,
  GET_LOGGING_LEVEL: shell,
  SET_LOGGING_LEVEL: { kind: "SHELL_CHANGE" },
  LIST_FILES: shell,
  READ_FILE: shell,
  GET_WEIGHTS: read(getWeights),
  UPDATE_WEIGHTS: change(updateWeights),
  SUBSCRIBE: { kind: "STREAM" },
  RESERVE_RESOURCES: change(reserveResources),
  UNRESERVE_RESOURCES: change(unreserveResources),
  CREATE_VOLUMES: change(createVolumes),
  DESTROY_VOLUMES: change(destroyVolumes),
  GET_MAINTENANCE_STATUS: read(getMaintenanceStatus),
  GET_MAINTENANCE_SCHEDULE: read(getMaintenanceSchedule),
  UPDATE_MAINTENANCE_SCHEDULE: change(updateMaintenanceSchedule),
  START_MAINTENANCE: change(startMaintenanceCall),
  STOP_MAINTENANCE: change(stopMaintenanceCall),
  GET_QUOTA: read(getQuota),
  SET_QUOTA: change(setQuota),
  REMOVE_QUOTA: change(removeQuota),
  MARK_AGENT_GONE: change(markAgentGone),
  GET_OPERATIONS: read(getOperations),
  GROW_VOLUME: change(growVolume),
  SHRINK_VOLUME: change(shrinkVolume),
  UPDATE_QUOTA: change(updateQuota),
  DRAIN_AGENT: change(drainAgentCall),
  DEACTIVATE_AGENT: change(deactivateAgentCall),
  REACTIVATE_AGENT: change(reactivateAgentCall),
};

export function operatorCall(turn: Turn, call: master.Call): void {
  const callType = call.type ?? "UNKNOWN";
  const served = operatorCalls[callType];
  if (served.kind === "CHANGE") {
    const { permission } = masterCalls[callType];
    audited(turn, { call: callType, permission }, () => served.change(turn, call));
  } else refuse(turn, { code: "CALL_NOT_SERVED", callType });
}
