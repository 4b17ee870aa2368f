/** For every action and view: the kinds of caller that have it, and the list that narrows it. */
import type { CallerKind } from "../identity.ts";
import type { ListName } from "./acls.ts";
import type { Question } from "./actions.ts";

export type Holder = CallerKind | "anonymous";

export interface Right {
  readonly holders: readonly Holder[];
  readonly list?: ListName;
  /** A framework has it only for what its principal owns. */
  readonly isOwned?: true;
  /** A framework has it only for resources that it was offered. */
  readonly needsOffer?: true;
  /** The list for the user that a new container runs as. */
  readonly asUser?: ListName;
  /** Mesos' files lack the list, so it counts only in a file that has it. */
  readonly isOptional?: true;
}

/** An anonymous caller reaches only the open realms. */
const ADMINS: readonly Holder[] = ["admin", "anonymous"];
const MANAGERS: readonly Holder[] = [...ADMINS, "operator"];
const OPERATORS: readonly Holder[] = [...MANAGERS, "mesos"];
const READERS: readonly Holder[] = [...OPERATORS, "viewer"];
const SCHEDULERS: readonly Holder[] = [...OPERATORS, "framework"];
const CLIENTS: readonly Holder[] = [...READERS, "framework"];

const of = (holders: readonly Holder[], list?: ListName): Right => ({ holders, list });
const owned = (holders: readonly Holder[], list: ListName): Right => ({
  holders,
  list,
  isOwned: true,
});
const offered = (list: ListName): Right => ({ holders: SCHEDULERS, list, needsOffer: true });

