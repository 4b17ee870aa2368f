/** Reports to the built-in frameworks what the fleets do, or cannot do, for their waiting work. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { FLEET_BOOT_NOTICE, FLEET_UNFIT_NOTICE } from "../../protocol/fleets/fleets.ts";
import { isSameJson } from "../../std/plain-json.ts";
import type { Change } from "../../std/table.ts";
import { sendNotice } from "../framework/fleet-notice.ts";
import type { FleetRow } from "../state/fleet-rows.ts";
import type { FrameworkRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import { fitsFleets, type Plan } from "./plan.ts";

/** A job that waits for its machine is not missed. */
export function reportBoots(turn: Turn, { placed }: Plan): void {
  const jobs = frameworkOf(turn, "jobs");
  if (jobs === undefined) return;
  const ids = placed
    .filter(({ machines }) => machines.some(({ stage }) => stage !== "ON"))
    .flatMap(({ work: { row } }) => (row.frameworkId === jobs.id ? row.id : []));
  if (ids.length > 0) sendNotice(turn, jobs, FLEET_BOOT_NOTICE, ids);
}

/** Call this in each turn. The sizes of these claims take no turn at a person's machines. */
export function reportUnfit(turn: Turn): void {
  const { state, nowMs } = turn;
  if (state.tables.fleet.size === 0 || !state.changes.some(mayChangeFit)) return;
  const runs = frameworkOf(turn, "runs");
  const claims = runs ? state.index.claimsOfFramework(runs.id) : [];
  const limited = claims.filter(({ role }) => state.tables.role.get(role)?.personLimit);
  const ids = limited.filter((it) => !fitsFleets(state, it, nowMs)).map(({ id }) => id);
  if (runs && limited.length > 0) sendNotice(turn, runs, FLEET_UNFIT_NOTICE, ids);
}

/** Each turn of a size adds a demand, which also repeats a report that was lost. */
function mayChangeFit({ table, before, after }: Change): boolean {
  if (table === "claim" || table === "demand") return before === undefined;
  // The table name determines the row type.
  if (table === "fleet") return !isSameJson(fitOf(before as FleetRow), fitOf(after as FleetRow));
  return table === "everyAgent" || table === "role";
}

function fitOf(fleet: FleetRow | undefined): unknown {
  return (
    fleet && [
      fleet.spec,
      fleet.mode,
      fleet.learned?.total,
      fleet.learned?.lacks,
      fleet.learned?.attributes,
      fleet.ignoredBy,
    ]
  );
}

function frameworkOf({ state }: Turn, name: "jobs" | "runs"): FrameworkRow | undefined {
  return state.tables.framework.rows().find((it) => builtInOfPrincipal(it.principal) === name);
}
