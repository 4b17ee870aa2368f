/**
 * An agent on paper: when it will have room for the instances of a claim. The claim gets what the
 * holds of earlier claims leave. Later holds, and offers that can be rescinded, count as free.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { lackOf, limitsLacking } from "../../protocol/agents/abilities.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { add, common, contains, resourcesFor, subtract } from "../../resources/algebra.ts";
import { isIndivisible } from "../../resources/compare.ts";
import { isReservedForInstance } from "../../resources/conversion.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Quantities, Resource, Resources } from "../../resources/resource.ts";
import { hasSpare } from "../../resources/spare.ts";
import { defined } from "../../std/assert.ts";
import { mismatchOf, strip } from "../allocator/capabilities.ts";
import { isInService, machineOf } from "../facts/agent.ts";
import { perAgentOf } from "../facts/claim.ts";
import { isPorts, portAmounts, portFits, portNeeds, takePorts } from "../facts/claim-ports.ts";
import { takesWork } from "../facts/fleet.ts";
import { isGpu, wantsGpus } from "../facts/gpus.ts";
import { lacksIn, strictIsolation } from "../facts/isolation.ts";
import { admits, constraintsOf, storedConstraints } from "../facts/offer-constraints.ts";
import { dominantShare } from "../facts/role.ts";
import { holdsResources } from "../facts/task.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { Opening } from "../state/claim-agenda.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { AgentRow, ExecutorRow, FrameworkRow, TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { endMsOf, NEVER, OVERDUE, UNKNOWN } from "./blockers.ts";
import { withoutAwaited } from "./gpus.ts";
import { guaranteedSpareOn } from "./guaranteed-spare.ts";

/** A task, an executor, a delivered offer, or kept resources. */
export interface Occupant {
  readonly resources: Resources;
  readonly endMs: number;
  readonly isOffer?: true;
  /** The claim can have its resources whenever they complete an instance. */
  readonly yields?: boolean;
}

/** A claim without a time limit keeps away from maintenance that begins within this time. */
const MAINTENANCE_MARGIN_MS = 3_600_000;
/** Scores from here on stand for an unknown time, plus the number of tasks that must end. */
export const UNKNOWN_SCORE = 1e15;
/** Added to the score of room that may never be of use. */
export const LAST_RESORT = 1e9;
/** What reading an agent and each of its occupants costs, in the allocator's steps. */
const AGENT_WORK = 40;
const OCCUPANT_WORK = 15;

/** Latest end first. Kept resources never end, except for the claim with the key `seenBy`. */
export function occupantsOf(
  state: MasterState,
  agentId: AgentId,
  seenBy?: string,
  staying?: ReadonlySet<TaskRow>,
): Occupant[] {
  const { index, claims } = state;
  const tasks = index.tasksOfAgent(agentId).filter(holdsResources);
  const occupants: Occupant[] = tasks.map((task) => ({
    resources: task.resources,
    endMs: staying?.has(task) ? UNKNOWN : endMsOf(state, task),
    yields: isSpareWork(task),
  }));
  for (const executor of index.executorsOfAgent(agentId)) {
    const endMs = executorEndMs(state, executor, tasks);
    const yields = isSpareExecutor(executor, tasks);
    occupants.push({ resources: executor.resources, endMs, yields });
  }
  for (const { frameworkId, claimId, resources } of index.keptOfAgent(agentId)) {
    const yields = claimKey(frameworkId, claimId) === seenBy;
    occupants.push({ resources, endMs: yields ? OVERDUE : NEVER, yields });
  }
  for (const { resources, delivery, untilMs = UNKNOWN } of index.offersOfAgent(agentId))
    if (delivery) occupants.push({ resources, endMs: untilMs, isOffer: true });
  claims.work -= AGENT_WORK + OCCUPANT_WORK * occupants.length;
  return occupants.sort((a, b) => (a.endMs === b.endMs ? 0 : a.endMs < b.endMs ? 1 : -1));
}

/** A group's executor exits with its last task. Any other may stay, unless it is preempted. */
function executorEndMs(
  state: MasterState,
  executor: ExecutorRow,
  tasks: readonly TaskRow[],
): number {
  const { frameworkId, id, role, preemption } = executor;
  const own = tasks.filter((task) => task.frameworkId === frameworkId && task.executorId === id);
  const exits = own.length > 0 && own.every(({ group }) => group);
  const idleMs = hasSpare(executor.resources) ? OVERDUE : UNKNOWN;
  const lastMs = own.reduce((ms, task) => Math.max(ms, endMsOf(state, task)), exits ? 0 : idleMs);
  const notice = preemption ?? own.find((it) => it.preemption && it.role === role)?.preemption;
  return Math.min(lastMs, notice?.endsMs ?? lastMs);
}

