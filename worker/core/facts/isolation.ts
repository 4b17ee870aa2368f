/** Whom the cluster's isolation mode confines (security.md#isolating-tenants). */

import { isAuthorized } from "../../api/authorizer.ts";
import { type Identity, isTenant } from "../../api/identity.ts";
import { type AclEntry, type Acls, coversRole, NO_ACLS } from "../../api/rights/acls.ts";
import type { AgentFeature } from "../../protocol/agents/abilities.ts";
import { type Confinement, UNPRIVILEGED_USER } from "../../protocol/tasks/isolation.ts";
import type { AgentRow, FrameworkRow } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { lacksOf } from "./agent.ts";

/** Undefined unless the cluster is strict. */
export function strictIsolation({ cluster }: Tables): Confinement | undefined {
  const isolation = cluster.get("cluster")?.isolation;
  return isolation?.mode === "strict" ? { hostPaths: isolation.hostPaths } : undefined;
}

/** What the agent cannot run. Strict isolation counts only while the cluster asks for it. */
export function lacksIn(tables: Tables, agent: AgentRow): readonly AgentFeature[] {
  const isUnable = !agent.enforcesStrictIsolation && strictIsolation(tables) !== undefined;
  return isUnable ? [...lacksOf(agent), "strict_isolation"] : lacksOf(agent);
}

/** `caller`: who accepts the offer, or the author for whom a built-in framework does. */
export function confinementOfLaunch(
  tables: Tables,
  framework: FrameworkRow,
  caller: Identity,
  role: string,
): Confinement | undefined {
  const strict = framework.isTenant || isTenant(caller) ? strictIsolation(tables) : undefined;
  return strict && coversRole(sharingRoles(tables), role) ? { ...strict, isSharing: true } : strict;
}

function sharingRoles({ cluster }: Tables): readonly string[] {
  const isolation = cluster.get("cluster")?.isolation;
  return (isolation?.mode === "strict" && isolation.sharingRoles) || [];
}

const NESTED_USER_LISTS = [
  "launch_nested_containers_as_user",
  "launch_nested_container_sessions_as_user",
] as const;

/**
 * The access lists that bind the caller. Only Unix users separate people in shared directories, so
 * while any role has them, a tenant may use no other person's name unless `run_tasks` allows it.
 * This holds in all roles, because every task without an image can read the host's files.
 */
export function aclsOf(
  tables: Tables,
  { kind, value }: Identity,
  stored: Acls | undefined = tables.acl.get("acl"),
): Acls | undefined {
  const { permissive, lists } = stored ?? NO_ACLS;
  if (!permissive || !isTenant({ kind }) || sharingRoles(tables).length === 0) return stored;
  // Strict isolation allows root only in images, which get no shared directories.
  const users = ["", "root", UNPRIVILEGED_USER, ...(value ? [value] : [])];
  const own: AclEntry[] = [
    { principals: "ANY", objects: users },
    { principals: "NONE", objects: "ANY" },
  ];
  const limited = { ...lists, run_tasks: [...(lists.run_tasks ?? []), ...own] };
  // Where these lists exist, they decide in place of `run_tasks`.
  for (const name of NESTED_USER_LISTS)
    if (lists[name]) limited[name] = [...lists[name], ...limited.run_tasks];
  return { permissive, lists: limited };
}

/** Under strict isolation, an operator's edit does not widen the users of a tenant's definition. */
export function userRefusal(tables: Tables, caller: Identity, user: string): string | undefined {
  const action = { type: "RUN_TASK", user } as const;
  const who = user === "" ? "the agent's own user; specify another user" : `user '${user}'`;
  const refusal = `Not authorized to run tasks as ${who}`;
  if (!isAuthorized(caller, action)) return refusal;
  if (caller.tenant === undefined || strictIsolation(tables) === undefined) return undefined;
  const tenant: Identity = { kind: "framework", value: caller.tenant };
  if (isAuthorized({ ...tenant, acls: aclsOf(tables, tenant) }, action)) return undefined;
  return (
    `${refusal}. The definition belongs to the tenant '${caller.tenant}', so it can run only ` +
    "as the users that the access list run_tasks allows that tenant"
  );
}
