/** The maintenance schedule with the machines' states, kept current. */
import { readSchedule } from "../../../sdk/maintenance.ts";
import { operator } from "../../client/operator.ts";
import { type Read, useRead } from "../../client/read.ts";
import { type PlannedWindow, planOf } from "../../text/calendar.ts";

export function usePlan(): Read<readonly PlannedWindow[]> {
  // No event reports that a framework has been asked.
  return useRead(readPlan, { on: { types: ["maintenance", "inverse_offer"] }, everyMs: 30_000 });
}

async function readPlan(): Promise<readonly PlannedWindow[]> {
  const [windows, answer] = await Promise.all([
    readSchedule(operator),
    operator.ask({ type: "GET_MAINTENANCE_STATUS" }),
  ]);
  return planOf(windows, answer.get_maintenance_status?.status ?? {});
}
