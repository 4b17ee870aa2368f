/**
 * Catches up with the moves and restores that the agents have recorded, but our rows lack.
 *
 * 1. A newer record switches the service to its copy, even if that copy's agent is unreachable.
 * 2. If a task has run on our copy since the import, both have data of their own. Ours stays,
 *    and the other is reported as *diverged* until a person attaches or deletes it.
 * 3. Apart from the time after an import, only a copy's own agent can declare it outdated.
 */

import { decodeVolumeSync } from "../../../../protocol/agents/volume-sync.ts";
import type { VolumeRecord } from "../../../../protocol/rimrock/sharing.ts";
import { defined } from "../../../../std/assert.ts";
import { parseTaskId } from "../../model/ids.ts";
import {
  allStandalone,
  findStandalone,
  groupOf,
  isAbandoned,
  isShared,
  strayTasksOn,
  volumeNameOf,
} from "../facts/copies.ts";
import { isOnLostAgent, usersOf } from "../facts/shared-volumes.ts";
import { hasAnyVolume, holdUntilMs } from "../facts/writers.ts";
import { abandonInstance, newInstanceId, putInstance } from "../lifecycle/instances.ts";
import { hasVolumes } from "../rows/instance-facts.ts";
import type { RecordRow, StandaloneRow } from "../rows/volumes.ts";
import { definitionOf, recordOf, rowsOf } from "../selectors.ts";
import { RECOVERY_KEY, type State } from "../state.ts";
import { type Turn, wakeGroup } from "../turn.ts";
import {
  askForRecords,
  distrustRecords,
  finishSync,
  putRecord,
  sendRecord,
} from "../volume-store/agent-sync.ts";
import { announceOrphan, noteWrites } from "../volume-store/orphaned-tasks.ts";
import {
  asComplete,
  changeCopy,
  forgetCopy,
  loseCopy,
  recordAbandoned,
} from "../volume-store/transitions.ts";
import { attach } from "./own.ts";
import { noteVolumes } from "./reservations.ts";
import { attachedRivalsOf, detachShared, writersOf } from "./shared.ts";

export function distrustImported(turn: Turn): void {
  const { state } = turn;
  distrustRecords(turn);
  // A pending volume counts as empty, and may be destroyed. These may have been used since.
  for (const row of allStandalone(state)) if (row.pending) forgetCopy(state, row);
  // So may the ID of an instance that had never run. With a new ID, it adopts what is found.
  for (const instance of state.instances.rows()) {
    const { id, serviceId, member, incarnation, reservation } = instance;
    const { spec } = definitionOf(state, instance);
    if (incarnation > 0 || reservation?.isConfirmed) continue;
    if (!hasAnyVolume(spec) || spec.rimrock.everyAgent) continue;
    const blank = { ...instance, site: undefined, reservation: undefined, lostSinceMs: undefined };
    state.instances.delete(id);
    putInstance(turn, { ...blank, id: newInstanceId(turn, serviceId, member) });
  }
}

export function hearRecords(turn: Turn, agentId: string, data: Uint8Array): void {
  const { state } = turn;
  const { number = 0, records = [], writers = [] } = decodeVolumeSync(data) ?? {};
  const asked = finishSync(state, agentId, number);
  const present = new Set(records.flatMap(({ local_keys = [] }) => local_keys));
  for (const key of Object.keys(asked?.slots ?? {})) if (!present.has(key)) noteMissing(turn, key);
  for (const task of strayTasksOn(state, agentId)) {
    const writes = writers.filter(({ task_id }) => task_id === task.id).map(({ key }) => key);
    if (task.writes === undefined) noteWrites(turn, task, writes);
  }
  for (const { local_keys = [], ...record } of records) {
    if (!isWellFormed(record)) continue;
    for (const key of local_keys) if (key !== record.key) noteOutdated(turn, key);
    compare(turn, agentId, record);
  }
  // The end of a hold wakes them anyway.
  if (asked && holdUntilMs(state) === undefined) wakeUsersOfCopies(turn, agentId);
}

/** A response after the hold may clear a copy that has kept its service from starting. */
function wakeUsersOfCopies(turn: Turn, agentId: string): void {
  const { state } = turn;
  const copies = allStandalone(state).filter((it) => it.agentId === agentId);
  for (const group of new Set(copies.map(groupOf))) wakeGroup(turn, group);
  for (const it of rowsOf(state.instances, state.index.instancesOfAgent.get(agentId)))
    if (hasVolumes(it)) turn.dirty.add(it.serviceId);
}

/** Keeps services from adopting the copy when an offer shows it, or has shown it already. */
function noteOutdated(turn: Turn, key: string): void {
  const { state } = turn;
  const copy = findStandalone(state, key);
  if (copy?.absence === "LOST")
    changeCopy(turn, copy, { type: "NOTE_ABSENCE", absence: "RETURNED" });
  if (state.instances.has(key) || isAbandoned(state, key)) return;
  recordAbandoned(turn, key);
  const shared = state.sharedVolumes.get(key);
  if (shared && !recordOf(state, key)) changeCopy(turn, shared, { type: "DETACH" });
}

