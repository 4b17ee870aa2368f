/**
 * Moves the store from one life to the next. The directory names the current life, and the store
 * notes the one that its rows belong to.
 *
 * 1. The directory has the new life before the store goes back, so the next start notices that.
 * 2. Before either, the store notes which life comes next. A restore takes this note back too: a
 *    store that still has it has not gone back, and its own credentials count.
 * 3. Carried tables are taken once, and have left the directory before anything can be revoked.
 */

import { backupErrors } from "../../api/backup-errors.ts";
import type { Checked } from "../../api/request.ts";
import { loadState } from "../../core/load.ts";
import { step } from "../../core/master.ts";
import { callerOf } from "../../core/state/audit-log.ts";
import type { Principal } from "../../core/state/input.ts";
import type { MasterSettings } from "../../core/state/settings.ts";
import {
  CLUSTER_DELETED,
  type LivesPort,
  type Renewal,
  type StoreLife,
} from "../../ports/backup.ts";
import { type Runtime, stackOf } from "../../runtime/runtime.ts";
import { err, ok } from "../../std/result.ts";
import { sendCarried, takeCarried } from "./carry.ts";
import { importStaged } from "./import.ts";
import type { WholeStore } from "./records.ts";
import { reviveCluster, reviverOf, reviveStored } from "./revive.ts";
import { dropStaged, stagedHead } from "./staging.ts";

export interface LivesPorts {
  readonly clusterId: string;
  readonly settings: MasterSettings;
  readonly runtime: Runtime;
  readonly store: WholeStore;
  readonly directory: LivesPort;
  /** The platform's point-in-time recovery. */
  readonly recovery: {
    getBookmarkForTime(time: Date): Promise<string>;
    /** Returns the bookmark that undoes it. */
    onNextSessionRestoreBookmark(bookmark: string): Promise<string>;
  };
}

interface Note {
  readonly name?: string;
  readonly next?: string;
  /** The import or restore did not happen, and the life goes on with the old rows. */
  readonly failure?: "INTERRUPTED" | "BAD_RECORDS";
}

/** Skipped if the lost time's numbers are unknown. Each agent's own are skipped in any case. */
const LOST_SEQS = 100_000_000;

/** Brings the store into the current life. Call it before the state is loaded. */
export async function enterLife(ports: LivesPorts): Promise<void> {
  const { store, directory, clusterId } = ports;
  const life = await currentLife(ports);
  const note = noteOf(store);
  if (life !== undefined && life.name !== note.name) {
    await store.migrate();
    await (life.name === note.next ? goOn(ports, life) : comeBack(ports, life));
    dropStaged(store.values);
  } else if (note.next !== undefined) {
    // The announcement may still arrive, but its import is over.
    store.values.put("life", { ...note, failure: "INTERRUPTED" } satisfies Note);
  }
  if (life?.carried === undefined) return;
  await store.sync();
  await directory.setLife(clusterId, { ...life, carried: undefined });
}

/** Announces the next life. Unless it refuses, the object must restart before its next turn. */
export async function leaveLife(
  ports: LivesPorts,
  { principal, name, renewal }: { principal: Principal; name: string; renewal: Renewal },
): Promise<Checked<undefined>> {
  const { store, directory, clusterId, runtime, recovery } = ports;
  const old = await currentLife(ports);
  const note = noteOf(store);
  const isCurrent = old === undefined || old.name === note.name || old.name === note.next;
  if (renewal.type === "IMPORT" && !isCurrent) return err(backupErrors.STORE_UNREADABLE());
  const bookmark = await bookmarkOf(ports, renewal, old);
  if (!bookmark.ok) return bookmark;
  if (isCurrent) store.values.put("life", { name: old?.name, next: name } satisfies Note);
  await store.sync();
  const atMs = runtime.nowMs();
  const audit = { ...auditOf(renewal.type, sourceOf(renewal), atMs), ...callerOf({ principal }) };
  const life = { name, validFromMs: atMs, audit };
  if (bookmark.value === undefined) {
    await directory.setLife(clusterId, { ...life, undo: old?.undo });
    return ok(undefined);
  }
  // This may be the first call after an upgrade. A store that cannot migrate must still go back.
  await store
    .migrate()
    .catch((error) =>
      runtime.logError(
        `could not upgrade the master's database schema before a restore; the restore continues anyway: ${stackOf(error)}`,
      ),
    );
  const carried = isCurrent
    ? await sendCarried(store, (part, text) => directory.carry(clusterId, part, text))
    : (old.carried ?? { tables: [], parts: 0 });
  // A failed undo can be repeated. After another restore, the old bookmark would undo too much.
  const kept = renewal.type === "UNDO_RESTORE" ? old?.undo : undefined;
  await directory.setLife(clusterId, { ...life, carried, undo: kept });
  const undo = await recovery.onNextSessionRestoreBookmark(bookmark.value);
  await directory.setLife(clusterId, { ...life, carried, undo });
  return ok(undefined);
}

