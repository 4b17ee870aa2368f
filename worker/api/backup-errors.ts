/** Why a cluster is not exported, imported, restored or deleted. */
import { withStatus } from "./answer.ts";

export const backupErrors = {
  ...withStatus(400, {
    BACKUP_REFUSED: (why: string) => `The backup is refused: ${why}. Nothing was changed.`,
    BACKUP_CALL_INVALID: (problem: string) => problem,
  }),
  ...withStatus(409, {
    IMPORT_OVERTAKEN: () =>
      "This line does not follow the last one that arrived: another import or a restore may have begun. Import the file again.",
    NOTHING_TO_UNDO: () => "There is no restore to undo. Name a time instead.",
    NO_BOOKMARK: (why: string) => `The platform cannot go back to that time: ${why}`,
    STORE_UNREADABLE: () =>
      "The master cannot load its state; the log says why. Restore the cluster to another time, undo the last restore, or delete it with --force.",
    RENEWAL_FAILED: () => "The call was interrupted, and nothing was changed. Try again.",
    TASKS_RUNNING: (name: string, count: number) =>
      `The cluster '${name}' has tasks that have not ended (${count}). End them first; --force leaves them running on their machines.`,
    NO_RECOVERY: () =>
      "The local platform has no point-in-time recovery; a deployment on Cloudflare has. Use `rimrock cluster export` and `import` here.",
  }),
};
