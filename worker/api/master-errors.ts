/** Why a call was refused: codes and facts only. HTTP numbers and sentences are made in `http/`. */

import type { OperationError } from "../operation/operation-error.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import type { Resources } from "../resources/resource.ts";
import type { TextError } from "../resources/text.ts";

export type CallError =
  | OperatorError
  | ConversionError
  | OwnError
  /** The framework has never subscribed, or was removed. */
  | { readonly code: "FRAMEWORK_NOT_FOUND"; readonly frameworkId: string }
  | {
      readonly code: "PRINCIPAL_MISMATCH";
      readonly frameworkId: string;
      readonly principal: string;
    }
  | { readonly code: "FRAMEWORK_NOT_SUBSCRIBED"; readonly frameworkId: string }
  | { readonly code: "STREAM_ID_MISSING"; readonly frameworkId: string }
  | {
      readonly code: "STREAM_ID_MISMATCH";
      readonly frameworkId: string;
      readonly streamId: string;
    }
  | { readonly code: "NOT_AUTHORIZED"; readonly action: string }
  /** UPDATE_FRAMEWORK; `problem` is a sentence, the same that an ERROR event would say. */
  | { readonly code: "FRAMEWORK_INVALID"; readonly problem: string }
  | { readonly code: "CALL_NOT_SERVED"; readonly callType: string }
  | { readonly code: "AGENT_INVALID"; readonly field: string; readonly message: string };

export type OperatorError =
  | RoleError
  | PolicyError
  | QuotaError
  | MaintenanceError
  | AgentServiceError;

export type RoleError =
  /** `problem`: the rest of a sentence that begins with the role. */
  | { readonly code: "ROLE_INVALID"; readonly role: string; readonly problem: string }
  | { readonly code: "WEIGHT_INVALID"; readonly role: string; readonly weight: number }
  /** No whole number between `-most` and `most`. */
  | {
      readonly code: "PRIORITY_INVALID";
      readonly role: string;
      readonly priority: number;
      readonly most: number;
    };

export interface PolicyError {
  readonly code: "POLICY_UNKNOWN";
  readonly policy: string;
  readonly known: readonly string[];
  /** The one of them that looks like it. */
  readonly meant: string | undefined;
}

export type QuotaError =
  /** Quota is of top-level roles; what is below them shares it. */
  | { readonly code: "QUOTA_ROLE_NESTED"; readonly role: string }
  | { readonly code: "QUOTA_ROLE_TWICE"; readonly role: string }
  | {
      readonly code: "QUOTA_VALUE_INVALID";
      readonly role: string;
      readonly part: "guarantees" | "limits";
      readonly kind: string;
      readonly value: number;
      /** Absent: the value is negative or no number. */
      readonly most?: number;
    }
  /** Amounts in thousandths from here on. */
  | {
      readonly code: "QUOTA_GUARANTEE_ABOVE_LIMIT";
      readonly role: string;
      readonly kind: string;
      readonly guarantee: number;
      readonly limit: number;
    }
  | {
      readonly code: "QUOTA_LIMIT_BELOW_CONSUMPTION";
      readonly role: string;
      readonly kind: string;
      readonly limit: number;
      readonly consumed: number;
    }
  | {
      readonly code: "QUOTA_EXCEEDS_CAPACITY" | "QUOTA_REQUEST_EXCEEDS_CAPACITY";
      readonly kind: string;
      readonly guaranteed: number;
      readonly capacity: number;
    }
  /** SET_QUOTA: `problem` is the rest of a sentence that begins with "The guarantee". */
  | { readonly code: "QUOTA_REQUEST_INVALID"; readonly role: string; readonly problem: string }
  | { readonly code: "QUOTA_ALREADY_SET"; readonly role: string }
  | { readonly code: "QUOTA_NOT_SET"; readonly role: string };

export type MaintenanceError =
  /** `window`: its place in the schedule, from 0. */
  | { readonly code: "WINDOW_WITHOUT_MACHINES"; readonly window: number }
  | { readonly code: "WINDOW_DURATION_NEGATIVE"; readonly window: number }
  | { readonly code: "MACHINES_MISSING" }
  | { readonly code: "MACHINE_UNNAMED" }
  | { readonly code: "MACHINE_IP_INVALID"; readonly ip: string }
  | { readonly code: "MACHINE_NAMED_TWICE"; readonly machine: MachineName }
  /** A machine that is down must stay in the schedule until it is up again. */
  | { readonly code: "MACHINE_DOWN_DROPPED"; readonly machine: MachineName }
  | { readonly code: "MACHINE_NOT_SCHEDULED"; readonly machine: MachineName }
  | { readonly code: "MACHINE_IS_DOWN"; readonly machine: MachineName }
  | { readonly code: "MACHINE_NOT_DOWN"; readonly machine: MachineName }
  | {
      readonly code: "MACHINE_AGENT_DRAINING";
      readonly machine: MachineName;
      readonly agentId: string;
    };

