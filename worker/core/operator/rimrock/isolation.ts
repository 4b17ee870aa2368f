/** The calls that show and set the cluster's isolation mode. */

import type { CallError } from "../../../api/master-errors.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import { allowListProblem, ISOLATION_MODES } from "../../../protocol/tasks/isolation.ts";
import { checkRole } from "../../../resources/roles.ts";
import { defined } from "../../../std/assert.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { isRegistered } from "../../facts/agent.ts";
import { rescindOffer } from "../../offer/offer.ts";
import { liftFilters } from "../../offer/refuse.ts";
import type { IsolationSetting } from "../../state/access-rows.ts";
import type { MasterState } from "../../state/state.ts";
import { carryOut, type Turn } from "../../state/turn.ts";
import type { RimrockReading } from "./reads.ts";

const AGENTS_NAMED = 10;
/** Every launch of a tenant searches the list. */
const SHARING_ROLES_MAX = 256;

export function* getIsolation({ tables }: MasterState): RimrockReading {
  const setting = tables.cluster.get("cluster")?.isolation;
  const unable = tables.agent
    .rows()
    .filter((it) => isRegistered(it) && !it.enforcesStrictIsolation);
  yield;
  return ok({
    isolation: {
      mode: setting?.mode ?? "trusted",
      is_set: setting !== undefined,
      host_paths: setting?.hostPaths ?? [],
      sharing_roles: setting?.sharingRoles ?? [],
      unable_agent_count: unable.length,
      unable_agents: unable.slice(0, AGENTS_NAMED).map(({ hostname }) => hostname),
    },
  });
}

export function setIsolation(turn: Turn, { set_isolation: asked }: rimrock.Call): void {
  const { cluster, offer, agent } = turn.state.tables;
  const row = defined(cluster.get("cluster"), "RESTARTED came before every other input");
  carryOut(turn, checkIsolation(asked ?? { mode: "" }, row.isolation), (isolation) => {
    cluster.put({ ...row, isolation });
    if (isolation.mode === (row.isolation?.mode ?? "trusted")) return;
    // Offers and filters of these agents rest on who could use them.
    const isUnable = (id: string): boolean => !agent.get(id)?.enforcesStrictIsolation;
    for (const each of offer.rows()) if (isUnable(each.agentId)) rescindOffer(turn, each);
    for (const framework of turn.state.tables.framework.rows())
      liftFilters(turn, framework.id, framework.roles);
    turn.state.allocation.queueAll();
  });
}

function checkIsolation(
  asked: rimrock.SetIsolation,
  before: IsolationSetting | undefined,
): Result<IsolationSetting, CallError> {
  const mode = ISOLATION_MODES.find((known) => known === asked.mode);
  const hostPaths = asked.allow ? (asked.allow.host_paths ?? []) : (before?.hostPaths ?? []);
  const sharingRoles = [...new Set((asked.share ? asked.share.roles : before?.sharingRoles) ?? [])];
  const problem = mode
    ? (allowListProblem(hostPaths) ?? rolesProblem(sharingRoles))
    : "The isolation mode must be strict or trusted.";
  if (mode !== undefined && problem === undefined)
    return ok({ mode, hostPaths, ...(sharingRoles.length > 0 && { sharingRoles }) });
  return err({ code: "ISOLATION_INVALID", problem: problem ?? "" });
}

function rolesProblem(roles: readonly string[]): string | undefined {
  if (roles.length > SHARING_ROLES_MAX)
    return `At most ${SHARING_ROLES_MAX} roles can have shared directories. Write PARENT/% for all roles below one.`;
  const invalid = roles.find((role) => checkRole(role) !== undefined);
  return invalid === undefined ? undefined : `The role '${invalid}' ${checkRole(invalid)}.`;
}