export const rights: { readonly [T in Question["type"]]: Right } = {
  ADMINISTER: of(ADMINS),
  MANAGE_ACCESS: { ...of(MANAGERS, "manage_access"), isOptional: true },
  MANAGE_SECRETS: { ...of(MANAGERS, "manage_secrets"), isOptional: true },
  MANAGE_HOOKS: { ...of(MANAGERS, "manage_hooks"), isOptional: true },
  SYNC_FLEETS: { ...of([...MANAGERS, "fleet"], "manage_access"), isOptional: true },
  MANAGE_FLEETS: of(OPERATORS, "drain_agents"),
  JOIN: of(["join"]),
  REGISTER_AGENT: of(["agent", "anonymous"], "register_agents"),

  REGISTER_FRAMEWORK: of(SCHEDULERS, "register_frameworks"),
  CALL_AS_FRAMEWORK: of(SCHEDULERS),
  RUN_TASK: of(SCHEDULERS, "run_tasks"),
  TEARDOWN_FRAMEWORK: owned(SCHEDULERS, "teardown_frameworks"),
  KILL_TASK: owned(SCHEDULERS, "teardown_frameworks"),
  RESERVE_RESOURCES: offered("reserve_resources"),
  UNRESERVE_RESOURCES: { ...offered("unreserve_resources"), isOwned: true },
  CREATE_VOLUME: offered("create_volumes"),
  DESTROY_VOLUME: { ...offered("destroy_volumes"), isOwned: true },
  RESIZE_VOLUME: offered("resize_volumes"),

  UPDATE_QUOTA: of(OPERATORS, "update_quotas"),
  UPDATE_WEIGHT: of(OPERATORS, "update_weights"),
  UPDATE_PRIORITIES: of(OPERATORS, "update_weights"),
  UPDATE_POLICY: of(OPERATORS, "update_weights"),
  UPDATE_MAINTENANCE_SCHEDULE: of(OPERATORS, "update_maintenance_schedules"),
  START_MAINTENANCE: of(OPERATORS, "start_maintenances"),
  STOP_MAINTENANCE: of(OPERATORS, "stop_maintenances"),
  DRAIN_AGENT: of(OPERATORS, "drain_agents"),
  DEACTIVATE_AGENT: of(OPERATORS, "deactivate_agents"),
  REACTIVATE_AGENT: of(OPERATORS, "reactivate_agents"),
  MARK_AGENT_GONE: of(OPERATORS, "mark_agents_gone"),
  UPGRADE_AGENT: of(OPERATORS, "upgrade_agents"),
  SET_LOG_LEVEL: of(OPERATORS, "set_log_level"),
  PRUNE_IMAGES: of(OPERATORS, "prune_images"),

  READ_CLUSTER: of(CLIENTS),
  READ_ENDPOINTS: of([...CLIENTS, "agent"]),
  READ_AUDIT: of(OPERATORS),
  READ_REGISTRY: of(READERS),
  GET_ENDPOINT_WITH_PATH: of(CLIENTS, "get_endpoints"),
  ACCESS_MESOS_LOG: of(READERS, "access_mesos_logs"),
  VIEW_FLAGS: of(READERS, "view_flags"),
  VIEW_AGENT: of(CLIENTS),
  VIEW_ROLE: of(CLIENTS, "view_roles"),
  GET_QUOTA: of(CLIENTS, "get_quotas"),
  GET_MAINTENANCE_SCHEDULE: of(CLIENTS, "get_maintenance_schedules"),
  GET_MAINTENANCE_STATUS: of(CLIENTS, "get_maintenance_statuses"),
  VIEW_FRAMEWORK: owned(CLIENTS, "view_frameworks"),
  VIEW_TASK: owned(CLIENTS, "view_tasks"),
  VIEW_EXECUTOR: owned(CLIENTS, "view_executors"),
  VIEW_CONTAINER: owned(CLIENTS, "view_containers"),
  VIEW_STANDALONE_CONTAINER: of(READERS, "view_standalone_containers"),

  ACCESS_SANDBOX: owned(CLIENTS, "access_sandboxes"),
  ATTACH_CONTAINER_INPUT: owned(SCHEDULERS, "attach_containers_input"),
  ATTACH_CONTAINER_OUTPUT: owned(SCHEDULERS, "attach_containers_output"),
  LAUNCH_NESTED_CONTAINER: {
    ...owned(SCHEDULERS, "launch_nested_containers_under_parent_with_user"),
    asUser: "launch_nested_containers_as_user",
  },
  LAUNCH_NESTED_CONTAINER_SESSION: {
    ...owned(SCHEDULERS, "launch_nested_container_sessions_under_parent_with_user"),
    asUser: "launch_nested_container_sessions_as_user",
  },
  WAIT_NESTED_CONTAINER: owned(SCHEDULERS, "wait_nested_containers"),
  KILL_NESTED_CONTAINER: owned(SCHEDULERS, "kill_nested_containers"),
  REMOVE_NESTED_CONTAINER: owned(SCHEDULERS, "remove_nested_containers"),
  LAUNCH_STANDALONE_CONTAINER: { holders: OPERATORS, asUser: "launch_standalone_containers" },
  WAIT_STANDALONE_CONTAINER: of(OPERATORS, "wait_standalone_containers"),
  KILL_STANDALONE_CONTAINER: of(OPERATORS, "kill_standalone_containers"),
  REMOVE_STANDALONE_CONTAINER: of(OPERATORS, "remove_standalone_containers"),
};

/** The paths of GET_ENDPOINT_WITH_PATH that a framework may read. Their answers are filtered. */
export const FRAMEWORK_PATHS: readonly string[] = [
  "/master",
  "/metrics/snapshot",
  "/policy",
  "/why",
  "/what-if",
];

/** The lists that filter the operator event stream. */
export const EVENT_LISTS: readonly ListName[] = [
  "view_frameworks",
  "view_tasks",
  "view_executors",
  "view_roles",
];

/** The audit log and the registry are not filtered, so their readers need all of these. */
export const RECORD_LISTS: readonly ListName[] = [
  ...EVENT_LISTS,
  "get_quotas",
  "get_maintenance_schedules",
];

export const VIEW_LISTS: readonly ListName[] = [
  ...RECORD_LISTS,
  "get_maintenance_statuses",
  "view_flags",
  "view_containers",
  "view_standalone_containers",
];
