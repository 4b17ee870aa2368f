/** Finds the copies of volumes, and decodes their states: see `docs/internals/volumes.md`. */

import { instanceName } from "../../../../protocol/services/instance-name.ts";
import type { Owned } from "../../../core/rights.ts";
import { parentOf, parseTaskId } from "../../model/ids.ts";
import { mayHaveData } from "../rows/instance-facts.ts";
import {
  type OrphanedTaskRow,
  type OwnVolumeRow,
  type SharedVolumeRow,
  type StandaloneRow,
  type StrayRow,
  stageOf,
  type VolumeSize,
} from "../rows/volumes.ts";
import type { InstanceRow } from "../rows.ts";
import { ownedOf, rowsOf, straysOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { usersOf } from "./shared-volumes.ts";

/** One copy of a shared volume, or of all the volumes of an instance. */
export type VolumeCopy =
  | { readonly state: "CREATING" | "KEPT"; readonly row: InstanceRow | StandaloneRow }
  | { readonly state: "ATTACHED"; readonly row: InstanceRow | SharedVolumeRow }
  | { readonly state: "FILLING" | "DETACHED" | "ORPHANED"; readonly row: StandaloneRow }
  | { readonly state: "DELETING"; readonly row: InstanceRow };

/** An instance must have volumes. */
export function decodeCopy(state: State, row: InstanceRow | StandaloneRow): VolumeCopy {
  if ("goal" in row) {
    if (row.goal === "DECOMMISSIONED") return { state: "DELETING", row };
    if (!row.launch && !mayHaveData(row)) return { state: "CREATING", row };
    return { state: state.services.has(row.serviceId) ? "ATTACHED" : "KEPT", row };
  }
  if (row.pending) return { state: "CREATING", row };
  const stage = stageOf(row);
  if (stage === "FILLING") return { state: "FILLING", row };
  if (stage === "UNUSED")
    return { state: row.owned || isAbandoned(state, row.id) ? "DETACHED" : "ORPHANED", row };
  return isShared(row) && usersOf(state, row).length > 0
    ? { state: "ATTACHED", row }
    : { state: "KEPT", row };
}

/** We gave up the task or copy, so no instance may adopt it. */
export function isAbandoned(state: State, id: string): boolean {
  return state.cold.abandoned.get(id) !== undefined;
}

export function isShared(row: StandaloneRow): row is SharedVolumeRow {
  return row.kind === "SHARED";
}

export const isTask = (row: StrayRow): row is OrphanedTaskRow => row.kind === "TASK";
export const isOwn = (row: StrayRow): row is OwnVolumeRow => row.kind === "VOLUME";

export function groupOf(row: StandaloneRow): string {
  return isShared(row) ? row.groupId : parentOf(row.serviceId);
}

export function sizesOf(row: StandaloneRow): readonly VolumeSize[] {
  return isShared(row) ? [{ path: row.name, sizeMb: row.sizeMb }] : (row.volumes ?? []);
}

/** Of its first volume, as commands take it. */
export function volumeNameOf(row: StandaloneRow): string {
  return `${instanceName({ id: row.id })}/${sizesOf(row)[0]?.path}`;
}

export function findStandalone(state: State, id: string): StandaloneRow | undefined {
  const row = state.strays.get(id) ?? state.sharedVolumes.get(id);
  return row?.kind === "TASK" ? undefined : row;
}

export function findOrphanedTask(state: State, id: string): OrphanedTaskRow | undefined {
  const row = state.strays.get(id);
  return row?.kind === "TASK" ? row : undefined;
}

export function allStandalone(state: State): readonly StandaloneRow[] {
  return [...state.strays.rows().filter(isOwn), ...state.sharedVolumes.values()];
}

/** The service's own copies that no instance has. */
export function standaloneOf(state: State, serviceId: string): readonly OwnVolumeRow[] {
  return straysOf(state, serviceId).filter(isOwn);
}

export function strayTasksOn(state: State, agentId: string): readonly OrphanedTaskRow[] {
  return rowsOf(state.strays, state.index.strayTasksOfAgent.get(agentId)).filter(isTask);
}

export function ownedOfStray(
  state: State,
  stray: Pick<OwnVolumeRow, "serviceId" | "role" | "owned"> | SharedVolumeRow,
): Owned {
  if (stray.owned !== undefined) return stray.owned;
  const service = "serviceId" in stray ? state.services.get(stray.serviceId) : undefined;
  return service?.spec.role === stray.role ? ownedOf(service) : { role: stray.role };
}

/** A launch must not reuse the id of a stray task. */
export function nextIncarnation(state: State, instance: InstanceRow): number {
  let last = instance.incarnation;
  for (const id of state.index.straysOfService.get(instance.serviceId)) {
    if (id.startsWith(instance.id)) last = Math.max(last, parseTaskId(id)?.incarnation ?? 0);
  }
  return last + 1;
}
