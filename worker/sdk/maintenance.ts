/** Edits the maintenance schedule. The API only replaces it whole, so each edit reads it first. */
import type * as maintenance from "../protocol/v1/maintenance.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import type { Operator } from "./operator.ts";

type Windows = readonly maintenance.Window[];
type Machines = readonly mesos.MachineID[];

export interface Period {
  readonly startMs: number;
  /** Undefined: for ever. */
  readonly durationMs: number | undefined;
}

export async function readSchedule(operator: Operator): Promise<Windows> {
  const answer = await operator.ask({ type: "GET_MAINTENANCE_SCHEDULE" });
  return answer.get_maintenance_schedule?.schedule.windows ?? [];
}

/** Machines that are scheduled already move to the new window. */
export async function scheduleMachines(
  operator: Operator,
  machines: Machines,
  { startMs, durationMs }: Period,
): Promise<void> {
  const time = (ms: number) => ({ nanoseconds: BigInt(Math.round(ms)) * 1_000_000n });
  const unavailability = {
    start: time(startMs),
    duration: durationMs === undefined ? undefined : time(durationMs),
  };
  const others = withoutMachines(await readSchedule(operator), machines);
  await writeSchedule(operator, [...others, { machine_ids: machines, unavailability }]);
}

/** Resolves with the schedule as it was before. */
export async function unscheduleMachines(operator: Operator, machines: Machines): Promise<Windows> {
  const before = await readSchedule(operator);
  await writeSchedule(operator, withoutMachines(before, machines));
  return before;
}

export function machineText({ hostname = "", ip = "" }: mesos.MachineID): string {
  return `${hostname}/${ip}`;
}

/** Host names are case-insensitive. */
export function machineKey(machine: mesos.MachineID): string {
  return machineText(machine).toLowerCase();
}

export function sameMachine(a: mesos.MachineID, b: mesos.MachineID): boolean {
  return machineKey(a) === machineKey(b);
}

function writeSchedule(operator: Operator, windows: Windows): Promise<void> {
  const update_maintenance_schedule = { schedule: { windows } };
  return operator.change({ type: "UPDATE_MAINTENANCE_SCHEDULE", update_maintenance_schedule });
}

/** Removes the machines from their windows, and drops windows that become empty. */
function withoutMachines(windows: Windows, machines: Machines): Windows {
  const keys = new Set(machines.map(machineKey));
  return windows
    .map((window) => ({
      ...window,
      machine_ids: (window.machine_ids ?? []).filter((id) => !keys.has(machineKey(id))),
    }))
    .filter(({ machine_ids }) => machine_ids.length > 0);
}
