/** Backups of services' volumes, which agents make with restic. */

import { textHash } from "../../std/text-hash.ts";
import type { Schedule } from "../jobs/job.ts";

/** No other variable reaches restic: some would make it run commands or read the host's files. */
export interface BackupSecrets {
  /** The secret with the password that encrypts the repository. Required. */
  readonly RESTIC_PASSWORD: string;
  /** The secret with the access key's ID. Required for S3. */
  readonly AWS_ACCESS_KEY_ID?: string | undefined;
  /** The secret with the access key. Required for S3. */
  readonly AWS_SECRET_ACCESS_KEY?: string | undefined;
}

export interface BackupOptions {
  /** When to back up, as in a job: `0 3 * * *`. Required. */
  readonly schedule: Schedule | string;
  /** `s3:https://HOST/BUCKET/PREFIX`, or an absolute path on the volume's machine. Required. */
  readonly repository: string;
  /** The names of the stored secrets that restic gets. Required. */
  readonly secrets: BackupSecrets;
  /** How many scheduled backups to keep, and how many manual ones. Default: 7. */
  readonly keep: number;
  /** A shell command that runs first in the service's container, such as `pg_dump -f FILE`. */
  readonly command?: string | undefined;
  /** The names of the volumes to back up. Default: all. */
  readonly volumes?: readonly string[] | undefined;
}

/** The state of a service's or member's scheduled backups. */
export interface BackupSeries {
  readonly member?: number | undefined;
  /** When the next backup is due. Absent while the service is stopped. */
  readonly next?: string | undefined;
  /** The last restore. */
  readonly restored?: { readonly backup: string; readonly at: string } | undefined;
}

/** The most that can be kept, and that are listed. */
export const BACKUPS_MAX = 500;

export const backupActions = ["backup", "list", "restore"] as const;
export type BackupAction = (typeof backupActions)[number];

export interface BackupRequest {
  readonly service: string;
  readonly action: BackupAction;
  /** Required for a set with volumes of its own. */
  readonly member?: number | undefined;
  /** For `backup`: initialize a missing repository, even if the service has used it before. */
  readonly init?: boolean | undefined;
  /** For `backup`: count it as good, even if the data has shrunk or was replaced. */
  readonly accept_shrink?: boolean | undefined;
  /** For `list` and `restore`: the service that made the backups, as `ID` or `ID#MEMBER`. */
  readonly from?: string | undefined;
  /** For `list`: the ID of the agent that reads the repository. Default: the volume's, or any. */
  readonly agent?: string | undefined;
  /** For `restore`: the backup's ID. */
  readonly backup?: string | undefined;
  /** For `restore`: the IDs of the empty, detached volumes to fill. */
  readonly volume?: readonly string[] | undefined;
  /** For `restore`: the name that each of those has in the backup. Default: its present name. */
  readonly name?: readonly string[] | undefined;
}

/** One backup of a service's volumes. */
export interface VolumeBackup {
  /** The short ID of restic's snapshot. */
  readonly id: string;
  readonly time: string;
  /** Changes when the service's volumes are moved or replaced. */
  readonly tag?: string | undefined;
  /** The names of its volumes. */
  readonly volumes: readonly string[];
  /** The size of its files. Older agents do not report it. */
  readonly bytes?: number | undefined;
  /** A user asked for it, rather than the schedule. */
  readonly manual?: boolean | undefined;
  /** It was made with `accept_shrink`. */
  readonly accepted?: boolean | undefined;
  /** Why it seems to lack data. Such a backup deletes no other, and is restored only by its ID. */
  readonly suspect?: string | undefined;
}

export interface BackupTask {
  readonly id: string;
  readonly state: "pending" | "running" | "succeeded" | "failed";
  /** Why it has failed. */
  readonly why?: string | undefined;
  /** The new backup, or the listed ones from oldest to newest. */
  readonly backups?: readonly VolumeBackup[] | undefined;
  /** For `list`: values for `from`. If there are backups, only services that no longer exist. */
  readonly others?: readonly string[] | undefined;
}

/** The `data` of a backup task's last status, as JSON. A backup may exist despite a problem. */
export interface BackupReport {
  readonly backups: readonly VolumeBackup[];
  readonly problem?: string | undefined;
  /** The newest good backup, if the new one is suspect. */
  readonly good?: VolumeBackup | undefined;
  /** For a list: the other series in the repository. */
  readonly others?: readonly string[] | undefined;
}

/** `backups` are ordered from oldest to newest. */
export function newestGood(backups: readonly VolumeBackup[]): VolumeBackup | undefined {
  return backups.findLast(({ suspect }) => !suspect);
}

/** The `tag` of the backups of these volumes. */
export function copyTag(volumeIds: readonly string[]): string {
  return `rimrock-${textHash(String(volumeIds.toSorted()))}`;
}

/** A snapshot's tags have the form `NAME=VALUE`, URL-encoded because restic splits at commas. */
export function tagValue(tags: readonly string[], name: string): string | undefined {
  const encoded = tags.find((tag) => tag.startsWith(`${name}=`))?.slice(name.length + 1);
  try {
    return encoded && decodeURIComponent(encoded.replaceAll("+", " "));
  } catch {
    // A tag that was added with restic itself need not be encoded.
    return encoded;
  }
}

/** The words that name a series, which is `ID` or `ID#MEMBER`, in a command. */
export function seriesOperands(series: string): string {
  return series.replace("#", " --member ");
}

export function serviceOfSeries(series: string): string {
  return series.replace(/#.*/, "");
}

/** Without S3's keys, restic would use the machine's own cloud credentials. */
export function requiredSecrets(repository: string): readonly (keyof BackupSecrets)[] {
  return repository.startsWith("/")
    ? ["RESTIC_PASSWORD"]
    : ["RESTIC_PASSWORD", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
}

/** Among the tasks of the services framework. */
export function isBackupTask(taskId: string): boolean {
  return /^backup-[\d.]+-\d+$/.test(taskId);
}
