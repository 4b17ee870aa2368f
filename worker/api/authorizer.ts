/**
 * Master and agent ask here who a caller is and what it may do. Everything is allowed until access
 * lists exist.
 *
 * An action has Mesos' name and carries the object that access lists match on. A denied action
 * refuses the call (403); a denied `View` omits one object from the answer.
 */

import type { Identity } from "./identity.ts";

export type Action =
  | { readonly type: "REGISTER_FRAMEWORK"; readonly roles: readonly string[] }
  | { readonly type: "CALL_AS_FRAMEWORK"; readonly callType: string }
  | { readonly type: "RUN_TASK"; readonly user: string }
  | { readonly type: "TEARDOWN_FRAMEWORK"; readonly frameworkPrincipal: string | undefined }
  | { readonly type: "REGISTER_AGENT" }
  | { readonly type: "RESERVE_RESOURCES" | "CREATE_VOLUME"; readonly role: string }
  | { readonly type: "RESIZE_VOLUME"; readonly role: string }
  | { readonly type: "UNRESERVE_RESOURCES"; readonly reserverPrincipal: string | undefined }
  | { readonly type: "DESTROY_VOLUME"; readonly creatorPrincipal: string | undefined }
  | { readonly type: "UPDATE_QUOTA" | "UPDATE_WEIGHT"; readonly roles: readonly string[] }
  /** Ours: Mesos has no priorities. */
  | { readonly type: "UPDATE_PRIORITIES"; readonly roles: readonly string[] }
  /** Ours, too: in Mesos only a framework kills its tasks. */
  | { readonly type: "KILL_TASK"; readonly frameworkPrincipal: string | undefined }
  | ContainerAction
  | PlainAction;

/** An action on a container or its sandbox. */
export interface ContainerAction {
  readonly type: ContainerActionType;
  /**
   * The user of the container's framework. Absent for a standalone container, and on the master,
   * which knows no containers and asks whether the action is allowed on any.
   */
  readonly user?: string | undefined;
}

export type ContainerActionType =
  | "ACCESS_SANDBOX"
  | "ATTACH_CONTAINER_INPUT"
  | "ATTACH_CONTAINER_OUTPUT"
  | "LAUNCH_NESTED_CONTAINER_SESSION"
  | `${"LAUNCH" | "WAIT" | "KILL" | "REMOVE"}_${"NESTED" | "STANDALONE"}_CONTAINER`;

/** Actions that do not depend on the cluster's objects. */
export type PlainAction =
  /** A call without an action of its own uses the path of the equivalent endpoint. */
  | { readonly type: "GET_ENDPOINT_WITH_PATH"; readonly path: string }
  | {
      readonly type:
        | "VIEW_FLAGS"
        | "SET_LOG_LEVEL"
        | "ACCESS_MESOS_LOG"
        /** Ours: Mesos cannot change its policy at run time. */
        | "UPDATE_POLICY"
        /** Ours: tokens, passwords and access lists of one cluster. */
        | "MANAGE_ACCESS"
        /** Ours: the deployment's clusters, host names and issuers. */
        | "ADMINISTER"
        | "PRUNE_IMAGES"
        | "UPDATE_MAINTENANCE_SCHEDULE"
        | "START_MAINTENANCE"
        | "STOP_MAINTENANCE"
        | "DRAIN_AGENT"
        | "DEACTIVATE_AGENT"
        | "REACTIVATE_AGENT"
        | "MARK_AGENT_GONE";
    };

/** Whether an object is shown. */
export type View =
  /** `user` is the user of the object's framework. */
  | {
      readonly type: "VIEW_FRAMEWORK" | "VIEW_TASK" | "VIEW_EXECUTOR" | "VIEW_CONTAINER";
      readonly user: string;
    }
  | { readonly type: "VIEW_ROLE" | "GET_QUOTA"; readonly role: string }
  | {
      readonly type: "GET_MAINTENANCE_SCHEDULE" | "GET_MAINTENANCE_STATUS";
      readonly machine: string;
    }
  | { readonly type: "VIEW_STANDALONE_CONTAINER" | "VIEW_FLAGS" }
  /** Ours: Mesos shows agents to every authenticated caller. */
  | { readonly type: "VIEW_AGENT" };

/** What one principal sees. */
export type Sight = (view: View) => boolean;

export function isAuthorized(_identity: Identity, _action: Action): boolean {
  return true;
}

/** Undefined if the principal sees everything, so that reads can skip filtering. */
export function sightOf(_identity: Identity): Sight | undefined {
  return undefined;
}