export type AgentServiceError =
  | { readonly code: "AGENT_UNKNOWN"; readonly agentId: string }
  /** MARK_AGENT_GONE of an agent that was never here. */
  | { readonly code: "AGENT_NOT_FOUND"; readonly agentId: string }
  /** To an agent that wants to come back. It reads the code: it ends itself. */
  | { readonly code: "AGENT_GONE"; readonly agentId: string }
  /** To an agent that wants to register. */
  | { readonly code: "AGENT_MACHINE_DOWN"; readonly hostname: string; readonly ip: string }
  | { readonly code: "AGENT_IN_MAINTENANCE"; readonly agentId: string }
  | { readonly code: "AGENT_CANNOT_DRAIN"; readonly agentId: string }
  | { readonly code: "GRACE_PERIOD_NEGATIVE"; readonly agentId: string }
  | { readonly code: "AGENT_ACTIVE"; readonly agentId: string }
  | { readonly code: "AGENT_STILL_DRAINING"; readonly agentId: string };

export type OwnError =
  /** Nothing is asked about. */
  | { readonly code: "QUESTION_EMPTY" }
  /** `meant`: what comes nearest to it. */
  | {
      readonly code: "FRAMEWORK_NAME_UNKNOWN" | "AGENT_NAME_UNKNOWN" | "ROLE_NAME_UNKNOWN";
      readonly name: string;
      readonly meant?: string;
    }
  /** Several have this name; `ids`: the first ones. */
  | {
      readonly code: "FRAMEWORK_NAME_AMBIGUOUS" | "AGENT_NAME_AMBIGUOUS";
      readonly name: string;
      readonly ids: readonly string[];
    }
  | { readonly code: "FRAMEWORK_COMPLETED"; readonly frameworkId: string }
  | { readonly code: "AGENT_MARKED_GONE"; readonly agentId: string }
  /** It was never there, or has ended; `state`: how, as long as its framework has yet to know. */
  | {
      readonly code: "TASK_NOT_ALIVE";
      readonly frameworkId: string;
      readonly taskId: string;
      readonly state?: mesos.TaskState;
    }
  | { readonly code: "SHAPE_UNREADABLE"; readonly text: string; readonly error: TextError }
  /** A trial may have so much of it, so that others do not wait for long. */
  | {
      readonly code: "TRIAL_TOO_LARGE";
      /**
       * `rows`: agents, tasks, executors and offers of the cluster together; `offers`: that a
       * trial would take back.
       */
      readonly what: "agents" | "tasks" | "changes" | "rows" | "offers";
      readonly count: number;
      readonly most: number;
    }
  | { readonly code: "TRIAL_EMPTY" }
  | { readonly code: "TRIAL_FRAMEWORK_AWAY"; readonly frameworkId: string }
  | {
      readonly code: "TRIAL_ROLE_NOT_SUBSCRIBED";
      readonly frameworkId: string;
      readonly role: string;
    }
  /** The framework that a trial makes up was not let in. */
  | { readonly code: "TRIAL_FRAMEWORK_REFUSED"; readonly role: string }
  /** A wish is an amount of each kind: nothing of it is reserved, and there is something in it. */
  | { readonly code: "SHAPE_RESERVED" | "SHAPE_EMPTY"; readonly text: string };

/** Why an operator's operation was refused; part of `CallError`. */
export type ConversionError =
  /** Wrong by itself, whatever it is asked of. */
  | { readonly code: "OPERATION_MALFORMED"; readonly reason: OperationError }
  | {
      readonly code: "OPERATION_INVALID";
      readonly agentId: string;
      readonly reason: OperationError;
    }
  /** Other operations and tasks have it, and rescinding every offer was not enough. */
  | {
      readonly code: "RESOURCES_NOT_FREE";
      readonly agentId: string;
      readonly free: Resources;
      readonly needed: Resources;
    };

/** At least one of the two is not empty. */
export interface MachineName {
  readonly hostname: string;
  readonly ip: string;
}

export type MachineNameError =
  | { readonly code: "MACHINE_UNNAMED" }
  | { readonly code: "MACHINE_IP_INVALID"; readonly ip: string };
