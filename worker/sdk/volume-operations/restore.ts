/** Restarts a service on new volumes that are filled from a backup. */

import {
  type BackupRequest,
  newestGood,
  serviceOfSeries,
  type VolumeBackup,
} from "../../protocol/services/backups.ts";
import { isResident, type RunSpec, sharedVolumesOf } from "../../protocol/services/run-spec.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import { formatCount } from "../../std/readable.ts";
import { SchedulerError } from "../error.ts";
import { type Context, confirmOrFail, fail, type OperationCallbacks } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { confirmCopy } from "./archive.ts";
import { runBackupTask } from "./backups.ts";
import { matchVolumes } from "./former-names.ts";
import { copyVolume, counterpartOf, type Replaced, replaceVolumes } from "./replace.ts";
import { preventSeed } from "./unseeded.ts";

/** The options of `restoreService`. */
export interface RestoreOptions extends Pick<BackupRequest, "member" | "from">, OperationCallbacks {
  /** The backup's ID. Default: the newest good one. */
  readonly backup?: string | undefined;
  /** The ID of the agent for the new volumes, or "auto". Default: that of the current ones. */
  readonly agent?: string | undefined;
}

/** The result of `restoreService`. */
export interface Restored extends Replaced {
  /** The service's full ID. */
  readonly service: string;
  readonly backup: VolumeBackup;
  /** The replaced volumes that the backup has. Any other may be the only copy of its data. */
  readonly superseded: readonly Volume[];
}

/** Restores a backup into new volumes, switches the service to them, and waits for its start. */
export async function restoreService(
  operator: Operator,
  name: string,
  options: RestoreOptions = {},
): Promise<Restored> {
  const context = { ...options, operator };
  const { backup: id, member, from } = options;
  const shown = await operator.services.get(name);
  const { id: service, definition, volumes = [] } = shown;
  const own = volumes.filter(
    (it) => it.state !== "detached" && (member === undefined || (it.member ?? member) === member),
  );
  const agent = options.agent ?? currentAgent(service, own);
  const reader = agent === "auto" ? await activeReader(operator, own) : agent;
  const all = await runBackupTask(context, {
    service,
    member,
    agent: reader,
    from,
    action: "list",
  });
  const wanted = id ? `backup '${id}'` : all.length > 0 ? "good backup" : "backup";
  const operands = member === undefined ? service : `${service} --member ${member}`;
  const list = `rimrock volume backups ${operands}${from ? ` --from ${from}` : ""}`;
  const chosen =
    (id === undefined ? newestGood(all) : all.findLast((it) => id.startsWith(it.id))) ??
    fail(`${from ?? service} has no ${wanted}; see: ${list}`);
  for (const risk of risksOf(chosen, id ? [] : all, own)) context.onWarning?.(risk);
  const text = `Restart ${service} from backup ${chosen.id} of ${chosen.time}? The old volumes are kept, detached.`;
  await confirmOrFail(context, { text, affectsOthers: false });
  const result = await replaceVolumes(context, {
    ...{ service, agent, member },
    fill: async ({ volumes, signal, stopWriters }) => {
      if (from) await protectOriginal(context, volumes, { service, from });
      const mine = volumes.filter((it) => !it.shared_by || mounts(definition, it));
      const filled = await restoreInto({ ...context, signal }, mine, {
        service,
        member,
        from,
        chosen,
      });
      if (filled.length === 0)
        fail(
          `${service} has none of the backup's volumes: ${chosen.volumes.join(", ")}; if they were renamed, deploy the old names first`,
        );
      const rest = volumes.filter((it) => !filled.includes(it));
      const old = await stopWriters();
      // The machine may have become unreachable only now.
      const lost = lostMachineRisk(old);
      if (lost && lost !== lostMachineRisk(own)) context.onWarning?.(lost);
      if (!(await fillOthers({ ...context, signal }, rest, { service, old, signal }))) return;
      const text = "This affects other services. Switch to the new volumes?";
      await confirmOrFail(context, { text, affectsOthers: true });
    },
  });
  const backedUp = matchVolumes(own, chosen).map(({ volume }) => volume.id);
  const superseded = result.replaced.filter(({ id }) => backedUp.includes(id));
  return { service, backup: chosen, ...result, superseded };
}

/** A trial must neither stop the service that made the backup nor replace its volumes. */
async function protectOriginal(
  { operator }: Context,
  volumes: readonly Volume[],
  { service, from }: { service: string; from: string },
): Promise<void> {
  const original = await operator.services.get(serviceOfSeries(from)).catch((cause) => {
    if (!SchedulerError.is(cause, "NOT_FOUND")) throw cause;
  });
  if (!original || original.id === service) return;
  const touched = original.volumes?.find((it) => counterpartOf(it, volumes)?.role === it.role);
  if (touched)
    fail(
      `restoring ${service} would also replace the volume '${touched.path}' of ${original.id}; put ${service} in another project`,
    );
}

/** By default, the volumes' agent lists the backups, but a drained one runs no task. */
async function activeReader(
  operator: Operator,
  [volume]: readonly Volume[],
): Promise<string | undefined> {
  if (volume === undefined || volume.why) return undefined;
  const { agents } = await operator.records.search("agents", { state: ["active"], limit: 1_000 });
  const able = agents.filter(({ lacks }) => !lacks?.includes("shared_volumes"));
  return (able.find(({ id }) => id === volume.agent_id) ?? able[0])?.id;
}

