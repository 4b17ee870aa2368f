/**
 * Places needs on paper, to find what can never run and what would have to wait. It reads the
 * agents from the master, so it is current after any sleep.
 */

import type { ListedFleet } from "../../protocol/fleets/fleets.ts";
import type { Amounts } from "../../protocol/records/records.ts";
import { mayUse, topRole } from "../../resources/roles.ts";
import type { Operator } from "../../sdk/operator.ts";
import { type Capacity, capacityFor, type KnownAgent } from "../../sdk/placement/capacity.ts";
import { unavailableText } from "../../sdk/placement/failure-text.ts";
import { maintenanceConflict } from "../../sdk/placement/maintenance.ts";
import { type Needs, totalScalars } from "../../sdk/placement/needs.ts";
import type { Site } from "../../sdk/placement/site.ts";
import { groupsOf } from "../../std/groups.ts";
import type { Session } from "../core/session.ts";
import { FleetRoom, readFleets, type Work } from "./fleets.ts";
import { Quota } from "./quota.ts";
import {
  emptied,
  freeOn,
  type Machine,
  minus,
  plus,
  reservedAgainst,
  type Survey,
  surveyMachines,
  times,
  windowOf,
  withRoom,
} from "./survey.ts";

/** Most work fits on the emptiest few agents, so the others are rarely read. */
const AGENTS_READ = { first: 100, all: 10_000 };
const FLEETS_NAMED = 3;

export interface FitContext {
  readonly operator: Operator;
  state(): { readonly session: Session };
  /** If set, machines whose maintenance window the work would reach into count as unavailable. */
  readonly timing?: { readonly nowMs: number; readonly limitMs: number | undefined };
}

type Kind = Pick<Work, "servesAgent">;

interface Among extends Kind {
  /** The ids of agents that must not be used. */
  readonly excluded?: ReadonlySet<string | undefined>;
  readonly peers?: readonly Site[];
}

interface ActiveAgent {
  readonly machine: Machine;
  free: Amounts;
  readonly idle_reserved: Record<string, Amounts>;
}

function beyond(amounts: Amounts, taken: Amounts): Amounts {
  return Object.fromEntries(Object.entries(minus(amounts, taken)).filter(([, it]) => it > 0));
}

/** The agent with what is free for work of this role, and with `more`. */
function roomFor({ role }: Needs, agent: ActiveAgent, more?: Amounts): KnownAgent {
  return withRoom(agent.machine, plus(minus(agent.free, reservedAgainst(agent, role)), more));
}

/** The agents and quotas at one moment. `allocate` lets several definitions compete for them. */
export class FitCheck {
  readonly survey: Survey;
  readonly quota: Quota;
  readonly fleetRoom: FleetRoom;
  /** There are agents that it has not read, and that a check with `agents: "all"` would. */
  readonly isPartial: boolean;
  readonly #homeRegion: string | undefined;
  readonly #empty: readonly KnownAgent[];
  /** By the id of each active agent. */
  readonly #active = new Map<string, ActiveAgent>();
  /** The agents that are left out of those because of maintenance, and why. */
  readonly #closed = new Map<Machine, string>();

  static async read(
    context: FitContext,
    agents: keyof typeof AGENTS_READ,
    { wantsDetails } = { wantsDetails: false },
  ): Promise<FitCheck> {
    const limit = AGENTS_READ[agents];
    const [survey, fleets] = await Promise.all([
      surveyMachines(context.operator, { limit, wantsDetails }),
      readFleets(context.operator, context.state().session),
    ]);
    return new FitCheck(survey, fleets, context, limit);
  }

