/**
 * Moves the machines of a fleet on, by what its runner has seen (docs/internals/fleets.md).
 *
 * 1. Nothing is concluded from a list that is absent, or from a single one that lacks a name.
 * 2. A machine is stopped only if it has no work, or if it no longer exists.
 * 3. A list that has lacked a running machine cannot show that it has stopped.
 * 4. A name that the fleet has not made or been given is never touched.
 */

import { FLEET_LIST_LAG_MS, type FleetReport } from "../../protocol/fleets/fleets.ts";
import { HOST_NAME } from "../../protocol/identifiers.ts";
import { KNOWN } from "../../protocol/known-messages.ts";
import { REPORTS_UPLOADS_FEATURE } from "../../protocol/link/features.ts";
import { unreachable } from "../../std/assert.ts";
import { HOUR_MS, MINUTE_MS } from "../../std/periods.ts";
import { isSameJson } from "../../std/plain-json.ts";
import { markGone } from "../agent/remove.ts";
import { drainAgent, reactivateAgent } from "../agent/service.ts";
import { isDrainedByFleet } from "../facts/fleet.ts";
import { holdsResources } from "../facts/task.ts";
import { isHealthy } from "../preemption/budgets.ts";
import type { FleetMachineRow, FleetRow } from "../state/fleet-rows.ts";
import { movingUntilMs } from "../state/index.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { lastStatus } from "../task/complete.ts";
import {
  agentOf,
  awaySinceMs,
  isKnown,
  isTemporary,
  loadOf,
  machineNamed,
  settingsOf,
} from "./machine.ts";
import { adoptAgents, wake } from "./members.ts";
import {
  failCreated,
  failSwitched,
  hasSurvived,
  noteEarlyLoss,
  SURVIVAL_MS,
  unlessOld,
} from "./starts.ts";
import { enter, FLEET_DRAIN, newMachine, stopMachine, switchedOff } from "./transitions.ts";

/** A machine whose start was given up keeps its place for at least this time. */
const UNSETTLED_MS = 2 * MINUTE_MS;
const ORPHANS_MAX = 20;
/** How long a machine must be both unlisted and disconnected to count as lost. */
const LOSS_MS = 20_000;
/** By then, an agent that was switched off has become unreachable. */
const SILENCE_MS = 90_000;
/** For an agent that cannot report its uploads, or whose output may be discarded. */
const UPLOAD_WAIT_MS = MINUTE_MS;
const MOVE_WAIT_MS = 10 * MINUTE_MS;
/** For a move whose replacement has started. The master does not know its health check's grace. */
const WARM_UP_MS = HOUR_MS;
/** After a restore or an import, agents that the master does not know register within this time. */
const RENEWAL_MS = 10 * MINUTE_MS;

interface Seen {
  readonly fleet: FleetRow;
  readonly machine: FleetMachineRow;
  readonly agent: AgentRow | undefined;
  /** Undefined if the runner has no list. */
  readonly isListed: boolean | undefined;
  /** For how long the lists have lacked it; 0 without a list. */
  readonly unlistedForMs: number;
  readonly hasFailed: boolean;
  readonly caughtUpMs: number;
}

export function advanceFleet(turn: Turn, fleet: FleetRow, report: FleetReport): void {
  const { state, nowMs } = turn;
  const listed = report.listed && new Set(report.listed.map((name) => name.toLowerCase()));
  const assumed = new Set(report.assumed);
  const failed = new Set(report.failed);
  const listFailingMs = listed ? undefined : (fleet.listFailingMs ?? nowMs);
  const imported = listed ? withOrphans(state, fleet.imported, listed) : fleet.imported;
  const hasListed =
    fleet.hasListed ??
    state.index.machinesOfFleet(fleet.name).find((it) => it.wasListed)?.wasListed;
  const next = { ...fleet, listFailingMs, imported, hasListed };
  if (!isSameJson(next, fleet)) state.tables.fleet.put(next);
  const caughtUpMs = listCaughtUpMs(state, fleet, nowMs);
  for (const row of state.index.machinesOfFleet(fleet.name)) {
    const isListed = listed?.has(row.name.toLowerCase());
    const machine = noted(turn, row, { isListed, isAssumed: assumed.has(row.name) });
    advance(turn, {
      fleet,
      machine,
      isListed,
      caughtUpMs,
      agent: agentOf(state, machine),
      unlistedForMs: isListed === false ? nowMs - (machine.unlistedMs ?? nowMs) : 0,
      hasFailed: failed.has(machine.name),
    });
  }
  if (listed && isTemporary(fleet)) findStrays(turn, fleet, listed);
}

