/**
 * The maintenance schedule (semantics.md#maintenance). A scheduled machine is DRAINING until it is
 * taken DOWN; any other machine is UP.
 */

import type { MachineName, MaintenanceError } from "../../api/master-errors.ts";
import type * as allocator from "../../protocol/v1/allocator.ts";
import type * as maintenance from "../../protocol/v1/maintenance.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { defined } from "../../std/assert.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { isIpv4 } from "../../std/subnets.ts";
import { removeAgent } from "../agent/remove.ts";
import { unavailabilityMessage } from "../facts/agent.ts";
import { rescindOffersOfAgent } from "../offer/offer.ts";
import type { MachineRow } from "../state/maintenance-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { machineKey } from "../state/tables.ts";
import { nanoseconds, type Turn } from "../state/turn.ts";
import { forgetInverseOffers } from "./inverse-offer.ts";

export type ScheduledMachine = Pick<
  MachineRow,
  "hostname" | "ip" | "window" | "startNs" | "durationNs"
>;

/** Validates a schedule without regard to the cluster's state. */
export function parseSchedule({
  windows = [],
}: maintenance.Schedule): Result<readonly ScheduledMachine[], MaintenanceError> {
  const machines: ScheduledMachine[] = [];
  const seen = new Set<string>();
  for (const [window, { machine_ids = [], unavailability }] of windows.entries()) {
    const { start, duration } = unavailability;
    if (machine_ids.length === 0) return err({ code: "WINDOW_WITHOUT_MACHINES", window });
    if (duration !== undefined && duration.nanoseconds < 0n) {
      return err({ code: "WINDOW_DURATION_NEGATIVE", window });
    }
    const startNs = start.nanoseconds.toString();
    const durationNs = duration?.nanoseconds.toString();
    for (const id of machine_ids) {
      const machine = parseMachine(id);
      if (!machine.ok) return machine;
      const key = rowKey(machine.value);
      if (seen.has(key)) return err({ code: "MACHINE_NAMED_TWICE", machine: machine.value });
      seen.add(key);
      machines.push({ ...machine.value, window, startNs, durationNs });
    }
  }
  return ok(machines);
}

/** Whether the schedule may replace the current one. */
export function checkSchedule(
  { tables }: MasterState,
  schedule: readonly ScheduledMachine[],
): MaintenanceError | undefined {
  const named = new Set(schedule.map(rowKey));
  for (const machine of tables.machine.values()) {
    const isKept = named.has(rowKey(machine));
    const { hostname, ip } = machine;
    if (machine.mode === "DOWN" && !isKept) {
      return { code: "MACHINE_DOWN_DROPPED", machine: { hostname, ip } };
    }
  }
  for (const { id, hostname, ip, service } of tables.agent.values()) {
    if (!("config" in service) || service.config.byFleet) continue;
    if (!named.has(machineKey(hostname, ip))) continue;
    return { code: "MACHINE_AGENT_DRAINING", machine: { hostname, ip }, agentId: id };
  }
  return undefined;
}

/** Replaces the whole schedule; machines that are down stay down. */
export function setSchedule(turn: Turn, schedule: readonly ScheduledMachine[]): void {
  const { machine } = turn.state.tables;
  const before = new Map([...machine.values()].map((row) => [rowKey(row), row]));
  // Recreate all rows, so that the schedule is shown in the order given.
  for (const key of before.keys()) machine.delete(key);
  for (const row of schedule) {
    const { mode = "DRAINING", removedAgents } = before.get(rowKey(row)) ?? {};
    machine.put({ seq: newSeq(turn.state), ...row, mode, ...(removedAgents && { removedAgents }) });
  }
  for (const agent of [...turn.state.tables.agent.values()]) {
    const key = rowKey(agent);
    const now = machine.get(key);
    if (sameUnavailability(before.get(key), now)) continue;
    if (before.has(key)) windowWithdrawn(turn, agent);
    else unavailabilityChanged(turn, agent);
  }
}

/** Offers include the unavailability, so they have to be made again. */
function unavailabilityChanged(turn: Turn, agent: AgentRow): void {
  rescindOffersOfAgent(turn, agent.id);
  forgetInverseOffers(turn, agent.id);
}

/** Frameworks may have declined the agent only because of the old window. */
function windowWithdrawn(turn: Turn, agent: AgentRow): void {
  unavailabilityChanged(turn, agent);
  turn.state.filters.removeAgent(turn.state.allocation.slotOf(agent.id));
}

/** The schedule in the order in which the operator wrote it. */
export function scheduleMessage({ tables }: MasterState): maintenance.Schedule {
  type Window = { machine_ids: mesos.MachineID[]; unavailability: mesos.Unavailability };
  const windows = new Map<number, Window>();
  for (const row of tables.machine.values()) {
    const unavailability = unavailabilityMessage(row);
    const window = windows.get(row.window) ?? { machine_ids: [], unavailability };
    windows.set(row.window, window);
    window.machine_ids.push(machineMessage(row));
  }
  return windows.size === 0 ? {} : { windows: [...windows.values()] };
}

function rowKey({ hostname, ip }: Pick<MachineRow, "hostname" | "ip">): string {
  return machineKey(hostname, ip);
}

