/**
 * Every change to the row of a copy: see `docs/internals/volumes.md`. Callers decide and authorize.
 *
 * Only `destroyCopy` destroys data. Our rows may be older than the cluster, as after an import, so
 * a missing row is never a reason to destroy: that takes a record of our own decision.
 */

import { isTenant } from "../../../../api/identity.ts";
import { isTerminal } from "../../../../protocol/task-state.ts";
import { defined, unreachable } from "../../../../std/assert.ts";
import type { Author } from "../../../core/contract.ts";
import {
  decodeCopy,
  findStandalone,
  groupOf,
  isOwn,
  isShared,
  type VolumeCopy,
} from "../facts/copies.ts";
import { groupInKey, isOnLostAgent } from "../facts/shared-volumes.ts";
import { hasVolumes } from "../rows/instance-facts.ts";
import {
  type EarlierBackup,
  type OwnVolumeRow,
  type SharedVolumeRow,
  type Stage,
  type StandaloneRow,
  stageFlags,
  type Unstored,
} from "../rows/volumes.ts";
import type { InstanceRow, ReleaseRow } from "../rows.ts";
import { rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { type Turn, wakeGroup } from "../turn.ts";

/** After that, a task or copy that returns is an orphan, and is left alone. */
const KEPT_MS = 90 * 86_400_000;
const PRUNED_PER_RECORD = 4;
const FILLED = { pause: undefined, renames: undefined, absence: undefined, movedTo: undefined };

type Transition =
  /** It stays CREATING, because its agent's offer did not fit. */
  | ({ readonly type: "POSTPONE" } & Pick<StandaloneRow, "pending">)
  /** An offer shows it, which ends CREATING. */
  | ({ readonly type: "CONFIRM" } & Pick<OwnVolumeRow, "agentId" | "hostname" | "volumes">)
  /** It will be attached together with others. After FILL, it is FILLING until then. */
  | ({ readonly type: "BATCH" | "FILL" } & Pick<StandaloneRow, "batch">)
  | ({ readonly type: "PAUSE_WRITERS" } & Pick<StandaloneRow, "pause">)
  | ({ readonly type: "REMEMBER" } & Pick<SharedVolumeRow, "composeName" | "images" | "isExternal">)
  | ({ readonly type: "NOTE_MOVE" } & Pick<StandaloneRow, "movedTo">)
  /** A detached copy was replaced while its agent was lost, or that agent has returned since. */
  | ({ readonly type: "NOTE_ABSENCE" } & Pick<StandaloneRow, "absence">)
  | { readonly type: "NOTE_BACKUP"; readonly backup: EarlierBackup }
  | ({ readonly type: "NOTE_TAKEN" } & Pick<StandaloneRow, "taken">)
  | { readonly type: "DETACH"; readonly batch?: string }
  /** KEEP is for an own copy. A copy that has diverged is stored with the owner in its record. */
  | { readonly type: "ATTACH" | "KEEP" | "DIVERGE" };

type From = readonly VolumeCopy["state"][];
const UNUSED: From = ["FILLING", "DETACHED", "ORPHANED"];
const ANY: From = ["CREATING", "ATTACHED", "KEPT", ...UNUSED];

/** The states in which each change may be made. */
const FROM: { readonly [T in Transition["type"]]: From } = {
  POSTPONE: ["CREATING"],
  FILL: ["CREATING"],
  CONFIRM: ANY,
  ATTACH: ["KEPT", ...UNUSED],
  KEEP: ["KEPT", ...UNUSED],
  DETACH: ["CREATING", "ATTACHED", "KEPT", "DETACHED"],
  DIVERGE: ["KEPT", ...UNUSED],
  BATCH: ["CREATING", "DETACHED"],
  PAUSE_WRITERS: ["KEPT", ...UNUSED],
  NOTE_ABSENCE: ["DETACHED"],
  NOTE_BACKUP: ["CREATING", "ATTACHED", "KEPT"],
  REMEMBER: ["CREATING", "ATTACHED", "KEPT"],
  NOTE_MOVE: ["DETACHED"],
  NOTE_TAKEN: ANY,
};

/** Adds a copy that was requested, was found on an agent, or has lost its instance. */
export function addCopy<R extends StandaloneRow>(turn: Turn, copy: Unstored<R>, stage: Stage): R {
  const added = { seq: turn.state.tables.newSeq(), sinceMs: turn.nowMs };
  // TypeScript cannot tell that this restores the omitted fields.
  return put(turn.state, { ...copy, ...stageFlags(copy.kind, stage), ...added } as R);
}

export function changeCopy(turn: Turn, row: StandaloneRow, change: Transition): void {
  const { type, ...fields } = change;
  const { state: from } = decodeCopy(turn.state, row);
  // An assertion would repeat at every turn, and so stop all services over one odd row.
  if (!FROM[type].includes(from)) turn.state.oddTransitions.add(`${type} of a ${from} copy`);
  // The row of its instance takes over from that of an own copy.
  if (type === "ATTACH" && !isShared(row)) forgetCopy(turn.state, row);
  else put(turn.state, { ...row, ...fields, ...flagsAfter(type, row) });
  if (type === "DIVERGE") recordAbandoned(turn, row.id);
}

/** Encodes what `decodeCopy` decodes. */
function flagsAfter(type: Transition["type"], row: StandaloneRow) {
  switch (type) {
    case "CONFIRM":
      return { pending: undefined };
    case "ATTACH":
      return { ...stageFlags(row.kind, "CURRENT"), batch: undefined, ...FILLED };
    case "DETACH":
      return isShared(row) ? { isDetached: true } : { isKept: undefined };
    case "KEEP":
      return { ...stageFlags(row.kind, "CURRENT"), ...FILLED };
    case "FILL":
      return stageFlags(row.kind, "FILLING");
    case "POSTPONE":
    case "REMEMBER":
    case "BATCH":
    case "PAUSE_WRITERS":
    case "NOTE_ABSENCE":
    case "NOTE_BACKUP":
    case "NOTE_MOVE":
    case "NOTE_TAKEN":
    case "DIVERGE":
      return {};
    default:
      return unreachable(type);
  }
}

/** The row of a copy that an agent's record names, which proves that it was filled and attached. */
export function asComplete(row: StandaloneRow): StandaloneRow {
  const { batch, isTemporary, pause, renames, ...complete } = row;
  return complete;
}

/** Marks those of the replaced copies whose agent is lost, to report them when it returns. */
export function noteAbsent(turn: Turn, keys: readonly string[]): void {
  for (const row of keys.flatMap((key) => findStandalone(turn.state, key) ?? []))
    if (isOnLostAgent(turn.state, row))
      changeCopy(turn, row, { type: "NOTE_ABSENCE", absence: "LOST" });
}

/** Removes only the row. If the agent has the copy, an offer brings it back. */
export function forgetCopy(state: State, row: StandaloneRow): void {
  (isShared(row) ? state.sharedVolumes : state.strays).delete(row.id);
}

/** Its agent no longer has it. */
export function loseCopy(turn: Turn, row: StandaloneRow): void {
  forgetCopy(turn.state, row);
  forgetRecords(turn, row.id);
  recordAbandoned(turn, row.id);
}

/** Destroys the data in the name of `author`. An instance is released when its tasks have ended. */
export function destroyCopy(turn: Turn, row: StandaloneRow | InstanceRow, author: Author): void {
  prune(turn);
  turn.state.cold.wiped.put(row.id, author);
  forgetRecords(turn, row.id);
  keep(turn, row.id);
  if ("goal" in row) return;
  const { id, agentId, role, pending } = row;
  forgetCopy(turn.state, row);
  askForRelease(turn, { id, agentId, role, isSent: pending !== undefined });
  if (isShared(row) || row.pause) wakeGroup(turn, groupOf(row));
  else turn.dirty.add(row.serviceId);
}

/** The instance is about to lose its row. Its volumes stay, unless they were destroyed. */
export function leaveReservation(turn: Turn, instance: InstanceRow): void {
  const { id, site, reservation, launch } = instance;
  const keepsData = hasVolumes(instance) && turn.state.cold.wiped.get(id) === undefined;
  const taskIds = launch?.tasks.filter((task) => !isTerminal(task.state)).map((task) => task.id);
  if (taskIds?.length || keepsData) recordAbandoned(turn, id);
  if (site && reservation && !keepsData) {
    const { role, isConfirmed } = reservation;
    askForRelease(turn, { id, agentId: site.agentId, role, isSent: !isConfirmed, taskIds });
  }
  if (!keepsData) forgetRecords(turn, id);
}

function askForRelease({ state }: Turn, release: Omit<ReleaseRow, "seq">): void {
  const seq = state.releases.get(release.id)?.seq ?? state.tables.newSeq();
  state.releases.put({ ...release, seq });
  state.session.revive(release.role);
}

export function noteReleaseSent({ releases }: State, id: string, agentId: string): void {
  const release = releases.get(id);
  if (release) releases.put({ ...release, agentId, isSent: true });
}

/** The task has ended or never existed, so offers show what it had of the reservation `id`. */
export function noteReleasedByTask(state: State, id: string, taskId: string): void {
  const release = state.releases.get(id);
  if (!release?.taskIds) return;
  state.releases.put({ ...release, taskIds: release.taskIds.filter((it) => it !== taskId) });
  // If nothing was reserved, the agent has no new resources that would cause another offer.
  state.session.revive(release.role);
}

/** An offer has shown that the reservation is gone. */
export function finishRelease({ releases }: State, id: string): void {
  releases.delete(id);
}

/** Each new record clears away a few old ones. */
export function recordAbandoned(turn: Turn, id: string): void {
  prune(turn);
  turn.state.cold.abandoned.put(id, turn.nowMs);
  keep(turn, id);
}

/** Frees the slot of volumes that are gone (`volumes/records.ts`). */
function forgetRecords({ state }: Turn, key: string): void {
  for (const slot of [...state.index.slotsOfKey.get(key)]) state.volumeRecords.delete(slot);
}

/** Format 12 stored shared volumes among the strays. */
export function migrateSharedVolumes(state: State): void {
  type OldRow = OwnVolumeRow & { isReplaced?: boolean };
  const rows: readonly OldRow[] = state.strays.rows().filter(isOwn);
  for (const { serviceId: _, volumes: [volume] = [], isReplaced: isDetached, ...row } of rows) {
    const groupId = groupInKey(row.id);
    if (groupId === undefined) continue;
    const { path: name, sizeMb } = defined(volume, "a shared volume has a name");
    state.strays.delete(row.id);
    const isOfTenant = rowsOf(state.services, state.index.servicesOfGroup.get(groupId)).some(
      (it) => it.owner === row.owned?.owner && isTenant(it.author),
    );
    put(state, { ...row, kind: "SHARED", groupId, name, sizeMb, isDetached, isOfTenant });
  }
}

export function changeOwner(state: State, row: StandaloneRow, owner: string): void {
  if (row.owned) put(state, { ...row, owned: { ...row.owned, owner } });
}

function put<R extends StandaloneRow>(state: State, row: R): R {
  const copy: StandaloneRow = row;
  if (isShared(copy)) state.sharedVolumes.put(copy);
  else state.strays.put(copy);
  return row;
}

function keep({ state, nowMs }: Turn, id: string): void {
  const untilMs = nowMs + KEPT_MS;
  state.cold.expiries.put(`${new Date(untilMs).toISOString()} ${id}`, { id, untilMs });
}

function prune(turn: Turn): void {
  const { cold, instances, releases, strays, sharedVolumes } = turn.state;
  for (const [key, { id, untilMs }] of cold.expiries.entries({ limit: PRUNED_PER_RECORD })) {
    if (turn.nowMs < untilMs) return;
    cold.expiries.delete(key);
    if ([instances, releases, strays, sharedVolumes].some((it) => it.has(id))) keep(turn, id);
    else for (const table of [cold.abandoned, cold.wiped]) table.delete(id);
  }
}
