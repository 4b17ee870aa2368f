/** The work that waits, and how much of it fits into a machine. */

import type { AgentId } from "../../protocol/ids.ts";
import { isNetworkAbility } from "../../protocol/tasks/networks.ts";
import { add, NO_RESOURCES } from "../../resources/algebra.ts";
import { quantityOf } from "../../resources/quantities.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { isSameJson } from "../../std/plain-json.ts";
import { Fitter } from "../claim/openings.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import {
  DEMAND_REPORT_MS,
  type DemandRow,
  type FleetRow,
  PACE_WINDOW_MS,
} from "../state/fleet-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { hasValues } from "./field-rules.ts";
import type { PlannedMachine } from "./planned-machines.ts";
import { setbackKeyOf } from "./waste.ts";

/** Largest first. The claims of a framework that reports no demand stand for it. */
export function waitingWork(state: MasterState): DemandRow[] {
  const { tables } = state;
  const reporting = new Set(tables.demand.rows().map(({ frameworkId }) => frameworkId));
  const claims = tables.claim
    .rows()
    .filter(({ frameworkId }) => !reporting.has(frameworkId))
    .map((claim) => ({ ...claim, count: claim.asked?.most ?? claim.count }));
  const isWanted = ({ frameworkId, role }: ClaimRow): boolean => {
    const framework = tables.framework.get(frameworkId);
    return framework?.connection.state === "CONNECTED" && !framework.suppressedRoles.includes(role);
  };
  const larger = (kind: string, a: ClaimRow, b: ClaimRow): number =>
    quantityOf(b.resources, kind) - quantityOf(a.resources, kind);
  return [...tables.demand.rows(), ...claims]
    .filter(isWanted)
    .sort(
      (a, b) =>
        Number(wantsGpus(b)) - Number(wantsGpus(a)) || larger("cpus", a, b) || larger("mem", a, b),
    );
}

/** Whether the claim is for some of the demand's instances. */
export function standsFor(claim: ClaimRow, demand: DemandRow): boolean {
  if (claim.frameworkId !== demand.frameworkId) return false;
  if (claim.together || demand.together) return claim.id === demand.id;
  return (
    claim.role === demand.role &&
    claim.constraints === demand.constraints &&
    isSameJson([claim.resources, claim.abilities], [demand.resources, demand.abilities])
  );
}

/** One demand, within one plan. */
export class Work {
  readonly row: DemandRow;
  readonly key: string;
  readonly #state: MasterState;
  readonly #nowMs: number;
  readonly #fitter: Fitter;
  /** An empty machine that the work has declined must not make room for buying another. */
  readonly #avoidingNone: Fitter;
  readonly #cpus: number;
  readonly #mem: number;
  readonly #size: readonly (readonly [kind: string, thousandths: number])[];
  readonly #shape: readonly (readonly [kind: string, thousandths: number])[];
  /** What is held or kept for its own claims. */
  readonly #own = new Map<AgentId, Resources>();
  readonly #accepted = new Map<AgentRow, boolean>();

  constructor(state: MasterState, row: DemandRow, nowMs: number) {
    const { avoidedAgents: _, ...unavoiding } = row;
    this.row = row;
    this.key = setbackKeyOf(row);
    this.#state = state;
    this.#nowMs = nowMs;
    this.#fitter = new Fitter(state, row);
    this.#avoidingNone = new Fitter(state, unavoiding);
    this.#cpus = quantityOf(row.resources, "cpus");
    this.#mem = quantityOf(row.resources, "mem");
    this.#size = Object.entries(row.resources);
    this.#shape = Object.entries(this.#fitter.shape);
    const { index } = state;
    for (const claim of index.claimsOfFramework(row.frameworkId)) {
      if (!standsFor(claim, row)) continue;
      const key = keyOf.claim(claim);
      for (const { agentId, resources } of [...index.holdsOfClaim(key), ...index.keptOfClaim(key)])
        this.#own.set(agentId, add(this.#own.get(agentId) ?? NO_RESOURCES, resources));
    }
  }

