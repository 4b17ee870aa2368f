/** Defines, pauses, resumes and deletes fleets. */

import { rolesProblem } from "../../api/identity.ts";
import type { CallError } from "../../api/master-errors.ts";
import { FLEET_MACHINES_MAX, FLEETS_MAX } from "../../protocol/fleets/fleet-spec.ts";
import { FLEET_ATTRIBUTE, type FleetSpec } from "../../protocol/fleets/fleets.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { isPersistentVolume } from "../../resources/conversion.ts";
import {
  describeTextError,
  parseAttributesText,
  parseResourcesText,
} from "../../resources/text.ts";
import { MINUTE_MS } from "../../std/periods.ts";
import { isSameJson } from "../../std/plain-json.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { reportFleets } from "../framework/fleet-notice.ts";
import { appendAudit, auditText } from "../state/audit-log.ts";
import type { FleetMachineRow, FleetRow } from "../state/fleet-rows.ts";
import { clusterId, type MasterState, newSeq } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { carryOut, type Turn } from "../state/turn.ts";
import { isTemporary } from "./machine.ts";
import { adoptAgents, updateMembers } from "./members.ts";
import { removeMachine, switchedOff } from "./transitions.ts";

/** Checks the specs together with the fleets that other runners serve. */
export function checkSpecs(
  state: MasterState,
  specs: readonly FleetSpec[],
  { hasBucket }: { readonly hasBucket: boolean },
): CallError | undefined {
  const invalid = (problem: string): CallError => ({ code: "FLEET_INVALID", problem });
  for (const spec of specs) {
    const problem = specProblem(state, spec);
    if (problem !== undefined) return invalid(`Fleet ${spec.name} ${problem}`);
    if (!hasBucket && !spec.discardOutput) return { code: "FLEET_NEEDS_BUCKET", name: spec.name };
  }
  const others = state.tables.fleet.rows().filter((it) => !specs.some((s) => s.name === it.name));
  const all = [...others.map(({ spec }) => spec), ...specs];
  if (all.length > FLEETS_MAX) return invalid(`A cluster can have at most ${FLEETS_MAX} fleets.`);
  const most = all.reduce((sum, { max, machines = [] }) => sum + (max ?? machines.length), 0);
  if (most > FLEET_MACHINES_MAX)
    return invalid(`The fleets of a cluster can have at most ${FLEET_MACHINES_MAX} machines.`);
  const owners = new Map<string, string>();
  for (const { name, machines = [] } of all) {
    for (const machine of machines) {
      const created = state.tables.fleetMachine.get(machine.toLowerCase());
      const creator = created && state.tables.fleet.get(created.fleet);
      const owner =
        creator && isTemporary(creator) ? creator.name : owners.get(machine.toLowerCase());
      if (owner !== undefined)
        return invalid(`Fleet ${name} names the machine ${machine}, which fleet ${owner} has.`);
      owners.set(machine.toLowerCase(), name);
    }
  }
  return undefined;
}

/** Continues "Fleet NAME ". */
function specProblem({ tables, index }: MasterState, spec: FleetSpec): string | undefined {
  const resources = parseResourcesText(spec.resources);
  if (!resources.ok) return `has invalid resources: ${describeTextError(resources.error)}`;
  const has = (name: string): boolean =>
    resources.value.some((it) => it.name === name && it.kind === "SCALAR");
  if (!has("cpus") || !has("mem") || resources.value.some(isPersistentVolume))
    return "needs the cpus and mem of each machine in 'resources', such as 'cpus:8;mem:31000'.";
  const attributes = parseAttributesText(spec.attributes ?? "");
  if (!attributes.ok) return `has invalid attributes: ${describeTextError(attributes.error)}`;
  if (isTemporary({ spec }) && attributes.value.some(({ name }) => name === FLEET_ATTRIBUTE))
    return `sets the attribute '${FLEET_ATTRIBUTE}', which Rimrock sets itself. Remove it.`;
  const roles = rolesProblem(spec.roles ?? []);
  if (roles !== undefined) return `has invalid roles. ${roles}`;
  const known = tables.fleet.get(spec.name);
  const changesKind = known && isTemporary(known) !== isTemporary({ spec });
  return changesKind && index.machinesOfFleet(spec.name).length > 0
    ? "cannot change between 'max' and 'machines' while it has machines. Give it a new name."
    : undefined;
}

