/** Makes and lists backups, by starting a task on an agent and waiting for its report. */

import {
  type BackupRequest,
  seriesOperands,
  type VolumeBackup,
} from "../../protocol/services/backups.ts";
import { sleep } from "../clock.ts";
import { type Context, fail, failIfAborted, type OperationCallbacks } from "../operation.ts";
import type { Operator } from "../operator.ts";

const POLL_MS = 500;
/** A list usually starts within these polls, and then prints nothing but the backups. */
const SILENT_POLLS = 6;
const VERBS = { backup: "back up", list: "list the backups of", restore: "restore" };
const OTHERS_NAMED = 10;

/** Backs up a service's volumes now. Rejects if the backup fails or is suspect. */
export async function backUpService(
  operator: Operator,
  service: string,
  options: Pick<BackupRequest, "member" | "init" | "accept_shrink"> & OperationCallbacks = {},
): Promise<VolumeBackup> {
  const { member, init, accept_shrink } = options;
  const request = { service, member, init, accept_shrink, action: "backup" } as const;
  const [made] = await runBackupTask({ ...options, operator }, request);
  return made ?? fail(`the agent reported no backup of ${service}`);
}

/** Lists a service's backups from oldest to newest, and warns of backups under other names. */
export function listBackups(
  operator: Operator,
  service: string,
  options: Pick<BackupRequest, "member" | "agent" | "from"> & OperationCallbacks = {},
): Promise<readonly VolumeBackup[]> {
  const { member, agent, from } = options;
  return runBackupTask({ ...options, operator }, { service, member, agent, from, action: "list" });
}

export async function runBackupTask(
  context: Context,
  request: BackupRequest,
): Promise<readonly VolumeBackup[]> {
  const { operator, signal } = context;
  const { service, action, from } = request;
  const { id } = await operator.volumes.startBackupTask(request);
  for (let said = "", polls = 1; ; polls++) {
    await sleep(operator.clock, POLL_MS, signal);
    failIfAborted(signal);
    const { state, why, backups = [], others = [] } = await operator.volumes.getBackupTask(id);
    if (others.length > 0 && !(from && backups.length > 0))
      context.onWarning?.(othersText(request, others));
    if (state === "succeeded") return backups;
    if (state === "failed")
      fail(backups.length > 0 ? `${why}` : `cannot ${VERBS[action]} ${service}: ${why}`);
    if (state !== said && action !== "list") context.onProgress?.(`The ${action} is ${state}`);
    if (state === "pending" && action === "list" && polls === SILENT_POLLS)
      context.onProgress?.("Waiting for an agent to read the repository, for up to two minutes");
    said = state;
  }
}

function othersText({ service, member }: BackupRequest, others: readonly string[]): string {
  const operands = seriesOperands(member === undefined ? service : `${service}#${member}`);
  // Without `#`, a member would look for its own number under that name.
  const sources = others.map((it) => (member === undefined || it.includes("#") ? it : `${it}#`));
  const names =
    sources.slice(0, OTHERS_NAMED).join(", ") + (others.length > OTHERS_NAMED ? " and others" : "");
  const from = others.length === 1 ? names : "NAME";
  return `the repository has backups of ${names}; if they hold this service's data, run: rimrock volume restore ${operands} --from ${from}`;
}
