/**
 * Limits what a fleet spends on a demand whose machines run no task. Such a demand is paused in
 * that fleet, while other work still gets machines.
 */

import { FLEET_LIST_LAG_MS } from "../../protocol/fleets/fleets.ts";
import { HOUR_MS, MINUTE_MS } from "../../std/periods.ts";
import { textHash } from "../../std/text-hash.ts";
import type { DemandRow, FleetMachineRow, FleetRow, Setback } from "../state/fleet-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";

/** A demand is paused after this many wasted attempts, and again after each multiple. */
const ATTEMPTS = 3;
/** Each of those pauses is twice as long as the last. */
const PAUSE_MS = { least: 10 * MINUTE_MS, most: HOUR_MS };
/** A gang keeps its machines until a failed start has given up its place in the fleet. */
const RETRY_MS = FLEET_LIST_LAG_MS + MINUTE_MS;
const SETBACKS_MAX = 256;
const GANG_PREFIX = "gang/";
const gangKeys = new WeakMap<DemandRow, string>();

/** Equal gangs share a key, or a queue of them would each waste machines in turn. */
export function setbackKeyOf(demand: DemandRow): string {
  if (!demand.together) return keyOf.demand(demand);
  const { role, count, resources, constraints, perAgent, abilities, ports, agents } = demand;
  const shape = [role, count, resources, constraints, perAgent, abilities, ports, agents];
  const key = gangKeys.get(demand) ?? GANG_PREFIX + textHash(JSON.stringify(shape));
  gangKeys.set(demand, key);
  return key;
}

export function setbackOf(fleet: FleetRow, key: string | undefined): Setback | undefined {
  return fleet.ignoredBy?.find((it) => it.key === key);
}

/** The demand has left a suitable machine empty, so it has a requirement that the master misses. */
export function noteIgnored(turn: Turn, fleet: FleetRow, key: string): void {
  const [known, untilMs] = [setbackOf(fleet, key), turn.nowMs + HOUR_MS];
  if (known?.untilMs !== untilMs) put(turn, fleet, { ...known, key, untilMs });
}

/** The machine is being stopped, and has run no task since it was started for this demand. */
export function noteWasted(turn: Turn, fleet: FleetRow, machine: FleetMachineRow): void {
  const { state, nowMs } = turn;
  const { phase, onSinceMs = nowMs } = machine;
  const key = startedFor(machine);
  const demand = key === undefined ? undefined : demandOf(state, key);
  if (key === undefined || demand === undefined) return;
  // The demand is newer than the machine, which was therefore started for an earlier one.
  if (!demand.together && demand.createdMs > onSinceMs) return;
  const { wasted, untilMs = 0 } = setbackOf(fleet, key) ?? {};
  // Machines that were started together count as one attempt.
  if (wasted && onSinceMs < wasted.atMs) return;
  const isWaiting = (it: FleetMachineRow) => it.phase.state === "ON" && startedFor(it) === key;
  const machines = state.tables.fleetMachine.rows().filter(isWaiting).length;
  const { attempts: before = 0, machines: had = 0 } = wasted ?? {};
  // The fleet's own pause bounds failed starts, but not the machines that wait for them.
  if (phase.state === "STARTING" && machines === 0) {
    // With this time, `earlyStopMs` keeps the gang's other machines until the retry.
    if (demand.together)
      put(turn, fleet, { key, untilMs, wasted: { attempts: before, atMs: nowMs, machines: had } });
    return;
  }
  // A gang that gets more machines with each attempt will get all of them.
  const isGrowing = phase.state === "STARTING" && machines > had;
  const attempts = (isGrowing ? before - (before % ATTEMPTS) : before) + 1;
  const pauseMs = Math.min(PAUSE_MS.least * 2 ** (attempts / ATTEMPTS - 1), PAUSE_MS.most);
  const isPaused = attempts % ATTEMPTS === 0;
  put(turn, fleet, {
    key,
    untilMs: isPaused ? Math.max(untilMs, nowMs + pauseMs) : untilMs,
    wasted: { attempts, atMs: nowMs, machines: isPaused ? 0 : Math.max(machines, had) },
  });
}

/** The machine runs its first tasks, so the demand for which it was started may have used it. */
export function noteUsed(turn: Turn, machine: FleetMachineRow): void {
  const { state, nowMs } = turn;
  const key = startedFor(machine);
  const fleet = key === undefined ? undefined : state.tables.fleet.get(machine.fleet);
  const setback = fleet && setbackOf(fleet, key);
  if (!fleet || !setback?.wasted || nowMs < setback.untilMs) return;
  // Other work may use the machines that wait for a gang.
  const runsGang = state.index.tasksOfAgent(machine.agentId ?? "").some((it) => it.terms?.unit);
  if (runsGang || !demandOf(state, setback.key)?.together)
    put(turn, fleet, { ...setback, wasted: undefined });
}

/** When an idle machine stops whose demand has had a setback in any fleet. 0 means at once. */
export function earlyStopMs(
  { state, nowMs }: Pick<Turn, "state" | "nowMs">,
  machine: FleetMachineRow,
): number | undefined {
  const key = startedFor(machine);
  const fleets = key === undefined ? [] : state.tables.fleet.rows();
  const own = fleets.find(({ name }) => name === machine.fleet);
  if (own && nowMs < (setbackOf(own, key)?.untilMs ?? 0)) return 0;
  const times = fleets.flatMap((fleet) => setbackOf(fleet, key)?.wasted?.atMs ?? []);
  return times.length > 0 ? Math.max(...times) + RETRY_MS : undefined;
}

/** A demand that still waits, and that has lately been paused after it had wasted machines. */
export function wastefulDemand(
  state: MasterState,
  fleet: FleetRow,
  nowMs: number,
): DemandRow | undefined {
  return fleet.ignoredBy
    ?.filter((it) => it.wasted && isRecent(it, nowMs))
    .map(({ key }) => demandOf(state, key))
    .find((demand) => demand !== undefined);
}

/** The key of the demand for which the machine was started or is kept, until it runs a task. */
export function startedFor({ phase }: FleetMachineRow): string | undefined {
  return "startedFor" in phase ? phase.startedFor : undefined;
}

/** The next attempt renews a setback within this time, so its alert stays open. */
function isRecent({ untilMs, wasted }: Setback, nowMs: number): boolean {
  return untilMs > 0 && nowMs < Math.max(untilMs, wasted?.atMs ?? 0) + 2 * HOUR_MS;
}

function demandOf({ tables }: MasterState, key: string): DemandRow | undefined {
  if (!key.startsWith(GANG_PREFIX)) return tables.demand.get(key) ?? tables.claim.get(key);
  const all = [...tables.demand.rows(), ...tables.claim.rows()];
  return all.find((it) => it.together && setbackKeyOf(it) === key);
}

function put({ state, nowMs }: Turn, fleet: FleetRow, setback: Setback): void {
  const others = (fleet.ignoredBy ?? []).filter(
    ({ key, untilMs, wasted }) =>
      key !== setback.key && (untilMs > nowMs || (wasted && demandOf(state, key))),
  );
  state.tables.fleet.put({ ...fleet, ignoredBy: [...others, setback].slice(-SETBACKS_MAX) });
}
