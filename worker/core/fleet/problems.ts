/** What is wrong with a fleet. Alerts and `GET /fleets` both read this. */

import { FLEET_LIST_LAG_MS, type FleetProblem } from "../../protocol/fleets/fleets.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import { unreachable } from "../../std/assert.ts";
import { least } from "../../std/least.ts";
import { MINUTE_MS } from "../../std/periods.ts";
import { formatCount, formatResource, formatSpan } from "../../std/readable.ts";
import { admitsRole } from "../facts/fleet.ts";
import type { DemandRow, FleetMachineRow, FleetRow, StartFailure } from "../state/fleet-rows.ts";
import type { MasterState } from "../state/state.ts";
import { strangerOf } from "./advance.ts";
import { agentOf, awaySinceMs, isKnown, isTemporary, settingsOf } from "./machine.ts";
import { declaredResources } from "./template.ts";
import { wastefulDemand } from "./waste.ts";

const PATIENCE_MS = 3 * MINUTE_MS;
const MACHINES_NAMED = 20;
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
    ...startProblems([fleet, ...machines], wastefulDemand(state, fleet, nowMs)),
    ...listProblems(state, fleet, machines),
    ...machines.flatMap((machine) => [...machineProblems(state, fleet, { machine, nowMs })]),
    ...orphanProblems(fleet, nowMs),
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
    const orElse =
      fleet.mode === "DELETING"
        ? `. If it has no runner any more, stop them yourself, and run 'rimrock fleet delete ${fleet.name} --force'`
        : ", or starts more";
    const message = `Nothing stops its ${formatCount(on, "machine")}${orElse}`;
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

/** Failed starts and the machines that they waste have one cause, and so one alert. */
function startProblems(
  rows: readonly { readonly failure?: StartFailure }[],
  wasteful: DemandRow | undefined,
): DueProblem[] {
  const failures = rows.flatMap(({ failure }) => failure ?? []);
  const work = wasteful?.together ? `a gang of ${wasteful.count}` : "waiting work";
  const waste =
    wasteful &&
    `The machines that were started for ${work} ran no task, so the fleet retries that work only every 10 to 60 min`;
  if (waste && failures.length === 0)
    return [{ kind: "fleet.start_failing", message: `${waste}. See 'rimrock status'`, dueMs: 0 }];
  return failures.map((failure) => {
    const { cause, firstCause = cause, atMs } = failure;
    const kind = firstCause === "NEVER_JOINED" ? "fleet.not_joining" : "fleet.start_failing";
    return { kind, message: [failureText(failure), waste].filter(Boolean).join(". "), dueMs: atMs };
  });
}

function failureText({ cause, machine }: StartFailure): string {
  switch (cause) {
    case "FAILED":
      return `The command 'start' failed for ${machine}. The runner's log has its output`;
    case "UNLISTED":
      return (
        `The command 'list' did not print ${machine} for ${formatSpan(FLEET_LIST_LAG_MS)} after ` +
        "its start. If it exists, delete it, and correct the commands"
      );
    case "NEVER_JOINED":
      return (
        `Machine ${machine} had no working agent after startSeconds. ` +
        "Check its console, its hostname, and that it can reach the master"
      );
    case "LOST":
      return `Machine ${machine} was lost within minutes of joining. Check its console, and ask its provider`;
    default:
      return unreachable(cause);
  }
}

/** The machines that may be on, although the lists lack them. */
function* listProblems(
  state: MasterState,
  fleet: FleetRow,
  machines: readonly FleetMachineRow[],
): Iterable<DueProblem> {
  const unlisted = machines.filter((machine) => {
    const { phase, unlistedMs } = machine;
    if (unlistedMs === undefined || phase.state === "STARTING") return false;
    if (machine.isHidden || phase.state === "STOPPING") return machine.isHidden;
    const agent = agentOf(state, machine);
    return isKnown(agent) && awaySinceMs(agent) === undefined;
  });
  const sinceMs = least(unlisted.flatMap(({ unlistedMs }) => unlistedMs ?? []));
  if (sinceMs !== undefined) {
    const names = unlisted.slice(0, MACHINES_NAMED).map(({ name }) => name);
    const forget =
      fleet.mode === "DELETING" ? `delete ${fleet.name} --force` : `resume ${fleet.name}`;
    const advice = unlisted.some(({ phase }) => phase.state === "STOPPING")
      ? `, so nothing shows that 'stop' has worked. Correct the commands, stop these machines yourself, and run 'rimrock fleet ${forget}'`
      : ", although its agent has connected";
    const message = `Its command 'list' does not print ${names.join(", ")}${advice}`;
    yield { kind: "fleet.list_failing", message, dueMs: sinceMs + FLEET_LIST_LAG_MS };
  }
}

/** It is always due now, so that a stop that has failed for longer is reported instead. */
function* orphanProblems({ imported }: FleetRow, nowMs: number): Iterable<DueProblem> {
  const orphans = imported?.orphans.join(", ");
  const message = `These listed machines are not in the imported backup: ${orphans}. Unless the original cluster uses them, delete them yourself`;
  if (orphans) yield { kind: "fleet.stop_failing", message, dueMs: nowMs };
}

function* machineProblems(
  state: MasterState,
  fleet: FleetRow,
  { machine, nowMs }: { readonly machine: FleetMachineRow; readonly nowMs: number },
): Iterable<DueProblem> {
  const { name, phase, sinceMs } = machine;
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
    if (!machine.isHidden) yield { kind: "fleet.stop_failing", message, dueMs: stopDueMs };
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
