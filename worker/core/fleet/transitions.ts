/** The changes of a machine's phase, and what goes with each. */

import { KNOWN } from "../../protocol/known-messages.ts";
import { assert, defined } from "../../std/assert.ts";
import { HOUR_MS, MINUTE_MS } from "../../std/periods.ts";
import { parseTokenTerms } from "../access/token-terms.ts";
import { markGone } from "../agent/remove.ts";
import { drainAgent, drainSafely, reactivateAgent } from "../agent/service.ts";
import { isDrainedByFleet } from "../facts/fleet.ts";
import { rescindOffersOfAgent } from "../offer/offer.ts";
import type { CredentialRow } from "../state/access-rows.ts";
import type { DrainConfig } from "../state/agent-service.ts";
import type { MachineStart } from "../state/effect.ts";
import type {
  FleetMachineRow,
  FleetRow,
  Phase,
  StartFailure,
  StopCause,
} from "../state/fleet-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import { newSeq } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { agentOf, awaySinceMs, isTemporary, loadOf, settingsOf } from "./machine.ts";
import { attributesOf } from "./template.ts";

export const FLEET_DRAIN: DrainConfig = { markGone: false, byFleet: true };
/** The pause after a failed start doubles from the first to the second. */
const PAUSE_MS = { least: MINUTE_MS, most: 30 * MINUTE_MS };
/** Services stop their instances as a deadline nears, so a move is cancelled long before it. */
const MOVE_DEADLINE_MS = 24 * HOUR_MS;

export function fleetOf({ state }: Turn, { fleet }: FleetMachineRow): FleetRow {
  return defined(state.tables.fleet.get(fleet), "a machine has its fleet");
}

export function enter(turn: Turn, machine: FleetMachineRow, phase: Phase): FleetMachineRow {
  const { tables } = turn.state;
  if (machine.phase.state === "STARTING") tables.credential.delete(machine.phase.tokenId ?? "");
  const onSinceMs = machine.onSinceMs ?? turn.nowMs;
  return tables.fleetMachine.put({ ...machine, phase, sinceMs: turn.nowMs, onSinceMs });
}

/** A new row's `seq` never repeats, even after a restore, so neither does its name. */
export function newMachine({ state, nowMs }: Turn, fleet: FleetRow): FleetMachineRow {
  const seq = newSeq(state);
  const name = `${fleet.prefix}-${seq.toString(36)}`;
  return { seq, fleet: fleet.name, name, phase: { state: "OFF" }, sinceMs: nowMs, usedMs: 0 };
}

/** `machines`: undefined for each one that is to be created. */
export function startMachines(
  turn: Turn,
  fleet: FleetRow,
  wish: { readonly machines: readonly (FleetMachineRow | undefined)[]; readonly canSign: boolean },
): readonly MachineStart[] {
  const { state, nowMs } = turn;
  if (wish.machines.length === 0) return [];
  const attributes = isTemporary(fleet) ? attributesOf(fleet) : undefined;
  const terms = attributes && wish.canSign ? joinTermsOf(turn, fleet) : undefined;
  return wish.machines.map((known): MachineStart => {
    const machine = known ?? newMachine(turn, fleet);
    const { name } = machine;
    // The ID need not be secret, because the edge signs it.
    const token =
      terms &&
      state.tables.credential.put({
        ...terms,
        seq: newSeq(state),
        id: `fleet-${name}`,
        join: { usesLeft: 1, attributes, namePattern: name },
      });
    enter(turn, { ...machine, unlistedMs: nowMs }, { state: "STARTING", tokenId: token?.id });
    const join = token && { id: token.id, principal: token.principal, expiresMs: token.expiresMs };
    return { fleet: fleet.name, name, attributes, join };
  });
}

function joinTermsOf(
  { nowMs, principal }: Turn,
  fleet: FleetRow,
): Omit<CredentialRow, "seq" | "id"> {
  const lifetime_seconds = settingsOf(fleet).startMs / 1_000;
  const description = `For a machine of fleet ${fleet.name}`;
  const terms = parseTokenTerms({ kind: "join", lifetime_seconds, description }, nowMs);
  assert(terms.ok, "a fleet's definition makes a valid join token");
  return {
    ...terms.value,
    createdMs: nowMs,
    ...(principal.value && { createdBy: principal.value }),
    ...(principal.proof && { createdWith: principal.proof.id }),
  };
}

