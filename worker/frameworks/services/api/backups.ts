/** `/volumes/backup-tasks`. */

import { anyText, oneOf, truth, wholeNumber } from "../../../api/parameters.ts";
import { FORMER_NAMES_FEATURE } from "../../../protocol/link/features.ts";
import {
  type BackupTask,
  backupActions,
  serviceOfSeries,
} from "../../../protocol/services/backups.ts";
import { defined } from "../../../std/assert.ts";
import { parametersOf, refuse, required } from "../../route.ts";
import { seriesName } from "../core/rows/backups.ts";
import { findService } from "../core/selectors.ts";
import { type Asking, accepted, type ServicesVisit, serviceNamed, texts } from "./asking.ts";
import { agentWithId, checkUse, volumeNamed } from "./volumes.ts";

const SERIES = /^[\w./-]{1,1000}(#\d{0,5})?$/;
const PARAMETERS = {
  service: anyText,
  action: oneOf(backupActions),
  member: wholeNumber({ min: 0, max: 99_999 }),
  agent: anyText,
  backup: anyText,
  volume: texts,
  name: texts,
  init: truth,
  accept_shrink: truth,
  from: anyText,
};

export async function startBackupTask(
  asking: Asking<"POST /volumes/backup-tasks">,
): Promise<BackupTask> {
  const { env: visit } = asking;
  const {
    service,
    action,
    member,
    agent,
    backup = "",
    volume,
    name: backupNames,
    init,
    accept_shrink,
    from,
  } = parametersOf(asking, PARAMETERS);
  if (backupNames) await requireFormerNames(visit, required(volume, "volume")[0]);
  const { id: serviceId, spec } = serviceNamed(visit, required(service, "service"));
  if (action === "restore" && !/^[\da-f]{8,64}$/.test(backup))
    refuse(400, `Specify the ID of a backup. See: rimrock volume backups ${serviceId}`);
  if (backupNames && backupNames.length !== new Set(volume).size)
    refuse(400, "Specify one 'name' for each 'volume', or none.");
  const place =
    action === "restore"
      ? {
          snapshot: backup,
          backupNames,
          ...targetsOf(visit, required(volume, "volume"), spec.role),
        }
      : { agentId: agent?.slice(0, 255), mayCreate: init };
  if (from !== undefined && (action === "backup" || !SERIES.test(from)))
    refuse(
      400,
      "Only a list or a restore takes 'from', which must be like /shop/db or /shop/db#0.",
    );
  const terms =
    action === "backup"
      ? { isManual: true, acceptsShrink: accept_shrink || undefined }
      : { from: from && seriesNamed(from, member) };
  const work = { serviceId, action: required(action, "action"), member, ...place, ...terms };
  const { backupTask } = accepted(visit.command({ type: "START_BACKUP_TASK", work }));
  const { id, state } = defined(backupTask, "an accepted request has a task");
  return { id, state };
}

/** An older agent would restore whatever has the volume's present name in the backup. */
async function requireFormerNames(visit: ServicesVisit, name: string | undefined): Promise<void> {
  const { agent_id, hostname } = volumeNamed(visit, name).volume;
  if (!(await agentWithId(visit, agent_id))?.features?.includes(FORMER_NAMES_FEATURE))
    refuse(
      409,
      `Agent ${hostname} is too old to restore a renamed volume. Run: rimrock agent upgrade ${hostname}`,
    );
}

/** A set's member reads the same member's backups, unless `from` names another or ends in `#`. */
function seriesNamed(from: string, member: number | undefined): string {
  const serviceId = from.replace(/^\/?/, "/");
  return from.includes("#") ? serviceId.replace(/#$/, "") : seriesName({ serviceId, member });
}

function targetsOf(
  visit: ServicesVisit,
  names: readonly string[],
  role: string,
): { agentId: string | undefined; volumeIds: readonly string[] } {
  const found = [...new Set(names)].map((name) => volumeNamed(visit, name));
  const agentId = found[0]?.volume.agent_id;
  for (const each of found) {
    const { volume } = each;
    checkUse(visit, each, "upload");
    if (volume.state !== "detached" || volume.role !== role || volume.agent_id !== agentId)
      refuse(
        409,
        `Cannot restore into ${volume.name}: the volumes must be detached, on one agent, and in the team '${role}'.`,
      );
  }
  return { agentId, volumeIds: found.map(({ volume }) => volume.id) };
}

export function oneBackupTask(asking: Asking<"GET /volumes/backup-tasks">): BackupTask {
  const { env: visit } = asking;
  const id = required(parametersOf(asking, { id: anyText }).id, "id");
  const state = visit.state();
  const task = state.backupTasks.get(id);
  if (!task || !findService(state, visit.caller, task.serviceId))
    refuse(404, "There is no such backup task. Results are kept for two minutes.");
  const backups = state.cold.backupResults.get(id);
  const others = task.others?.filter((series) => {
    const origin = serviceOfSeries(series);
    if (!state.services.has(origin)) return SERIES.test(series);
    return backups?.length === 0 && findService(state, visit.caller, origin);
  });
  return { id, state: task.state, why: task.why, backups, others };
}