  private constructor(
    survey: Survey,
    fleets: readonly ListedFleet[],
    context: FitContext,
    limit: number,
  ) {
    this.survey = survey;
    this.quota = new Quota(survey.roles);
    this.isPartial = !survey.isComplete && limit < AGENTS_READ.all;
    this.#homeRegion = context.state().session.homeRegion;
    this.fleetRoom = new FleetRoom(fleets, survey.machines);
    const { machines } = survey;
    this.#empty = machines.map(emptied);
    for (const machine of machines.filter(({ state }) => state === "ACTIVE")) {
      const conflict = context.timing && maintenanceConflict(windowOf(machine), context.timing);
      if (conflict) this.#closed.set(machine, conflict.phrase);
      else
        this.#active.set(machine.id, {
          machine,
          free: freeOn(machine),
          idle_reserved: { ...machine.idle_reserved },
        });
    }
  }

  /** A message, if the instances together exceed a quota limit. */
  overQuota(needs: Needs, instances: number): string | undefined {
    // Spare CPUs count toward no quota.
    const counted = totalScalars(needs.spare ? withoutCpus(needs) : needs);
    return this.quota.excess(needs.role, times(Object.fromEntries(counted), instances));
  }

  /**
   * A message, if other teams' guarantees keep the free room that the instances need. The team
   * grows by `growth` instances meanwhile, and the agents of `drained` have no free room.
   */
  shortOfHeadroom(
    needs: Needs,
    instances: number,
    {
      growth = instances,
      drained,
    }: { growth?: number; drained?: ReadonlySet<string | undefined> } = {},
  ): string | undefined {
    // Room on further machines could be enough.
    const accepts = (it: KnownAgent): boolean => this.#takesOne(it, { needs: withoutSize(needs) });
    if (!this.survey.isComplete || this.fleetRoom.startable({ needs, instances }).some(accepts))
      return undefined;
    const each = Object.fromEntries(totalScalars(needs));
    let [wanted, free]: [Amounts, Amounts] = [times(each, instances), {}];
    for (const agent of this.#active.values()) {
      if (drained?.has(agent.machine.id)) continue;
      free = plus(free, agent.free);
      // Reserved room is not kept for guarantees.
      for (const [to, idle] of Object.entries(agent.idle_reserved)) {
        free = minus(free, idle);
        if (mayUse(needs.role, to)) wanted = beyond(wanted, idle);
      }
    }
    return this.quota.keptFree(needs.role, { wanted, growth: times(each, growth), free });
  }

  /** A message, if quota cannot cover all instances at once. It knows only the visible roles. */
  shortOfQuota(needs: Needs, instances: number): string | undefined {
    const { machines, isComplete } = this.survey;
    const wanted = times(Object.fromEntries(totalScalars(needs)), instances);
    const total = (kind: string) =>
      machines.reduce((sum, it) => sum + (it.total[kind] ?? 0), this.fleetRoom.unseenTotal(kind));
    return (
      this.quota.shortage(needs.role, wanted) ??
      (isComplete ? this.quota.keptBack(needs.role, wanted, total) : undefined)
    );
  }

  /** A message, if the instances would not fit with nothing else running, and all fleets on. */
  overCapacity(needs: Needs, instances: number, { servesAgent }: Kind = {}): string | undefined {
    const wish = { needs, instances, servesAgent, areTotals: true };
    const { sentence } = this.#capacity(this.#empty, wish);
    const unseen = sentence === undefined ? [] : this.fleetRoom.unseen(wish);
    if (unseen.length === 0) return sentence;
    const ofAll = this.#capacity([...this.#empty, ...unseen], wish).sentence;
    return ofAll && `${sentence} With the machines that fleets can add: ${ofAll}`;
  }

  #capacity(agents: readonly KnownAgent[], wish: Parameters<typeof capacityFor>[1]): Capacity {
    const offered = agents.map((it) => this.fleetRoom.offered(it, wish.needs));
    return capacityFor(offered, { ...wish, homeRegion: this.#homeRegion });
  }

  /** The fleet that would start a machine for work that needs so many instances at once. */
  fleetFor(needs: Needs, instances: number): string | undefined {
    const work = { needs, instances };
    const machines = this.fleetRoom.startable(work);
    const name = machines.find((it) => this.#takesOne(it, { needs }))?.fleet?.name;
    if (name === undefined || instances === 1) return name;
    const on = Array.from(this.#active.values(), (it) => this.fleetRoom.vacated(it.machine, work));
    return this.#capacity([...on, ...machines], work).sentence === undefined ? name : undefined;
  }

  /** Adds to a message about missing room why fleets do not make up for it. */
  withFleets(work: Work, sentence: string): string {
    const obstacles = this.fleetRoom.obstacles(work, (it) => this.#takesOne(it, work));
    return [sentence, ...obstacles.slice(0, FLEETS_NAMED)].join(" ");
  }

  #takesOne(agent: KnownAgent, work: Omit<Work, "instances">): boolean {
    return this.#capacity([agent], { ...work, instances: 1 }).sites.length > 0;
  }

  /** As `place`, but if that leaves instances out, it succeeds when fleets would make room. */
  placeWithFleets(needs: Needs, instances: number, among: Among = {}): Capacity {
    const now = this.place(needs, instances, among);
    const more =
      now.sentence === undefined ? [] : this.fleetRoom.startable({ needs, instances, ...among });
    if (more.length === 0) return now;
    const { excluded, ...wish } = among;
    const agents = [...this.#free(needs), ...more].filter(({ id }) => !excluded?.has(id?.value));
    const later = this.#capacity(agents, { needs, instances, ...wish });
    return later.sentence === undefined ? later : now;
  }

  #free(needs: Needs): readonly KnownAgent[] {
    return Array.from(this.#active.values(), (it) => roomFor(needs, it));
  }

  /** Where the instances would start now. */
  place(needs: Needs, instances: number, { excluded, ...wish }: Among = {}): Capacity {
    if (this.#active.size === 0) {
      const list = this.fleetRoom.fleets.length > 0 ? "fleet" : "agent";
      return { sites: [], sentence: `No agent is accepting tasks now. See: rimrock ${list} list` };
    }
    const free = this.#free(needs).filter(({ id }) => !excluded?.has(id?.value));
    return this.#capacity(free, { needs, instances, ...wish });
  }

  /** Whether claims hold room on these agents, which counts as free here. False with fleets. */
  meetsHolds(sites: readonly { readonly agentId: string }[]): boolean {
    const holds = sites.flatMap(({ agentId }) => this.#active.get(agentId)?.machine.holds ?? []);
    return this.fleetRoom.fleets.length === 0 && holds.some(({ kept }) => !kept);
  }

  /** Whether the instances fit if each may borrow one of the amounts of CPUs on its agent. */
  fitsWithLoans(
    needs: Needs,
    instances: number,
    { excluded, loans }: Among & { readonly loans: ReadonlyMap<string, readonly number[]> },
  ): boolean {
    const usable = [...this.#active.values()].filter(({ machine }) => !excluded?.has(machine.id));
    const agents = usable.map((agent) => {
      const largest = (loans.get(agent.machine.id) ?? [])
        .toSorted((a, b) => b - a)
        .slice(0, instances);
      return roomFor(needs, agent, { cpus: largest.reduce((a, b) => a + b, 0) });
    });
    return loans.size > 0 && this.#capacity(agents, { needs, instances }).sentence === undefined;
  }

  /** Whether one instance fits on each active agent of `loans`, with its largest amount of CPUs. */
  fitsEachLoan(needs: Needs, loans: ReadonlyMap<string, readonly number[]>): boolean {
    return [...loans].every(([id, amounts]) => {
      const agent = this.#active.get(id);
      if (agent === undefined) return true;
      const room = roomFor(needs, agent, { cpus: Math.max(...amounts) });
      return this.#capacity([room], { needs, instances: 1 }).sites.length > 0;
    });
  }

  /** How many of the instances these machines would take beside `peers`, with nothing else. */
  countOnEmpty(machines: readonly Machine[], wish: Parameters<typeof capacityFor>[1]): number {
    return this.#capacity(machines.map(emptied), wish).sites.length;
  }

  /** Whether one instance would fit now on that agent, or else on any. */
  hasRoom(needs: Needs, agentId?: string): boolean {
    const agents = agentId ? [this.#active.get(agentId) ?? []].flat() : [...this.#active.values()];
    const free = agents.map((it) => roomFor(needs, it));
    return this.#capacity(free, { needs, instances: 1 }).sites.length > 0;
  }

  /** A message, if a gang fits now only across regions, and waits for one that is large enough. */
  shortOfRegion(needs: Needs, instances: number): string | undefined {
    const machines = [...this.#active.values()];
    const regions = groupsOf(machines, ({ machine }) => machine.region ?? this.#homeRegion);
    if (regions.length <= 1 || needs.placement === "spread") return undefined;
    const fits = (agents: readonly KnownAgent[]): boolean =>
      this.#capacity(agents, { needs, instances }).sentence === undefined;
    const fitsNow = (some: typeof machines) => fits(some.map((it) => roomFor(needs, it)));
    const fitsEmpty = (some: typeof machines) => fits(some.map((it) => emptied(it.machine)));
    if (regions.some(fitsNow) || !fitsNow(machines) || !regions.some(fitsEmpty)) return undefined;
    return "A gang runs in one region if it can, and no region has room for all members now. To use several regions, set 'placement: spread' (--spread).";
  }

  /** Whether one instance would fit on the machine with nothing else running. */
  matches(machine: Machine, needs: Needs): boolean {
    return this.#takesOne(emptied(machine), { needs });
  }

  /** Leads the `sentence` of `place` with the agents that match but take no tasks. */
  withUnavailable(needs: Needs, sentence: string): string {
    const matches = (machine: Machine): boolean => this.matches(machine, needs);
    const [closed, why] = [...this.#closed].find(([machine]) => matches(machine)) ?? [];
    const lead = closed
      ? `Agent ${closed.hostname} matches, but is ${why}. See \`rimrock maintenance status\`.`
      : unavailableText(
          this.survey.machines.filter(
            (it) => it.state !== "ACTIVE" && !this.fleetRoom.isParked(it.id) && matches(it),
          ),
        );
    if (lead === undefined) return sentence;
    return [...this.#active.values()].some((it) => matches(it.machine))
      ? `${lead} ${sentence}`
      : lead;
  }

  /** Spare work gives up its room and its quota for a service. */
  releaseSpareWork(): void {
    this.release(({ yielding }) => yielding);
    for (const { name, rimrock } of this.survey.roles)
      if (rimrock.yielding && name === topRole(name))
        this.quota.take(name, times(rimrock.yielding, -1));
  }

  /** Counts more of each agent as free. */
  release(amountsOn: (machine: Machine) => Amounts | undefined): void {
    for (const agent of this.#active.values())
      agent.free = plus(agent.free, amountsOn(agent.machine));
  }

  /** Undoes `allocate`, also on a fleet's machine that is not on. */
  giveBack(agentId: string, amounts: Amounts): void {
    if (this.#active.has(agentId)) this.allocate(agentId, times(amounts, -1));
    else this.fleetRoom.giveBack(agentId, amounts);
  }

  /** Negative amounts are freed. Work of `role` uses the role's reservations first. */
  allocate(agentId: string, amounts: Amounts, role?: string): void {
    const agent = this.#active.get(agentId);
    if (agent === undefined) {
      this.fleetRoom.allocate(agentId, amounts);
      return;
    }
    agent.free = minus(agent.free, amounts);
    let rest = amounts;
    for (const [to, idle] of Object.entries(agent.idle_reserved))
      if (role !== undefined && mayUse(role, to))
        [agent.idle_reserved[to], rest] = [beyond(idle, rest), beyond(rest, idle)];
  }
}

/** Without CPUs and memory. GPUs and other resources decide which fleets accept it. */
function withoutSize(needs: Needs): Needs {
  const parts = needs.parts.map((it) => ({ ...it, scalars: { ...it.scalars, cpus: 0, mem: 0 } }));
  return { ...needs, parts };
}

export function withoutCpus(needs: Needs): Needs {
  const parts = needs.parts.map((it) => ({ ...it, scalars: { ...it.scalars, cpus: 0 } }));
  return { ...needs, parts };
}
