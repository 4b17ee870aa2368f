/** Whom the cluster's isolation mode confines (security.md#isolating-tenants). */

import { type Identity, isTenant } from "../../api/identity.ts";
import type { AgentFeature } from "../../protocol/abilities.ts";
import type { Confinement } from "../../protocol/isolation.ts";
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
): Confinement | undefined {
  return framework.isTenant || isTenant(caller) ? strictIsolation(tables) : undefined;
}
