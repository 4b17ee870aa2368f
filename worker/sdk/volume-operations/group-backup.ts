/** Backs up every service of a group that has backups configured. */

import { type BackupRequest, seriesOperands } from "../../protocol/services/backups.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import { SchedulerError } from "../error.ts";
import { fail, type OperationCallbacks, reasonOf } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { allPages } from "../pages.ts";
import { backUpService } from "./backups.ts";

/** The result of `planGroupBackup`. */
export interface GroupBackupPlan {
  /** One for each service, or for each member of a set. */
  readonly backups: readonly Pick<BackupRequest, "service" | "member">[];
  /** The volumes that no service's `rimrock.backup` covers. */
  readonly skipped: readonly Volume[];
}

/** Finds what `backUpGroup` would back up, and what it would leave out. */
export async function planGroupBackup(operator: Operator, group: string): Promise<GroupBackupPlan> {
  const filter = { service: group, state: ["in-use", "idle"] };
  const volumes = await allPages("volumes", (page) =>
    operator.volumes.list({ ...page, ...filter }),
  );
  const usersOf = ({ shared_by, service }: Volume): readonly string[] => shared_by ?? [service];
  const ids = [...new Set(volumes.flatMap(usersOf))].sort();
  const definitions = await Promise.all(ids.map((id) => operator.services.definition(id)));
  const configured = definitions.flatMap(({ id, rimrock }) => (rimrock.backup ? id : []));
  const backups = configured.flatMap((service): GroupBackupPlan["backups"] => {
    const members = volumes.flatMap((it) => (it.service === service ? (it.member ?? []) : []));
    const numbers = [...new Set(members)].sort((a, b) => a - b);
    return numbers.length > 0 ? numbers.map((member) => ({ service, member })) : [{ service }];
  });
  const isCovered = (volume: Volume): boolean =>
    definitions.some(
      ({ id, rimrock: { backup } }) =>
        backup && usersOf(volume).includes(id) && (backup.volumes?.includes(volume.path) ?? true),
    );
  const skipped = volumes.filter((it) => !isCovered(it));
  return { backups, skipped };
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
