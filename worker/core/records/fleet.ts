/** A fleet as an entry of `GET /fleets`, and the events of fleets. */

import type { Sight } from "../../api/rights/actions.ts";
import { resourcesSeen } from "../../api/rights/seen-roles.ts";
import type { ListedFleet, ListedFleetMachine } from "../../protocol/fleets/fleets.ts";
import type { EventBody, TypeOf } from "../../protocol/records/events.ts";
import { timeOf } from "../../protocol/records/records.ts";
import { defined, unreachable } from "../../std/assert.ts";
import { HOUR_MS } from "../../std/periods.ts";
import { isSameJson } from "../../std/plain-json.ts";
import { formatCount, formatSpan } from "../../std/readable.ts";
import { lacksIn } from "../facts/isolation.ts";
import { idleEndMs, sharedMachines, type Use, usesOf } from "../fleet/idle.ts";
import { agentOf, type Load } from "../fleet/machine.ts";
import type { Plan } from "../fleet/plan.ts";
import { halt, isOutOfService } from "../fleet/planned-machines.ts";
import { problemsOf } from "../fleet/problems.ts";
import { declaredResources, membershipOf, templateOf } from "../fleet/template.ts";
import { usedMsOf } from "../fleet/transitions.ts";
import type { FleetMachineRow, FleetRow, StopCause } from "../state/fleet-rows.ts";
import { movingUntilMs } from "../state/index.ts";
import type { MasterState } from "../state/state.ts";
import { agentRecord } from "./agent.ts";
import { everyAgentNeeds } from "./every-agent.ts";
import type { TableChange } from "./turn-view.ts";
import { amountsIn } from "./values.ts";

const STOP_CAUSES: { readonly [C in StopCause]: string } = {
  IDLE: "it was idle",
  FAILED: "its start failed",
  UNLISTED: "it was not listed after its start",
  NEVER_JOINED: "it did not join in time",
  LOST: "it was lost soon after it had joined",
  TAKEN_BACK: "its provider took it back",
  UNREACHABLE: "its agent was unreachable and had no work",
  MARKED_GONE: "its agent was marked gone",
  STRAY: "it has the fleet's prefix, but no agent",
};

const LOADS: { readonly [T in Exclude<Load["type"], "TASKS" | "MOVABLE" | "SPARE">]: string } = {
  VOLUMES: "has volumes",
  RESERVATIONS: "has reservations",
  EXECUTORS: "runs an executor",
  KEPT: "keeps room for a task that restarts",
  NONE: "idle",
};

const TASK_NOUNS = { TASKS: "task", MOVABLE: "service instance", SPARE: "spare task" } as const;

const REASONS: { readonly [R in Exclude<Use["reason"], "LOAD" | "IDLE">]: string } = {
  AWAY: "its agent is not connected",
  OPERATOR: "an operator has taken it out of service",
  WORK: "waiting work needs it",
  READY: "kept empty by 'ready'",
  MIN: "kept on by 'min'",
};

interface Scene {
  readonly state: MasterState;
  readonly nowMs: number;
  readonly plan: Plan;
  readonly sees: Sight | undefined;
}

export function listedFleet(scene: Scene, fleet: FleetRow): ListedFleet {
  const { state, nowMs, plan, sees } = scene;
  const rows = state.index.machinesOfFleet(fleet.name);
  const uses = new Map(usesOf(state, fleet, plan).uses.map((use) => [use.machine.name, use]));
  const needed = new Set(plan.machines.filter(({ taken }) => taken).map((it) => it.machine?.name));
  const shared = sharedMachines(state);
  const whyOf = (row: FleetMachineRow): string => {
    const use = uses.get(row.name);
    if (use?.reason === "IDLE" && shared.has(row.name)) return "another agent runs on it";
    return use ? useText(scene, use) : phaseText(scene, row, needed.has(row.name));
  };
  const needsOn = everyAgentNeeds(state);
  const machines = rows.map((row): ListedFleetMachine => {
    const agent = agentOf(state, row);
    return {
      ...{ name: row.name, state: row.phase.state, since: timeOf(row.sinceMs) },
      ...{ agent_id: row.agentId, why: whyOf(row), hours: hoursOf(usedMsOf(row, nowMs)) },
      out_of_service: (row.phase.state === "OFF" && isOutOfService(state, row, nowMs)) || undefined,
      every_agent: agent && needsOn(agent),
    };
  });
  const template = templateOf(fleet);
  const total = resourcesSeen(sees, template.total);
  const { attributes, reserved, region, zone } = agentRecord({ ...template, total });
  return {
    spec: fleet.spec,
    state: halt(fleet, nowMs) === "BACKING_OFF" ? "BACKING_OFF" : fleet.mode,
    size: amountsIn(fleet.learned ? total : resourcesSeen(sees, declaredResources(fleet.spec))),
    ...{ attributes, reserved, region, zone, lacks: lacksIn(state.tables, template) },
    networks: fleet.learned && (template.networks ?? []),
    allowed_capabilities: template.allowedCapabilities,
    ports: total.flatMap((it) => (it.kind === "RANGES" && it.name === "ports" ? it.ranges : [])),
    only_gpus: membershipOf(fleet).isForGpus,
    every_agent: needsOn(template),
    last_sync: timeOf(fleet.syncedMs),
    silent: halt(fleet, nowMs) === "SILENT" || undefined,
    hours: hoursOf(rows.reduce((sum, row) => sum + usedMsOf(row, nowMs), fleet.usedMs)),
    problems: problemsOf(state, fleet, nowMs)
      .filter(({ dueMs }) => dueMs <= nowMs)
      .map(({ kind, message }) => ({ kind, message })),
    machines,
  };
}