/** Stores checked specs. Unchanged ones cost a write only once a minute. */
export function defineFleets(turn: Turn, specs: readonly FleetSpec[]): void {
  const { state, nowMs } = turn;
  const { tables } = state;
  const changed = specs.filter((spec) => !isSameJson(tables.fleet.get(spec.name)?.spec, spec));
  for (const [position, spec] of specs.entries()) {
    const { name } = spec;
    const known = tables.fleet.get(name);
    const isChanged = changed.includes(spec) || known?.position !== position || !known.prefix;
    if (known && !isChanged && nowMs - known.syncedMs < MINUTE_MS) continue;
    const isAlike =
      known?.spec.resources === spec.resources && known.spec.attributes === spec.attributes;
    tables.fleet.put({
      ...(known ?? { seq: newSeq(state), name, mode: "ACTIVE", usedMs: 0 }),
      ...{ spec, position, syncedMs: nowMs },
      prefix: known?.prefix ?? `${name}-${clusterId(state).slice(0, 8)}`,
      ...(!isAlike && { learned: undefined, ignoredBy: undefined }),
    });
    if (!changed.includes(spec)) continue;
    const [before, after] = [known?.spec, spec].map((it) => it && auditText(JSON.stringify(it)));
    const change = { subject: `fleet ${name}`, field: "definition", ...(before && { before }) };
    appendAudit(turn, { call: "SYNC_FLEETS", changes: [{ ...change, ...(after && { after }) }] });
  }
  if (changed.length > 0) defineMachines(turn, changed);
  if (changed.length > 0) reportFleets(turn);
}

/** All removals come first, because a machine may move to another fleet. */
function defineMachines(turn: Turn, specs: readonly FleetSpec[]): void {
  const { state, nowMs } = turn;
  for (const { name, machines } of specs) {
    const named = machines && new Set(machines);
    for (const row of state.index.machinesOfFleet(name))
      if (named?.has(row.name) === false) removeMachine(turn, row);
  }
  for (const { name: fleet, machines = [] } of specs) {
    for (const name of machines.filter((it) => !state.tables.fleetMachine.has(it.toLowerCase()))) {
      const off = { phase: { state: "OFF" }, sinceMs: nowMs, usedMs: 0 } as const;
      state.tables.fleetMachine.put({ seq: newSeq(state), fleet, name, ...off });
    }
  }
  adoptAgents(turn);
}

export function pauseFleet(turn: Turn, call: rimrock.Call): void {
  carryOut(turn, namedFleet(turn, call), (fleet) => setMode(turn, { ...fleet, mode: "PAUSED" }));
}

/** An operator who has repaired the commands or the image need not wait for anything to expire. */
export function resumeFleet(turn: Turn, call: rimrock.Call): void {
  const { tables, index } = turn.state;
  carryOut(turn, namedFleet(turn, call), (fleet) => {
    const forgotten = {
      failure: undefined,
      losses: undefined,
      learned: undefined,
      ignoredBy: undefined,
    };
    setMode(turn, { ...fleet, ...forgotten, mode: "ACTIVE" });
    for (const row of index.machinesOfFleet(fleet.name)) {
      const machine = row.failure ? tables.fleetMachine.put({ ...row, failure: undefined }) : row;
      if (machine.phase.state === "STOPPING" && machine.isHidden) switchedOff(turn, machine);
    }
  });
}

export function deleteFleet(turn: Turn, call: rimrock.Call): void {
  carryOut(turn, namedFleet(turn, call), (fleet) => {
    if (call.forget_machines) removeFleet(turn, fleet);
    else setMode(turn, { ...fleet, mode: "DELETING" });
  });
}

function setMode(turn: Turn, fleet: FleetRow): void {
  updateMembers(turn, turn.state.tables.fleet.put(fleet));
}

function namedFleet(
  { state }: Turn,
  { fleet: name = "" }: rimrock.Call,
): Result<FleetRow, CallError> {
  const fleet = state.tables.fleet.get(name);
  return fleet ? ok(fleet) : err({ code: "FLEET_NOT_FOUND" });
}

/** A fleet that is being deleted can go: see `fleetDueMs`. */
export function fleetDue(turn: Turn, fleet: FleetRow): void {
  const { tables, index } = turn.state;
  // The fleet itself marks the agent of a stopping machine gone. Otherwise an operator has.
  const isGivenUp = ({ phase, agentId }: FleetMachineRow): boolean =>
    phase.state !== "STOPPING" && tables.goneAgent.has(agentId ?? "");
  const machines = index.machinesOfFleet(fleet.name);
  if (machines.every((it) => it.phase.state === "OFF" || isGivenUp(it))) removeFleet(turn, fleet);
}

function removeFleet(turn: Turn, fleet: FleetRow): void {
  const { tables, index } = turn.state;
  for (const machine of index.machinesOfFleet(fleet.name)) removeMachine(turn, machine);
  tables.fleet.delete(fleet.name);
  if (tables.fleet.size === 0)
    for (const row of tables.demand.rows()) tables.demand.delete(keyOf.demand(row));
  reportFleets(turn);
}
