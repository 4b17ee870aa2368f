/**
 * Finds the project that a new one may be under another name, because its file has moved, its
 * checkout has another name, or `name` has changed. To the control plane, that is just another
 * project, whose data no plan leaves behind.
 */

import { basename, posix } from "node:path";
import type { App } from "../../worker/protocol/services/app.ts";
import type { SharedDisk } from "../../worker/protocol/services/task-fields.ts";
import { renameCommand } from "../../worker/protocol/services/volume-rename.ts";
import type { Volume } from "../../worker/protocol/services/volumes.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { agentPlatforms } from "../publish/build/publish.ts";
import type { LocalContext } from "../publish/context.ts";
import { appsOf, DEFAULT_PLATFORM, sharedVolumesIn } from "./gather.ts";
import { chooseImages, imageNameOf } from "./images.ts";
import type { ChosenImage, ProjectReport } from "./model.ts";
import { fillIn, type Plan } from "./plan.ts";

/** Bounds the requests. With more, they are previews or copies of one project. */
const PROJECTS_READ = 5;

/** A writable mount of a volume that may not exist yet. */
interface Empty extends SharedDisk {
  /** Of its service, relative to the group. */
  readonly id: string;
  readonly target: string | undefined;
  /** Whether its service may be the one that ran this image. */
  isLike(image: string | undefined): boolean;
  /** Whether it shows this path of the container, which no deeper mount covers. */
  shows(path: string): boolean;
  /** The command that gives it, or a path `below` it, the part `subPath` of this volume. */
  command(volume: Volume, subPath: string | undefined, below?: string): string;
}

/** The volume `id` may get the `name` of an empty one. */
interface Takeover {
  readonly id: string;
  readonly name: string;
  /** Of its service. A volume of an earlier release remembers none. */
  readonly image?: string;
}

/** A warning for each such project, with the commands that take its data over. */
export async function earlierProjects(
  context: LocalContext,
  plan: Plan,
  roleOf: (id: string) => string | undefined,
): Promise<{ readonly warnings: readonly string[]; readonly takeovers: readonly Takeover[] }> {
  const { facts, group } = plan;
  const mounts = facts.stored.size + facts.kept.length > 0 ? [] : writableMounts(plan, roleOf);
  if (mounts.length === 0) return { warnings: [], takeovers: [] };
  const all = await sharedVolumesIn(context);
  const volumes = all.filter(({ service }) => service !== group.id);
  // `facts.volumes` also has the detached ones, on which no service starts.
  const empty = mounts.filter(
    ({ name }) => !all.some((it) => it.service === group.id && it.path === name),
  );
  const groups = volumes.flatMap(({ service, shared_by }) =>
    empty.some(({ id }) => shared_by?.includes(`${service}/${id}`)) ? service : [],
  );
  const warnings: string[] = [];
  const takeovers: Takeover[] = [];
  for (const other of [...new Set(groups)].slice(0, PROJECTS_READ)) {
    const apps = await appsOf(context, other);
    const common = apps.filter((app) => group.apps.some(({ id }) => app.id === `${other}/${id}`));
    // Unrelated projects often have one service in common, such as `db`.
    if (common.length * 2 < apps.length) continue;
    const own = volumes.filter(({ service }) => service === other);
    const found = empty.flatMap((mount) => takeoversFor(mount, common, own));
    const commands = new Set(found.map(({ command }) => command));
    takeovers.push(...found);
    // A stopped service keeps its ports and hostnames.
    if (
      commands.size > 0 &&
      apps.some(({ rimrock }) => rimrock.publish?.length || rimrock.hosts?.length)
    )
      commands.add(`rimrock service delete ${other} --keep-volumes`);
    const heading =
      `the new project ${group.id} starts with empty volumes, and ${other} has the same services. ` +
      `To update ${other} instead, add 'name: ${other.slice(1)}' to the file. To stop it and take its data over, run:`;
    if (commands.size > 0) warnings.push([heading, ...commands].join("\n  "));
    // A database that starts between two renames would apply its journal to the wrong file.
    for (const { id, name } of empty)
      if (new Set(found.flatMap((it) => (it.name === name ? it.id : []))).size > 1)
        warnings.push(
          `the data of ${group.id}/${id} is in several volumes. If that service already runs, ` +
            `run "rimrock service stop ${group.id}/${id}" before the renames, and start it afterward`,
        );
  }
  // Of a deleted project, the control plane finds only the volumes with an equal name.
  for (const mount of empty) {
    const folder = basename(facts.volumeNames.get(mount.name) ?? "");
    for (const volume of volumes.filter((it) => it.state === "kept" && it.path !== mount.name)) {
      const { service, compose_name: path = "", images = [] } = volume;
      const isAlike = images.length === 0 || images.some(mount.isLike);
      if (!path.startsWith("./") || basename(path) !== folder || !isAlike) continue;
      const heading = `${folder} starts empty, and ${service} has left ${path}. To take that over, run:`;
      warnings.push(`${heading}\n  ${mount.command(volume, mount.subPath)}`);
      takeovers.push({ id: volume.name, name: mount.name });
    }
  }
  return { warnings: [...new Set(warnings)], takeovers };
}

