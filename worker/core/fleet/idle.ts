/** Finds the machines that nothing needs, and closes them. */

import { admitsNoRole, FLEET_LIST_LAG_MS } from "../../protocol/fleets/fleets.ts";
import {
  containsQuantities,
  quantitiesOf,
  subtractQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { MINUTE_MS } from "../../std/periods.ts";
import { isSameJson } from "../../std/plain-json.ts";
import { isInService } from "../facts/agent.ts";
import { isDrainedByFleet, takesWork } from "../facts/fleet.ts";
import type { FleetMachineRow, FleetRow, Phase } from "../state/fleet-rows.ts";
import { movingUntilMs } from "../state/index.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import {
  agentOf,
  awaySinceMs,
  isInMaintenance,
  isKnown,
  isTemporary,
  type Load,
  loadOf,
  machineNamed,
  settingsOf,
} from "./machine.ts";
import type { Plan } from "./plan.ts";
import { type PlannedMachine, PlannedMachines } from "./planned-machines.ts";
import { drainMachine, fleetOf } from "./transitions.ts";
import { earlyStopMs, noteIgnored, noteUsed } from "./waste.ts";

/** Work that leaves a suitable machine empty for so long cannot use the fleet after all. */
const IGNORED_AFTER_MS = MINUTE_MS;
/** How many machines are tried for a move at a time. */
const MOVE_CANDIDATES_MAX = 20;

type On = Extract<Phase, { readonly state: "ON" }>;

export interface Use {
  readonly machine: FleetMachineRow & { readonly phase: On };
  readonly agent: AgentRow | undefined;
  readonly load: Load | undefined;
  /** Why it stays on. IDLE: for no reason, or only for movable or spare tasks. */
  readonly reason: "AWAY" | "OPERATOR" | "LOAD" | "WORK" | "READY" | "MIN" | "IDLE";
}

/** Why each machine is on, and how many more `min` and `ready` ask for. It changes nothing. */
export function usesOf(
  state: MasterState,
  fleet: FleetRow,
  plan: Plan,
): { readonly uses: readonly Use[]; readonly missing: number } {
  const { min, ready } = settingsOf(fleet);
  const machines = plan.machines.filter((planned) => planned.fleet?.name === fleet.name);
  const needed = new Set(machines.filter(({ taken }) => taken).map(({ machine }) => machine?.name));
  const coming = machines.filter(
    ({ stage, taken }) => stage === "STARTING" || (stage === "OFF" && taken),
  );
  const uses = state.index.machinesOfFleet(fleet.name).flatMap((machine): Use[] => {
    const { phase } = machine;
    if (phase.state !== "ON") return [];
    const agent = agentOf(state, machine);
    const load = agent && loadOf(state, agent);
    const isNeeded =
      needed.has(machine.name) || state.index.holdsOfAgent(agent?.id ?? "").length > 0;
    const reason =
      ownReason(state, fleet, { agent, load, nowMs: plan.nowMs }) ?? (isNeeded ? "WORK" : "IDLE");
    return [{ machine: { ...machine, phase }, agent, load, reason }];
  });
  let lacksReady = ready - coming.filter(({ taken }) => !taken).length;
  const readied = uses.map((use): Use => {
    // Spare work counts as no use, or it would fill each new machine and so start the next.
    const isSpare = isUsable(use) && use.load?.type !== "MOVABLE";
    return isSpare && lacksReady-- > 0 ? { ...use, reason: "READY" } : use;
  });
  // A machine that is still starting cannot stand in for one that is on.
  let lacksMin = min - readied.filter(({ reason }) => reason !== "IDLE").length;
  const busyFirst = readied.toSorted((a, b) => tasksOf(b).length - tasksOf(a).length);
  const kept = new Set(busyFirst.filter((use) => isUsable(use) && lacksMin-- > 0));
  return {
    uses: readied.map((use) => (kept.has(use) ? { ...use, reason: "MIN" } : use)),
    missing: Math.max(0, lacksReady, lacksMin - coming.length),
  };
}

function isUsable({ reason, agent }: Use): boolean {
  return reason === "IDLE" && agent !== undefined && isInService(agent);
}