/** It was deleted in the lost time. A service that uses it must not start empty by itself. */
function noteMissing(turn: Turn, key: string): void {
  const { state } = turn;
  const row = recordOf(state, key);
  const copy = findStandalone(state, key);
  const instance = state.instances.get(key);
  if (!row?.isUnverified || instance?.reservation?.isConfirmed === false) return;
  if (copy && (!isShared(copy) || usersOf(state, copy).length === 0)) loseCopy(turn, copy);
  else putRecord(state, { ...row, isMissing: true });
  if (copy) wakeGroup(turn, groupOf(copy));
  if (instance) turn.dirty.add(instance.serviceId);
}

function isWellFormed({ slot, role, key, volumes = [], generation }: VolumeRecord): boolean {
  const isOwnSlot = slot.startsWith(`${role} ${parseTaskId(key)?.specId} `);
  return isOwnSlot && volumes.length > 0 && Number.isSafeInteger(generation);
}

function compare(turn: Turn, agentId: string, theirs: VolumeRecord): void {
  const { state } = turn;
  const row = state.volumeRecords.get(theirs.slot);
  const { fromMs = 0, toMs = 0 } = state.recovery.get(RECOVERY_KEY)?.lostTime ?? {};
  const wasLost = fromMs < theirs.generation && theirs.generation <= toMs;
  // A copy has an owner once we have attached it. If it is detached now, a person has chosen that.
  const wasReplaced = findStandalone(state, theirs.key)?.owned !== undefined;
  const isWiped = state.cold.wiped.get(theirs.key) !== undefined;
  if (row === undefined) {
    // Other agents keep naming a copy that its own agent has reported as missing.
    const isDenied = agentId !== theirs.agent_id && isAbandoned(state, theirs.key);
    if (!isWiped && !isDenied && (wasLost || !wasReplaced)) switchTo(turn, theirs, undefined);
    return;
  }
  const ours = row.record;
  const isNewer = theirs.generation > ours.generation;
  const isTrusted = agentId === ours.agent_id || row.isUnverified;
  // A service of the same name may have had other volumes.
  const fits = theirs.volumes?.some(({ path }) => ours.volumes?.some((it) => it.path === path));
  if (isNewer && isTrusted && fits && !isWiped) {
    switchTo(turn, theirs, ours);
    return;
  }
  if (theirs.key === ours.key || (agentId !== theirs.agent_id && !(isNewer && isTrusted))) return;
  if (isNewer || (wasLost && !wasReplaced && ours.generation > toMs)) overrule(turn, row, theirs);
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
  // The copy may have been replaced in turn, or deleted.
  sendRecord(turn, record);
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
    changeCopy(turn, { ...copy, isOfTenant: record.is_of_tenant }, { type: "ATTACH" });
    return;
  }
  const former = old && !recordOf(state, old.key) ? old.key : "";
  const [replaced, detached] = [state.instances.get(former), findStandalone(state, former)];
  if (detached?.kind === "VOLUME") changeCopy(turn, detached, { type: "DETACH" });
  if (replaced) attach(turn, copy, { service: definitionOf(state, replaced), replaced });
  else changeCopy(turn, copy, { type: "KEEP" });
}

/** As a complete copy on its own. Undefined if an instance has it. */
function rowOfCopy(turn: Turn, record: VolumeRecord): StandaloneRow | undefined {
  const { state } = turn;
  const { key: id, role, agent_id: agentId, hostname, owner, user } = record;
  if (state.instances.has(id)) return undefined;
  const volumes = record.volumes?.map(({ path, size_mb }) => ({ path, sizeMb: size_mb }));
  if (!findStandalone(state, id)) noteVolumes(turn, { id, role, agentId, hostname, volumes });
  const row = asComplete(defined(findStandalone(state, id), "it was noted"));
  return { ...row, owned: { role, owner, user } };
}

/** Our copy stays current. The record names the other, so that a later import reports it too. */
function overrule(turn: Turn, row: RecordRow, theirs: VolumeRecord): void {
  const { state, nowMs } = turn;
  const { diverged_keys: known = [] } = row.record;
  const isReported = known.includes(theirs.key) && findStandalone(state, theirs.key)?.owned;
  const isNew = !isReported && state.cold.wiped.get(theirs.key) === undefined;
  const copy = isNew ? rowOfCopy(turn, theirs) : undefined;
  const generation = Math.max(nowMs, theirs.generation + 1, row.record.generation + 1);
  const keys = new Set(known.concat(theirs.diverged_keys ?? [], copy?.id ?? []));
  keys.delete(row.record.key);
  const record = { ...row.record, generation, diverged_keys: [...keys] };
  putRecord(state, { ...row, record });
  sendRecord(turn, record);
  if (copy === undefined) return;
  changeCopy(turn, copy, { type: "DIVERGE" });
  announceOrphan(turn, copy, divergedText(copy));
}

/** A copy with data that the attached one lacks, which a person has to attach or delete. */
export function isDiverged(state: State, copy: StandaloneRow): boolean {
  const isBack = copy.absence === "RETURNED" || (copy.absence && !isOnLostAgent(state, copy));
  return isBack || state.index.slotsOfDivergedKey.has(copy.id);
}

export function divergedText(copy: StandaloneRow): string {
  const name = volumeNameOf(copy);
  const history = copy.absence
    ? "is reachable again. It was replaced while its machine was down, and may have newer data than any backup that was restored"
    : "was the current copy before the control plane returned to an older state";
  return (
    `Volume ${name} on ${copy.hostname} ${history}. ` +
    "The attached copy lacks its data, and may have newer data of its own. " +
    `Save it with 'rimrock volume download ${name} FILE', and then attach or delete it.`
  );
}
