/** The machines that fleets could add, as the master's planner describes them in `GET /fleets`. */

import { coversRole } from "../../api/rights/acls.ts";
import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import {
  FLEET_ATTRIBUTE,
  type ListedFleet,
  type ListedFleetMachine,
} from "../../protocol/fleets/fleets.ts";
import type { Amounts } from "../../protocol/records/records.ts";
import { BRIDGE_NETWORK, isNetworkAbility } from "../../protocol/tasks/networks.ts";
import { SchedulerError } from "../../sdk/error.ts";
import type { Operator } from "../../sdk/operator.ts";
import type { KnownAgent } from "../../sdk/placement/capacity.ts";
import type { Needs } from "../../sdk/placement/needs.ts";
import { formatAmounts } from "../../std/readable.ts";
import type { Session } from "../core/session.ts";
import { type Build, emptied, type Machine, minus, plus } from "./survey.ts";

/** An agent measures its disk, so a fleet need not declare one. In MB. */
const UNKNOWN_DISK = 2 ** 30;

/** A framework that has never subscribed cannot know whether fleets exist, so it asks too. */
export async function readFleets(
  operator: Operator,
  { hasFleets, frameworkId }: Session,
): Promise<readonly ListedFleet[]> {
  if (!hasFleets && frameworkId !== undefined) return [];
  try {
    return (await operator.fleets.list()).fleets;
  } catch (error) {
    // An older master has no fleets.
    if (!hasFleets && SchedulerError.is(error) && error.status === 404) return [];
    throw error;
  }
}

export interface Work {
  readonly needs: Needs;
  readonly instances: number;
  /** The work runs on every agent, whatever a fleet's terms. */
  readonly servesAgent?: boolean;
}

export class FleetRoom {
  readonly fleets: readonly ListedFleet[];
  /** The ids of the agents that have the checked work's data, and so take it on any terms. */
  boundTo: ReadonlySet<string | undefined> = new Set();
  /** By agent id. */
  readonly #fleetOf = new Map<string, ListedFleet>();
  readonly #members = new Map<string, ListedFleetMachine>();
  readonly #surveyed: ReadonlyMap<string, Machine>;
  /** By agent id, what earlier work of this check takes of machines that are not on. */
  readonly #allocated = new Map<string, Amounts>();

  constructor(fleets: readonly ListedFleet[], surveyed: readonly Machine[]) {
    this.fleets = fleets;
    this.#surveyed = new Map(fleets.length > 0 ? surveyed.map((it) => [it.id, it]) : []);
    for (const fleet of fleets)
      for (const machine of fleet.machines) {
        if (machine.agent_id === undefined) continue;
        this.#fleetOf.set(machine.agent_id, fleet);
        this.#members.set(machine.agent_id, machine);
      }
  }

  /** The agent as its offers to the role would show it. */
  offered(agent: KnownAgent, { role }: Needs): KnownAgent {
    const id = agent.id?.value ?? "";
    const fleet = this.#fleetOf.get(id);
    return fleet && !this.boundTo.has(id) ? { ...agent, fleet: termsOf(fleet, role) } : agent;
  }

