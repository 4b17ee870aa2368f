/** Shared volumes and strays are created, attached and destroyed alike, but have a table each. */

import { instanceName } from "../../../../protocol/services/instance-name.ts";
import { parentOf } from "../../model/ids.ts";
import { rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { SharedVolumeRow, StandaloneRow, StrayRow, VolumeSize } from "./rows.ts";

export function isShared(row: StandaloneRow): row is SharedVolumeRow {
  return row.kind === "SHARED";
}

export function findStandalone(state: State, id: string): StandaloneRow | undefined {
  return state.strays.get(id) ?? state.sharedVolumes.get(id);
}

export function allStandalone(state: State): readonly StandaloneRow[] {
  return [...state.strays.values(), ...state.sharedVolumes.values()];
}

export function putStandalone(state: State, row: StandaloneRow): void {
  if (isShared(row)) state.sharedVolumes.put(row);
  else state.strays.put(row);
}

export function deleteStandalone(state: State, row: StandaloneRow): void {
  (isShared(row) ? state.sharedVolumes : state.strays).delete(row.id);
}

export function groupOf(row: StandaloneRow): string {
  return isShared(row) ? row.groupId : parentOf(row.serviceId);
}

export function sizesOf(row: StandaloneRow): readonly VolumeSize[] {
  return isShared(row) ? [{ path: row.name, sizeMb: row.sizeMb }] : (row.volumes ?? []);
}

export function strayTasksOn(state: State, agentId: string): readonly StrayRow[] {
  return rowsOf(state.strays, state.index.strayTasksOfAgent.get(agentId));
}

/** Of its first volume, as commands take it. */
export function volumeNameOf(row: StandaloneRow): string {
  return `${instanceName({ id: row.id })}/${sizesOf(row)[0]?.path}`;
}
