/** Backs up every service of a group that has backups configured. */

import { type BackupRequest, seriesOperands } from "../../protocol/services/backups.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import { SchedulerError } from "../error.ts";
import { fail, type OperationCallbacks, reasonOf } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { allPages, readEach } from "../pages.ts";
import { backUpService } from "./backups.ts";

/** The result of `planGroupBackup`. */
export interface GroupBackupPlan {
  /** One for each service, or for each member of a set. */
  readonly backups: readonly Pick<BackupRequest, "service" | "member">[];
  /** The volumes that these backups leave out, including kept and detached ones. */
  readonly skipped: readonly Volume[];
}

/** Finds what `backUpGroup` would back up, and what it would leave out. */
export async function planGroupBackup(operator: Operator, group: string): Promise<GroupBackupPlan> {
  const all = await allPages("volumes", (page) =>
    operator.volumes.list({ ...page, service: group }),
  );
  const attached = all.filter(({ state }) => state === "in-use" || state === "idle");
  const ids = [...new Set(attached.flatMap(usersOf))].sort();
  const services = await readEach(ids, (id) => operator.services.get(id));
  const backups: GroupBackupPlan["backups"][number][] = [];
  const covered = new Set<Volume>();
  for (const { id, definition, backup_series = [{}] } of services) {
    const { backup } = definition.rimrock;
    if (backup === undefined) continue;
    const used = attached.filter((it) => usersOf(it).includes(id));
    for (const { member } of backup_series) {
      backups.push({ service: id, ...(member !== undefined && { member }) });
      // A backup reads one instance, although one that was scaled away still has its volumes.
      const own = used.filter((it) => !it.shared_by && it.member === member);
      const source = own.find(({ state }) => state === "in-use") ?? own[0];
      for (const it of used) {
        const isRead = it.shared_by !== undefined || it.instance_id === source?.instance_id;
        if (isRead && (backup.volumes?.includes(it.path) ?? true)) covered.add(it);
      }
    }
  }
  return { backups, skipped: all.filter((it) => !covered.has(it)) };
}

function usersOf({ shared_by, service }: Volume): readonly string[] {
  return shared_by ?? [service];
}

/** Makes a plan's backups in turn. If one fails, it makes the others, and then rejects. */
export async function backUpGroup(
  operator: Operator,
  { backups }: GroupBackupPlan,
  callbacks: OperationCallbacks = {},
): Promise<void> {
  const failures: string[] = [];
  for (const { service, member } of backups) {
    const name = seriesOperands(member === undefined ? service : `${service}#${member}`);
    const onProgress = (line: string): void => callbacks.onProgress?.(`${name}: ${line}`);
    await backUpService(operator, service, { ...callbacks, onProgress, member }).catch((cause) => {
      if (!SchedulerError.is(cause) || cause.code === "ABORTED") throw cause;
      failures.push(reasonOf(cause));
    });
  }
  if (failures.length > 0)
    fail(`${failures.length} of ${backups.length} backups failed: ${failures.join("; ")}`);
}