/** They are only reported, because the cluster that was exported may still use them. */
function withOrphans(
  state: MasterState,
  imported: FleetRow["imported"],
  listed: ReadonlySet<string>,
): FleetRow["imported"] {
  if (imported === undefined) return undefined;
  const orphans = withoutRows(state, listed, imported.prefix).sort().slice(0, ORPHANS_MAX);
  return { ...imported, orphans };
}

function withoutRows(state: MasterState, listed: ReadonlySet<string>, prefix?: string): string[] {
  return [...listed].filter(
    (it) => it.startsWith(`${prefix}-`) && HOST_NAME.test(it) && !machineNamed(state, it),
  );
}

function noted(
  { state, nowMs }: Turn,
  row: FleetMachineRow,
  { isListed, isAssumed }: Pick<Seen, "isListed"> & { readonly isAssumed: boolean },
): FleetMachineRow {
  const hasRecovered = row.failure?.cause === "LOST" && hasSurvived(state, row, nowMs);
  const failure = hasRecovered ? undefined : unlessOld(row.failure, nowMs);
  const isNews = isListed !== undefined && row.phase.state !== "OFF";
  // A runner of 0.3.0 does not report that it only assumes a starting machine to be listed.
  const isShown = isNews && isListed && !isAssumed && row.phase.state !== "STARTING";
  const wasListed = row.wasListed ?? (isShown || undefined);
  const unlistedMs = isNews ? (isListed ? undefined : (row.unlistedMs ?? nowMs)) : row.unlistedMs;
  const isHidden =
    isNews && !isAssumed ? hiddenAfter(state, { ...row, unlistedMs }, nowMs) : row.isHidden;
  const news = { failure, wasListed, unlistedMs, isHidden };
  // `Object.entries` widens the keys of `news` to strings.
  const isSame = Object.entries(news).every(([key, it]) => row[key as keyof typeof news] === it);
  return isSame ? row : state.tables.fleetMachine.put({ ...row, ...news });
}

function hiddenAfter(state: MasterState, row: FleetMachineRow, nowMs: number): true | undefined {
  if (row.unlistedMs === undefined) return undefined;
  const agent = agentOf(state, row);
  const isConnected = isKnown(agent) && awaySinceMs(agent) === undefined;
  // A disconnected agent shows that a rack machine is off. A created one has no agent by now.
  if (row.phase.state === "STOPPING") return agent && !isConnected ? undefined : row.isHidden;
  return (isConnected && nowMs - row.unlistedMs >= FLEET_LIST_LAG_MS) || row.isHidden;
}

function advance(turn: Turn, seen: Seen): void {
  const { machine, agent } = seen;
  const { phase } = machine;
  switch (phase.state) {
    case "OFF":
      advanceOff(turn, seen);
      return;
    case "STARTING":
      advanceStart(turn, seen);
      return;
    case "ON":
      advanceLoss(turn, seen);
      return;
    case "DRAINING":
      if (!advanceLoss(turn, seen) && agent) advanceDrain(turn, seen, agent, phase.drainSeq);
      return;
    case "STOPPING": {
      if (seen.unlistedForMs > 0 && seemsStopped(machine, seen.caughtUpMs))
        switchedOff(turn, machine);
      else if (isKnown(agent) && !mayStop(turn.state, agent)) enter(turn, machine, { state: "ON" });
      return;
    }
    default:
      unreachable(phase);
  }
}

function advanceOff(turn: Turn, { machine, agent, isListed }: Seen): void {
  // A start that was given up has switched it on after all.
  if (isListed && machine.failure) enter(turn, machine, { state: "STARTING" });
  else if (isListed && agent && isAwake(turn, machine, agent)) wake(turn, machine, agent);
  else if (isListed === false && machine.usedMs === 0 && agent?.service.state === "ACTIVE") {
    // It was off already when its fleet was defined, which is no fault.
    const isAway = isKnown(agent) && awaySinceMs(agent) !== undefined;
    if (isAway && loadOf(turn.state, agent).type === "NONE") drainAgent(turn, agent, FLEET_DRAIN);
  }
}

/** The latest start whose machine the fleet's list can be trusted to include. */
export function listCaughtUpMs(state: MasterState, fleet: FleetRow, nowMs: number): number {
  // A rack machine that is listed too late is started again, and exceeds no maximum.
  let latestMs = isTemporary(fleet) ? nowMs - FLEET_LIST_LAG_MS : nowMs;
  for (const { wasListed, onSinceMs = 0 } of state.index.machinesOfFleet(fleet.name))
    if (wasListed) latestMs = Math.max(latestMs, onSinceMs);
  return Math.min(latestMs, nowMs - UNSETTLED_MS);
}

