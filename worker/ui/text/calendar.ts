/** The maintenance schedule as windows, and the days that they cover. */
import type { InverseOfferStatus } from "../../protocol/v1/allocator.ts";
import type * as maintenance from "../../protocol/v1/maintenance.ts";
import type { MachineID } from "../../protocol/v1/mesos.ts";
import { machineKey, type Period } from "../../sdk/maintenance.ts";
import { formatAge, formatCount } from "../../std/readable.ts";

export interface PlannedMachine {
  readonly id: MachineID;
  readonly isDown: boolean;
  readonly answers: readonly InverseOfferStatus[];
}

export interface PlannedWindow extends Period {
  readonly machines: readonly PlannedMachine[];
}

/** The earliest first. */
export function planOf(
  windows: readonly maintenance.Window[],
  status: maintenance.ClusterStatus,
): readonly PlannedWindow[] {
  const down = new Set(status.down_machines?.map(machineKey));
  const answers = new Map(
    status.draining_machines?.map(({ id, statuses }) => [machineKey(id), statuses]),
  );
  return windows
    .map(({ machine_ids = [], unavailability: { start, duration } }) => ({
      startMs: Number(start.nanoseconds / 1_000_000n),
      durationMs: duration && Number(duration.nanoseconds / 1_000_000n),
      machines: machine_ids.map((id) => ({
        id,
        isDown: down.has(machineKey(id)),
        answers: answers.get(machineKey(id)) ?? [],
      })),
    }))
    .sort((a, b) => a.startMs - b.startMs);
}

export function planVerdict(plan: readonly PlannedWindow[], nowMs: number): string {
  const [next] = plan;
  if (!next) return "No maintenance is scheduled";
  const down = plan.flatMap(({ machines }) => machines).filter(({ isDown }) => isDown);
  const due = plan.flatMap(({ startMs, machines }) => (startMs <= nowMs ? machines : []));
  const subject = ({ length }: readonly PlannedMachine[]) =>
    formatCount(length, "machine is", "machines are");
  if (down.length > 0) return `${subject(down)} down for maintenance`;
  if (due.length > 0) return `${subject(due)} in a maintenance window, but still up`;
  return `The next maintenance starts ${formatAge(next.startMs, nowMs)}`;
}

/** One machine's name, or the number of several. */
export function nameMachines(machines: readonly MachineID[]): string {
  const [first] = machines;
  return (
    (machines.length === 1 && (first?.hostname || first?.ip)) ||
    formatCount(machines.length, "machine")
  );
}

type Zone = "local" | "UTC";
const DAY_MS = 86_400_000;

/** "2026-03-01T08:30", as a clock in that zone shows it. */
export function wallTime(ms: number, zone: Zone): string {
  const offsetMs = zone === "UTC" ? 0 : new Date(ms).getTimezoneOffset() * 60_000;
  return new Date(ms - offsetMs).toISOString().slice(0, 16);
}

/** NaN unless the text has the form of `wallTime`. */
export function parseWallTime(text: string, zone: Zone): number {
  return /^\d{4}-\d\d-\d\dT\d\d:\d\d$/.test(text)
    ? Date.parse(zone === "UTC" ? `${text}Z` : text)
    : Number.NaN;
}

/** Days are written "2026-03-01". */
export function dayOf(ms: number, zone: Zone): string {
  return wallTime(ms, zone).slice(0, 10);
}

export function addDays(day: string, count: number): string {
  return dayOf(Date.parse(day) + count * DAY_MS, "UTC");
}

/** Whole weeks from Monday to Sunday. The first contains `day`. */
export function weeksFrom(day: string, count: number): readonly (readonly string[])[] {
  const sinceMonday = (new Date(day).getUTCDay() + 6) % 7;
  return Array.from({ length: count }, (_, week) =>
    Array.from({ length: 7 }, (_, at) => addDays(day, 7 * week + at - sinceMonday)),
  );
}

/** A window that ends at midnight does not cover the next day. */
export function coversDay({ startMs, durationMs }: Period, day: string, zone: Zone): boolean {
  if (day < dayOf(startMs, zone)) return false;
  return durationMs === undefined || day <= dayOf(startMs + Math.max(durationMs - 1, 0), zone);
}

/** "Europe/Berlin" */
export function zoneName(zone: Zone): string {
  return zone === "UTC" ? zone : new Intl.DateTimeFormat().resolvedOptions().timeZone;
}
