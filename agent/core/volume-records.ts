/**
 * Records which copy of a service's volume is current, for each volume of which this agent has a
 * copy. The records outlive a control plane that returns with older state (decision 38).
 *
 * 1. Of two records for one slot, that with the higher generation counts.
 * 2. No task starts on a copy that a later record has replaced.
 */

import {
  decodeVolumeSync,
  encodeVolumeSync,
  VOLUME_SYNC,
} from "../../worker/protocol/agents/volume-sync.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type { VolumeRecord, VolumeWriter } from "../../worker/protocol/rimrock/sharing.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { isSameJson } from "../../worker/std/plain-json.ts";
import { killRun } from "./container-life.ts";
import { queueExecutorMessage } from "./executors.ts";
import { taskInfo } from "./facts.ts";
import { checkpointedResources } from "./operations.ts";
import { isLive, type RunRow } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";
import type { StatusReason } from "./status.ts";
import { volumesOf } from "./volumes.ts";

/** Stores the records that come with a launch, or returns why the task must not start. */
export function admitToVolumes(
  state: AgentState,
  { frameworkId }: RunRow,
  task: mesos.TaskInfo,
): StatusReason | undefined {
  const sent = task.rimrock_terms?.volume_records ?? [];
  if (sent.length === 0) return undefined;
  const newer = storeRecords(state, sent).find(({ slot, key }) =>
    sent.some((it) => it.slot === slot && it.key !== key),
  );
  if (newer === undefined) return undefined;
  reportRecords(state, frameworkId, 0);
  const message = `The task's copy of its volumes is outdated; the current one is on agent ${newer.hostname}`;
  return { reason: "REASON_RESOURCES_UNKNOWN", message };
}

/** False if the message is about something else. */
export function syncVolumeRecords(
  state: AgentState,
  context: StepContext,
  { framework_id, executor_id, data }: link.CommandFrameworkMessage,
): boolean {
  const sync = executor_id.value === VOLUME_SYNC ? decodeVolumeSync(data) : undefined;
  if (sync === undefined) return false;
  const { records: sent = [], number } = sync;
  const records = storeRecords(state, sent);
  for (const run of [...state.run.values()].filter(isLive))
    if (isOnOutdatedCopy(taskInfo(state, run), sent, records))
      killRun(state, context, run, { cause: "KILLED" });
  reportRecords(state, framework_id.value, number);
  return true;
}

/** Keeps one record for each slot. It goes once this agent has no copy of its volume left. */
export function mergeRecords(
  records: readonly VolumeRecord[],
  resources: readonly mesos.Resource[] | undefined,
): readonly VolumeRecord[] {
  const present = new Set(volumesOf(resources).map(({ persistenceId }) => keyIn(persistenceId)));
  const bySlot = new Map<string, VolumeRecord>();
  for (const record of records) {
    const known = bySlot.get(record.slot) ?? record;
    const keys = new Set(
      [known, record].flatMap(({ key, local_keys = [] }) => [...local_keys, key]),
    );
    const newer = known.generation > record.generation ? known : record;
    bySlot.set(record.slot, { ...newer, local_keys: [...keys].filter((key) => present.has(key)) });
  }
  return [...bySlot.values()].filter(({ local_keys }) => local_keys?.length);
}

/** Whether the task uses a copy that `sent` is about, and that is not current in `records`. */
export function isOnOutdatedCopy(
  task: mesos.TaskInfo,
  sent: readonly VolumeRecord[],
  records: readonly VolumeRecord[],
): boolean {
  return (task.rimrock_terms?.volume_records ?? []).some(
    ({ key }) =>
      sent.some((it) => it.local_keys?.includes(key)) && !records.some((it) => it.key === key),
  );
}

/** The shared volumes that the task may write to. */
export function writtenBy({ task_id, rimrock_terms }: mesos.TaskInfo): readonly VolumeWriter[] {
  return (rimrock_terms?.shared_volumes ?? [])
    .filter(({ read_only }) => !read_only)
    .map(({ id }) => ({ task_id: task_id.value, key: keyIn(id) }));
}

function storeRecords(state: AgentState, sent: readonly VolumeRecord[]): readonly VolumeRecord[] {
  const row = state.resources.get("total");
  if (row === undefined) return [];
  const { volumeRecords: before = [] } = row;
  const volumeRecords = mergeRecords([...before, ...sent], checkpointedResources(state));
  if (!isSameJson(before, volumeRecords)) state.resources.put({ ...row, volumeRecords });
  return volumeRecords;
}

function reportRecords(state: AgentState, frameworkId: string, number: number): void {
  const runs = [...state.run.values()].filter(isLive);
  const writers = runs.flatMap((run) => writtenBy(taskInfo(state, run)));
  const records = state.resources.get("total")?.volumeRecords;
  const data = encodeVolumeSync({ number, records, writers });
  queueExecutorMessage(state, { frameworkId, executorId: VOLUME_SYNC }, data);
}

/** The persistence id of a service's volume is its copy's key, "#" and its path. */
function keyIn(persistenceId: string): string {
  return persistenceId.replace(/#.*/s, "");
}
