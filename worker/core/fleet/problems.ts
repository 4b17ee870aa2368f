/** What is wrong with a fleet. Alerts and `GET /fleets` both read this. */

import type { FleetProblem } from "../../protocol/fleets.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import { least } from "../../std/least.ts";
import { MINUTE_MS } from "../../std/periods.ts";
import { formatCount, formatResource } from "../../std/readable.ts";
import { admitsRole } from "../facts/fleet.ts";
import type { FleetMachineRow, FleetRow, StartFailure } from "../state/fleet-rows.ts";
import type { MasterState } from "../state/state.ts";
import { strangerOf } from "./advance.ts";
import { agentOf, awaySinceMs, isKnown, isTemporary, settingsOf } from "./machine.ts";
import { declaredResources } from "./template.ts";

const PATIENCE_MS = 3 * MINUTE_MS;
const STOP_PATIENCE_MS = 10 * MINUTE_MS;
/** The memory that an agent finds is always a little below a machine's nominal size. */
const SMALLER_BELOW = 0.95;

export interface DueProblem extends FleetProblem {
  /** When it has lasted long enough to be reported. */
  readonly dueMs: number;
}

/** At most one of each kind: the one that has lasted longest. */
export function problemsOf(state: MasterState, fleet: FleetRow, nowMs: number): DueProblem[] {
  const machines = state.index.machinesOfFleet(fleet.name);
  const all = [
    ...runnerProblems(state, fleet, machines),
    ...[fleet, ...machines].flatMap(({ failure }) => (failure ? startProblem(failure) : [])),
    ...machines.flatMap((machine) => [...machineProblems(state, fleet, { machine, nowMs })]),
    ...sizeProblems(fleet),
  ].sort((a, b) => a.dueMs - b.dueMs);
  return [...new Map(all.toReversed().map((it) => [it.kind, it])).values()];
}

function* runnerProblems(
  { tables }: MasterState,
  fleet: FleetRow,
  machines: readonly FleetMachineRow[],
): Iterable<DueProblem> {
  const on = machines.filter(({ phase }) => phase.state !== "OFF").length;
  const waiting = [...tables.demand.rows(), ...tables.claim.rows()].filter(
    ({ role }) => fleet.mode === "ACTIVE" && admitsRole(fleet.spec, role),
  );
  const waitingMs = least(waiting.map(({ createdMs }) => createdMs));
  if (on > 0) {
    const message = `Nothing stops its ${formatCount(on, "machine")}, or starts more`;
    yield { kind: "fleet.silent", message, dueMs: fleet.syncedMs + PATIENCE_MS };
  } else if (waitingMs !== undefined) {
    const dueMs = Math.max(waitingMs, fleet.syncedMs) + PATIENCE_MS;
    yield { kind: "fleet.silent", message: "Work waits, and nothing starts its machines", dueMs };
  }
  if (fleet.listFailingMs !== undefined) {
    const message =
      "Its command 'list' fails, so stopped machines still count toward its size. The runner's log says why";
    yield { kind: "fleet.list_failing", message, dueMs: fleet.listFailingMs + PATIENCE_MS };
  }
}

function startProblem({ cause, machine, atMs: dueMs }: StartFailure): DueProblem {
  if (cause === "NEVER_JOINED") {
    const message =
      `Machine ${machine} had no working agent after startSeconds. ` +
      `Check its console, its hostname, and that it can reach the master`;
    return { kind: "fleet.not_joining", message, dueMs };
  }
  const message =
    cause === "FAILED"
      ? `The command 'start' failed for ${machine}. The runner's log has its output`
      : `The command 'list' did not print ${machine} within a minute of its start`;
  return { kind: "fleet.start_failing", message, dueMs };
}

function* machineProblems(
  state: MasterState,
  fleet: FleetRow,
  { machine, nowMs }: { readonly machine: FleetMachineRow; readonly nowMs: number },
): Iterable<DueProblem> {
  const { name, phase, sinceMs, unlistedMs } = machine;
  const agent = agentOf(state, machine);
  const awayMs = isKnown(agent) ? awaySinceMs(agent) : sinceMs;
  const stopDueMs = sinceMs + STOP_PATIENCE_MS;
  if (phase.state === "STARTING") {
    const dueMs = sinceMs + settingsOf(fleet).startMs;
    const stranger = nowMs >= dueMs && strangerOf(state, fleet, machine);
    if (!stranger) return;
    const message =
      `Machine ${name} is left on, because the agent ${stranger.hostname} has joined instead ` +
      `and has work. If that is this machine, give both the same name`;
    yield { kind: "fleet.not_joining", message, dueMs };
  } else if (phase.state === "STOPPING") {
    const message = `Machine ${name} is still listed. The runner's log has the output of 'stop'`;
    yield { kind: "fleet.stop_failing", message, dueMs: stopDueMs };
  } else if (phase.state === "OFF") return;
  else if (awayMs !== undefined) {
    // Other agents have an alert of their own, unless they are drained.
    if (!isTemporary(fleet) && phase.state === "ON" && agent) return;
    const advice = isTemporary(fleet) ? `. To give it up, run 'rimrock agent gone ${name}'` : "";
    const message = `Machine ${name} is on, but its agent is not connected. Output that it has not uploaded may be lost${advice}`;
    yield { kind: "fleet.unreachable", message, dueMs: awayMs + PATIENCE_MS };
  } else if (phase.state === "DRAINING" && agent && "startedMs" in agent.service) {
    const what = agent.service.state === "DRAINED" ? "upload the output of" : "end";
    const message = `Machine ${name} stays on, because its agent has yet to ${what} its tasks. The agent's log says why`;
    // A move is cancelled at that time, and is no failure.
    if (agent.service.movingUntilMs === undefined)
      yield {
        kind: "fleet.stop_failing",
        message,
        dueMs: agent.service.startedMs + STOP_PATIENCE_MS,
      };
  } else if (unlistedMs !== undefined) {
    const message = `Its command 'list' does not print ${name}, whose agent is connected`;
    yield { kind: "fleet.list_failing", message, dueMs: unlistedMs + PATIENCE_MS };
  }
}

function* sizeProblems({ spec, learned }: FleetRow): Iterable<DueProblem> {
  if (learned === undefined) return;
  const real = quantitiesOf(learned.total);
  const smaller = Object.entries(quantitiesOf(declaredResources(spec)))
    .filter(([kind, declared]) => quantityOf(real, kind) < declared * SMALLER_BELOW)
    .map(([kind, declared]) =>
      [quantityOf(real, kind), declared].map((it) => formatResource(kind, it / 1_000)),
    )
    .map(([is, declared]) => `${is} instead of ${declared}`);
  const message = `Its last machine had ${smaller.join(", and ")}. Correct its 'resources'`;
  if (smaller.length > 0) yield { kind: "fleet.smaller", message, dueMs: 0 };
}
