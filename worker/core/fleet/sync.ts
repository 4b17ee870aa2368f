/**
 * A runner's call, which is the one turn in which fleets decide. The reply leaves after the commit,
 * so a machine has its row before it is started.
 */

import { readFleetReports } from "../../protocol/fleets/fleet-spec.ts";
import { admitsNoRole, type FleetReport } from "../../protocol/fleets/fleets.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { isPersistentVolume } from "../../resources/conversion.ts";
import { quantitiesOf } from "../../resources/quantities.ts";
import { defined } from "../../std/assert.ts";
import { HOUR_MS } from "../../std/periods.ts";
import { err, type Result } from "../../std/result.ts";
import type { MachineStart } from "../state/effect.ts";
import type { FleetRow } from "../state/fleet-rows.ts";
import type { MasterState } from "../state/state.ts";
import { refuse, reply, type Turn } from "../state/turn.ts";
import { advanceFleet, cancelMove, listCaughtUpMs, seemsStopped } from "./advance.ts";
import { checkSpecs, defineFleets } from "./definitions.ts";
import type { Work } from "./demand.ts";
import { closeIdle, movingMachines, usesOf } from "./idle.ts";
import { isTemporary, loadOf } from "./machine.ts";
import { updateMembers } from "./members.ts";
import { reportBoots } from "./notices.ts";
import { isBought, type Placed, type Plan, planFleets } from "./plan.ts";
import { type PlannedMachine, PlannedMachines } from "./planned-machines.ts";
import { settleFailure, startsAllowed } from "./starts.ts";
import { fleetOf, startMachines } from "./transitions.ts";

export function syncFleets(turn: Turn, { sync_fleets: call }: rimrock.Call): void {
  const { state, nowMs } = turn;
  const read = readReports(call?.json ?? "");
  if (!read.ok) {
    refuse(turn, { code: "FLEET_INVALID", problem: read.error });
    return;
  }
  const reports = read.value;
  const specs = reports.map(({ listed: _l, assumed: _a, failed: _f, ...spec }) => spec);
  const error = checkSpecs(state, specs, { hasBucket: call?.has_bucket === true });
  if (error !== undefined) {
    refuse(turn, error);
    return;
  }
  defineFleets(turn, specs);
  const rowOf = ({ name }: FleetReport): FleetRow =>
    defined(state.tables.fleet.get(name), "a reported fleet is defined");
  for (const report of reports) {
    advanceFleet(turn, rowOf(report), report);
    updateMembers(turn, rowOf(report));
  }
  // The plan covers the fleets of other runners too, or each runner would serve all the work.
  const plan = planFleets(state, nowMs);
  const mayStart = !cancelMoves(turn, plan);
  const used = reports.map((report) => ({ report, ...usesOf(state, rowOf(report), plan) }));
  const start = (mayStart ? used : []).flatMap(({ report, missing }) =>
    startNeeded(turn, rowOf(report), { plan, missing, canSign: call?.can_sign === true }),
  );
  for (const report of reports) settleFailure(turn, rowOf(report));
  closeIdle(
    turn,
    used.flatMap(({ uses }) => uses),
    plan,
  );
  const stop = reports.flatMap((report) => {
    const { name: fleet, listed } = report;
    const caughtUpMs = listCaughtUpMs(state, rowOf(report), nowMs);
    return state.index
      .machinesOfFleet(fleet)
      .filter(({ phase }) => phase.state === "STOPPING")
      .filter((it) => !listed || it.sinceMs === nowMs || !seemsStopped(it, caughtUpMs))
      .map(({ name }) => ({ fleet, name }));
  });
  reportBoots(turn, plan);
  reply(turn, { type: "FLEET_ORDERS", start, stop });
}

function readReports(text: string): Result<readonly FleetReport[], string> {
  const usage = err('Send JSON like {"fleets":[{"name":"cloud","resources":"…","max":10}]}.');
  try {
    const { fleets, ...unknown } = JSON.parse(text);
    return fleets && Object.keys(unknown).length === 0 ? readFleetReports(fleets) : usage;
  } catch {
    return usage;
  }
}