/**
 * A takeover may follow the apply, and changes no definition. So a service that starts empty gets
 * the image that last used the data.
 */
export async function withEarlierImages(
  context: LocalContext,
  plan: Plan,
  takeovers: readonly Takeover[],
  report: ProjectReport,
): Promise<Plan> {
  if (takeovers.length === 0) return plan;
  const { facts, services, group } = plan;
  const all = await sharedVolumesIn(context);
  const [platform = DEFAULT_PLATFORM] = await agentPlatforms(context);
  const lastImagesOf = (name: string): readonly string[] => {
    const mounts = services.get(name)?.definition.container?.volumes ?? [];
    const written = mounts.flatMap(({ mode, shared }) => (mode === "RW" && shared?.name) || []);
    // Its own data has already decided.
    if (all.some((it) => it.service === group.id && written.includes(it.path))) return [];
    return takeovers
      .filter((it) => written.includes(it.name))
      .flatMap(({ id, image = "" }) => [image, ...(all.find((it) => it.name === id)?.images ?? [])])
      .filter((it) => it.startsWith(`${facts.project.services[name]?.image}@`));
  };
  const names = [...facts.images].flatMap(([name, { reference }]) =>
    (lastImagesOf(name)[0] ?? reference) === reference ? [] : name,
  );
  const search = { ...facts, ...report, context, platform, pulls: false, lastImagesOf };
  const images = new Map<string, ChosenImage>();
  for (const name of names) {
    // The project may only resemble the other one, and then needs none of its images.
    let isReadable = true;
    const reject = (key: string): void => {
      isReadable = false;
      const last = lastImagesOf(name)[0];
      report.warn(key, `${last} cannot be read, so a takeover would run a newer image on its data`);
    };
    const chosen = (await chooseImages([name], { ...search, reject })).get(name);
    if (chosen && isReadable) images.set(name, chosen);
  }
  if (images.size === 0) return plan;
  const why = "which last used the data that it may take over; for the newest image, add --pull";
  for (const [name, { reference }] of images)
    if (reference === lastImagesOf(name)[0])
      report.warn(`services.${name}.image`, `this runs ${reference}, ${why}`);
  return fillIn(plan, { images }, report);
}

function writableMounts(
  { facts, services, group }: Plan,
  roleOf: (id: string) => string | undefined,
): readonly Empty[] {
  const filled = facts.takeovers.map(({ name }) => name);
  return [...services].flatMap(([name, { definition }]) =>
    (definition.container?.volumes ?? []).flatMap(({ shared, containerPath, mode }): Empty[] => {
      if (!shared?.name || mode !== "RW" || filled.includes(shared.name)) return [];
      const [{ id }, { build, image } = {}] = [definition, facts.project.services[name]];
      const own = { ...shared, name: shared.name };
      const isLike: Empty["isLike"] = (it) => Boolean(build) || untagged(it) === untagged(image);
      const shows: Empty["shows"] = (path) =>
        isWithin(path, containerPath ?? "") &&
        !definition.container?.volumes?.some(
          ({ containerPath: at = "" }) => isWithin(path, at) && !isWithin(containerPath ?? "", at),
        );
      const command: Empty["command"] = (volume, subPath, below) => {
        const to = below ? posix.join(shared.subPath ?? "", below) : shared.subPath;
        return renameCommand({
          ...{ id: volume.name, name: own.name, group: group.id },
          ...(roleOf(id) !== volume.role && { role: roleOf(id) }),
          ...(subPath !== to && { from_folder: subPath, to_folder: to }),
        });
      };
      return [{ ...own, id, target: containerPath, isLike, shows, command }];
    }),
  );
}

/**
 * For the volume that the same service has at the same path, and those of the subfolders that it
 * mounted before it mounted the whole folder.
 */
function takeoversFor(
  mount: Empty,
  apps: readonly App[],
  volumes: readonly Volume[],
): (Takeover & { readonly command: string })[] {
  const app = apps.find(({ id }) => basename(id) === mount.id);
  const old = app?.container?.volumes.find((it) => it.containerPath === mount.target)?.shared;
  const volume = volumes.find(({ path }) => path === old?.name);
  if (!volume || !mount.isLike(imageNameOf(app))) return [];
  const { name, target = "" } = mount;
  const inner = (app?.container?.volumes ?? [])
    .filter(
      ({ containerPath: path, shared }) =>
        shared?.noCopy && shared.name !== old?.name && mount.shows(path),
    )
    .sort((a, b) => a.containerPath.length - b.containerPath.length)
    .flatMap(({ containerPath, shared }) => {
      const part = volumes.find(({ path }) => path === shared?.name);
      const below = posix.relative(target, containerPath);
      return part ? { id: part.name, command: mount.command(part, shared?.subPath, below) } : [];
    });
  const outer = { id: volume.name, command: mount.command(volume, old?.subPath) };
  return [outer, ...inner].map((it) => ({ ...it, name, image: app?.container?.docker?.image }));
}

function untagged(image = ""): string {
  return image.replace(/(?::[^/@]*)?(?:@.*)?$/, "");
}
