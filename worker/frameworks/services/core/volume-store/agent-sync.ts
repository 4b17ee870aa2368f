/**
 * Sends records to agents, and asks for theirs. A message may be lost, and an agent of an earlier
 * release never responds, so it is repeated at growing intervals.
 *
 * While an agent that may know more has yet to respond, nothing starts on a volume. That hold has a
 * time limit, because the agent may be dead. An agent still rejects a copy that it knows is old.
 */

import { encodeVolumeSync, VOLUME_SYNC } from "../../../../protocol/agents/volume-sync.ts";
import type { VolumeRecord } from "../../../../protocol/rimrock/sharing.ts";
import { isResident, sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { isAway } from "../../../../protocol/task-state.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { defined } from "../../../../std/assert.ts";
import { least } from "../../../../std/least.ts";
import { findShared } from "../facts/shared-volumes.ts";
import { hasAnyVolume, holdUntilMs } from "../facts/writers.ts";
import type { RecordRow, SyncRow } from "../rows/volumes.ts";
import { definitionAt, recordOf } from "../selectors.ts";
import { RECOVERY_KEY, type State } from "../state.ts";
import type { Turn } from "../turn.ts";

const HOLD_MS = 30_000;
/** A little longer than the master waits for an agent. */
const IMPORT_HOLD_MS = 90_000;
const REPEAT_MS = 2_000;
const REPEAT_MAX_MS = 86_400_000;
/** About three months. */
const TRIES_MAX = 100;

/** Sends our record of the slot to the agent that has the copy `key`. */
export function sendRecord(turn: Turn, { agent_id, key, slot }: VolumeRecord): void {
  const slots = { ...turn.state.volumeSyncs.get(agent_id)?.slots, [key]: slot };
  requestSync(turn, agent_id, { slots });
}

export function askForRecords(turn: Turn, agentId: string, holdMs = HOLD_MS): void {
  const isTooOld = turn.state.volumeSyncs.get(agentId)?.isTooOld;
  requestSync(turn, agentId, { isAwaited: !isTooOld });
  if (isTooOld) return;
  holdUntil(turn.state, Math.max(holdUntilMs(turn.state) ?? 0, turn.nowMs + holdMs));
}

/** An agent that has just returned need not wait for the next repeat. */
export function noteContact(turn: Turn, agentId: string): void {
  const row = turn.state.volumeSyncs.get(agentId);
  if (row === undefined || row.isHeard) return;
  requestSync(turn, agentId, { isHeard: true });
  if (row.isAwaited) askForRecords(turn, agentId);
}

export function noteStatus(turn: Turn, { agent_id, state }: mesos.TaskStatus): void {
  if (agent_id === undefined || isAway(state)) return;
  if (state === "TASK_GONE_BY_OPERATOR") turn.state.volumeSyncs.delete(agent_id.value);
  else noteContact(turn, agent_id.value);
}

export function noteLoss({ state }: Turn, agentId: string): void {
  const row = state.volumeSyncs.get(agentId);
  if (row?.isHeard) state.volumeSyncs.put({ ...row, isHeard: false });
}

export function nextSyncMs(state: State): number | undefined {
  const isSubscribed = state.session.frameworkId !== undefined;
  return least([holdUntilMs(state), isSubscribed ? state.index.syncTimers.nextDueMs() : undefined]);
}

export function endHold({ state, nowMs, dirty }: Turn): void {
  const untilMs = holdUntilMs(state);
  if (untilMs === undefined) return;
  if (nowMs < untilMs && state.volumeSyncs.rows().some(({ isAwaited }) => isAwaited)) return;
  // The data may be on an agent that has joined since the export, so that we cannot ask it yet.
  const importedMs = state.recovery.get(RECOVERY_KEY)?.lostTime?.toMs ?? -Infinity;
  if (nowMs < Math.min(untilMs, importedMs + IMPORT_HOLD_MS) && wouldStartEmpty(state)) return;
  holdUntil(state, undefined);
  for (const row of state.volumeSyncs.rows())
    if (row.isAwaited && row.isHeard)
      state.volumeSyncs.put({ ...row, isAwaited: false, isTooOld: true });
  for (const target of state.targets.rows()) {
    const { spec } = definitionAt(state, target.id, target.version);
    if (!hasAnyVolume(spec)) continue;
    // The service rejoins the offer line, or what it saw during the hold would count as refused.
    if (target.want) state.targets.put({ ...target, want: undefined });
    dirty.add(target.id);
    state.session.revive(spec.role);
  }
}

function wouldStartEmpty(state: State): boolean {
  return state.instances.rows().some((it) => {
    if (it.launch || it.exit || it.goal !== "RUNNING") return false;
    const { spec } = definitionAt(state, it.serviceId, it.version);
    if (isResident(spec) && !it.reservation) return true;
    // A copy without a record may be what an interrupted move has left.
    const copies = sharedVolumesOf(spec).map(({ name }) => findShared(state, spec, name));
    return copies.some((copy) => !copy || !recordOf(state, copy.id));
  });
}

export function sendDueSyncs({ state, nowMs, effects }: Turn): void {
  if (state.session.frameworkId === undefined) return;
  for (;;) {
    const agentId = state.index.syncTimers.takeDue(nowMs);
    if (agentId === undefined) return;
    const row = defined(state.volumeSyncs.get(agentId), "a timer has its row");
    const { number, slots, tries } = row;
    const records = Object.entries(slots).flatMap(([key, slot]) => {
      const record = state.volumeRecords.get(slot)?.record;
      return record ? { ...record, local_keys: [key] } : [];
    });
    const ids = { agent_id: { value: agentId }, executor_id: { value: VOLUME_SYNC } };
    const message = { ...ids, data: encodeVolumeSync({ number, records }) };
    effects.push({ type: "CALL", call: { type: "MESSAGE", message } });
    const dueMs = nowMs + Math.min(REPEAT_MS * 2 ** tries, REPEAT_MAX_MS);
    if (tries < TRIES_MAX) state.volumeSyncs.put({ ...row, tries: tries + 1, dueMs });
    else state.volumeSyncs.delete(agentId);
  }
}

function requestSync({ state, nowMs }: Turn, agentId: string, change: Partial<SyncRow>): void {
  const known = state.volumeSyncs.get(agentId);
  const row = known ?? { seq: state.tables.newSeq(), agentId, slots: {}, isHeard: false };
  const number = Math.max(nowMs, (known?.number ?? 0) + 1);
  state.volumeSyncs.put({ ...row, ...change, number, tries: 0, dueMs: nowMs });
}

function holdUntil({ recovery }: State, untilMs: number | undefined): void {
  recovery.put({ ...recovery.get(RECOVERY_KEY), seq: 0, holdUntilMs: untilMs });
}

export function putRecord(state: State, row: Omit<RecordRow, "seq">): void {
  const seq = state.volumeRecords.get(row.record.slot)?.seq ?? state.tables.newSeq();
  state.volumeRecords.put({ ...row, seq });
  const [{ generation }, recovery] = [row.record, state.recovery.get(RECOVERY_KEY)];
  if (generation > (recovery?.generation ?? 0))
    state.recovery.put({ ...recovery, seq: 0, generation });
}

/** After an import, any agent may know more than we do. */
export function distrustRecords(turn: Turn): void {
  const { state, nowMs } = turn;
  for (const row of state.volumeRecords.rows()) {
    state.volumeRecords.put({ ...row, isUnverified: true });
    sendRecord(turn, row.record);
  }
  const { generation = 0 } = state.recovery.get(RECOVERY_KEY) ?? {};
  const lostTime = { fromMs: generation, toMs: nowMs };
  state.recovery.put({ seq: 0, generation, lostTime, holdUntilMs: nowMs + IMPORT_HOLD_MS });
  for (const { agentId } of [
    ...state.agents.values(),
    ...state.strays.values(),
    ...state.sharedVolumes.values(),
  ]) {
    askForRecords(turn, agentId, IMPORT_HOLD_MS);
    noteLoss(turn, agentId);
  }
}

/** Returns the request that the response with this number ends, if any. */
export function finishSync(state: State, agentId: string, number: number): SyncRow | undefined {
  const asked = state.volumeSyncs.get(agentId);
  if (asked?.number !== number) return undefined;
  state.volumeSyncs.delete(agentId);
  return asked;
}