/** Reopens the machines that are being emptied, if work needs them. Returns whether it has. */
function cancelMoves(turn: Turn, plan: Plan): boolean {
  const { state } = turn;
  const maker = new PlannedMachines(state, plan.nowMs);
  const moving = movingMachines(state).map(({ machine, agent }) => {
    const planned = maker.emptied({ stage: "ON", fleet: fleetOf(turn, machine), machine, agent });
    // Work can preempt spare tasks, but services stay. They count only in a machine that is not
    // empty.
    const reopened = { ...planned, isEmpty: loadOf(state, agent).type === "SPARE" };
    return { machine, agent, planned, reopened };
  });
  if (moving.length === 0) return false;
  const all = [...plan.machines, ...moving.map(({ reopened }) => reopened)];
  const mayStart = ({ work }: Placed): boolean =>
    !work.row.together || all.reduce((sum, it) => sum + work.capacityOf(it), 0) >= work.row.count;
  const buying = plan.placed.filter((it) => it.machines.some(isBought));
  // The plan calls a gang served even if other tasks still use its room.
  const startsSooner = ({ work, machines, startable }: Placed): boolean =>
    work.row.together === true &&
    startable.length === 0 &&
    machines.length > 0 &&
    machines.every(({ stage }) => stage === "ON") &&
    moving.reduce((sum, it) => sum + work.capacityOf(it.reopened), 0) >= work.row.count;
  const unserved = plan.placed.filter((it) =>
    it.limit === "FLEETS" ? mayStart(it) : startsSooner(it),
  );
  const forGuarantees = neededForGuarantees(
    state,
    plan,
    moving.map(({ reopened }) => reopened),
  );
  const needed = moving.filter(
    ({ planned, reopened }) =>
      forGuarantees.has(planned.agent) ||
      buying.some(({ work }) => work.capacityOf(planned) > 0) ||
      unserved.some(({ work }) => !work.ignores(planned.fleet) && work.capacityOf(reopened) > 0),
  );
  for (const { machine, agent } of needed) cancelMove(turn, machine, agent);
  return needed.length > 0;
}

/** The closed machines whose free room could stand in for the room that a guarantee keeps free. */
function neededForGuarantees(
  state: MasterState,
  plan: Plan,
  closed: readonly PlannedMachine[],
): ReadonlySet<PlannedMachine["agent"]> {
  const blockedIn = ({ placed }: Plan): number =>
    placed.filter(({ limit }) => limit === "GUARANTEES").length;
  if (blockedIn(plan) === 0) return new Set();
  const trial = closed.map((it) => {
    const free = it.isEmpty ? it.left : quantitiesOf(state.allocation.free(it.agent) ?? []);
    return { ...it, left: { cpus: 0, mem: 0, ...free } };
  });
  // Services go on moving unless staying lets more work start.
  const helps = blockedIn(planFleets(state, plan.nowMs, trial)) < blockedIn(plan);
  const taken = trial.filter(({ taken, isEmpty }) => taken !== undefined && (isEmpty || helps));
  return new Set(taken.map(({ agent }) => agent));
}

function startNeeded(
  turn: Turn,
  fleet: FleetRow,
  wish: { readonly plan: Plan; readonly missing: number; readonly canSign: boolean },
): readonly MachineStart[] {
  const own = wish.plan.machines.filter((planned) => planned.fleet?.name === fleet.name);
  // An instance with a volume states no demand, because it has its reservation.
  const hasVolumes = ({ agent }: PlannedMachine): boolean =>
    !admitsNoRole(fleet.spec) && agent.total.some(isPersistentVolume);
  const isNeeded = (planned: PlannedMachine): boolean =>
    isBought(planned) || (planned.stage === "OFF" && hasVolumes(planned));
  const spare = own.filter((planned) => planned.stage === "OFF" && !isNeeded(planned));
  const relearnsFor = workToRelearnFor(turn.state, fleet, wish.plan);
  const missing = Math.max(wish.missing, relearnsFor ? 1 : 0);
  const wanted = [...own.filter(isNeeded), ...spare.slice(0, missing)];
  const most = startsAllowed(fleet, own.filter(({ stage }) => stage === "STARTING").length);
  const placed = wanted.length > 0 ? wish.plan.placed : [];
  const firstWork = new Map(
    placed.toReversed().flatMap(({ work, machines }) => machines.map((it) => [it, work] as const)),
  );
  const machines = wanted.slice(0, most).map((planned) => ({
    machine: planned.machine,
    startedFor: (firstWork.get(planned) ?? relearnsFor)?.key,
  }));
  return startMachines(turn, fleet, { machines, canSign: wish.canSign });
}

/** One faulty machine must not rule its fleet out for ever, so another is tried once an hour. */
function workToRelearnFor(
  state: MasterState,
  fleet: FleetRow,
  { placed, nowMs }: Plan,
): Work | undefined {
  const waiting = placed.filter(({ limit }) => limit === "FLEETS");
  if (!isTemporary(fleet) || nowMs - (fleet.boot?.joinedMs ?? nowMs) < HOUR_MS) return undefined;
  const isStarting = state.index
    .machinesOfFleet(fleet.name)
    .some((it) => it.phase.state === "STARTING");
  if (waiting.length === 0 || isStarting) return undefined;
  const maker = new PlannedMachines(state, nowMs);
  const [learned, declared] = [
    maker.samplesOf(fleet),
    maker.samplesOf({ ...fleet, learned: undefined }),
  ];
  const fits = (work: Work, samples: readonly PlannedMachine[]) =>
    samples.some((it) => work.capacityOf(it) > 0);
  return waiting.find(({ work }) => fits(work, declared) && !fits(work, learned))?.work;
}