/** It has spare CPUs itself, or exits with a group that asked for them. */
export function isSpareExecutor(executor: ExecutorRow, tasks: readonly TaskRow[]): boolean {
  const isOwn = ({ frameworkId, group }: TaskRow): boolean =>
    frameworkId === executor.frameworkId && group?.executorId === executor.id;
  const own = tasks.filter(isOwn);
  return hasSpare(executor.resources) || (own.length > 0 && own.every(isSpareWork));
}

/** A delivery has all free ports for a moment, which is no reason to preempt or move. */
function withoutOfferedPorts(it: Occupant): Occupant {
  return it.isOffer ? { ...it, resources: it.resources.filter((each) => !isPorts(each)) } : it;
}

/** Every scan reads the rank of every hold, and a new key would have to be hashed each time. */
const claimKeys = new WeakMap<HoldRow, string>();

export function claimKeyOf(hold: HoldRow): string {
  let key = claimKeys.get(hold);
  if (key === undefined) {
    key = claimKey(hold.frameworkId, hold.claimId);
    claimKeys.set(hold, key);
  }
  return key;
}

/** Claims outside the queue come last. */
export function rankOf({ claims }: MasterState, hold: HoldRow): number {
  return claims.ranks.get(claimKeyOf(hold)) ?? claims.ranks.size;
}

/** The holds on the agent, in the order of the queue. */
export function holdsInOrder(state: MasterState, agentId: string): HoldRow[] {
  return state.index.holdsOfAgent(agentId).sort((a, b) => rankOf(state, a) - rankOf(state, b));
}

/** The part of `a` that is not in `b`. */
export function without(a: Resources, b: Resources): Resources {
  return subtract(a, common(a, b));
}

/** The best openings for up to `needed` instances. */
export function bestOf(openings: readonly Opening[], needed: number): Opening[] {
  const best: Opening[] = [];
  let left = needed;
  for (const opening of openings.toSorted((a, b) => a.score - b.score)) {
    if (left === 0) break;
    best.push(opening.count <= left ? opening : { ...opening, count: left });
    left -= Math.min(left, opening.count);
  }
  return best;
}

export function countOf(openings: readonly Pick<Opening, "count">[]): number {
  return openings.reduce((sum, { count }) => sum + count, 0);
}

const agentLimits = new WeakMap<
  AgentRow,
  { readonly isStrict: boolean; readonly limits: ReturnType<typeof limitsLacking> }
>();

function limitsOf(
  { tables }: MasterState,
  agent: AgentRow,
  isStrict: boolean,
): ReturnType<typeof limitsLacking> {
  const known = agentLimits.get(agent);
  if (known?.isStrict === isStrict) return known.limits;
  const limits = limitsLacking(lacksIn(tables, agent), agent.networks, agent.allowedCapabilities);
  agentLimits.set(agent, { isStrict, limits });
  return limits;
}

const listedAgents = new WeakMap<readonly string[], ReadonlySet<string>>();

function lists(ids: readonly string[], id: string): boolean {
  if (!listedAgents.has(ids)) listedAgents.set(ids, new Set(ids));
  return listedAgents.get(ids)?.has(id) === true;
}

/** Remembers results by the identity of the arguments. Equal agents and tasks share resources. */
function remembering<A, B, R>(compute: (a: A, b: B) => R): (a: A, b: B) => R {
  let results: Map<A, Map<B, R>> | undefined;
  return (a, b) => {
    results ??= new Map();
    let known = results.get(a);
    if (known === undefined) {
      known = new Map();
      results.set(a, known);
    }
    let result = known.get(b);
    if (result === undefined) {
      result = compute(a, b);
      known.set(b, result);
    }
    return result;
  };
}

