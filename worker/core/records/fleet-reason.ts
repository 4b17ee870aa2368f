/** Says what fleets do for waiting work, or why they start nothing. It names no other work. */

import { unreachable } from "../../std/assert.ts";
import { groupsOf } from "../../std/groups.ts";
import { formatCount, formatSpan } from "../../std/readable.ts";
import { admitsRole } from "../facts/fleet.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { standsFor } from "../fleet/demand.ts";
import { fleetsOf, isTemporary } from "../fleet/machine.ts";
import { type Placed, type Plan, planFleets, WATCH_MS } from "../fleet/plan.ts";
import { halt, PlannedMachines } from "../fleet/planned-machines.ts";
import { membershipOf } from "../fleet/template.ts";
import { setbackOf } from "../fleet/waste.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { FleetRow } from "../state/fleet-rows.ts";
import type { Client } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";

const FLEETS_NAMED = 5;
const NONE = "No machine is started";

/** Plans once, when it is first asked. */
export class FleetReasons {
  readonly #state: MasterState;
  readonly #nowMs: number;
  #plan: Plan | undefined;

  constructor(state: MasterState, nowMs: number) {
    this.#state = state;
    this.#nowMs = nowMs;
  }

  /** `ofAgents`: the reason without fleets. `mayGrow`: it only says that agents are missing. */
  ofClaim(
    claim: ClaimRow,
    { ofAgents, mayGrow }: { readonly ofAgents: string; readonly mayGrow: boolean },
  ): string {
    const placed = this.#placed().find(({ work }) => standsFor(claim, work.row));
    if (placed === undefined) return mayGrow ? "It waits for a machine of a fleet." : ofAgents;
    const own = this.#sentences(placed);
    if (mayGrow) return own;
    return placed.machines.some(({ stage }) => stage !== "ON")
      ? `${own} ${ofAgents}`
      : `${ofAgents} ${own}`;
  }

  ofClients(clients: readonly Client[]): readonly string[] {
    const isAsked = ({ work: { row } }: Placed): boolean =>
      clients.some(({ frameworkId, role }) => role === row.role && frameworkId === row.frameworkId);
    const placed = this.#placed().filter(isAsked).slice(0, FLEETS_NAMED);
    return [...new Set(placed.map((it) => this.#sentences(it)))];
  }

  #placed(): readonly Placed[] {
    if (this.#state.tables.fleet.size === 0) return [];
    this.#plan ??= planFleets(this.#state, this.#nowMs);
    return this.#plan.placed;
  }

  #sentences(placed: Placed): string {
    const coming = [...new Set(placed.machines)].filter(({ stage }) => stage !== "ON");
    const starts = groupsOf(coming, ({ fleet }) => fleet?.name).map((group) => {
      const verb = group.some(({ stage }) => stage === "STARTING") ? "is starting" : "will start";
      return `Fleet ${group[0]?.fleet?.name} ${verb} ${formatCount(group.length, "machine")} for it.`;
    });
    return [...starts, ...this.#limits(placed, starts.length > 0)].join(" ");
  }

  #limits(placed: Placed, hasStarts: boolean): readonly string[] {
    const { limit } = placed;
    const none = hasStarts ? "No more are started" : NONE;
    switch (limit) {
      case "SERVED":
        return hasStarts
          ? []
          : [`${NONE}, because the machines that are on will have room sooner.`];
      case "WATCHING":
        return [`Machines are started once it has waited for ${formatSpan(WATCH_MS)}.`];
      case "QUOTA":
        return [`${none}, because its team's quota limit allows no more.`];
      case "GUARANTEES":
        return [`${none}, because the room would be kept for other teams' quota guarantees.`];
      case "FLEETS":
        return fleetsOf(this.#state)
          .slice(0, FLEETS_NAMED)
          .map((fleet) => `Fleet ${fleet.name} ${this.#obstacle(fleet, placed)}.`);
      default:
        return unreachable(limit);
    }
  }

  /** Continues "Fleet NAME ". */
  #obstacle(fleet: FleetRow, { work, counts }: Placed): string {
    const { row } = work;
    const state = halt(fleet, this.#nowMs);
    if (state === "DELETING") return "is being deleted";
    if (!admitsRole(fleet.spec, row.role)) return `does not allow the team ${row.role}`;
    if (membershipOf(fleet).isForGpus && !wantsGpus(row)) return "takes only work with GPUs";
    if (work.ignores(fleet)) {
      const { untilMs = 0, wasted } = setbackOf(fleet, work.key) ?? {};
      const cause =
        wasted && row.together ? "its machines ran no task" : "it left an empty machine unused";
      return `tries again in ${formatSpan(Math.max(1_000, untilMs - this.#nowMs))}, because ${cause}`;
    }
    const samples = new PlannedMachines(this.#state, this.#nowMs).samplesOf(fleet);
    if (!samples.some((machine) => work.accepts(machine)))
      return "has machines that do not meet its requirements";
    if (!samples.some((machine) => work.capacityOf(machine) > 0)) {
      const fitsAlone = samples.some(
        (it) => work.capacityOf({ ...it, resources: it.agent.total }) > 0,
      );
      if (fitsAlone) return "has machines that are too small beside what runs on every agent";
      return row.ports?.some(Boolean)
        ? "has machines that are too small, or lack its ports"
        : "has machines that are too small";
    }
    const fields = samples.map((machine) => counts.fullField(machine));
    if (fields.every(Boolean)) return `has machines that its constraint on ${fields[0]} rules out`;
    if (state === "PAUSED") return "is paused";
    if (state === "SILENT") return "has a runner that is silent";
    const waitMs = Math.max(1_000, (fleet.failure?.untilMs ?? 0) - this.#nowMs);
    if (state === "BACKING_OFF")
      return `could not start a machine, and tries again in ${formatSpan(waitMs)}`;
    const most = isTemporary(fleet) && formatCount(fleet.spec.max ?? 0, "machine");
    if (row.together)
      return `cannot start enough machines for the whole gang${most ? ` (its maximum is ${most})` : ""}`;
    return most ? `is at its maximum of ${most}` : "has no more machines that it may start";
  }
}