/** Closes the agent in this turn, so that no launch comes between the decision and the drain. */
export function drainMachine(
  turn: Turn,
  { machine, agent }: { readonly machine: FleetMachineRow; readonly agent: AgentRow },
  how: "AT_ONCE" | "MOVING",
): void {
  enter(turn, machine, { state: "DRAINING", drainSeq: newSeq(turn.state) });
  if (how === "AT_ONCE") drainAgent(turn, agent, FLEET_DRAIN);
  else drainSafely(turn, agent, { config: FLEET_DRAIN, untilMs: turn.nowMs + MOVE_DEADLINE_MS });
}

/** The caller has made sure that the machine has no work, or that it no longer exists. */
export function stopMachine(turn: Turn, machine: FleetMachineRow, cause: StopCause): void {
  const { name, fleet } = enter(turn, machine, { state: "STOPPING", cause });
  const agent = agentOf(turn.state, machine);
  if (agent === undefined) return;
  if (isTemporary(fleetOf(turn, machine))) {
    const end = cause === "TAKEN_BACK" ? KNOWN.takenBack : "was stopped";
    markGone(turn, agent, `Machine ${name} of fleet ${fleet} ${end}`);
  } else if (agent.service.state === "ACTIVE") drainAgent(turn, agent, FLEET_DRAIN);
}

/**
 * Machines that were started together fail together, and count as one failure. A machine whose
 * absent agent still has tasks or volumes is left as it is.
 */
export function failStart(
  turn: Turn,
  machine: FleetMachineRow,
  cause: StartFailure["cause"],
): void {
  const { state, nowMs } = turn;
  const fleet = fleetOf(turn, machine);
  const last = isTemporary(fleet) ? fleet.failure : machine.failure;
  const isNew = last === undefined || machine.sinceMs >= last.atMs;
  const count = (last?.count ?? 0) + 1;
  const untilMs = nowMs + Math.min(PAUSE_MS.least * 2 ** (count - 1), PAUSE_MS.most);
  const failure = isNew ? { cause, machine: machine.name, count, atMs: nowMs, untilMs } : last;
  if (isTemporary(fleet) && isNew) state.tables.fleet.put({ ...fleet, failure });
  const failed = isTemporary(fleet) ? machine : { ...machine, failure };
  const agent = agentOf(state, machine);
  if (agent === undefined || loadOf(state, agent).type === "NONE") stopMachine(turn, failed, cause);
  else if (machine.unlistedMs === undefined || isTemporary(fleet))
    enter(turn, failed, { state: "ON" });
  else switchedOff(turn, failed);
}

export function usedMsOf({ usedMs, onSinceMs }: FleetMachineRow, nowMs: number): number {
  return usedMs + Math.max(0, nowMs - (onSinceMs ?? nowMs));
}

/** The machine is no longer listed. */
export function switchedOff(turn: Turn, machine: FleetMachineRow): void {
  const { state, nowMs } = turn;
  if (isTemporary(fleetOf(turn, machine))) {
    removeMachine(turn, machine);
    return;
  }
  state.tables.fleetMachine.put({
    ...machine,
    ...{ phase: { state: "OFF" }, sinceMs: nowMs, usedMs: usedMsOf(machine, nowMs) },
    ...{ onSinceMs: undefined, wasListed: undefined, unlistedMs: undefined },
  });
}

export function removeMachine(turn: Turn, machine: FleetMachineRow): void {
  const { tables } = turn.state;
  const fleet = fleetOf(turn, machine);
  tables.fleet.put({ ...fleet, usedMs: fleet.usedMs + usedMsOf(machine, turn.nowMs) });
  tables.fleetMachine.delete(keyOf.fleetMachine(machine));
  const agent = agentOf(turn.state, machine);
  if (agent === undefined) return;
  // While its machine is switched off, an agent seems connected, but must not get work.
  if (["OFF", "STOPPING"].includes(machine.phase.state) && isDrainedByFleet(agent))
    tables.agent.put({ ...agent, fleet: undefined });
  else releaseAgent(turn, agent);
}

/** It is an ordinary agent again. If its machine is off, it stays drained until it registers. */
export function releaseAgent(turn: Turn, agent: AgentRow): void {
  const row = turn.state.tables.agent.put({ ...agent, fleet: undefined });
  rescindOffersOfAgent(turn, agent.id);
  if (isDrainedByFleet(row) && awaySinceMs(row) === undefined) reactivateAgent(turn, row);
}