/** Answers questions about one claim, within a turn, while its row and the queue stay the same. */
export class Fitter {
  readonly claim: ClaimRow;
  readonly key: string;
  /** What one instance needs, in the kinds of `amountsIn`. */
  readonly shape: Quantities;
  readonly #state: MasterState;
  readonly #framework: FrameworkRow;
  readonly #size: readonly (readonly [kind: string, thousandths: number])[];
  /** The fewest instances on an agent, so that a large gang stays within `CLAIM_AGENTS_MAX`. */
  readonly #least: number;
  /** The most on an agent. A claim for GPUs that holds for further instances packs those too. */
  readonly #most: number;
  readonly #usable = new Map<Resources, Resources>();
  readonly #occupants = new Map<AgentId, readonly Occupant[]>();
  readonly #unused = new Map<string, number>();
  /** How many Changes the turn had made when `#occupants` and `#unused` were read. */
  #occupantsAt = 0;
  readonly #without = remembering(without);
  readonly #wanted = remembering((room: Resources, instances: number) =>
    this.#state.shared.resources(this.#takeScalars(room, instances)),
  );
  readonly #common = remembering((a: Resources, b: Resources) => this.amountsIn(common(a, b)));

  constructor(state: MasterState, claim: ClaimRow) {
    this.claim = claim;
    this.key = keyOf.claim(claim);
    this.shape = claim.ports ? { ...claim.resources, ...portNeeds(claim.ports) } : claim.resources;
    this.#state = state;
    this.#framework = defined(state.tables.framework.get(claim.frameworkId), "it has a framework");
    this.#size = Object.entries(claim.resources);
    this.#least = claim.together ? Math.ceil(claim.count / CLAIM_AGENTS_MAX) : 1;
    const catchUp =
      wantsGpus(claim) && !claim.spread ? state.tables.plan.get(this.key)?.catchUp : undefined;
    this.#most = perAgentOf(claim) ?? Math.max(claim.count, catchUp?.instances ?? 0);
  }

  /** Whether the claim and its framework accept the agent, whatever its state. */
  accepts(agent: AgentRow): boolean {
    const { tables, settings } = this.#state;
    const { role, agents, avoidedAgents, abilities, constraints } = this.claim;
    if (agents && !lists(agents, agent.id)) return false;
    if (avoidedAgents && lists(avoidedAgents, agent.id)) return false;
    // What runs on every agent has an entry of its own, or names its agents.
    const isExempt = (): boolean =>
      agents?.length === this.claim.count || tables.everyAgent.has(this.key);
    if (!takesWork(agent.fleet, this.claim) && !isExempt()) return false;
    const master = { domain: settings.domain, isStrict: strictIsolation(tables) !== undefined };
    if (mismatchOf(master, this.#framework, role, agent) !== undefined) return false;
    if (abilities && lackOf(limitsOf(this.#state, agent, master.isStrict), abilities)) return false;
    const general = constraintsOf(this.#framework);
    if (general && !admits(general, role, agent)) return false;
    return constraints === undefined || admits(storedConstraints(constraints), role, agent);
  }

  /** Whether the claim may hold room on the agent now. */
  mayHold(agent: AgentRow, nowMs: number): boolean {
    return isInService(agent) && this.accepts(agent) && !this.meetsMaintenance(agent, nowMs);
  }

  /** Whether instances that start at `atMs` may run into the agent's maintenance window. */
  meetsMaintenance(agent: AgentRow, atMs: number): boolean {
    const machine = this.#state.tables.machine.size > 0 && machineOf(this.#state, agent);
    if (!machine) return false;
    const startMs = Number(machine.startNs) / 1e6;
    const endMs = startMs + Number(machine.durationNs ?? Number.POSITIVE_INFINITY) / 1e6;
    return atMs < endMs && atMs + (this.claim.limitMs ?? MAINTENANCE_MARGIN_MS) > startMs;
  }

  /** How many instances the empty agent could take. */
  capacityOf(agent: AgentRow): number {
    const count = this.instancesIn(this.usableOf(agent));
    return count < this.#least ? 0 : count;
  }

  amountsIn(resources: Resources): Quantities {
    const { ports } = this.claim;
    return { ...quantitiesOf(resources), ...(ports && portAmounts(ports, resources)) };
  }

  instancesIn(resources: Resources): number {
    const { ports } = this.claim;
    return Math.min(this.#scalarFits(resources), ports ? portFits(ports, resources) : Infinity);
  }

  /** How many instances the hold can deliver now. It may want no ports: see `#portsOn`. */
  instancesHeld({ wanted, resources }: HoldRow): number {
    return wanted.some(isPorts) ? this.instancesIn(resources) : this.#scalarFits(resources);
  }

  #scalarFits(resources: Resources): number {
    let count = this.#most;
    for (const [kind, each] of this.#size) {
      let sum = 0;
      for (const it of resources)
        if (it.kind === "SCALAR" && it.name === kind) sum += it.thousandths;
      count = Math.min(count, Math.floor(sum / each));
    }
    return count;
  }

  /** What so many instances take of `resources`, which has enough. Reservations go first. */
  take(resources: Resources, instances: number): Resources {
    const { ports = [] } = this.claim;
    return add(this.#takeScalars(resources, instances), takePorts(ports, resources, instances));
  }

  #takeScalars(resources: Resources, instances: number): Resources {
    const left = new Map(this.#size.map(([kind, each]) => [kind, each * instances]));
    const taken = new Map<Resource, number>();
    for (const it of resources.toSorted((a, b) => b.reservations.length - a.reservations.length)) {
      const amount = it.kind === "SCALAR" ? Math.min(it.thousandths, left.get(it.name) ?? 0) : 0;
      left.set(it.name, (left.get(it.name) ?? 0) - amount);
      taken.set(it, amount);
    }
    return resources.flatMap((it) => {
      const thousandths = taken.get(it) ?? 0;
      return it.kind === "SCALAR" && thousandths > 0 ? [{ ...it, thousandths }] : [];
    });
  }

  /** Reads each agent once, for as long as no row changes. */
  occupantsOf(agent: AgentRow): readonly Occupant[] {
    const { id } = agent;
    const { changes } = this.#state;
    if (this.#occupantsAt !== changes.length) {
      this.#occupants.clear();
      this.#unused.clear();
    }
    this.#occupantsAt = changes.length;
    const known = this.#occupants.get(id);
    if (known) return known;
    const staying = guaranteedSpareOn(this.#state, this.claim, agent, this.#unused);
    const all = occupantsOf(this.#state, id, this.key, staying).map(withoutOfferedPorts);
    const occupants = this.#besideGpuHolds(agent, all);
    this.#occupants.set(id, occupants);
    return occupants;
  }

  #besideGpuHolds(agent: AgentRow, occupants: readonly Occupant[]): readonly Occupant[] {
    const { claims } = this.#state;
    if (!agent.total.some(isGpu) || wantsGpus(this.claim)) return occupants;
    const rank = claims.ranks.get(this.key) ?? claims.ranks.size;
    const earlier = holdsInOrder(this.#state, agent.id).filter(
      (it) => rankOf(this.#state, it) < rank && !claims.passed.has(claimKeyOf(it)),
    );
    return withoutAwaited(agent, earlier, occupants);
  }

  /** Soonest first. */
  openingsOf(agent: AgentRow): Opening[] {
    if (this.capacityOf(agent) === 0) return [];
    let room = this.paperOf(agent);
    let count = this.instancesIn(room);
    if (count < this.#least) {
      this.#state.claims.work -= AGENT_WORK;
      return [];
    }
    const occupants = this.occupantsOf(agent);
    const openings: Opening[] = [];
    // Goes back in time: each occupant takes away the instances that have to wait for it.
    for (let at = 0; count >= this.#least; at++) {
      const occupant = occupants[at];
      if (occupant) room = this.#without(room, occupant.resources);
      const sooner = occupant ? this.instancesIn(room) : 0;
      const gained = sooner < this.#least ? count : count - sooner;
      const readyMs = occupant?.endMs ?? 0;
      const score = readyMs === UNKNOWN ? UNKNOWN_SCORE + occupants.length - at : readyMs;
      if (gained > 0 && readyMs !== NEVER)
        openings.push({ agentId: agent.id, count: gained, readyMs, score });
      count = sooner;
    }
    return openings.reverse();
  }

  /** What to hold for so many instances: the resources that will be free first. */
  wantedOn(agent: AgentRow, instances: number): Resources {
    let room = this.paperOf(agent);
    for (const { resources } of this.occupantsOf(agent)) {
      const less = this.#without(room, resources);
      if (this.#scalarFits(less) < instances) break;
      room = less;
    }
    const [scalars, ports] = [this.#wanted(room, instances), this.#portsOn(agent, instances)];
    return ports.length > 0 ? add(scalars, ports) : scalars;
  }

  /** Ports are held only if they are fixed or scarce. A delivery includes the free ones anyway. */
  #portsOn(agent: AgentRow, instances: number): Resources {
    const { ports } = this.claim;
    if (ports === undefined) return [];
    let room = this.paperOf(agent);
    let isHeld = ports.some(Boolean);
    for (const { resources } of this.occupantsOf(agent)) {
      const less = this.#without(room, resources);
      if (portFits(ports, less) >= instances) room = less;
      else isHeld = true;
    }
    return isHeld ? takePorts(ports, room, instances) : [];
  }

  /** When all of `wanted` is free: 0, a time, `UNKNOWN` or `NEVER`. */
  readyMsOf(agent: AgentRow, wanted: Resources, occupants: readonly Occupant[]): number {
    let room = this.#leftBy(agent);
    if (!contains(room, wanted)) return NEVER;
    for (const { resources, endMs } of this.#besideGpuHolds(agent, occupants)) {
      room = this.#without(room, resources);
      if (!contains(room, wanted)) return endMs;
    }
    return 0;
  }

  /** How many instances fit on the agent while these tasks stay. */
  instancesBeside(agent: AgentRow, tasks: readonly Pick<TaskRow, "resources">[]): number {
    const room = tasks.reduce((rest, it) => this.#without(rest, it.resources), this.paperOf(agent));
    return this.instancesIn(room);
  }

  /**
   * What earlier claims leave of the empty agent, without what is being freed for its own role. The
   * room of that role's victims stays in if they outlast `atMs`, since the caller subtracts them.
   */
  paperOf(agent: AgentRow, atMs = Infinity): Resources {
    const { index } = this.#state;
    return this.#leftBy(agent, (hold) => {
      const key = claimKeyOf(hold);
      if (hold.role !== this.claim.role || key === this.key || !index.hasVictims(key))
        return undefined;
      return (atMs < Infinity ? index.tasksOfAgent(agent.id) : [])
        .filter((it) => it.preemption && holdsResources(it) && preemptorOf(it) === key)
        .filter((it) => endMsOf(this.#state, it) > atMs)
        .reduce((rest, it) => without(rest, it.resources), hold.wanted);
    });
  }

  #leftBy(agent: AgentRow, sparedOf?: (later: HoldRow) => Resources | undefined): Resources {
    const state = this.#state;
    const rank = state.claims.ranks.get(this.key) ?? state.claims.ranks.size;
    let room = this.usableOf(agent);
    for (const hold of state.index.holdsOfAgent(agent.id)) {
      const wanted = rankOf(state, hold) < rank ? hold.wanted : sparedOf?.(hold);
      if (wanted === undefined) continue;
      const { passed } = state.claims;
      const isPassed = passed.size > 0 && passed.has(claimKey(hold.frameworkId, hold.claimId));
      room = this.#without(room, isPassed ? this.#leftToPassed(hold, agent, rank) : wanted);
    }
    return room;
  }

  /**
   * A hold that waits indefinitely for more memory may have all that is free. A claim for CPUs
   * would then stop a whole task for each instance's memory, and leave that task's CPUs idle.
   */
  #leftToPassed({ readyMs, resources, wanted }: HoldRow, agent: AgentRow, rank: number): Resources {
    const isMemory = ({ name }: Resource): boolean => name === "mem";
    const awaitsMemory = readyMs === undefined && without(wanted, resources).some(isMemory);
    if (!awaitsMemory) return resources;
    const size = this.claim.resources;
    const holds = this.#state.index
      .holdsOfAgent(agent.id)
      .filter((it) => rankOf(this.#state, it) < rank);
    const taken = [...holds, ...this.occupantsOf(agent)].map((it) => it.resources);
    // If CPUs are idle, the claim needs no victim and may not pass the hold.
    const idle = quantityOf(this.usableIn(agent, taken.reduce(without, agent.total)), "cpus");
    const isForCpus = dominantShare(size, quantitiesOf(agent.total)).dominant === "cpus";
    const yieldsMemory = isForCpus && idle < quantityOf(size, "cpus");
    return yieldsMemory ? resources.filter((it) => !isMemory(it)) : resources;
  }

  /** How much of these resources of the agent the claim could use. */
  usableIn(agent: AgentRow, resources: Resources): Quantities {
    return this.#common(resources, this.usableOf(agent));
  }

  /** Volumes, mounted disks and revocable resources are never held. Equal agents share a total. */
  usableOf({ total }: AgentRow): Resources {
    let usable = this.#usable.get(total);
    if (usable === undefined) {
      usable = strip(this.#framework, resourcesFor(total, this.claim.role)).filter(
        (it) =>
          (it.kind === "SCALAR" || isPorts(it)) &&
          Object.hasOwn(this.shape, it.name) &&
          !it.revocable &&
          !isIndivisible(it) &&
          !this.#isForAnotherInstance(it),
      );
      this.#usable.set(total, usable);
    }
    return usable;
  }

  /** A built-in framework never claims what its instances have reserved. Another one might. */
  #isForAnotherInstance(resource: Resource): boolean {
    if (!isReservedForInstance(resource)) return false;
    const owner = resource.reservations.at(-1)?.principal;
    return owner !== this.#framework.principal || builtInOfPrincipal(owner) !== undefined;
  }
}
