/** What is stored about volumes, apart from the reservation in an instance's row. */

import type { VolumeRecord } from "../../../../protocol/rimrock/sharing.ts";
import type { VolumeRename } from "../../../../protocol/services/volume-rename.ts";
import type { FormerName } from "../../../../protocol/services/volumes.ts";
import type { Needs } from "../../../../sdk/placement/needs.ts";
import type { Row } from "../../../../std/table.ts";
import type { Author } from "../../../core/contract.ts";
import type { Owned } from "../../../core/rights.ts";

export interface VolumeSize {
  readonly path: string;
  readonly sizeMb: number;
}

export interface RenameRecord {
  /** As commands take them: the rename, and the one that undoes it. */
  readonly forward: VolumeRename;
  readonly back: VolumeRename;
  /** The services that were stopped for it. */
  readonly stops: readonly string[];
  /** The stopped services that have their data afterward. */
  readonly resumes: readonly string[];
}

interface TakenPart extends RenameRecord {
  /** The agent has yet to remove that part. */
  readonly isLinked: boolean;
  /** A task has started on the emptied part, so it may have new data. */
  readonly isReused?: boolean;
}

/** It follows a copy between an instance's row and a standalone one. */
export interface RenameHistory {
  /** The renames that took a part of it. */
  readonly taken?: readonly TakenPart[];
  /** When a rename last moved its files to another folder. */
  readonly layoutMs?: number;
  /** Oldest first. `path` is the volume's present name. */
  readonly formerNames?: readonly (FormerName & { readonly path: string })[] | undefined;
}

/** What a copy passes on to the one that replaces it. */
export function historyOf({ layoutMs, formerNames }: RenameHistory = {}): RenameHistory {
  return { layoutMs, formerNames };
}

interface StandaloneFields extends Row, RenameHistory {
  /** The key of the volumes' reservation. */
  readonly id: string;
  readonly agentId: string;
  readonly role: string;
  readonly sinceMs: number;
  readonly hostname?: string;
  /** Of the service that they came from. A later service with its id may have another owner. */
  readonly owned?: Owned;
  /** Detached rows with the same key are attached together. */
  readonly batch?: string;
  /** A move or restore is filling them. The next attempt destroys them. */
  readonly isTemporary?: boolean;
  /** While a rename is filling them: the volume with the old name, and the copy to replace. */
  readonly renames?:
    | (RenameRecord & { readonly volumeId: string; readonly replacedKey?: string })
    | undefined;
  /** The key of the copy that has all their data, through one move or several. */
  readonly movedTo?: string;
  /** They were replaced while their agent was unreachable, so their data is in no other copy. */
  readonly absence?: "LOST" | "RETURNED";
  /** See `facts/writers.ts`. `instanceId` is the instance that they will replace. */
  readonly pause?: { readonly untilMs: number; readonly instanceId?: string } | undefined;
  /** They are yet to be created. */
  readonly pending?: PendingVolumes;
}

interface PendingVolumes {
  readonly needs: Needs;
  /** What their services need on the agent. It is checked, but not reserved. */
  readonly room?: Needs;
  readonly author: Author;
  /** Why the agent's last offer did not fit. */
  readonly misfit?: string;
}

/** An instance's volumes without the instance: detached on purpose, or found after a restore. */
export interface OwnVolumeRow extends StandaloneFields {
  readonly kind: "VOLUME";
  readonly serviceId: string;
  /** A row without `volumes` gets them from its agent's next offer. */
  readonly volumes?: readonly VolumeSize[];
  /** The number of their instance's launches. */
  readonly incarnation?: number;
  /** No other copy has replaced the volumes, so the service's next instance gets them back. */
  readonly isKept?: boolean;
}

/** A task without its instance. Its role is `*` if its service is unknown. */
export interface OrphanedTaskRow extends Pick<OwnVolumeRow, TaskField> {
  readonly kind: "TASK";
  /** The keys of the shared volumes that it writes to, once they are known. */
  readonly writes?: readonly string[];
  /** We gave it up, and its successor waits for it to stop (`facts/writers.ts`). */
  readonly isGivenUp?: boolean;
}
type TaskField = "seq" | "id" | "serviceId" | "agentId" | "role" | "sinceMs";