  /** How many instances will start within this time, at the pace of the last minute. */
  startingWithin(durationMs: number): number {
    const { launches = [], createdMs } = this.row;
    const recent = launches.filter(([atMs]) => this.#nowMs - atMs < PACE_WINDOW_MS);
    const launched = recent.reduce((sum, [, count]) => sum + count, 0);
    // The launches since the last report are not known yet, and the count still includes them.
    const knownMs = Math.max(recent.at(-1)?.[0] ?? 0, this.#nowMs - DEMAND_REPORT_MS);
    const watchedMs = knownMs - createdMs - DEMAND_REPORT_MS;
    const windowMs = Math.max(DEMAND_REPORT_MS, Math.min(PACE_WINDOW_MS, watchedMs));
    return Math.floor((launched * (durationMs + this.#nowMs - knownMs)) / windowMs);
  }

  ignores(fleet: FleetRow | undefined): boolean {
    return fleet?.ignoredBy?.some((it) => it.key === this.key && it.untilMs > this.#nowMs) ?? false;
  }

  accepts(planned: PlannedMachine): boolean {
    const { agent, fleet, isEmpty } = planned;
    let verdict = this.#accepted.get(agent);
    if (verdict === undefined) {
      const fitter = isEmpty ? this.#avoidingNone : this.#fitter;
      // The networks of a machine are not known before the first has joined.
      const isGuess = agent.id === "" && !fleet?.learned;
      const seen = isGuess ? { ...agent, networks: networksOf(this.row) } : agent;
      verdict =
        fitter.accepts(seen) &&
        hasValues(this.row, planned) &&
        !fitter.meetsMaintenance(agent, this.#nowMs);
      this.#accepted.set(agent, verdict);
    }
    return verdict;
  }

  /** What is held or kept for its claims on the machine. `PlannedMachine.resources` excludes it. */
  heldOn({ agent, isEmpty }: PlannedMachine): Resources | undefined {
    return this.#own.size > 0 && !isEmpty ? this.#own.get(agent.id) : undefined;
  }

  /** How many more instances the plan can put into the machine. */
  fitsInto(planned: PlannedMachine): number {
    const { agent, left, taken, isEmpty, fleet } = planned;
    const own = this.heldOn(planned);
    // On a full cluster, this check rules out most machines.
    if (!own && (left.cpus < this.#cpus || left.mem < this.#mem)) return 0;
    if (!own) for (const [kind, each] of this.#size) if ((left[kind] ?? 0) < each) return 0;
    if (!this.accepts(planned) || (isEmpty && this.ignores(fleet))) return 0;
    return this.#instancesIn(agent, own ? add(planned.resources, own) : planned.resources, taken);
  }

  /** How many instances the machine could run once all tasks that end have ended. */
  capacityOf(planned: PlannedMachine): number {
    const { tables, index } = this.#state;
    const { agent, resources, isEmpty } = planned;
    if (!this.accepts(planned)) return 0;
    if (isEmpty) return this.ignores(planned.fleet) ? 0 : this.#instancesIn(agent, resources);
    if (this.#fitter.capacityOf(agent) === 0) return 0;
    const endless = index.tasksOfAgent(agent.id).filter((it) => isEndless(tables, it));
    const amounts: Record<string, number> = {};
    for (const task of endless.filter(holdsResources))
      for (const [kind, amount] of Object.entries(this.#fitter.amountsIn(task.resources)))
        amounts[kind] = (amounts[kind] ?? 0) + amount;
    return this.#instancesIn(agent, agent.total, amounts);
  }

  take(planned: PlannedMachine, instances: number): void {
    planned.taken ??= {};
    for (const [kind, each] of this.#shape) {
      planned.taken[kind] = (planned.taken[kind] ?? 0) + each * instances;
      planned.left[kind] = Math.max(0, (planned.left[kind] ?? 0) - each * instances);
    }
  }

  #instancesIn(agent: AgentRow, resources: Resources, taken: Quantities = {}): number {
    const usable = this.#fitter.usableIn(agent, resources);
    let count = this.row.perAgent ?? this.row.count;
    for (const [kind, each] of this.#shape)
      count = Math.min(
        count,
        Math.floor((quantityOf(usable, kind) - quantityOf(taken, kind)) / each),
      );
    return Math.max(0, count);
  }
}

function networksOf({ abilities = [] }: ClaimRow): AgentRow["networks"] {
  return abilities
    .filter(isNetworkAbility)
    .map((ability) => ({ name: ability.slice(ability.indexOf(":") + 1), maps_ports: true }));
}