/** Whether the last list lacked it, and not because that list lags behind its start. */
export function seemsStopped(machine: FleetMachineRow, caughtUpMs: number): boolean {
  const { phase, wasListed, unlistedMs, onSinceMs = Infinity } = machine;
  if (phase.state !== "STOPPING" || machine.isHidden || unlistedMs === undefined) return false;
  // It may be back after a gap in the lists, and its alert must not begin again after each.
  if (phase.cause === "STRAY") return unlistedMs <= caughtUpMs;
  return (wasListed && phase.cause === "IDLE") || onSinceMs <= caughtUpMs;
}

/** A machine that was suspended only briefly goes on with its session, and does not register. */
function isAwake({ nowMs }: Turn, machine: FleetMachineRow, agent: AgentRow): boolean {
  const isSettled = !isDrainedByFleet(agent) || nowMs - machine.sinceMs >= SILENCE_MS;
  return isKnown(agent) && awaySinceMs(agent) === undefined && isSettled;
}

/** False if a person has taken over its drain, or if it has come back with work after a restore. */
function mayStop(state: MasterState, agent: AgentRow): boolean {
  const isTakenOver = !isDrainedByFleet(agent) && awaySinceMs(agent) === undefined;
  return !isTakenOver && loadOf(state, agent).type === "NONE";
}

function advanceStart(turn: Turn, { fleet, machine, agent, ...seen }: Seen): void {
  const { state, nowMs } = turn;
  if (agent && isAwake(turn, machine, agent)) wake(turn, machine, agent);
  if (state.tables.fleetMachine.get(machine.name.toLowerCase())?.phase.state !== "STARTING") return;
  // A machine that Wake-on-LAN starts may be listed only once it has booted.
  const isMissing = isTemporary(fleet) && seen.unlistedForMs >= FLEET_LIST_LAG_MS;
  const isLate = nowMs - machine.sinceMs >= settingsOf(fleet).startMs;
  if (!seen.hasFailed && !isMissing && !isLate) return;
  const isWorking =
    agent && awaySinceMs(agent) === undefined && loadOf(state, agent).type !== "NONE";
  if (isWorking) enter(turn, machine, { state: "ON" });
  else if (seen.isListed === false || !strangerOf(state, fleet, machine)) {
    const fail = isTemporary(fleet) ? failCreated : failSwitched;
    fail(turn, machine, seen.hasFailed ? "FAILED" : isMissing ? "UNLISTED" : "NEVER_JOINED");
  }
}

/** A busy agent that may be on this machine, under a hostname that the fleet does not expect. */
export function strangerOf(
  state: MasterState,
  fleet: FleetRow,
  { agentId, sinceMs }: FleetMachineRow,
): AgentRow | undefined {
  if (agentId !== undefined || (isTemporary(fleet) && fleet.boot)) return undefined;
  return state.tables.agent.rows().find((agent) => {
    const joinedMs = (!isTemporary(fleet) && agent.reregisteredMs) || agent.registeredMs;
    return !agent.fleet && joinedMs >= sinceMs && loadOf(state, agent).type !== "NONE";
  });
}

/** Returns whether the machine's agent is away, or the machine has left its phase. */
function advanceLoss(turn: Turn, { fleet, machine, agent, unlistedForMs }: Seen): boolean {
  const { state, nowMs } = turn;
  const sinceMs = agent ? awaySinceMs(agent) : machine.sinceMs;
  if (sinceMs === undefined && isKnown(agent)) return false;
  const isUnreachable = agent?.connection.state === "UNREACHABLE";
  const awayMs = nowMs - (sinceMs ?? nowMs);
  const isLong = awayMs >= settingsOf(fleet).startMs;
  // A list proves little if it has never had the name, or has long lacked a running machine.
  const isAway =
    machine.wasListed && !machine.isHidden ? isUnreachable || awayMs >= LOSS_MS : isLong;
  const isLost = isAway && unlistedForMs >= LOSS_MS;
  const isLongEmpty = isLong && isKnown(agent) && loadOf(state, agent).type === "NONE";
  const livedMs = (sinceMs ?? Infinity) - machine.sinceMs;
  const isEarly =
    agent !== undefined && machine.phase.state === "ON" && livedMs >= 0 && livedMs < SURVIVAL_MS;
  const lose = isTemporary(fleet) ? loseCreated : loseSwitched;
  lose(turn, { machine, agent, isLost, isLongEmpty, isEarly });
  return true;
}

interface Absence extends Pick<Seen, "machine" | "agent"> {
  /** Neither the provider nor the agent shows the machine. */
  readonly isLost: boolean;
  /** Its agent has no work, and has been disconnected for longer than a start may take. */
  readonly isLongEmpty: boolean;
  /** Its agent left soon after it had joined. */
  readonly isEarly: boolean;
}

