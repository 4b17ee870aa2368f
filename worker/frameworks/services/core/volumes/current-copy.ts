/**
 * Catches up with the moves and restores that the agents have recorded, but our rows lack.
 *
 * 1. A newer record switches the service to its copy, even if that copy's agent is unreachable.
 * 2. If a task has run on our copy since the import, both have data of their own. Ours stays,
 *    and the other is reported as *diverged* until a person attaches or deletes it.
 * 3. Apart from the time after an import, only a copy's own agent can declare it outdated.
 */

import type { VolumeRecord } from "../../../../protocol/rimrock/sharing.ts";
import { instanceName } from "../../../../protocol/services/instance-name.ts";
import { decodeVolumeSync } from "../../../../protocol/volume-sync.ts";
import { defined } from "../../../../std/assert.ts";
import { parseTaskId } from "../../model/ids.ts";
import { abandonInstance, hasVolumes } from "../instances/instances.ts";
import { recordOf } from "../selectors.ts";
import { RECOVERY_KEY } from "../state.ts";
import { type Turn, wakeGroup } from "../turn.ts";
import { askForRecords, noteLoss, sendRecord } from "./agent-sync.ts";
import { recordAbandoned } from "./given-up.ts";
import { takeOver } from "./kept.ts";
import { putRecord } from "./records.ts";
import { attachedRivalsOf, detachShared, writersOf } from "./replacing.ts";
import { noteVolumes } from "./reservations.ts";
import type { StandaloneRow } from "./rows.ts";
import {
  allStandalone,
  deleteStandalone,
  findStandalone,
  groupOf,
  isShared,
  putStandalone,
  sizesOf,
  strayTasksOn,
} from "./standalone.ts";
import { ownedOfStray } from "./strays.ts";

/** A little longer than the master waits for an agent. */
const IMPORT_HOLD_MS = 90_000;

export function distrustImported(turn: Turn): void {
  const { state, nowMs } = turn;
  let fromMs = 0;
  for (const row of state.volumeRecords.rows()) {
    fromMs = Math.max(fromMs, row.record.generation);
    state.volumeRecords.put({ ...row, isUnverified: true });
  }
  state.recovery.put({ seq: 0, lostTime: { fromMs, toMs: nowMs } });
  for (const { agentId } of [...state.agents.values(), ...allStandalone(state)]) {
    askForRecords(turn, agentId, IMPORT_HOLD_MS);
    noteLoss(turn, agentId);
  }
  // A pending volume counts as empty, and may be destroyed. These may have been used since.
  for (const row of allStandalone(state)) if (row.pending) deleteStandalone(state, row);
}

export function hearRecords(turn: Turn, agentId: string, data: Uint8Array): void {
  const { state } = turn;
  const { number = 0, records = [], writers = [] } = decodeVolumeSync(data) ?? {};
  if (state.volumeSyncs.get(agentId)?.number === number) state.volumeSyncs.delete(agentId);
  for (const task of strayTasksOn(state, agentId)) {
    const writes = writers.filter(({ task_id }) => task_id === task.id).map(({ key }) => key);
    if (task.writes !== undefined) continue;
    state.strays.put({ ...task, writes });
    wakeGroup(turn, groupOf(task));
  }
  for (const { local_keys = [], ...record } of records) {
    if (!isWellFormed(record)) continue;
    // Otherwise a new instance could adopt an outdated copy when an offer shows it.
    for (const key of local_keys)
      if (
        key !== record.key &&
        !state.instances.has(key) &&
        state.cold.abandoned.get(key) === undefined
      )
        recordAbandoned(turn, key);
    if (state.cold.wiped.get(record.key) === undefined) compare(turn, agentId, record);
  }
}

function isWellFormed({ slot, role, key, volumes = [], generation }: VolumeRecord): boolean {
  const isOwnSlot = slot.startsWith(`${role} ${parseTaskId(key)?.specId} `);
  return isOwnSlot && volumes.length > 0 && Number.isSafeInteger(generation);
}