function currentAgent(service: string, [volume]: readonly Volume[]): string {
  if (volume && !volume.why) return volume.agent_id;
  return fail(
    `${volume?.why ?? `${service} has no volume.`} Choose an agent with --agent; see: rimrock agent list`,
  );
}

function risksOf(
  chosen: VolumeBackup,
  all: readonly VolumeBackup[],
  own: readonly Volume[],
): string[] {
  const at = all.indexOf(chosen);
  const skipped = all.slice(at + 1);
  const newest = skipped.at(-1);
  const older = all.slice(0, at).findLast(({ tag, suspect }) => !suspect && tag !== chosen.tag);
  const matches = matchVolumes(own, chosen);
  const omitted = own.flatMap((it) => (matches.some(({ volume }) => volume === it) ? [] : it.path));
  const unused = chosen.volumes.filter((it) => own[0] && !matches.some(({ name }) => name === it));
  const moved = matches.find(
    ({ volume: { layout_since = "" }, renames }) =>
      renames.length === 0 && Date.parse(layout_since) > Date.parse(chosen.time),
  )?.volume;
  return [
    unused[0] &&
      `the backup also has ${unused.join(", ")}, which the service does not mount; to get that data, deploy the old names first`,
    moved &&
      `backup ${chosen.id} is from before a rename moved the files of '${moved.path}' to another folder, ` +
        "so the service will not find them until you move them again with 'rimrock volume rename'",
    newest &&
      `skipping ${formatCount(skipped.length, "newer, suspect backup")}; in ${newest.id} of ${newest.time}, ${newest.suspect}. ` +
        `To restore that one, add --backup ${newest.id}`,
    chosen.suspect && `backup ${chosen.id} is suspect: ${chosen.suspect}`,
    older &&
      `backup ${chosen.id} was made after the volumes were moved or replaced. ` +
        `To restore the last backup from before that (${older.time}), add --backup ${older.id}`,
    omitted[0] &&
      `volumes that the backup omits start empty, unless other services mount them: ${omitted.join(", ")}`,
    lostMachineRisk(own),
  ].flatMap((it) => it ?? []);
}

function lostMachineRisk(volumes: readonly Volume[]): string | undefined {
  const host = volumes.find(({ state, why }) => why && state !== "creating")?.hostname;
  return host && `make sure that ${host} is off; otherwise its instances run until it reconnects`;
}

function mounts(spec: RunSpec, { path, shared_by }: Volume): boolean {
  return shared_by !== undefined && sharedVolumesOf(spec).some(({ name }) => name === path);
}

/** Returns the volumes that the backup has. */
async function restoreInto(
  context: Context,
  volumes: readonly Volume[],
  {
    chosen,
    ...request
  }: Pick<BackupRequest, "service" | "member" | "from"> & { chosen: VolumeBackup },
): Promise<readonly Volume[]> {
  const matches = matchVolumes(volumes, chosen);
  const restore = { ...request, action: "restore", backup: chosen.id } as const;
  const volume = matches.flatMap((it) => (it.renames.length === 0 ? it.volume.id : []));
  if (volume.length > 0) await runBackupTask(context, { ...restore, volume });
  // Each gets a task of its own, because renames may have split one volume into several.
  for (const { volume, name, renames } of matches.filter((it) => it.renames.length > 0)) {
    const { id, path } = volume;
    context.onProgress?.(`Restoring '${path}', which the backup has as '${name}'`);
    await runBackupTask(context, { ...restore, volume: [id], name: [name] });
    for (const { from_folder, to_folder } of renames)
      if (from_folder || to_folder)
        await context.operator.volumes.link(id, {
          from: id,
          from_folder,
          to_folder,
          signal: context.signal,
        });
  }
  return matches.map((it) => it.volume);
}

/**
 * Other services' volumes are copied or, from a dead machine, restored from their own backups.
 * Returns whether another service loses its current data.
 */
async function fillOthers(
  context: Context,
  volumes: readonly Volume[],
  { service, old, signal }: { service: string; old: readonly Volume[]; signal: AbortSignal },
): Promise<boolean> {
  let empty = volumes;
  const users = new Set<string>();
  for (const to of volumes) {
    const from = counterpartOf(to, old);
    const others =
      from?.shared_by?.filter((id) => id !== service && id !== `${service}.before`) ?? [];
    if (from && !from.why && others.length > 0) {
      context.onWarning?.(`'${to.path}' keeps its current data, because ${others[0]} mounts it`);
      await confirmCopy(context, [from, to]);
      await copyVolume(context, { from, to, signal });
      empty = empty.filter((it) => it !== to);
    } else for (const id of others) users.add(id);
  }
  for (const user of users) {
    const { definition } = await context.operator.services.get(user);
    const theirs = empty.filter((it) => mounts(definition, it));
    if (!definition.rimrock.backup || theirs.length === 0) continue;
    const member = definition.rimrock.set && isResident(definition) ? 0 : undefined;
    const request = { service: user, member, agent: volumes[0]?.agent_id };
    const chosen = newestGood(await runBackupTask(context, { ...request, action: "list" }));
    const filled = chosen ? await restoreInto(context, theirs, { ...request, chosen }) : [];
    for (const { path } of filled)
      context.onWarning?.(`'${path}' of ${user} returns to its backup of ${chosen?.time}`);
    empty = empty.filter((it) => !filled.includes(it));
  }
  for (const volume of empty) {
    context.onWarning?.(`no backup has the volume '${volume.path}', so it starts empty`);
    await preventSeed(context, volume, counterpartOf(volume, old)?.shared_by ?? []);
  }
  return users.size > 0;
}