function sameUnavailability(a: MachineRow | undefined, b: MachineRow | undefined): boolean {
  return a?.startNs === b?.startNs && a?.durationNs === b?.durationNs;
}

export function parseMachine(id: mesos.MachineID): Result<MachineName, MaintenanceError> {
  const { hostname = "", ip = "" } = id;
  if (hostname === "" && ip === "") return err({ code: "MACHINE_UNNAMED" });
  if (ip !== "" && !isIpv4(ip)) return err({ code: "MACHINE_IP_INVALID", ip });
  return ok({ hostname, ip });
}

export function machineMessage({ hostname, ip }: MachineName): mesos.MachineID {
  return { hostname: hostname || undefined, ip: ip || undefined };
}

/** The named machines, which must be scheduled and not yet down. */
export function checkStart(
  state: MasterState,
  ids: readonly mesos.MachineID[],
): Result<readonly MachineRow[], MaintenanceError> {
  return named(state, ids, (machine, row) => {
    if (row === undefined) return { code: "MACHINE_NOT_SCHEDULED", machine };
    return row.mode === "DOWN" ? { code: "MACHINE_IS_DOWN", machine } : undefined;
  });
}

/** The named machines, which must be down. */
export function checkStop(
  state: MasterState,
  ids: readonly mesos.MachineID[],
): Result<readonly MachineRow[], MaintenanceError> {
  return named(state, ids, (machine, row) => {
    return row?.mode === "DOWN" ? undefined : { code: "MACHINE_NOT_DOWN", machine };
  });
}

/** Shuts down and removes the machines' agents; none may register until the machine is up. */
export function startMaintenance(turn: Turn, machines: readonly MachineRow[]): void {
  const { tables } = turn.state;
  for (const row of machines) tables.machine.put({ ...row, mode: "DOWN" });
  for (const agent of agentsOn(turn.state, machines)) {
    // The fate of an unreachable agent is unknown, so it stays unreachable.
    if (agent.connection.state === "UNREACHABLE") continue;
    const row = defined(tables.machine.get(rowKey(agent)), "the agent's machine is scheduled");
    tables.machine.put({ ...row, removedAgents: [...(row.removedAgents ?? []), agent.id] });
    removeAgent(turn, agent, {
      state: "TASK_LOST",
      reason: "REASON_AGENT_REMOVED",
      message: `The machine of agent ${agent.hostname} (${agent.id}) was taken down for maintenance`,
      advice: "start the agent again after the maintenance",
    });
  }
}

/** Also removes the machines from the schedule. */
export function stopMaintenance(turn: Turn, machines: readonly MachineRow[]): void {
  for (const row of machines) turn.state.tables.machine.delete(rowKey(row));
  for (const agent of agentsOn(turn.state, machines)) windowWithdrawn(turn, agent);
}

function named(
  { tables }: MasterState,
  ids: readonly mesos.MachineID[],
  problemOf: (machine: MachineName, row: MachineRow | undefined) => MaintenanceError | undefined,
): Result<readonly MachineRow[], MaintenanceError> {
  if (ids.length === 0) return err({ code: "MACHINES_MISSING" });
  const rows = new Map<string, MachineRow>();
  for (const id of ids) {
    const machine = parseMachine(id);
    if (!machine.ok) return machine;
    const key = rowKey(machine.value);
    if (rows.has(key)) return err({ code: "MACHINE_NAMED_TWICE", machine: machine.value });
    const row = tables.machine.get(key);
    const problem = problemOf(machine.value, row);
    if (problem !== undefined) return err(problem);
    if (row !== undefined) rows.set(key, row);
  }
  return ok([...rows.values()]);
}

function agentsOn({ tables }: MasterState, machines: readonly MachineRow[]): readonly AgentRow[] {
  const keys = new Set(machines.map(rowKey));
  return [...tables.agent.values()].filter((agent) => keys.has(rowKey(agent)));
}

export function statusMessage(state: MasterState): maintenance.ClusterStatus {
  const draining: maintenance.ClusterStatusDrainingMachine[] = [];
  const down: mesos.MachineID[] = [];
  const answers = answersByMachine(state);
  for (const row of state.tables.machine.values()) {
    const id = machineMessage(row);
    if (row.mode === "DOWN") down.push(id);
    else draining.push({ id, statuses: answers.get(rowKey(row)) });
  }
  // Mesos omits empty lists.
  return {
    ...(draining.length > 0 && { draining_machines: draining }),
    ...(down.length > 0 && { down_machines: down }),
  };
}

function answersByMachine({
  tables,
}: MasterState): ReadonlyMap<string, readonly allocator.InverseOfferStatus[]> {
  const byMachine = new Map<string, allocator.InverseOfferStatus[]>();
  for (const { frameworkId, agentId, status, answeredMs } of tables.inverseAnswer.values()) {
    const agent = tables.agent.get(agentId);
    if (agent === undefined) continue;
    const key = rowKey(agent);
    const statuses = byMachine.get(key) ?? [];
    statuses.push({
      status,
      framework_id: { value: frameworkId },
      timestamp: nanoseconds(answeredMs),
    });
    byMachine.set(key, statuses);
  }
  return byMachine;
}