function compare(turn: Turn, agentId: string, theirs: VolumeRecord): void {
  const { state, nowMs } = turn;
  const row = state.volumeRecords.get(theirs.slot);
  const { fromMs = 0, toMs = 0 } = state.recovery.get(RECOVERY_KEY)?.lostTime ?? {};
  const wasLost = fromMs < theirs.generation && theirs.generation <= toMs;
  if (row === undefined) {
    // Otherwise we have replaced this copy, and have destroyed its successor.
    const isReplaced = findStandalone(state, theirs.key)?.owned !== undefined;
    if (wasLost || !isReplaced) switchTo(turn, theirs, undefined);
    return;
  }
  const ours = row.record;
  const isNewer = theirs.generation > ours.generation;
  if (isNewer && (agentId === ours.agent_id || row.isUnverified)) {
    switchTo(turn, theirs, ours);
    return;
  }
  if (theirs.key === ours.key || theirs.agent_id !== agentId || (isNewer && !wasLost)) return;
  if (isNewer) {
    putRecord(state, { record: { ...ours, generation: nowMs } });
    sendRecord(turn, ours);
  }
  // If we have followed this record before, a person has since chosen another copy.
  const isUnseen = isNewer || findStandalone(state, theirs.key)?.owned === undefined;
  if (wasLost && isUnseen && (isNewer || ours.generation > toMs)) reportDiverged(turn, theirs);
  sendRecord(turn, theirs);
}

function switchTo(turn: Turn, record: VolumeRecord, old: VolumeRecord | undefined): void {
  const { state } = turn;
  if (old?.key === record.key) {
    putRecord(state, { ...state.volumeRecords.get(record.slot), record });
    return;
  }
  putRecord(state, { record, isUnverified: true });
  if (old) sendRecord(turn, old);
  // The copy may have been replaced in turn.
  askForRecords(turn, record.agent_id);
  const copy = rowOfCopy(turn, record);
  if (copy === undefined) return;
  wakeGroup(turn, groupOf(copy));
  if (isShared(copy)) {
    for (const rival of attachedRivalsOf(state, copy)) {
      // They were stopped or given up in the lost time, so nothing has to wait for their agent.
      for (const it of writersOf(state, rival)) if (!hasVolumes(it)) abandonInstance(turn, it);
      detachShared(turn, rival, {});
    }
    state.sharedVolumes.put({ ...copy, isDetached: undefined, isOfTenant: record.is_of_tenant });
    return;
  }
  const former = old && !recordOf(state, old.key) ? old.key : "";
  const [replaced, detached] = [state.instances.get(former), state.strays.get(former)];
  if (detached) state.strays.put({ ...detached, isKept: undefined });
  if (replaced) takeOver(turn, replaced, copy);
  else state.strays.put({ ...copy, isKept: true });
}

/** As a complete copy on its own. Undefined if an instance has it. */
function rowOfCopy(turn: Turn, record: VolumeRecord): StandaloneRow | undefined {
  const { state } = turn;
  const { key: id, role, agent_id: agentId, hostname, owner, user } = record;
  if (state.instances.has(id)) return undefined;
  const volumes = record.volumes?.map(({ path, size_mb }) => ({ path, sizeMb: size_mb }));
  if (!findStandalone(state, id)) noteVolumes(turn, { id, role, agentId, hostname, volumes });
  const { batch, isTemporary, pause, ...row } = defined(findStandalone(state, id), "it was noted");
  return { ...row, owned: { role, owner, user } };
}

function reportDiverged(turn: Turn, record: VolumeRecord): void {
  const copy = rowOfCopy(turn, record);
  if (copy === undefined || copy.isDiverged) return;
  putStandalone(turn.state, { ...copy, isDiverged: true });
  recordAbandoned(turn, copy.id);
  const id = isShared(copy) ? copy.groupId : copy.serviceId;
  const about = { id, message: divergedText(copy), ...ownedOfStray(turn.state, copy) };
  turn.effects.push({ type: "ANNOUNCE", announcement: { type: "service.stray_found", ...about } });
}

export function divergedText(copy: StandaloneRow): string {
  const name = `${instanceName({ id: copy.id })}/${sizesOf(copy)[0]?.path}`;
  return (
    `Volume ${name} on ${copy.hostname} was the current copy before the cluster's import, but its agent reported that too late. ` +
    "The attached copy lacks its data, and has been in use since. " +
    `Save it with 'rimrock volume download ${name} FILE', and then attach or delete it.`
  );
}
