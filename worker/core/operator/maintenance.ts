/** The calls about the maintenance schedule. */

import type { CallError } from "../../api/master-errors.ts";
import type * as master from "../../protocol/v1/master.ts";
import { err, type Result } from "../../std/result.ts";
import {
  checkSchedule,
  checkStart,
  checkStop,
  parseSchedule,
  type ScheduledMachine,
  scheduleMessage,
  setSchedule,
  startMaintenance,
  statusMessage,
  stopMaintenance,
} from "../maintenance/schedule.ts";
import type { MasterState } from "../state/state.ts";
import { carryOut, type Turn } from "../state/turn.ts";

export function getMaintenanceSchedule(state: MasterState): master.Response {
  const schedule = scheduleMessage(state);
  return { type: "GET_MAINTENANCE_SCHEDULE", get_maintenance_schedule: { schedule } };
}

export function getMaintenanceStatus(state: MasterState): master.Response {
  const status = statusMessage(state);
  return { type: "GET_MAINTENANCE_STATUS", get_maintenance_status: { status } };
}

/** Replaces the whole schedule. */
export function updateMaintenanceSchedule(
  turn: Turn,
  { update_maintenance_schedule: call }: master.Call,
): void {
  const checked = check(turn, call ?? { schedule: {} });
  carryOut(turn, checked, (schedule) => setSchedule(turn, schedule));
}

function check(
  turn: Turn,
  { schedule }: master.CallUpdateMaintenanceSchedule,
): Result<readonly ScheduledMachine[], CallError> {
  const parsed = parseSchedule(schedule);
  if (!parsed.ok) return parsed;
  const problem = checkSchedule(turn.state, parsed.value);
  return problem === undefined ? parsed : err(problem);
}

export function startMaintenanceCall(turn: Turn, { start_maintenance: call }: master.Call): void {
  const found = checkStart(turn.state, call?.machines ?? []);
  carryOut(turn, found, (machines) => startMaintenance(turn, machines));
}

export function stopMaintenanceCall(turn: Turn, { stop_maintenance: call }: master.Call): void {
  const found = checkStop(turn.state, call?.machines ?? []);
  carryOut(turn, found, (machines) => stopMaintenance(turn, machines));
}
