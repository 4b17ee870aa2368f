/**
 * Finds the shared volume that each of the file's named volumes stands for. As in Docker, its
 * `name` decides, which defaults to `PROJECT_KEY`, and a volume remembers it as `compose_name`.
 *
 * A volume has its first key as its own name. One without `compose_name` was last applied by a
 * release that ignored `name`, so it stays with its key.
 */

import { renameCommand, type VolumeRename } from "../../worker/protocol/services/volume-rename.ts";
import type { Volume } from "../../worker/protocol/services/volumes.ts";
import { isObject } from "../../worker/protocol/wire/descriptor.ts";
import { type ComposeFiles, idOf, mapMounts, type Project, type Report } from "./model.ts";

interface Search extends ComposeFiles, Report {
  /** The group's shared volumes. */
  readonly own: readonly Volume[];
  /** Those of other groups. Undefined if the cluster is not asked. */
  others(): Promise<readonly Volume[] | undefined>;
}

interface Named {
  /** Its mounts and backups name the shared volumes, instead of the keys. */
  readonly project: Project;
  /** Compose's name for each shared volume. */
  readonly names: ReadonlyMap<string, string>;
  /** Of the volumes that deleted projects have left. */
  readonly takeovers: readonly VolumeRename[];
}

export async function nameVolumes(search: Search): Promise<Named> {
  const { project, selected, own, warn, reject } = search;
  const [group, prefix] = [`/${idOf(project.name)}`, `${project.name}_`];
  const mounted = selected.flatMap((it) => project.services[it]?.volumes ?? []);
  const [names, byKey] = [new Map<string, string>(), new Map<string, string>()];
  const takeovers: VolumeRename[] = [];
  const find = (path: string): Volume | undefined => own.find((it) => it.path === path);
  const entries = Object.entries(project.volumes).map(([key, volume]) => {
    const name = volume?.name ?? prefix + key;
    const marked = own.filter((it) => it.compose_name === name);
    const known = marked.find(({ path }) => path === key) ?? marked[0];
    if (known) names.set(known.path, name);
    return { key, name, known, isExternal: volume?.external === true };
  });
  // A key with the default name has the first right to the volume of that key.
  const rank = ({ key, name }: (typeof entries)[number]): number => Number(name !== prefix + key);
  for (const { key, name, known, isExternal } of entries.sort((a, b) => rank(a) - rank(b))) {
    const isFree = (path: string): boolean => (names.get(path) ?? name) === name;
    const short = name.startsWith(prefix) ? name.slice(prefix.length) : key;
    const usable = [find(key), find(short)].filter(
      (it) => it && isFree(it.path) && (!it.compose_name || name === prefix + it.path),
    );
    const found = known ?? usable[0];
    const twin = [...names].find(([, it]) => it === name)?.[0];
    const fresh = [short, name].find((it) => !find(it) && isFree(it)) ?? `${name}_${own.length}`;
    const path = found?.path ?? twin ?? fresh;
    names.set(path, name);
    byKey.set(key, path);
    const isUsed = mounted.some(({ type, source }) => type === "volume" && source === key);
    if (known || !isUsed || (found ? name === prefix + path : twin)) continue;
    const others = await search.others();
    const meant =
      (found && usable[1] !== found && usable[1]) || others?.find((it) => isNamed(it, name));
    if (meant === undefined) {
      if (isExternal && others && !found)
        reject(
          `volumes.${key}.external`,
          `no volume is named ${name}; remove 'external' to create it, or see: rimrock volume list`,
        );
      continue;
    }
    const rename = { id: meant.name, name: path, ...(meant.service !== group && { group }) };
    const [at, command] = [`volumes.${key}.name`, renameCommand(rename)];
    if (found)
      warn(
        at,
        `${found.name} stays in use, because an earlier release ignored this name; to use ${name} instead, run: ${command}`,
      );
    // Otherwise a preview of the same file would take production's data.
    else if (meant.shared_by?.length)
      reject(
        at,
        `${name} is mounted by ${meant.shared_by.join(", ")}, and projects cannot share a volume; ` +
          `choose another name, or stop them and take it over with: ${command}`,
      );
    else takeovers.push(rename);
  }
  return { project: withNames(project, byKey), names, takeovers };
}

function isNamed({ compose_name, service, path }: Volume, name: string): boolean {
  if (compose_name !== undefined) return compose_name === name;
  return name.endsWith(`_${path}`) && `/${idOf(name.slice(0, -path.length - 1))}` === service;
}

function withNames(project: Project, byKey: ReadonlyMap<string, string>): Project {
  const renamed = <Block extends object>(block: Block): Block => {
    const { backup }: { backup?: unknown } = Object(block);
    if (!isObject(backup) || !Array.isArray(backup.volumes)) return block;
    return {
      ...block,
      backup: { ...backup, volumes: backup.volumes.map((it) => byKey.get(it) ?? it) },
    };
  };
  const { services } = mapMounts(project, (mount) =>
    mount.type === "volume" && mount.source
      ? { ...mount, source: byKey.get(mount.source) ?? mount.source }
      : mount,
  );
  const all = Object.entries(services).map(([name, it]) => [
    name,
    { ...it, "x-rimrock": renamed(it["x-rimrock"]) },
  ]);
  return {
    ...project,
    services: Object.fromEntries(all),
    "x-rimrock": renamed(project["x-rimrock"]),
  };
}
