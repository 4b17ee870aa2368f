/** What is stored about backups. The repository itself is the record of which ones exist. */

import type { BackupAction, BackupTask } from "../../../../protocol/services/backups.ts";
import type { Row } from "../../../../std/table.ts";

/** The backups of a service, or of one member of a set. */
export interface Series {
  readonly serviceId: string;
  readonly member?: number;
}

/** The newest good backup of a series, as an agent last reported it. */
export interface GoodBackup {
  readonly id?: string;
  readonly atMs: number;
  /** Empty if the backup was only found in the repository, and is not of the current volumes. */
  readonly volumeIds: readonly string[];
  /** The names of its volumes, if it was only found in the repository. */
  readonly names?: readonly string[];
  readonly bytes?: number;
}

export interface SeriesRow extends Series, Row {
  /** The first scheduled time after this is due. */
  readonly sinceMs: number;
  /** Absent while the service is stopped. */
  readonly startedMs?: number;
  /** The ids of its current volumes, joined. */
  readonly volumes?: string;
  /** When `volumes` last changed. */
  readonly replacedMs?: number;
  /** Of the last backup. */
  readonly repository?: string;
  readonly last?: GoodBackup;
  /** An agent that cannot check backups made the last one, and has deleted none. */
  readonly isUnchecked?: boolean;
  readonly failure?:
    | { readonly atMs: number; readonly why: string; readonly isSuspect?: boolean }
    | undefined;
  readonly isOverdue?: boolean;
  /** The last backup that was written into new volumes. They may never have been attached. */
  readonly restored?: { readonly id: string; readonly atMs: number } | undefined;
}

export interface BackupWork extends Series {
  readonly action: BackupAction;
  /** A backup gets its agent and volumes at its launch. */
  readonly agentId?: string;
  readonly volumeIds?: readonly string[];
  readonly snapshot?: string;
  /** The name of each of `volumeIds` in the snapshot, if one was renamed since. */
  readonly backupNames?: readonly string[];
  /** The backup may initialize a missing repository. */
  readonly mayCreate?: boolean;
  readonly isManual?: boolean;
  readonly acceptsShrink?: boolean;
  /** The series to read instead of the service's own. */
  readonly from?: string;
  /** The service whose repository and secrets are used, if not its own. */
  readonly optionsOf?: string;
}

export interface BackupTaskRow extends BackupWork, Omit<BackupTask, "backups">, Row {
  readonly role: string;
  readonly repository: string;
  /** When it is given up or, once it has ended, forgotten. */
  readonly dueMs: number;
}

/** Also the host name of its snapshots, which therefore does not depend on the machine. */
export function seriesName({ serviceId, member }: Series): string {
  return member === undefined ? serviceId : `${serviceId}#${member}`;
}

export function isFailing({ failure, isOverdue }: SeriesRow): boolean {
  return failure !== undefined || isOverdue === true;
}

export function isActive({ state }: BackupTaskRow): boolean {
  return state === "pending" || state === "running";
}

/** A restore does so while it waits too, so that no further backup prunes before it. */
export function holdsRepository(task: BackupTaskRow): boolean {
  return task.action === "restore"
    ? isActive(task)
    : task.action === "backup" && task.state === "running";
}

export function repositoryKey({ role, repository }: BackupTaskRow): string {
  return `${role} ${repository.replace(/\/+$/, "")}`;
}
