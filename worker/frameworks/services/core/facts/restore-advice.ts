/**
 * How to keep a volume's data: a move while its agent can be reached, which loses nothing, and
 * otherwise its newest good backup, if it has one.
 */

import { REVOKED_TEXT } from "../../../../protocol/records/alerts.ts";
import { instanceName } from "../../../../protocol/services/instance-name.ts";
import { persistentVolumesOf, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import type { FormerName } from "../../../../protocol/services/volumes.ts";
import { formatSpan } from "../../../../std/readable.ts";
import { type Series, type SeriesRow, seriesName } from "../rows/backups.ts";
import { hasVolumes } from "../rows/instance-facts.ts";
import type { EarlierBackup, RenameHistory } from "../rows/volumes.ts";
import type { InstanceRow } from "../rows.ts";
import { definitionOf, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { usedVolumes } from "./home.ts";
import { isOnLostAgent, usersOf } from "./shared-volumes.ts";

interface LostVolume {
  readonly name: string;
  /** The services that mount it. */
  readonly users: readonly string[];
  readonly member?: number;
  readonly backup?: EarlierBackup;
  readonly formerNames?: readonly FormerName[];
}

/** `name` is a volume's. Those that must be on one agent move with it. */
export function moveCommand(name: string): string {
  return `rimrock volume move ${name} --agent auto`;
}

/** The command that moves the volumes that pin the instance, if it has any that can be reached. */
export function instanceMove(state: State, instance: InstanceRow): string | undefined {
  const { spec } = definitionOf(state, instance);
  // Such volumes belong to their machine.
  if (spec.rimrock.everyAgent) return undefined;
  const [own] = hasVolumes(instance) ? persistentVolumesOf(spec) : [];
  const [volume] =
    own && instance.site
      ? [{ id: instance.id, name: own.containerPath, agentId: instance.site.agentId }]
      : usedVolumes(state, spec).filter(({ pending }) => !pending);
  if (volume === undefined || isOnLostAgent(state, volume)) return undefined;
  return moveCommand(`${instanceName({ id: volume.id })}/${volume.name}`);
}

/** For a change that is about to stop the instance, or to give up its volumes. */
export function keepAdvice(state: State, instance: InstanceRow, nowMs: number): string | undefined {
  const { site } = instance;
  if (!site || isOnLostAgent(state, site))
    return instanceAdvice(state, definitionOf(state, instance).spec, instance, nowMs);
  const move = instanceMove(state, instance);
  return move && `To continue on another agent with the current data, run "${move}".`;
}

/** For an instance's own volumes and the shared ones that tie it to its agent, if it has any. */
export function instanceAdvice(
  state: State,
  spec: RunSpec,
  { member, formerNames, site }: Pick<Series, "member"> & Pick<InstanceRow, "site"> & RenameHistory,
  nowMs: number,
): string | undefined {
  const volumes = [
    ...persistentVolumesOf(spec).map((it) => ({
      name: it.containerPath,
      users: [spec.id],
      member,
      formerNames: formerNames?.filter(({ path }) => path === it.containerPath),
    })),
    ...usedVolumes(state, spec).map((it) => ({
      name: it.name,
      users: usersOf(state, it).map(({ id }) => id),
      backup: it.backup,
      formerNames: it.formerNames,
    })),
  ];
  if (volumes.length === 0) return undefined;
  const agent = state.agents.get((site ?? usedVolumes(state, spec)[0])?.agentId ?? "");
  return `${agent?.isRevoked ? `${REVOKED_TEXT}. ` : ""}${restoreAdvice(state, volumes, nowMs)}`;
}

/** Names one restore, which also fills other services' shared volumes from their backups. */
export function restoreAdvice(state: State, volumes: readonly LostVolume[], nowMs: number): string {
  const seriesOf = ({ users, member }: LostVolume): SeriesRow[] =>
    rowsOf(
      state.backups,
      users.flatMap((id) => [...state.index.backupsOfService.get(id)]),
    )
      .filter((it) => member === undefined || it.member === member)
      .sort((a, b) => (b.last?.atMs ?? 0) - (a.last?.atMs ?? 0));
  const holdersOf = (volume: LostVolume): SeriesRow[] =>
    seriesOf(volume).filter(({ last }) =>
      [volume, ...(volume.formerNames ?? [])].some(
        ({ name }) =>
          last?.names?.includes(name) ?? last?.volumeIds.some((id) => id.endsWith(`#${name}`)),
      ),
    );
  const inherited = volumes.some((it) => holdersOf(it).length > 0)
    ? undefined
    : volumes.find((it) => it.backup);
  if (inherited?.backup) return earlierAdvice(state, inherited, inherited.backup, nowMs);
  // A backup without the volume may have a dump of it.
  const [series] = [...volumes.flatMap(holdersOf), ...volumes.flatMap(seriesOf)];
  const omitted = volumes
    .flatMap((it) => (holdersOf(it).length > 0 ? [] : `'${it.name}'`))
    .join(", ");
  if (series === undefined) return `There is no backup of ${omitted}.`;
  const { serviceId, member, repository } = series;
  const target = `${serviceId}${member === undefined ? "" : ` --member ${member}`}`;
  // It names no backup, because after an import the repository has newer ones than we know of.
  const command = `"rimrock volume restore ${target} --agent auto"`;
  const backup = state.services.get(serviceId)?.spec.rimrock.backup;
  if (repository && repository !== backup?.repository)
    return `The backups of ${serviceId} are in its earlier repository; set rimrock.backup.repository to ${repository} again, and run ${command}.`;
  const good = newestGoodBackup(state, serviceId, member);
  if (good === undefined)
    return `There is no backup of ${serviceId} on record; if its repository has one, restore it with ${command}.`;
  const rest = backup?.command
    ? ` It has what the backup command wrote, but not the files of ${omitted}.`
    : ` There is no backup of ${omitted}.`;
  return (
    `The newest good backup of ${serviceId}${good.id ? ` (${good.id})` : ""} is ${formatSpan(nowMs - good.atMs)} old; ` +
    `if the data is lost, restore it with ${command}.${omitted && rest}`
  );
}

/** For a volume whose services have been renamed, and have not backed it up since. */
function earlierAdvice(
  state: State,
  { name, users, formerNames }: LostVolume,
  { serviceId, repository, atMs, name: oldName = name }: EarlierBackup,
  nowMs: number,
): string {
  const reader = users.find(
    (id) => state.services.get(id)?.spec.rimrock.backup?.repository === repository,
  );
  const from = reader === serviceId ? "" : ` --from ${serviceId}`;
  const first = reader
    ? ""
    : `give a service that mounts it the backup repository ${repository}, and `;
  return (
    `The newest good backup of '${name}' is ${formatSpan(nowMs - atMs)} old, and was made by ${serviceId}; ` +
    (oldName === name || formerNames?.some((it) => it.name === oldName)
      ? ""
      : `it has the old name '${oldName}', which the service must mount; `) +
    `if the data is lost, ${first}restore it with "rimrock volume restore ${reader ?? users[0] ?? "SERVICE"}${from} --agent auto".`
  );
}

/** The newest backup known to have data. Earlier releases did not record its ID. */
export function newestGoodBackup(
  state: State,
  serviceId: string,
  member: number | undefined,
): { readonly id?: string; readonly atMs: number } | undefined {
  const { last, repository } = state.backups.get(seriesName({ serviceId, member })) ?? {};
  // A restore reads only the repository that the definition names now.
  if (repository !== state.services.get(serviceId)?.spec.rimrock.backup?.repository)
    return undefined;
  return last && last.bytes !== 0 ? { id: last.id, atMs: last.atMs } : undefined;
}