/** Both are stored in the table `stray`. */
export type StrayRow = OrphanedTaskRow | OwnVolumeRow;

/** One copy of a volume that the services of a group and role mount by name. */
export interface SharedVolumeRow extends StandaloneFields {
  readonly kind: "SHARED";
  readonly groupId: string;
  readonly name: string;
  readonly sizeMb: number;
  readonly isOfTenant?: boolean;
  /** See `volumes/last-use.ts`. */
  readonly composeName?: string;
  readonly images?: readonly string[];
  readonly isExternal?: boolean;
  /** Its group does not mount it. */
  readonly isDetached?: boolean;
  /** Its newest good backup by a service that has been deleted, as a renamed one is. */
  readonly backup?: EarlierBackup;
}

/** Equal for all copies and mounts of a shared volume. */
export function sharedKeyOf(volume: Pick<SharedVolumeRow, "groupId" | "role" | "name">): string {
  return `${volume.groupId} ${volume.role} ${volume.name}`;
}

export interface EarlierBackup {
  readonly serviceId: string;
  readonly repository: string;
  readonly atMs: number;
  /** The volume's name in it, if the volume has been renamed since. */
  readonly name?: string;
}

/** A copy that belongs to no instance. `facts/copies.ts` decodes its state. */
export type StandaloneRow = OwnVolumeRow | SharedVolumeRow;

/**
 * The part of a copy's state that its row alone decides. CURRENT is ATTACHED or KEPT, and UNUSED
 * is DETACHED or ORPHANED. A copy that is CREATING has the stage in which it will begin.
 */
export type Stage = "FILLING" | "CURRENT" | "UNUSED";

export function stageOf(row: StandaloneRow): Stage {
  if (row.isTemporary) return "FILLING";
  return (row.kind === "SHARED" ? !row.isDetached : row.isKept) ? "CURRENT" : "UNUSED";
}

/** Encodes what `stageOf` decodes. */
export function stageFlags(kind: StandaloneRow["kind"], stage: Stage): object {
  const isTemporary = stage === "FILLING" || undefined;
  return kind === "SHARED"
    ? { isTemporary, isDetached: stage !== "CURRENT" || undefined }
    : { isTemporary, isKept: stage === "CURRENT" || undefined };
}

/** It is stored as both FILLING and CURRENT. */
export function hasConflictingFlags(row: StandaloneRow): boolean {
  return row.isTemporary === true && stageOf({ ...row, isTemporary: false }) === "CURRENT";
}

/** Which copy of a volume is current: see `volumes/records.ts`. */
export interface RecordRow extends Row {
  readonly record: VolumeRecord;
  /** It comes from an export or an agent, and no task has run on its copy since. */
  readonly isUnverified?: boolean;
  /** Its agent has reported that it no longer has the copy. */
  readonly isMissing?: boolean;
}

/** An exchange of records that an agent has yet to answer: see `volume-store/agent-sync.ts`. */
export interface SyncRow extends Row {
  readonly agentId: string;
  /** Grows with each change, so that a late response does not count. */
  readonly number: number;
  /** The slots to send, by the key of the agent's copy. */
  readonly slots: Readonly<Record<string, string>>;
  /** The agent may know more than we do. */
  readonly isAwaited?: boolean;
  /** It was connected, but did not respond in time, so it is not awaited again. */
  readonly isTooOld?: boolean;
  /** The agent has been in contact since this row was made, and has not been lost since. */
  readonly isHeard: boolean;
  readonly tries: number;
  readonly dueMs: number;
}

/** One row, for catching up when our rows are older than the agents' state. */
export interface RecoveryRow extends Row {
  /** The highest of all records so far, also of deleted ones. */
  readonly generation?: number;
  /** While it is set, nothing starts on a volume. */
  readonly holdUntilMs?: number;
  /** Records with a generation in between were made after the last import's export. */
  readonly lostTime?: { readonly fromMs: number; readonly toMs: number } | undefined;
}

/** A row before it is added. */
export type Unstored<R> = Omit<R, "seq" | "sinceMs" | "isTemporary" | "isDetached" | "isKept">;
