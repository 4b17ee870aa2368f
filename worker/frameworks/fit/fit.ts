/**
 * Places needs on paper, to find what can never run and what would have to wait. It reads the
 * agents from the master, so it is current after any sleep.
 */

import type { ListedFleet } from "../../protocol/fleets/fleets.ts";
import type { Amounts } from "../../protocol/records/records.ts";
import type { WhyGroup } from "../../protocol/rimrock/operator.ts";
import type { RunFit } from "../../protocol/runs/runs.ts";
import { mayUse, topRole } from "../../resources/roles.ts";
import { idleText, spareLoads } from "../../sdk/idle-services.ts";
import type { Operator } from "../../sdk/operator.ts";
import { type Capacity, capacityFor, type KnownAgent } from "../../sdk/placement/capacity.ts";
import { unavailableText } from "../../sdk/placement/failure-text.ts";
import { maintenanceConflict } from "../../sdk/placement/maintenance.ts";
import { type Needs, totalScalars } from "../../sdk/placement/needs.ts";
import type { Site } from "../../sdk/placement/site.ts";
import { firstLine } from "../../std/first-line.ts";
import { groupsOf } from "../../std/groups.ts";
import { formatAmounts, formatCount, formatNumber, formatResource } from "../../std/readable.ts";
import type { Session } from "../core/session.ts";
import { FleetRoom, readFleets, type Work } from "./fleets.ts";
import { FULL, type Line, mastersLine } from "./lines.ts";
import { Quota } from "./quota.ts";
import {
  askWhy,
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
const AGENTS_NAMED = 10;
const FLEETS_NAMED = 3;

export interface FitContext {
  readonly operator: Operator;
  state(): { readonly session: Session };
  /** If set, machines whose maintenance window the work would reach into count as unavailable. */
  readonly timing?: { readonly nowMs: number; readonly limitMs: number | undefined };
}

export interface Fit extends RunFit {
  /** For work that waits. A plan has only the sentence. */
  readonly line?: Line;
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
    if (!this.survey.isComplete || this.fleetRoom.fleets.length > 0) return undefined;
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

/** The reasons of agents whose free resources are in an offer. */
const OFFERED = /^OFFERED|_SHARE$|^HIGHER_PRIORITY$|^CAME_LATER$|^DRAWN$/;

/** When and where instances would start that may run one after the other. */
export async function fitOf(context: FitContext, needs: Needs, instances: number): Promise<Fit> {
  const check = await FitCheck.read(context, "first");
  const fit = await ordinaryFitOf(context, check, needs, instances);
  const isWaiting = fit.starts === "LATER" && fit.agents.length === 0;
  // Only gangs have a limit per agent, and even one of a single member cannot use spare CPUs.
  if (!isWaiting || needs.perAgent !== undefined) return fit;
  const hint = keptHint(check, needs) ?? (await spareHint(context, check, needs));
  if (hint === undefined) return fit;
  const line = needs.spare && fit.line?.cause === "FULL" ? spareLine(needs) : fit.line;
  return { ...fit, line, sentence: `${fit.sentence} ${hint}` };
}

function spareLine(needs: Needs): Line {
  const cpus = formatResource("cpus", totalScalars(needs).get("cpus"));
  const text = `No agent has ${cpus} free or spare; it starts when other work ends or goes idle.`;
  return { cause: "LACK", text };
}

/** The agent looks free, but its resources are kept for a service that restarts. */
function keptHint(check: FitCheck, needs: Needs): string | undefined {
  for (const machine of check.survey.machines) {
    const kept = machine.holds?.find((it) => it.kept);
    if (kept && check.matches(machine, needs))
      return `On ${machine.hostname}, ${formatAmounts(kept.held)} are kept for ${kept.claim?.name ?? "other work"}.`;
  }
  return undefined;
}

/** What spare CPUs could do for work that lacks nothing but CPUs. */
async function spareHint(
  { operator: { records } }: FitContext,
  check: FitCheck,
  needs: Needs,
): Promise<string | undefined> {
  const rest = withoutCpus(needs);
  if (!check.hasRoom(rest) || check.shortOfQuota(rest, 1)) return undefined;
  if (check.hasRoom(needs) && !check.shortOfQuota(needs, 1)) return undefined;
  if (needs.spare) return "It also starts if one agent has enough spare CPUs.";
  const tasks = await spareLoads((route, query) => records.read(route, query));
  const usable = tasks.filter(({ agentId }) => check.hasRoom(rest, agentId));
  const idle = idleText(usable, totalScalars(needs).get("cpus") ?? 0);
  return idle && `${idle} To run on them, use --spare ('spare: true').`;
}

/** Without spare CPUs, whose amounts only the master knows. */
async function ordinaryFitOf(
  context: FitContext,
  check: FitCheck,
  needs: Needs,
  instances: number,
): Promise<Fit> {
  const never = check.overQuota(needs, 1);
  if (never !== undefined) return { starts: "NEVER", sentence: never, agents: [] };
  let fit = fitOn(check, needs, instances);
  if (fit.starts !== "NOW" && check.isPartial)
    fit = fitOn(await FitCheck.read(context, "all"), needs, instances);
  if (fit.starts !== "NOW") return fit;
  // Other frameworks' offers pass in a moment, so only quota and holds count here.
  const reasons = await mastersReasons(context, needs);
  const quota = reasons.find(({ reason }) => reason.startsWith("QUOTA"));
  const isPassing = reasons.some(({ reason }) => OFFERED.test(reason));
  const held = isPassing ? undefined : reasons.find(({ reason }) => reason === "HELD_FOR_CLAIM");
  const excess = check.overQuota({ ...needs, spare: false }, instances);
  const sentence = excess ?? quota?.text ?? held?.text;
  const line = excess === undefined && quota ? mastersLine(quota) : undefined;
  return sentence === undefined ? fit : { starts: "LATER", sentence, line, agents: [] };
}

/** When and where instances would start that all start together. */
export async function gangFitOf(context: FitContext, needs: Needs, members: number): Promise<Fit> {
  let check = await FitCheck.read(context, "first");
  if (
    check.isPartial &&
    (check.overCapacity(needs, members) ?? check.shortOfRegion(needs, members))
  )
    check = await FitCheck.read(context, "all");
  const gang = `gang of ${formatNumber(members)}`;
  const barred = (
    starts: Fit["starts"],
    sentence: string | undefined,
    line: Line,
  ): Fit | undefined =>
    sentence === undefined ? undefined : { starts, sentence, line, agents: [] };
  const fit =
    barred("NEVER", check.overQuota(needs, members), {
      cause: "QUOTA",
      text: `The ${gang} exceeds the quota of its team; ask for less, or raise the quota.`,
    }) ??
    barred("NEVER", check.overCapacity(needs, members), {
      cause: "UNFIT",
      text: `Too few agents can run the ${gang}, even when idle; ask for less, or add agents.`,
    }) ??
    barred("LATER", check.shortOfQuota(needs, members), {
      cause: "QUOTA",
      text: `Quotas leave too little for the ${gang}; stop other work, or change the quotas.`,
    }) ??
    barred("LATER", check.shortOfRegion(needs, members), {
      cause: "UNFIT",
      text: `No single region has room for the ${gang}; wait, or use --spread.`,
    }) ??
    (await fitOf(context, needs, members));
  if (fit.starts === "NOW") return fit;
  const lead = fit.starts === "LATER" ? "is waiting for room" : "cannot start on this cluster";
  const text = `No room for the whole ${gang}; it starts when other work ends, or on new agents.`;
  const line: Line = fit.line && fit.line !== FULL ? fit.line : { cause: "FULL", text };
  return { ...fit, line, sentence: `The ${gang} ${lead}. ${fit.sentence}` };
}

/** Why the master would not offer the role these resources now. None if it would. */
export async function mastersReasons(
  { operator }: FitContext,
  needs: Needs,
): Promise<readonly WhyGroup[]> {
  const { groups = [] } = await askWhy(operator, needs);
  return groups.some(({ reason }) => reason === "AVAILABLE") ? [] : groups;
}

export function withoutCpus(needs: Needs): Needs {
  const parts = needs.parts.map((it) => ({ ...it, scalars: { ...it.scalars, cpus: 0 } }));
  return { ...needs, parts };
}

function fitOn(check: FitCheck, needs: Needs, instances: number): Fit {
  const never = check.overCapacity(needs, 1);
  if (never !== undefined) {
    const line = { cause: "UNFIT", text: firstLine(never) } as const;
    return { starts: "NEVER", sentence: never, line, agents: [] };
  }
  const { sites, sentence } = check.place(needs, instances);
  const used = [...new Set(sites)];
  const agents = used.slice(0, AGENTS_NAMED).map(({ agentId: id, hostname }) => ({ id, hostname }));
  // Only gangs have a limit per agent.
  const atOnce = needs.perAgent === undefined ? 1 : instances;
  const fleet = sentence === undefined ? undefined : check.fleetFor(needs, atOnce);
  if (fleet !== undefined) {
    const quota = needs.spare ? undefined : check.shortOfQuota(needs, atOnce);
    if (quota !== undefined)
      return {
        starts: "LATER",
        sentence: quota,
        line: { cause: "QUOTA", text: firstLine(quota) },
        agents,
      };
    const text = needs.spare
      ? "Fleets start no machines for work on spare CPUs, so it waits for room on an agent that is on. To start one, omit --spare ('spare: true')."
      : `The agents that are on have too little room; the fleet ${fleet} can start machines for it.`;
    return { starts: "LATER", sentence: text, line: { cause: "FULL", text }, agents };
  }
  if (sentence !== undefined) {
    const whole = check.withUnavailable(needs, sentence);
    const line: Line = whole === sentence ? FULL : { cause: "UNAVAILABLE", text: firstLine(whole) };
    return {
      starts: "LATER",
      sentence: check.withFleets({ needs, instances }, whole),
      line,
      agents,
    };
  }
  const where = formatCount(used.length, "agent");
  return { starts: "NOW", sentence: `Can start now, on ${where}.`, agents };
}
