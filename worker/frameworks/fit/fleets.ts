/** The machines that fleets could add, for a fit check on paper. */

import { coversRole } from "../../api/rights/acls.ts";
import { FLEET_ATTRIBUTE, type ListedFleet } from "../../protocol/fleets.ts";
import { GPU_SHARE } from "../../protocol/gpu-attributes.ts";
import { BRIDGE_NETWORK, isNetworkAbility } from "../../protocol/networks.ts";
import type { Amounts } from "../../protocol/records/records.ts";
import { SchedulerError } from "../../sdk/error.ts";
import type { Operator } from "../../sdk/operator.ts";
import type { KnownAgent } from "../../sdk/placement/capacity.ts";
import type { Needs } from "../../sdk/placement/needs.ts";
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
}

export class FleetRoom {
  readonly fleets: readonly ListedFleet[];
  /** The ids of the agents that have the checked work's data, and so take it on any terms. */
  boundTo: ReadonlySet<string | undefined> = new Set();
  /** By agent id. */
  readonly #fleetOf = new Map<string, ListedFleet>();
  readonly #surveyed: ReadonlyMap<string, Machine>;
  /** By agent id, what earlier work of this check takes of machines that are not on. */
  readonly #allocated = new Map<string, Amounts>();

  constructor(fleets: readonly ListedFleet[], surveyed: readonly Machine[]) {
    this.fleets = fleets;
    this.#surveyed = new Map(fleets.length > 0 ? surveyed.map((it) => [it.id, it]) : []);
    for (const fleet of fleets)
      for (const { agent_id } of fleet.machines) if (agent_id) this.#fleetOf.set(agent_id, fleet);
  }

  /** The agent as its offers to the role would show it. */
  offered(agent: KnownAgent, { role }: Needs): KnownAgent {
    const id = agent.id?.value ?? "";
    const fleet = this.#fleetOf.get(id);
    return fleet && !this.boundTo.has(id) ? { ...agent, fleet: termsOf(fleet, role) } : agent;
  }

  /** The machines that the survey lacks, but of each fleet no more than the work could use. */
  unseen(work: Work): readonly KnownAgent[] {
    return this.#lasting().flatMap((fleet) => this.#unseenOf(fleet, work));
  }

  allocate(agentId: string, amounts: Amounts): void {
    if (Object.values(amounts).some((it) => it > 0))
      this.#allocated.set(agentId, plus(this.#allocated.get(agentId) ?? {}, amounts));
  }

  /** The machines that fleets would start for the work now, without what is allocated. */
  startable({ needs, instances }: Work): readonly KnownAgent[] {
    const work = { needs, instances: instances + this.#allocated.size };
    return this.#lasting()
      .filter(({ state }) => state !== "PAUSED")
      .flatMap((fleet) => {
        const known = fleet.machines
          .filter(({ state }) => state !== "ON")
          .flatMap(({ agent_id = "" }) => this.#surveyed.get(agent_id) ?? [])
          // A person's drain keeps a machine off.
          .filter(({ state, off }) => off || state !== "DRAINED" || fleet.spec.max !== undefined)
          .filter(({ state }) => state !== "ACTIVE");
        const agents = known.map((it) => this.offered(rest(it, this.#allocated), needs));
        return [...agents, ...this.#unseenOf(fleet, work, this.#allocated)];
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

  #unseenOf(
    fleet: ListedFleet,
    work: Work,
    allocated?: ReadonlyMap<string, Amounts>,
  ): readonly KnownAgent[] {
    return this.#unseenNames(fleet, work.instances).map((name) => ({
      ...rest(templateOf(fleet, name, work.needs), allocated),
      fleet: termsOf(fleet, work.needs.role),
    }));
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

function termsOf({ spec, size, state }: ListedFleet, role: string): KnownAgent["fleet"] {
  return {
    name: spec.name,
    temporary: spec.max !== undefined,
    only_gpus: Boolean(size.gpus || size[GPU_SHARE]),
    only_every_agent: state === "DELETING" || (spec.roles && !coversRole(spec.roles, role)),
  };
}

function sizeOf({ size }: ListedFleet): Amounts {
  return { disk: UNKNOWN_DISK, ...size };
}

/** Only a real machine shows what it cannot run, so this one can run everything. */
function templateOf(fleet: ListedFleet, hostname: string, needs: Needs): Build {
  const { name, max } = fleet.spec;
  const networks = (needs.abilities ?? []).filter(isNetworkAbility).map((it) => it.split(":")[1]);
  return {
    id: `${name}/${hostname}`,
    hostname,
    attributes: { ...fleet.attributes, ...(max !== undefined && { [FLEET_ATTRIBUTE]: name }) },
    total: sizeOf(fleet),
    reserved: {},
    networks: networks.map((it = BRIDGE_NETWORK) => ({ name: it, maps_ports: true })),
    details: undefined,
  };
}

function rest(machine: Build, allocated?: ReadonlyMap<string, Amounts>): KnownAgent {
  return emptied({ ...machine, total: minus(machine.total, allocated?.get(machine.id) ?? {}) });
}
