/** Machines on paper: the room that each has, or would have once it is started. */

import type { AgentId } from "../../protocol/ids.ts";
import { add, common, NO_RESOURCES } from "../../resources/algebra.ts";
import { quantityOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { Fitter, without } from "../claim/openings.ts";
import { agentDomain, isInService } from "../facts/agent.ts";
import { isDrainedByFleet } from "../facts/fleet.ts";
import { holdsResources } from "../facts/task.ts";
import { type FleetMachineRow, type FleetRow, RUNNER_SILENT_MS } from "../state/fleet-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import {
  agentOf,
  isInMaintenance,
  isTemporary,
  loadOf,
  machineNamed,
  settingsOf,
} from "./machine.ts";
import { templateOf } from "./template.ts";

/** Frameworks report their demand every 5 s, so it may still count what has just started here. */
const JUST_JOINED_MS = 7_000;

export interface PlannedMachine {
  readonly stage: "ON" | "STARTING" | "OFF";
  /** A template for a machine whose agent is not known. */
  readonly agent: AgentRow;
  readonly fleet?: FleetRow;
  /** Absent for a fixed machine, and for one that has yet to be created. */
  readonly machine?: FleetMachineRow;
  readonly region: string | undefined;
  /** It is planned as a machine without work. */
  readonly isEmpty: boolean;
  readonly resources: Resources;
  /** Thousandths of `resources` that the plan has not used, whoever may use them. */
  readonly left: Record<string, number> & Record<"cpus" | "mem", number>;
  /** Thousandths that the plan has used. Undefined while the plan does not need the machine. */
  taken: Record<string, number> | undefined;
}

type Place = Pick<PlannedMachine, "stage" | "agent" | "fleet" | "machine">;

/** Why a fleet starts nothing at the moment. */
export function halt(
  fleet: FleetRow,
  nowMs: number,
): "PAUSED" | "DELETING" | "SILENT" | "BACKING_OFF" | undefined {
  if (fleet.mode !== "ACTIVE") return fleet.mode;
  if (nowMs - fleet.syncedMs > RUNNER_SILENT_MS) return "SILENT";
  return fleet.failure && nowMs < fleet.failure.untilMs ? "BACKING_OFF" : undefined;
}

/** Whether a person keeps a machine that is off from being switched on. */
export function isOutOfService(state: MasterState, row: FleetMachineRow, nowMs: number): boolean {
  const agent = agentOf(state, row);
  if (isInMaintenance(state, row.name, nowMs)) return true;
  if (agent === undefined) return state.tables.goneAgent.has(row.agentId ?? "");
  return agent.service.state !== "ACTIVE" && !isDrainedByFleet(agent);
}

/**
 * Makes the machines of one plan. Equal machines share their resources, which `Fitter` caches by.
 */
export class PlannedMachines {
  readonly #state: MasterState;
  readonly #nowMs: number;
  readonly #daemons: readonly Fitter[];
  readonly #blanks = new Map<AgentRow, Resources>();

  constructor(state: MasterState, nowMs: number) {
    this.#state = state;
    this.#nowMs = nowMs;
    this.#daemons = state.tables.everyAgent.rows().map((entry) => new Fitter(state, entry));
  }