function ownReason(
  state: MasterState,
  fleet: FleetRow,
  { agent, load, nowMs }: Pick<Use, "agent" | "load"> & Pick<Plan, "nowMs">,
): Use["reason"] | undefined {
  if (!isKnown(agent) || awaySinceMs(agent) !== undefined) return "AWAY";
  const { state: service } = agent.service;
  // A person who drains a temporary machine has no further use for it.
  const isGivenUp = service === "DRAINED" && isTemporary(fleet);
  if ((service !== "ACTIVE" && !isGivenUp) || isInMaintenance(state, agent.hostname, nowMs))
    return "OPERATOR";
  return ["NONE", "MOVABLE", "SPARE"].includes(load?.type ?? "") ? undefined : "LOAD";
}

function tasksOf({ load }: Use): readonly TaskRow[] {
  return load && "tasks" in load ? load.tasks : [];
}

/** Keeps each machine's idle time, and drains those whose time is up. */
export function closeIdle(turn: Turn, uses: readonly Use[], plan: Plan): void {
  const { state, nowMs } = turn;
  const awaited = awaitedMachines(plan);
  const gangs = gangsOfMachines(plan);
  const due: Use[] = [];
  for (const use of uses) {
    const { machine, load, reason } = use;
    // Most machines are busy, and were so before.
    if (reason === "LOAD" && Object.keys(machine.phase).length === 1) continue;
    const key = load?.type === "NONE" ? awaited.get(machine.name) : undefined;
    const { awaited: before, staysUntilMs, idleSinceMs = nowMs } = machine.phase;
    const startedFor = gangs.get(machine.name) ?? machine.phase.startedFor;
    const isUsed = load !== undefined && load.type !== "NONE";
    if (isUsed) noteUsed(turn, machine);
    const phase: On = {
      state: "ON",
      ...(startedFor && !isUsed && { startedFor }),
      ...(reason === "IDLE" && { idleSinceMs }),
      ...(key && { awaited: before?.key === key ? before : { key, sinceMs: nowMs } }),
      ...(staysUntilMs && staysUntilMs > nowMs && { staysUntilMs }),
    };
    if (!isSameJson(phase, machine.phase)) state.tables.fleetMachine.put({ ...machine, phase });
    if (key && nowMs - (phase.awaited?.sinceMs ?? nowMs) >= IGNORED_AFTER_MS)
      noteIgnored(turn, fleetOf(turn, machine), key);
    const updated = { ...use, machine: { ...machine, phase } };
    if (reason === "IDLE" && nowMs >= idleEndMs(turn, updated)) due.push(updated);
  }
  const shared = due.length > 0 ? sharedMachines(state) : undefined;
  const free = due.filter(({ machine }) => !shared?.has(machine.name));
  for (const { machine, agent, load } of free)
    if (agent && load?.type === "NONE") drainMachine(turn, { machine, agent }, "AT_ONCE");
    else if (agent && load?.type === "SPARE" && !machine.phase.staysUntilMs)
      drainMachine(turn, { machine, agent }, "MOVING");
  if (plan.placed.every(({ machines }) => machines.length === 0)) moveServices(turn, free, uses);
}

/** When an idle machine is closed. */
export function idleEndMs(scene: Pick<Turn, "state" | "nowMs">, { machine, agent }: Use): number {
  const fleet = fleetOf(scene, machine);
  const { phase, unlistedMs = -Infinity } = machine;
  const isClosed = admitsNoRole(agent?.fleet ?? {}) && !admitsNoRole(fleet.spec);
  const usualMs =
    earlyStopMs(scene, machine) ?? (phase.idleSinceMs ?? scene.nowMs) + settingsOf(fleet).idleMs;
  // Only a wait tells a list that lags from one that could never confirm the stop.
  const listedMs = fleet.listFailingMs === undefined ? unlistedMs + FLEET_LIST_LAG_MS : 0;
  return Math.max(isClosed ? 0 : usualMs, listedMs);
}

/** The key of the gang that needs each machine, by name. It may waste ones that were on before. */
function gangsOfMachines({ placed }: Plan): ReadonlyMap<string | undefined, string> {
  const gangs = placed.filter(({ work }) => work.row.together).reverse();
  return new Map(
    gangs.flatMap(({ work, machines }) => machines.map((it) => [it.machine?.name, work.key])),
  );
}

/** By name, the empty machines on which a demand could start at once, with that demand's key. */
function awaitedMachines({ placed }: Plan): ReadonlyMap<string, string> {
  const awaited = new Map<string, string>();
  for (const { work, startable } of placed)
    for (const { machine, isEmpty } of startable)
      if (machine && isEmpty && !awaited.has(machine.name)) awaited.set(machine.name, work.key);
  return awaited;
}