function loseCreated(turn: Turn, { machine, agent, isLost, isLongEmpty, isEarly }: Absence): void {
  const isDead = isLongEmpty && agent?.connection.state === "UNREACHABLE";
  if (isEarly && (isLost || isDead)) noteEarlyLoss(turn, machine);
  if (isLost) stopMachine(turn, machine, "TAKEN_BACK");
  else if (turn.state.tables.goneAgent.has(machine.agentId ?? ""))
    stopMachine(turn, machine, "MARKED_GONE");
  else if (isDead) stopMachine(turn, machine, "UNREACHABLE");
}

function loseSwitched(turn: Turn, { machine, agent, isLost, isLongEmpty, isEarly }: Absence): void {
  if (isLost && isEarly) failSwitched(turn, machine, "LOST");
  else if (isLost) switchedOff(turn, machine);
  // The agent has left its drained machine, so no report of uploads will come.
  else if (isLongEmpty && agent && isDrainedByFleet(agent))
    stopMachine(turn, machine, "UNREACHABLE");
}

function advanceDrain(turn: Turn, seen: Seen, agent: AgentRow, drainSeq: number): void {
  const { fleet, machine } = seen;
  const { service, connection } = agent;
  if (!isDrainedByFleet(agent) || !("startedMs" in service)) enter(turn, machine, { state: "ON" });
  else if (movingUntilMs(agent) !== undefined) {
    if (isMoveLate(turn, agent, machine.sinceMs)) cancelMove(turn, machine, agent);
  } else if (service.state === "DRAINED") {
    const standing = connection.state === "CONNECTED" ? connection.standing : undefined;
    const mayGiveUp =
      fleet.spec.discardOutput || !agent.features?.includes(REPORTS_UPLOADS_FEATURE);
    const isUploaded =
      (standing?.uploadedAfter ?? 0) > drainSeq ||
      (mayGiveUp && turn.nowMs - service.startedMs >= UPLOAD_WAIT_MS);
    if (loadOf(turn.state, agent).type === "VOLUMES") cancelMove(turn, machine, agent);
    else if (isUploaded) stopMachine(turn, machine, "IDLE");
  }
}

/** A move goes on while a replacement is not yet healthy, or has only just become so. */
function isMoveLate({ state, nowMs }: Turn, agent: AgentRow, sinceMs: number): boolean {
  if (nowMs - sinceMs < MOVE_WAIT_MS) return false;
  const load = loadOf(state, agent);
  if (load.type !== "MOVABLE") return load.type !== "SPARE";
  if (nowMs - sinceMs >= WARM_UP_MS) return true;
  const names = new Set(load.tasks.map(({ name }) => name));
  const isWarm = (it: TaskRow): boolean =>
    isHealthy(state, it) && nowMs - 1_000 * (lastStatus(it)?.timestamp ?? 0) >= MOVE_WAIT_MS;
  return [...new Set(load.tasks.map(({ frameworkId }) => frameworkId))]
    .flatMap((id) => state.index.tasksOfFramework(id))
    .filter((it) => names.has(it.name) && (it.launchedMs ?? 0) >= sinceMs && holdsResources(it))
    .every(isWarm);
}

export function cancelMove(turn: Turn, machine: FleetMachineRow, agent: AgentRow): void {
  enter(turn, machine, { state: "ON", staysUntilMs: turn.nowMs + HOUR_MS });
  reactivateAgent(turn, agent);
}

/** Listed machines with the fleet's prefix and no row. A start that was given up leaves those. */
function findStrays(turn: Turn, fleet: FleetRow, listed: ReadonlySet<string>): void {
  const { state, nowMs } = turn;
  const { tables } = state;
  const renewedMs = tables.cluster.get("cluster")?.renewal?.atMs;
  const rows = withoutRows(state, listed, fleet.prefix).map((name) =>
    enter(turn, { ...newMachine(turn, fleet), name, wasListed: true }, { state: "ON" }),
  );
  if (rows.length > 0) adoptAgents(turn);
  const isAwaited = renewedMs !== undefined && nowMs - renewedMs < RENEWAL_MS;
  for (const machine of state.index.machinesOfFleet(fleet.name)) {
    const isStray = machine.phase.state === "ON" && machine.agentId === undefined;
    if (isStray && !isAwaited && machine.name.startsWith(`${fleet.prefix}-`))
      stopMachine(turn, machine, "STRAY");
  }
  // A restore brings back the agents of machines that have been deleted since.
  for (const agent of renewedMs === undefined ? [] : tables.agent.rows()) {
    const isOrphan = agent.fleet?.name === fleet.name && !machineNamed(state, agent.hostname);
    if (isOrphan && agent.connection.state === "UNREACHABLE")
      markGone(turn, agent, `Machine ${agent.hostname} of fleet ${fleet.name} ${KNOWN.takenBack}`);
  }
}
