/**
 * Records which copy of each volume is current (decision 38).
 *
 * 1. A *slot* names a volume across its copies: a shared volume by its group and name, and an
 *    instance's volumes by its service and a number.
 * 2. Whenever another copy takes a slot, the record's generation grows. It is a time, so that it
 *    also exceeds the generations that an import has lost.
 * 3. Every launch carries its records. The agents of both copies get each replacement.
 */

import type { VolumeRecord } from "../../../../protocol/rimrock/sharing.ts";
import { sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { standaloneOf } from "../facts/copies.ts";
import { findShared, keyPathOf } from "../facts/shared-volumes.ts";
import { hasAnyVolume, holdUntilMs } from "../facts/writers.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { hasVolumes, isRunning, mayHaveData } from "../rows/instance-facts.ts";
import { type SharedVolumeRow, stageOf } from "../rows/volumes.ts";
import type { InstanceRow } from "../rows.ts";
import { definitionOf, isInformed, ownedOf, recordOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { putRecord, sendRecord } from "../volume-store/agent-sync.ts";
import { heldSizesOf } from "./own.ts";

type Copy = Omit<VolumeRecord, "generation">;

/** Makes the volumes that the instance uses the current copies, and returns their records. */
export function recordCopiesOf(turn: Turn, instance: InstanceRow): readonly VolumeRecord[] {
  return copiesOf(turn.state, instance).map((copy) => recordCopy(turn, copy));
}

/** For volumes that were attached, and may not be launched on for a long time. */
export function recordAttached(turn: Turn, key: string): void {
  const { instances, sharedVolumes } = turn.state;
  const [instance, volume] = [instances.get(key), sharedVolumes.get(key)];
  if (instance) recordCopiesOf(turn, instance);
  if (volume) recordCopy(turn, sharedCopyOf(volume));
}

/**
 * Any agent's record beats that of a copy which an earlier release attached, or which had not been
 * launched on at the time of an export.
 */
export function recordEarlierCopies(state: State, { isImported = false }): void {
  const add = (copy: Copy | undefined): void => {
    if (copy === undefined || state.volumeRecords.has(copy.slot)) return;
    putRecord(state, { record: { ...copy, generation: 0 }, isUnverified: true });
  };
  for (const it of state.sharedVolumes.values())
    if (!it.pending && stageOf(it) === "CURRENT") add(sharedCopyOf(it));
  for (const it of state.instances.values())
    if ((isImported ? mayHaveData(it) : it.incarnation > 0) && !state.index.slotsOfKey.has(it.id))
      add(ownCopyOf(state, it));
}

/** Once a task has run on a copy, a record that arrives late must not switch to another. */
export function verifyRecords({ state }: Turn, { definition, all }: Replicas): void {
  if (!hasAnyVolume(definition.spec) || holdUntilMs(state) !== undefined || !isInformed(state))
    return;
  const { spec } = definition;
  const shared = sharedVolumesOf(spec).flatMap(({ name }) => findShared(state, spec, name) ?? []);
  for (const instance of all) {
    if (!isRunning(instance) || instance.lostSinceMs !== undefined) continue;
    for (const { id } of [instance, ...shared]) {
      const row = recordOf(state, id);
      if (row?.isUnverified && row.record.agent_id === instance.site?.agentId)
        putRecord(state, { record: row.record });
    }
  }
}

function recordCopy(turn: Turn, copy: Copy): VolumeRecord {
  const { state, nowMs } = turn;
  const row = state.volumeRecords.get(copy.slot);
  if (row?.record.key === copy.key) {
    const record = { ...row.record, ...copy };
    if (!isSameJson(record, row.record)) putRecord(state, { ...row, record });
    return record;
  }
  const generation = Math.max(nowMs, (row?.record.generation ?? 0) + 1);
  const diverged_keys = row?.record.diverged_keys?.filter((key) => key !== copy.key);
  const record = { ...copy, generation, diverged_keys };
  putRecord(state, { record });
  if (row) for (const each of [row.record, record]) sendRecord(turn, each);
  return record;
}

function copiesOf(state: State, instance: InstanceRow): readonly Copy[] {
  const { spec } = definitionOf(state, instance);
  const shared = sharedVolumesOf(spec).flatMap(({ name }) => findShared(state, spec, name) ?? []);
  const own = ownCopyOf(state, instance);
  return [...new Set(shared)]
    .filter(({ pending }) => !pending)
    .map(sharedCopyOf)
    .concat(own ?? []);
}

function sharedCopyOf(volume: SharedVolumeRow): Copy {
  const { id: key, groupId, name, role, agentId, hostname = agentId, owned } = volume;
  return {
    ...{ key, role, hostname, agent_id: agentId, owner: owned?.owner, user: owned?.user },
    slot: `${role} ${keyPathOf(groupId)} ${name}`,
    volumes: [{ path: name, size_mb: volume.sizeMb }],
    is_of_tenant: volume.isOfTenant,
  };
}

function ownCopyOf(state: State, instance: InstanceRow): Copy | undefined {
  const { id: key, site, goal } = instance;
  if (!site || !hasVolumes(instance) || goal === "DECOMMISSIONED") return undefined;
  const definition = definitionOf(state, instance);
  const { spec } = definition;
  // Such volumes belong to their machine, and have no copies on others.
  if (spec.rimrock.everyAgent) return undefined;
  return {
    ...{ ...ownedOf(definition), key, agent_id: site.agentId, hostname: site.hostname },
    slot: recordOf(state, key)?.record.slot ?? freeSlot(state, instance, spec.role),
    volumes: heldSizesOf(instance, spec).map(({ path, sizeMb }) => ({ path, size_mb: sizeMb })),
  };
}

/** An instance without a number succeeds the copy that was detached last, if there is one. */
function freeSlot(state: State, { serviceId, member }: InstanceRow, role: string): string {
  const slotOf = (number: number): string => `${role} ${serviceId} ${number}`;
  if (member !== undefined) return slotOf(member);
  const [vacated] = standaloneOf(state, serviceId)
    .flatMap(
      (it) => (it.role === role && stageOf(it) !== "CURRENT" && recordOf(state, it.id)) || [],
    )
    .slice(-1);
  if (vacated) return vacated.record.slot;
  let number = 0;
  while (state.volumeRecords.has(slotOf(number))) number++;
  return slotOf(number);
}
