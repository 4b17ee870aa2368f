/** Why a cluster is not exported, imported, restored or deleted. */
import { withStatus } from "./answer.ts";

export const backupErrors = {
  ...withStatus(400, {
    BACKUP_REFUSED: (why: string) => `The backup was rejected: ${why}. Nothing was changed.`,
    BACKUP_CALL_INVALID: (problem: string) => problem,
  }),
  ...withStatus(409, {
    IMPORT_OVERTAKEN: () =>
      "This part of the backup arrived out of sequence, possibly because another import or a " +
      "restore has started. Import the file again.",
    NOTHING_TO_UNDO: () => "There is no restore to undo. Specify a time to restore to instead.",
    NO_BOOKMARK: (why: string) => `Cloudflare cannot restore the cluster to that time: ${why}`,
    STORE_UNREADABLE: () =>
      "The master cannot load its stored state; see its log for the cause. Restore the " +
      "cluster to another time, undo the last restore, or delete the cluster with --force.",
    RENEWAL_FAILED: () =>
      "The import or restore was interrupted, and nothing was changed. Try again.",
    TASKS_RUNNING: (name: string, count: number) =>
      `The cluster '${name}' still has active tasks (${count}). Stop them first, or use ` +
      "--force, which leaves them running on their machines.",
    NO_RECOVERY: () =>
      "Point-in-time restore is available only on Cloudflare, not for a local cluster. Use " +
      "`rimrock cluster export` and `rimrock cluster import` instead.",
  }),
};