  /** Of the agents in service, with what time limits will have freed by `untilMs`. */
  on({ untilMs }: { readonly untilMs: number }): PlannedMachine[] {
    const { tables, index, allocation } = this.#state;
    const ending = this.#endingBy(untilMs);
    const machines: PlannedMachine[] = [];
    for (const agent of tables.agent.values()) {
      if (!isInService(agent)) continue;
      const machine = agent.fleet && machineNamed(this.#state, agent.hostname);
      const fleet = machine && tables.fleet.get(machine.fleet);
      const place = { stage: "ON", agent, fleet, machine } as const;
      if (machine && this.#countsAsEmpty(machine, agent)) {
        machines.push(this.emptied(place));
        continue;
      }
      let resources = add(allocation.free(agent) ?? NO_RESOURCES, ending.get(agent.id) ?? []);
      for (const offer of index.offersOfAgent(agent.id))
        if (offer.untilMs === undefined) resources = add(resources, offer.resources);
      machines.push(this.#machine(place, resources, { isEmpty: false }));
    }
    const rank = ({ fleet, isEmpty }: PlannedMachine): number =>
      Number(Boolean(fleet)) + Number(isEmpty);
    return machines.sort((a, b) => rank(a) - rank(b));
  }

  /** Of the fleet's machines that are starting, and of all that it could start if not halted. */
  of(fleet: FleetRow): { readonly starting: PlannedMachine[]; readonly off: PlannedMachine[] } {
    const machines = this.#state.index.machinesOfFleet(fleet.name);
    // A machine that is left on beyond its time must not keep work from another.
    const sinceMs = this.#nowMs - settingsOf(fleet).startMs;
    const starting = machines.filter((it) => it.phase.state === "STARTING" && it.sinceMs > sinceMs);
    const length = Math.max(0, (fleet.spec.max ?? 0) - machines.length);
    const off = isTemporary(fleet)
      ? Array.from({ length }, () => undefined)
      : machines
          .filter((it) => it.phase.state === "OFF" && this.#mayWake(it))
          // Otherwise a few dead machines would take turns, and keep the others off.
          .sort((a, b) => (a.failure?.atMs ?? 0) - (b.failure?.atMs ?? 0));
    const template = templateOf(fleet);
    return {
      starting: starting.map((machine) =>
        this.#new({ stage: "STARTING", fleet, machine }, template),
      ),
      off: off.map((machine) => this.#new({ stage: "OFF", fleet, machine }, template)),
    };
  }

  /** One empty machine of each kind that the fleet has. */
  samplesOf(fleet: FleetRow): PlannedMachine[] {
    const machines = isTemporary(fleet)
      ? [undefined]
      : this.#state.index.machinesOfFleet(fleet.name);
    const template = templateOf(fleet);
    return machines.map((machine) => this.#new({ stage: "OFF", fleet, machine }, template));
  }

  #new({ stage, fleet, machine }: Omit<Place, "agent">, template: AgentRow): PlannedMachine {
    const known = machine && agentOf(this.#state, machine);
    const named = machine &&
      !template.fleet?.isTemporary && { ...template, hostname: machine.name };
    return this.emptied({ stage, fleet, machine, agent: known || named || template });
  }

  /** Never a machine that a person has taken out of service. */
  #mayWake(machine: FleetMachineRow): boolean {
    if (this.#nowMs < (machine.failure?.untilMs ?? 0)) return false;
    return !isOutOfService(this.#state, machine, this.#nowMs);
  }

  #countsAsEmpty(machine: FleetMachineRow, agent: AgentRow): boolean {
    const state = this.#state;
    if (state.index.holdsOfAgent(agent.id).length > 0) return false;
    const joinedMs = Math.max(agent.reregisteredMs ?? 0, agent.registeredMs);
    const isNew = this.#nowMs - Math.min(machine.sinceMs, joinedMs) < JUST_JOINED_MS;
    return isNew || loadOf(state, agent).type === "NONE";
  }

  /** With nothing on it but what runs on every agent. */
  emptied(place: Place): PlannedMachine {
    const { agent } = place;
    let resources = this.#blanks.get(agent);
    if (resources === undefined) {
      resources = agent.total;
      for (const daemon of this.#daemons.filter(
        (it) => it.accepts(agent) && it.capacityOf(agent) > 0,
      ))
        resources = without(resources, daemon.take(common(resources, daemon.usableOf(agent)), 1));
      this.#blanks.set(agent, resources);
    }
    return this.#machine(place, resources, { isEmpty: true });
  }

  /**
   * A plan reads every machine for every demand, which is fast only if all have the same fields.
   */
  #machine(
    place: Place,
    resources: Resources,
    { isEmpty }: Pick<PlannedMachine, "isEmpty">,
  ): PlannedMachine {
    const { stage, agent, fleet, machine } = place;
    const domain = agentDomain(agent)?.fault_domain ?? this.#state.settings.domain?.fault_domain;
    const left: PlannedMachine["left"] = { cpus: 0, mem: 0 };
    for (const it of resources)
      if (it.kind === "SCALAR") left[it.name] = quantityOf(left, it.name) + it.thousandths;
    const region = domain?.region.name;
    return { stage, agent, fleet, machine, region, isEmpty, resources, left, taken: undefined };
  }

  #endingBy(untilMs: number): ReadonlyMap<AgentId, Resources> {
    const ending = new Map<AgentId, Resources>();
    for (const task of untilMs > this.#nowMs ? this.#state.tables.task.values() : []) {
      if ((task.terms?.endsMs ?? Infinity) > untilMs || !holdsResources(task)) continue;
      ending.set(task.agentId, add(ending.get(task.agentId) ?? NO_RESOURCES, task.resources));
    }
    return ending;
  }
}