/** Whether the import or restore that was to begin this life has happened. */
export function checkBegun(store: WholeStore, life: string): Checked<undefined> {
  const { name, failure } = noteOf(store);
  if (name !== life || failure === "INTERRUPTED") return err(backupErrors.RENEWAL_FAILED());
  const why = "the master cannot load its stored records; see its log for the cause";
  return failure === undefined ? ok(undefined) : err(backupErrors.BACKUP_REFUSED(why));
}

/** Throws if the cluster is deleted. */
export async function currentLife({
  directory,
  clusterId,
}: LivesPorts): Promise<StoreLife | undefined> {
  const life = await directory.lifeOf(clusterId);
  if (life === "DELETED") throw new Error(CLUSTER_DELETED);
  return life;
}

/** The store has not gone back: the life begins with an import, or its restore has failed. */
async function goOn(
  { store, runtime, settings }: LivesPorts,
  { name, audit }: StoreLife,
): Promise<void> {
  const isImport = audit.call === "IMPORT" && noteOf(store).failure === undefined;
  // An import gets one attempt. If it exhausts the object's memory, the old rows stay.
  store.values.put("life", { name, failure: "INTERRUPTED" } satisfies Note);
  if (!isImport) return;
  await store.sync();
  try {
    store.transaction(() => {
      const seq = importStaged(store, reviverOf(runtime)) + LOST_SEQS;
      reviveCluster(store, runtime, { seq, audit, policy: settings.policy });
      // A trial, which saves nothing: rows that the master cannot start with must not stay.
      const stamp = { turn: 1, nowMs: runtime.nowMs(), seed: 0, principal: {} };
      step(loadState(store.stream(), { cold: store.cold, settings }), {
        ...stamp,
        input: { type: "RESTARTED" },
      });
      store.values.put("life", { name } satisfies Note);
    });
  } catch (error) {
    runtime.logError(
      `the master could not load the imported backup, so the import was rolled back and the cluster keeps its previous state: ${stackOf(error)}`,
    );
    store.values.put("life", { name, failure: "BAD_RECORDS" } satisfies Note);
  }
}

/** The store is from the past: restored, or replaced by a copy from an earlier life. */
async function comeBack(ports: LivesPorts, life: StoreLife): Promise<void> {
  const { store, runtime, settings, directory, clusterId } = ports;
  const { name, carried } = life;
  const parts: string[] = [];
  while (parts.length < (carried?.parts ?? 0))
    parts.push(await directory.carried(clusterId, parts.length));
  const audit = carried
    ? life.audit
    : auditOf("RESTORE", "a copy from an earlier store generation", runtime.nowMs());
  store.transaction(() => {
    const seq =
      takeCarried(store, life, parts) + (carried?.tables.includes("counter") ? 0 : LOST_SEQS);
    reviveStored(store, reviverOf(runtime));
    reviveCluster(store, runtime, { seq, audit, policy: settings.policy });
    store.values.put("life", { name } satisfies Note);
  });
}

/** Where the store goes back to. An import goes nowhere, but must be staged. */
async function bookmarkOf(
  { store, recovery }: LivesPorts,
  renewal: Renewal,
  life: StoreLife | undefined,
): Promise<Checked<string | undefined>> {
  if (renewal.type === "IMPORT") {
    const isStaged = stagedHead(store.values)?.digest === renewal.digest;
    return isStaged ? ok(undefined) : err(backupErrors.IMPORT_OVERTAKEN());
  }
  if (renewal.type === "UNDO_RESTORE")
    return life?.undo ? ok(life.undo) : err(backupErrors.NOTHING_TO_UNDO());
  try {
    return ok(await recovery.getBookmarkForTime(new Date(renewal.toMs)));
  } catch (error) {
    const why = String(error);
    return err(
      why.includes("does not implement")
        ? backupErrors.NO_RECOVERY()
        : backupErrors.NO_BOOKMARK(why),
    );
  }
}

function noteOf({ values }: WholeStore): Note {
  return values.get<Note>("life") ?? {};
}

function sourceOf(renewal: Renewal): string {
  if (renewal.type === "IMPORT") return `backup ${renewal.digest.slice(0, 16)}`;
  return renewal.type === "RESTORE"
    ? `as of ${new Date(renewal.toMs).toISOString()}`
    : "the state before the last restore";
}

function auditOf(call: Renewal["type"], after: string, atMs: number): StoreLife["audit"] {
  return { atMs, call, changes: [{ subject: "cluster", field: "state", after }] };
}
