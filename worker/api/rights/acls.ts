/**
 * Mesos' access lists, and how its local authorizer reads them: the first entry that matches both
 * principal and object decides, and `permissive` decides if none does.
 */

/** Each list, with the field that holds the objects of its entries. */
const NAMED_OBJECTS = {
  register_frameworks: "roles",
  run_tasks: "users",
  teardown_frameworks: "framework_principals",
  reserve_resources: "roles",
  unreserve_resources: "reserver_principals",
  create_volumes: "roles",
  destroy_volumes: "creator_principals",
  resize_volumes: "roles",
  create_block_disks: "roles",
  destroy_block_disks: "roles",
  create_mount_disks: "roles",
  destroy_mount_disks: "roles",
  destroy_raw_disks: "roles",
  get_endpoints: "paths",
  view_roles: "roles",
  update_weights: "roles",
  get_quotas: "roles",
  update_quotas: "roles",
  view_frameworks: "users",
  view_tasks: "users",
  view_executors: "users",
  view_containers: "users",
  access_sandboxes: "users",
  launch_nested_containers_as_user: "users",
  launch_nested_containers_under_parent_with_user: "users",
  launch_nested_container_sessions_as_user: "users",
  launch_nested_container_sessions_under_parent_with_user: "users",
  kill_nested_containers: "users",
  wait_nested_containers: "users",
  remove_nested_containers: "users",
  attach_containers_input: "users",
  attach_containers_output: "users",
} as const;

/** The objects of these lists are ANY or NONE. The last two are Rimrock's. */
export const UNNAMED_OBJECTS = {
  access_mesos_logs: "logs",
  view_flags: "flags",
  set_log_level: "level",
  register_agents: "agents",
  mark_agents_gone: "agents",
  drain_agents: "agents",
  deactivate_agents: "agents",
  reactivate_agents: "agents",
  update_maintenance_schedules: "machines",
  get_maintenance_schedules: "machines",
  get_maintenance_statuses: "machines",
  start_maintenances: "machines",
  stop_maintenances: "machines",
  launch_standalone_containers: "users",
  kill_standalone_containers: "users",
  wait_standalone_containers: "users",
  remove_standalone_containers: "users",
  view_standalone_containers: "users",
  modify_resource_provider_configs: "resource_providers",
  view_resource_providers: "resource_providers",
  mark_resource_providers_gone: "resource_providers",
  prune_images: "images",
  manage_access: "access",
  manage_secrets: "secrets",
  manage_hooks: "hooks",
  upgrade_agents: "agents",
} as const;

export const objectFields = { ...NAMED_OBJECTS, ...UNNAMED_OBJECTS };
export type ListName = keyof typeof objectFields;

export function isListName(name: string): name is ListName {
  return Object.hasOwn(objectFields, name);
}

/** The only paths that `get_endpoints` governs, as in Mesos. */
export const AUTHORIZABLE_PATHS: readonly string[] = [
  "/containers",
  "/containerizer/debug",
  "/files/debug",
  "/logging/toggle",
  "/metrics/snapshot",
  "/monitor/statistics",
];

/** ANY and NONE both match everything, but an entry with NONE denies. */
export type Entity = "ANY" | "NONE" | readonly string[];

export interface AclEntry {
  readonly principals: Entity;
  readonly objects: Entity;
}

export interface Acls {
  readonly permissive: boolean;
  readonly lists: { readonly [L in ListName]?: readonly AclEntry[] };
}

export const NO_ACLS: Acls = { permissive: true, lists: {} };

/** Without `object`, the request is for every object: a single denied one refuses it. */
export interface AclRequest {
  readonly list: ListName;
  readonly object?: string;
}

export interface Ruling extends AclRequest {
  readonly isAllowed: boolean;
  /** The index of the entry that decided, or -1 if `permissive` did. */
  readonly entry: number;
}

/** An empty user is the agent's own, and a number may be any user, root included. */
const USER_NAME = /^(?![\s+-]*\d*\s*$)[^:\s]+$/;

/** `principal` is undefined for an anonymous caller. */
export function rulingOf(acls: Acls, principal: string | undefined, request: AclRequest): Ruling {
  const { list, object } = request;
  const entries = acls.lists[list] ?? [];
  const ruling = firstMatch(acls, principal, request);
  const isExact =
    object !== undefined && (objectFields[list] !== "users" || USER_NAME.test(object));
  if (!ruling.isAllowed || isExact || Array.isArray(entries[ruling.entry]?.objects)) return ruling;
  // Only an entry that names objects and denies them to everybody can make an exception.
  for (const { principals, objects } of entries) {
    if (principals !== "NONE" || typeof objects === "string") continue;
    for (const named of objects) {
      const exception = firstMatch(acls, principal, { list, object: named });
      if (!exception.isAllowed) return exception;
    }
  }
  return ruling;
}

function firstMatch(acls: Acls, principal: string | undefined, request: AclRequest): Ruling {
  const { list, object } = request;
  const entries = acls.lists[list] ?? [];
  const covers = objectFields[list] === "roles" ? coversRole : includes;
  const entry = entries.findIndex(
    ({ principals, objects }) => matches(principals, principal) && matches(objects, object, covers),
  );
  const found = entries[entry];
  const isAllowed = found
    ? found.principals !== "NONE" && found.objects !== "NONE"
    : acls.permissive;
  return { list, object, isAllowed, entry };
}

function matches(entity: Entity, value: string | undefined, covers = includes): boolean {
  return typeof entity === "string" || (value !== undefined && covers(entity, value));
}

function includes(values: readonly string[], value: string): boolean {
  return values.includes(value);
}

/** `a/%` covers the roles below `a`, but not `a` itself. */
export function coversRole(patterns: readonly string[], role: string): boolean {
  return patterns.some((pattern) =>
    pattern.endsWith("/%") ? role.startsWith(pattern.slice(0, -1)) : pattern === role,
  );
}

/** The entries of these lists that match one principal. The result names no principals. */
export function aclsFor(
  acls: Acls,
  principal: string | undefined,
  names: readonly ListName[],
): Acls {
  const lists: { [L in ListName]?: readonly AclEntry[] } = {};
  for (const name of names) {
    const entries = acls.lists[name]?.filter(({ principals }) => matches(principals, principal));
    if (entries === undefined) continue;
    lists[name] = entries.map((entry) =>
      entry.principals === "NONE" ? entry : { ...entry, principals: "ANY" },
    );
  }
  return { permissive: acls.permissive, lists };
}
