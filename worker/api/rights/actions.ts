/**
 * An action has Mesos' name and carries the object that access lists match on. A denied action
 * refuses the call (403); a denied `View` omits one object from the answer.
 */

export type Action =
  | { readonly type: "REGISTER_FRAMEWORK"; readonly roles: readonly string[] }
  | { readonly type: "CALL_AS_FRAMEWORK" }
  | { readonly type: "RUN_TASK"; readonly user: string }
  | { readonly type: "TEARDOWN_FRAMEWORK"; readonly owner: string | undefined }
  | { readonly type: "RESERVE_RESOURCES" | "CREATE_VOLUME"; readonly role: string }
  | { readonly type: "RESIZE_VOLUME"; readonly role: string }
  | {
      readonly type: "UNRESERVE_RESOURCES" | "DESTROY_VOLUME";
      readonly role: string;
      readonly owner: string | undefined;
    }
  | { readonly type: "UPDATE_QUOTA" | "UPDATE_WEIGHT"; readonly roles: readonly string[] }
  /** Ours: Mesos has no priorities. */
  | { readonly type: "UPDATE_PRIORITIES"; readonly roles: readonly string[] }
  /** Ours, too: in Mesos only a framework kills its tasks. */
  | { readonly type: "KILL_TASK"; readonly owner: string | undefined }
  | ContainerAction
  | PlainAction;

/** An action on a container or its sandbox. */
export interface ContainerAction extends Pick<Question, "user" | "owner" | "asUser"> {
  readonly type: ContainerActionType;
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
        /** Ours: the secrets of tasks. */
        | "MANAGE_SECRETS"
        /** Ours: webhooks. */
        | "MANAGE_HOOKS"
        /** Ours: reports fleets, which gives out join tokens. */
        | "SYNC_FLEETS"
        /** Ours: pauses, resumes and deletes fleets. */
        | "MANAGE_FLEETS"
        /** Ours: makes a machine run the agent that the control plane serves. */
        | "UPGRADE_AGENT"
        /** Ours: exchanges a join token for a machine's identity. */
        | "JOIN"
        /** Ours: the reads that Mesos grants to every authenticated caller. */
        | "READ_CLUSTER"
        /** Ours: the addresses of services. */
        | "READ_ENDPOINTS"
        | "READ_REGISTRY"
        | "READ_AUDIT"
        | "REGISTER_AGENT"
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
  | {
      readonly type: "VIEW_FRAMEWORK" | "VIEW_TASK" | "VIEW_EXECUTOR" | "VIEW_CONTAINER";
      readonly user: string | undefined;
      readonly owner: string | undefined;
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

/** Any action or view, as the authorizer reads it. */
export interface Question {
  readonly type: Action["type"] | View["type"];
  readonly role?: string;
  readonly roles?: readonly string[];
  readonly path?: string;
  /** The principal of the framework, reservation or volume, if it has one. */
  readonly owner?: string;
  /** The user that the object runs as. If it is unknown, the caller needs every user. */
  readonly user?: string;
  /** The user that a new container asks for instead of its parent's. */
  readonly asUser?: string;
}
