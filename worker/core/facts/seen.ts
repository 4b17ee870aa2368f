/** Whether a caller with a limited sight sees one object. */

import type { Sight } from "../../api/rights/actions.ts";
import { isRoleSeen, resourcesSeen } from "../../api/rights/seen-roles.ts";
import { ANY_ROLE } from "../../resources/roles.ts";
import type { AgentRow, AnyFramework, TaskRow } from "../state/rows.ts";
import { agentInfo, infoTexts } from "./agent.ts";
import { frameworkInfo } from "./framework.ts";

export function isFrameworkSeen(sees: Sight, framework: AnyFramework): boolean {
  const { user, principal: owner } = frameworkInfo(framework);
  return sees({ type: "VIEW_FRAMEWORK", user, owner });
}

/** A task or executor without a user of its own has its framework's. */
export function isPartSeen(
  sees: Sight,
  framework: AnyFramework,
  part: { readonly type: "VIEW_TASK" | "VIEW_EXECUTOR"; readonly user: string | undefined },
): boolean {
  const { user, principal: owner } = frameworkInfo(framework);
  return sees({ type: part.type, user: part.user || user, owner });
}

/** Without the reservations for hidden roles. */
export function agentSeen(sees: Sight, agent: AgentRow): AgentRow {
  const total = resourcesSeen(sees, agent.total);
  if (total.length === agent.total.length) return agent;
  const info = agentInfo(agent);
  const resources = resourcesSeen(sees, info.resources ?? []);
  return { ...agent, total, ...infoTexts({ ...info, resources }) };
}

type Holding = Pick<TaskRow, "role" | "resources">;

/** What a hidden role holds of an agent appears under the default role, so that sums stay right. */
export function holdingSeen(sees: Sight | undefined, holding: Holding): Holding {
  if (sees === undefined) return holding;
  const role = isRoleSeen(sees, holding.role) ? holding.role : ANY_ROLE;
  return { role, resources: resourcesSeen(sees, holding.resources) };
}