function hoursOf(ms: number): number {
  return Math.round((ms / HOUR_MS) * 1_000) / 1_000;
}

function useText({ state, nowMs }: Scene, use: Use): string {
  const { reason, load } = use;
  if (load && "tasks" in load && reason !== "AWAY" && reason !== "OPERATOR")
    return `runs ${formatCount(load.tasks.length, TASK_NOUNS[load.type])}`;
  if (reason !== "LOAD" && reason !== "IDLE") return REASONS[reason];
  if (reason === "LOAD" && load && !("tasks" in load)) return LOADS[load.type];
  const leftMs = idleEndMs({ state, nowMs }, use) - nowMs;
  return leftMs >= 1_000 ? `idle; stops in ${formatSpan(leftMs)}` : "idle; about to stop";
}

function phaseText({ state, nowMs }: Scene, row: FleetMachineRow, isNeeded: boolean): string {
  const { phase, failure } = row;
  const agent = agentOf(state, row);
  switch (phase.state) {
    case "OFF": {
      if (isOutOfService(state, row, nowMs)) return REASONS.OPERATOR;
      if (!failure || failure.untilMs <= nowMs) return "not needed";
      return `${STOP_CAUSES[failure.cause]}; skipped for ${formatSpan(failure.untilMs - nowMs)}`;
    }
    case "STARTING":
      return isNeeded ? REASONS.WORK : "waiting for its agent";
    case "ON":
      return REASONS.WORK;
    case "DRAINING":
      if (agent && movingUntilMs(agent) !== undefined) return "its tasks are moving or finishing";
      return agent?.service.state === "DRAINED" ? "uploading output" : "ending its last tasks";
    case "STOPPING":
      return row.isHidden
        ? "it may still be on, because it is not listed"
        : STOP_CAUSES[phase.cause];
    default:
      return unreachable(phase);
  }
}

export function fleetEvents({ before, after }: TableChange<"fleet">): readonly EventBody[] {
  const { name } = defined(after ?? before, "a change has a row");
  const event = (type: TypeOf<"fleet">, text: string): readonly EventBody[] => [
    { type, fleet: { name }, message: `Fleet ${name} ${text}` },
  ];
  if (!before) return event("fleet.added", "was added");
  if (!after) return event("fleet.removed", "was deleted");
  if (before.mode === after.mode)
    return isSameJson(before.spec, after.spec) ? [] : event("fleet.updated", "was changed");
  if (after.mode === "DELETING") return event("fleet.deleting", "is being deleted");
  return after.mode === "PAUSED"
    ? event("fleet.paused", "was paused")
    : event("fleet.resumed", "was resumed");
}

export function machineEvents({
  before,
  after,
}: TableChange<"fleetMachine">): readonly EventBody[] {
  const { name, fleet } = defined(after ?? before, "a change has a row");
  const event = (type: TypeOf<"fleet">, text: string): readonly EventBody[] => [
    {
      type,
      fleet: { name: fleet, machine: name },
      message: `Machine ${name} of fleet ${fleet} ${text}`,
    },
  ];
  const [was, is] = [before?.phase.state ?? "OFF", after?.phase];
  if (was === is?.state) return [];
  if (is?.state === "STARTING") return event("fleet.machine_starting", "is starting");
  if (is?.state === "ON" && was === "STARTING") return event("fleet.machine_joined", "has joined");
  if (is?.state === "STOPPING")
    return event("fleet.machine_stopping", `is stopping, because ${STOP_CAUSES[is.cause]}`);
  const isOff = is ? is.state === "OFF" : was === "STOPPING";
  return isOff ? event("fleet.machine_stopped", "has stopped") : [];
}