  /** The machines that the survey lacks, but of each fleet no more than the work could use. */
  unseen(work: Work): readonly KnownAgent[] {
    return this.#lasting().flatMap((fleet) =>
      this.#unseenNames(fleet, work.instances).map((name) => newMachine(fleet, name, work.needs)),
    );
  }

  giveBack(agentId: string, amounts: Amounts): void {
    const allocated = this.#allocated.get(agentId);
    if (allocated) this.#allocated.set(agentId, minus(allocated, amounts));
  }

  allocate(agentId: string, amounts: Amounts): void {
    if (Object.values(amounts).some((it) => it > 0))
      this.#allocated.set(agentId, plus(this.#allocated.get(agentId) ?? {}, amounts));
  }

  /** The machines that fleets would start for the work now, without what is allocated. */
  startable(work: Work): readonly KnownAgent[] {
    return this.#lasting()
      .filter(({ state, silent }) => state !== "PAUSED" && !silent)
      .flatMap((fleet) => {
        const known = fleet.machines
          .filter(({ agent_id = "" }) => this.isParked(agent_id))
          .flatMap(({ agent_id = "" }) => this.#surveyed.get(agent_id) ?? [])
          .filter(({ state }) => state !== "ACTIVE")
          .map((it) => this.vacated(it, work));
        const out = new Set(fleet.machines.filter((it) => it.out_of_service).map((it) => it.name));
        const unseen = this.#unseenNames(fleet, work.instances + this.#allocated.size)
          .filter((name) => !out.has(name))
          .map((name) => {
            const daemons = work.servesAgent ? {} : (fleet.every_agent ?? {});
            return newMachine(
              fleet,
              name,
              work.needs,
              plus(daemons, this.#allocated.get(idOf(fleet, name))),
            );
          });
        return [...known, ...unseen];
      });
  }

  /** Whether its fleet, and not a person, keeps the agent out of service. */
  isParked(agentId: string): boolean {
    const machine = this.#members.get(agentId);
    return machine !== undefined && machine.state !== "ON" && !machine.out_of_service;
  }

  /** A machine of a fleet keeps what runs on every agent, and what this check has allocated. */
  vacated(machine: Machine, { needs, servesAgent }: Work): KnownAgent {
    const daemons = (!servesAgent && this.#members.get(machine.id)?.every_agent) || {};
    return this.offered(rest(machine, plus(daemons, this.#allocated.get(machine.id))), needs);
  }

  /** Why fleets may start too little, although an empty machine `fits` the work. */
  obstacles({ needs, servesAgent }: Work, fits: (agent: KnownAgent) => boolean): readonly string[] {
    return this.#lasting().flatMap((fleet) => {
      const {
        spec: { name },
        state,
        silent,
        every_agent,
      } = fleet;
      if (!fits(newMachine(fleet, name, needs))) return [];
      if (state === "PAUSED") return `Fleet ${name} is paused.`;
      if (silent) return `Fleet ${name} has a runner that is silent.`;
      if (!every_agent || servesAgent) return [];
      return `The services that run on every agent take ${formatAmounts(every_agent)} of each machine of fleet ${name}.`;
    });
  }

  /** How much of a resource the machines have that the survey lacks. */
  unseenTotal(kind: string): number {
    return this.#lasting().reduce(
      (sum, fleet) => sum + this.#unseenNames(fleet, Infinity).length * (sizeOf(fleet)[kind] ?? 0),
      0,
    );
  }

  #lasting(): readonly ListedFleet[] {
    return this.fleets.filter(({ state }) => state !== "DELETING");
  }

  /** `most` limits only machines that are all alike. A constraint may name one of a rack. */
  #unseenNames({ spec, machines }: ListedFleet, most: number): readonly string[] {
    const seen = machines.filter(({ agent_id = "" }) => this.#surveyed.has(agent_id));
    const names = new Set(seen.map(({ name }) => name));
    if (spec.machines) return spec.machines.filter((name) => !names.has(name));
    const length = Math.min((spec.max ?? 0) - seen.length, most);
    return Array.from({ length }, (_, at) => `${spec.name}-${at + 1}`);
  }
}

function termsOf({ spec, size, only_gpus, state }: ListedFleet, role: string): KnownAgent["fleet"] {
  return {
    name: spec.name,
    temporary: spec.max !== undefined,
    only_gpus: only_gpus ?? Boolean(size.gpus || size[GPU_SHARE]),
    only_every_agent: state === "DELETING" || (spec.roles && !coversRole(spec.roles, role)),
  };
}

function sizeOf({ size }: ListedFleet): Amounts {
  return { disk: UNKNOWN_DISK, ...size };
}

function idOf({ spec }: ListedFleet, hostname: string): string {
  return `${spec.name}/${hostname}`;
}

/** Until a real machine has shown its networks, this one has those that the work needs. */
function newMachine(
  fleet: ListedFleet,
  hostname: string,
  needs: Needs,
  taken: Amounts = {},
): KnownAgent {
  // A master of 0.3.0 reports no reservations, ports or `only_gpus`.
  const { spec, attributes, reserved = {}, region, zone, lacks, allowed_capabilities } = fleet;
  const needed = (needs.abilities ?? []).filter(isNetworkAbility).map((it) => it.split(":")[1]);
  const range = (fleet.ports ?? [[1, 65_535]]).map(([begin = 0, end = 0]) => ({
    begin: BigInt(begin),
    end: BigInt(end),
  }));
  const machine: Build = {
    ...{ id: idOf(fleet, hostname), hostname, reserved, region, zone, lacks, allowed_capabilities },
    attributes: { ...attributes, ...(spec.max !== undefined && { [FLEET_ATTRIBUTE]: spec.name }) },
    total: sizeOf(fleet),
    networks:
      fleet.networks ?? needed.map((it = BRIDGE_NETWORK) => ({ name: it, maps_ports: true })),
    details: [{ name: "ports", type: "RANGES", ranges: { range } }],
  };
  return { ...rest(machine, taken), fleet: termsOf(fleet, needs.role) };
}

function rest(machine: Build, taken: Amounts): KnownAgent {
  return emptied({ ...machine, total: minus(machine.total, taken) });
}
