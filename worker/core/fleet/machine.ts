/** Facts about fleets and their machines. */

import { serviceClaimId } from "../../protocol/claim-limits.ts";
import { FLEET_DEFAULTS } from "../../protocol/fleets/fleets.ts";
import { isDynamicallyReserved, isPersistentVolume } from "../../resources/conversion.ts";
import { HOUR_MS } from "../../std/periods.ts";
import { runsBatchWork } from "../facts/framework.ts";
import { isStale } from "../facts/stale.ts";
import type { FleetMachineRow, FleetRow } from "../state/fleet-rows.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey } from "../state/tables.ts";

/** In the order in which they are used. */
export function fleetsOf({ tables }: MasterState): FleetRow[] {
  return tables.fleet.rows().toSorted((a, b) => a.position - b.position);
}

/** Whether it creates and deletes its machines, instead of switching them on and off. */
export function isTemporary({ spec }: Pick<FleetRow, "spec">): boolean {
  return spec.machines === undefined;
}

/** A fleet that is being deleted keeps nothing on. */
export function settingsOf({
  spec,
  mode,
}: FleetRow): Readonly<Record<"min" | "ready" | "idleMs" | "startMs", number>> {
  const startMs = (spec.startSeconds ?? FLEET_DEFAULTS.startSeconds) * 1_000;
  if (mode === "DELETING") return { min: 0, ready: 0, idleMs: 0, startMs };
  const { min = FLEET_DEFAULTS.min, ready = FLEET_DEFAULTS.ready } = spec;
  return { min, ready, idleMs: (spec.idleSeconds ?? FLEET_DEFAULTS.idleSeconds) * 1_000, startMs };
}

export function agentOf({ tables }: MasterState, machine: FleetMachineRow): AgentRow | undefined {
  return machine.agentId && tables.agent.get(machine.agentId);
}

/** A fleet may name a machine by the first label of its hostname. */
export function machineNamed(
  { tables }: MasterState,
  hostname: string,
): FleetMachineRow | undefined {
  const name = hostname.toLowerCase();
  return tables.fleetMachine.get(name) ?? tables.fleetMachine.get(name.split(".", 1)[0] ?? "");
}

/** Since when the master has had no connection to the agent. */
export function awaySinceMs({ connection }: AgentRow): number | undefined {
  if (connection.state === "UNREACHABLE") return connection.sinceMs;
  const { standing, disconnectedMs } = connection;
  return standing?.state === "LEFT" ? standing.sinceMs : disconnectedMs;
}

/** After a restore or an import, the master does not know what a machine is running. */
export function isKnown(agent: AgentRow | undefined): agent is AgentRow {
  return agent !== undefined && !isStale(agent);
}

/** Whether the machine is down, or its maintenance window is open or about to open. */
export function isInMaintenance({ tables }: MasterState, name: string, nowMs: number): boolean {
  const own = `${name.toLowerCase()}.`;
  return tables.machine.rows().some(({ hostname, mode, startNs, durationNs }) => {
    const startMs = Number(startNs) / 1e6;
    const isNear =
      startMs < nowMs + HOUR_MS && nowMs < startMs + Number(durationNs ?? Infinity) / 1e6;
    return (mode === "DOWN" || isNear) && `${hostname.toLowerCase()}.`.startsWith(own);
  });
}

/** What keeps a machine from stopping at once, the strongest reason first. */
export type Load =
  | { readonly type: "VOLUMES" | "RESERVATIONS" | "EXECUTORS" | "KEPT" | "NONE" }
  /**
   * MOVABLE: all of them are service instances that a drain replaces without a gap. SPARE: all have
   * asked for spare CPUs, so they may finish, but are no reason to pay for the machine.
   */
  | { readonly type: "TASKS" | "MOVABLE" | "SPARE"; readonly tasks: readonly TaskRow[] };

/** A task that has ended counts until its framework has acknowledged that. */
export function loadOf(state: MasterState, { id, total }: AgentRow): Load {
  const { index } = state;
  if (total.some(isPersistentVolume)) return { type: "VOLUMES" };
  const all = index.tasksOfAgent(id);
  const tasks = all.filter((task) => !runsOnEveryAgent(state, task));
  // A drain would not wait for the tasks of other frameworks.
  const isBatch = ({ frameworkId }: TaskRow) =>
    runsBatchWork(state.tables.framework.get(frameworkId));
  const isSpare = tasks.length > 0 && tasks.every((it) => isSpareWork(it) && isBatch(it));
  if (!isSpare && tasks.some(({ terms }) => !terms?.movable)) return { type: "TASKS", tasks };
  if (total.some(isDynamicallyReserved) || index.operationsOfAgent(id).length > 0)
    return { type: "RESERVATIONS" };
  const executors = index.executorsOfAgent(id);
  if (executors.some((it) => !all.some(({ executorId }) => executorId === it.id)))
    return { type: "EXECUTORS" };
  if (tasks.length > 0) return { type: isSpare ? "SPARE" : "MOVABLE", tasks };
  const isKept = index
    .keptOfAgent(id)
    .some((it) => !state.tables.everyAgent.has(claimKey(it.frameworkId, it.claimId)));
  return { type: isKept ? "KEPT" : "NONE" };
}

/** The tasks that release 0.2.0 launched lack the term. */
export function runsOnEveryAgent({ tables }: MasterState, task: TaskRow): boolean {
  const { terms, frameworkId } = task;
  if (terms === undefined || terms.everyAgent) return terms !== undefined;
  const claimId = terms.keepFor ?? (terms.budget && serviceClaimId(terms.budget));
  return tables.everyAgent.has(claimKey(frameworkId, claimId ?? ""));
}