/** The machines that have a second agent, which stopping them would interrupt. */
export function sharedMachines(state: MasterState): ReadonlySet<string> {
  const names = new Set<string>();
  for (const agent of state.tables.agent.values()) {
    const machine = agent.fleet ? undefined : machineNamed(state, agent.hostname);
    if (machine === undefined || agentOf(state, machine)?.hostname !== agent.hostname) continue;
    const isUsed = awaySinceMs(agent) === undefined || loadOf(state, agent).type !== "NONE";
    if (isUsed) names.add(machine.name);
  }
  return names;
}

/** One machine at a time, and only if all its instances fit on machines that stay. */
function moveServices(turn: Turn, due: readonly Use[], uses: readonly Use[]): void {
  const { state, nowMs } = turn;
  const candidates = due
    .filter(({ load, machine }) => load?.type === "MOVABLE" && !machine.phase.staysUntilMs)
    // Services that fit nowhere stay candidates, so the search runs only once a minute.
    .filter(({ machine }) => fleetOf(turn, machine).syncedMs === nowMs)
    .sort((a, b) => tasksOf(a).length - tasksOf(b).length)
    .slice(0, MOVE_CANDIDATES_MAX);
  const isMoving = movingMachines(state).some(({ agent }) => loadOf(state, agent).type !== "SPARE");
  if (candidates.length === 0 || isMoving) return;
  const machines = new PlannedMachines(state, nowMs).on({ untilMs: nowMs });
  // Filling the machine that 'ready' keeps empty would only start another.
  const reasons = new Map(uses.map(({ agent, reason }) => [agent?.id, reason]));
  const staying = machines.filter(({ isEmpty, agent: { id } }) =>
    isEmpty ? reasons.get(id) === "MIN" : reasons.get(id) !== "READY",
  );
  const hosts = hostsOfServices(state);
  // A service that spreads would prefer an empty machine to one with another of its instances.
  const hasEmpty = uses.some(({ reason }) => reason === "READY");
  const mayShare = (count: number): boolean => !hasEmpty && count > 2;
  const found = candidates.find((use) => fitElsewhere(tasksOf(use), staying, { hosts, mayShare }));
  if (found?.agent) drainMachine(turn, { machine: found.machine, agent: found.agent }, "MOVING");
}

export function movingMachines(
  state: MasterState,
): readonly { readonly machine: FleetMachineRow; readonly agent: AgentRow }[] {
  return [...state.index.movingAgents].flatMap((id) => {
    const agent = state.tables.agent.get(id);
    const machine = agent?.fleet && machineNamed(state, agent.hostname);
    const isOwn = agent && movingUntilMs(agent) && isDrainedByFleet(agent);
    return isOwn && machine?.phase.state === "DRAINING" ? [{ machine, agent }] : [];
  });
}

function serviceOf({ frameworkId, terms }: TaskRow): string {
  return `${frameworkId}/${terms?.budget ?? terms?.keepFor}`;
}

function hostsOfServices({ tables }: MasterState): ReadonlyMap<string, ReadonlySet<string>> {
  const hosts = new Map<string, Set<string>>();
  for (const task of tables.task.values())
    if (task.terms?.movable)
      hosts.set(
        serviceOf(task),
        (hosts.get(serviceOf(task)) ?? new Set<string>()).add(task.agentId),
      );
  return hosts;
}

/** A service that runs on two machines must not end up on one. */
function fitElsewhere(
  tasks: readonly TaskRow[],
  machines: readonly PlannedMachine[],
  {
    hosts,
    mayShare,
  }: {
    readonly hosts: ReturnType<typeof hostsOfServices>;
    /** Whether a service on so many machines may have two instances on one. */
    mayShare(count: number): boolean;
  },
): boolean {
  const left = new Map<PlannedMachine, Quantities>();
  return tasks.every((task) => {
    const work = { role: task.role, resources: quantitiesOf(task.resources) };
    const siblings = hosts.get(serviceOf(task));
    const planned = machines.find(
      (it) =>
        containsQuantities(left.get(it) ?? it.left, work.resources) &&
        it.agent.id !== task.agentId &&
        takesWork(it.agent.fleet, work) &&
        (!siblings?.has(it.agent.id) || mayShare(siblings.size)),
    );
    if (planned)
      left.set(planned, subtractQuantities(left.get(planned) ?? planned.left, work.resources));
    return planned !== undefined;
  });
}
