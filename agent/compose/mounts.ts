/** Converts a Compose service's volumes, configs and secrets, and its image's `VOLUME`s. */

import { basename, posix } from "node:path";
import {
  ARCHIVE_FOLDER,
  IMAGE_VOLUMES,
  unmountedVolumes,
} from "../../worker/protocol/files/project-files.ts";
import type { RunFile } from "../../worker/protocol/runs/runs.ts";
import type { SharedDisk, Volume } from "../../worker/protocol/services/task-fields.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { type Chosen, fingerprintOf } from "./choose-files.ts";
import { warnOfDatabaseFiles } from "./database-files.ts";
import { type Archive, archiveOf, type Listing } from "./local-folder.ts";
import {
  type Conversion,
  idOf,
  type Mount,
  type Project,
  type ProjectMount,
  replicasOf,
} from "./model.ts";
import { volumeNameOf } from "./project-tree.ts";

/** For each service. Larger archives are uploaded, which not every cluster supports. */
const INLINE_BYTES = 256 * 1024;
const SOCKET = /(?:docker|podman)\.sock$/;
const SOCKET_ADVICE =
  "cannot be honored, because Docker does not run this project's containers. " +
  "Replace a reverse proxy with x-rimrock.hosts, a log viewer with 'rimrock logs', " +
  "and an updater with 'rimrock apply --pull'; otherwise, run this container from a service file of its own";

export interface Mounts {
  readonly volumes: Volume[];
  readonly files: (string | RunFile)[];
  readonly archives: Archive[];
  /** The archives that `files` names by their digest. */
  readonly uploads: Archive[];
  /** As values of Docker's `--tmpfs`. */
  readonly tmpfs: string[];
  /** Paths at which each container gets its own copy of the image's directory. */
  readonly imageFolders: string[];
  /** What keeps it on one machine, and how to avoid that. */
  readonly ties: string[];
  /** It writes to storage that a second copy of it would write to as well. */
  hasData: boolean;
}

export function mountsOf(conversion: Conversion): Mounts {
  const { project, service, secretVersions } = conversion;
  const mounts: Mounts = {
    ...{ volumes: [], files: [], archives: [], uploads: [], imageFolders: [], ties: [] },
    hasData: false,
    tmpfs: [...(service.tmpfs ?? [])],
  };
  for (const mount of service.volumes) addMount(conversion, mounts, mount);
  for (const mount of conversion.mounts.get(conversion.name) ?? [])
    addProjectMount(conversion, mounts, mount);
  for (const { source, target = source } of service.configs) {
    const { file, content, environment = "" } = project.configs[source] ?? {};
    const text = file ?? content ?? conversion.variable(environment);
    if (text === undefined) conversion.reject("configs", `set the variable ${environment}`);
    else if (!file) addCopy(mounts, posix.resolve("/", target), Buffer.from(text));
  }
  for (const { source, target = source } of service.secrets) {
    const secret = secretNameOf(project, source);
    // A plan would report a secret that is yet to be stored as missing.
    if (project.secrets[source]?.external || secretVersions.has(secret))
      mounts.volumes.push({ secret, containerPath: posix.resolve("/run/secrets", target) });
  }
  addImageVolumes(conversion, mounts);
  warnOfDatabaseFiles(conversion, mounts.volumes);
  const covered = ["/dev", ...mounts.imageFolders, ...mounts.volumes.map((it) => it.containerPath)];
  for (const [path = ""] of mounts.tmpfs.map((each) => each.split(":"))) {
    const outer = covered.find((it) => isWithin(path, it));
    const advice = outer === "/dev" ? "for /dev/shm, use shm_size" : "remove it, or move it out";
    if (outer)
      conversion.reject("tmpfs", `${path} is inside the mount or VOLUME ${outer}; ${advice}`);
  }
  return mounts;
}

export function secretNameOf(project: Project, key: string): string {
  const { external, name = key } = project.secrets[key] ?? {};
  return external ? name : `${idOf(project.name)}/${key}`;
}

function addMount(conversion: Conversion, mounts: Mounts, mount: Mount): void {
  const { warn, reject } = conversion;
  const { type, source, target, read_only: isReadOnly = false } = mount;
  if (type === "tmpfs") {
    const { size, mode } = mount.tmpfs ?? {};
    const options = [size && `size=${size}`, mode && `mode=${mode.toString(8)}`];
    mounts.tmpfs.push(`${target}:${options.filter(Boolean).join()}`);
  } else if (type === "volume" && source === undefined) {
    addAnonymous(conversion, mounts, { target, isReadOnly });
  } else if (source === undefined || (type !== "volume" && type !== "bind")) {
    reject("volumes", `the type ${type} is not supported; copy the files into the image`);
  } else if (type === "volume") {
    const { subpath: subPath, nocopy: noCopy } = mount.volume ?? {};
    addShared(mounts, { target, isReadOnly }, { name: source, subPath, noCopy });
    mounts.ties.push(`the volume ${source}`);
  } else if (SOCKET.test(source)) {
    reject("volumes", `${source} ${SOCKET_ADVICE}`);
  } else if (mount.origin?.base !== "project") {
    const isData = !isReadOnly && !/^\/etc\/(?:localtime|timezone)$/.test(source);
    const more = isData ? "; keep the service on that machine with x-rimrock.constraints" : "";
    warn("volumes", `${source} is mounted from the agent's machine, and must exist there${more}`);
    mounts.volumes.push({ hostPath: source, containerPath: target, mode: modeOf(isReadOnly) });
    mounts.hasData ||= isData;
  }
}

function addProjectMount(conversion: Conversion, mounts: Mounts, mount: ProjectMount): void {
  const { path, target, isReadOnly, volume: name, subPath, files, unchanged } = mount;
  const wasOrdinary = conversion.stored
    .get(conversion.name)
    ?.container?.volumes.some(
      (it) => it.containerPath === target && it.hostPath?.startsWith("./mounts/"),
    );
  if (name !== undefined) {
    const archive = addArchive(mounts, target, mount);
    addShared(mounts, mount, { name, subPath, noCopy: subPath ? true : undefined, archive });
    const why = isReadOnly ? "a service may write there" : "add :ro if no service writes there";
    mounts.ties.push(`${path.replace(/^(?!\.\.?(?:\/|$))/, "./")} in the volume ${name} (${why})`);
  } else if (files && !unchanged && isOrdinary(files, wasOrdinary ? umaskOf(files) : undefined)) {
    addCopy(mounts, target, path);
  } else if (files) {
    const hostPath = `./${addArchive(mounts, target, mount)}`;
    mounts.volumes.push({ hostPath, containerPath: target, mode: "RO" });
  }
}

/**
 * The field `files` can carry these as they are, and a plan then shows what changed in each. What
 * was sent that way from another checkout stays so under this one's `umask`.
 */
function isOrdinary({ entries, omitted }: Listing, umask: number | undefined): boolean {
  // An editor or `git pull` rewrites single files with the group's write permission.
  const [mask, ignored] = umask === undefined ? [0o022, 0] : [umask, 0o022];
  return (
    omitted.length === 0 &&
    entries.every(({ content, mode }) => {
      const full = content === "folder" || mode & 0o100 ? 0o777 : 0o666;
      return !content.startsWith("link:") && (mode | ignored) === ((full & ~mask) | ignored);
    })
  );
}

function umaskOf({ entries }: Listing): number {
  const missing = ~(entries[0]?.mode ?? 0) & 0o066;
  return missing | ((missing & 0o044) >> 2);
}

function addImageVolumes(conversion: Conversion, mounts: Mounts): void {
  const { name, service, image, images, warn } = conversion;
  const mounted = [
    ...mounts.volumes.map(({ containerPath, mode, shared }) => ({
      path: containerPath,
      holdsData: mode === "RW" && !(shared?.noCopy && shared.subPath),
    })),
    ...mounts.tmpfs.map((it) => ({ path: it.replace(/:.*/, ""), holdsData: false })),
    ...mounts.imageFolders.map((path) => ({ path, holdsData: true })),
  ];
  const ephemeral = service["x-rimrock"].ephemeral;
  if (service.pid) {
    // Only Docker runs it, which mounts no shared volume.
    if (image?.volumes.length !== 0) warn("pid", "the image's VOLUMEs are lost at every restart");
  } else if (image !== undefined) {
    for (const target of unmountedVolumes(image.volumes, mounted))
      addAnonymous(conversion, mounts, { target, isReadOnly: false });
  } else if (images.get(name)?.builder || ephemeral.includes("/")) {
    // The build will tell, or nothing is to be kept.
  } else if (replicasOf(service) > 1) {
    warn(
      "image",
      "with several replicas, its VOLUMEs are lost at every restart; use named volumes",
    );
  } else {
    mounts.imageFolders.push(...unmountedVolumes(ephemeral, mounted));
    addShared(mounts, { target: IMAGE_VOLUMES, isReadOnly: false }, { name: ownVolumeOf(name) });
    mounts.ties.push("the image's VOLUMEs, if it has any");
  }
}

/** A `VOLUME` of the image, or a volume without a name. */
function addAnonymous(conversion: Conversion, mounts: Mounts, place: Place): void {
  const { name, service, volumes, rescues, warn } = conversion;
  const { target } = place;
  // Earlier releases made a volume for each.
  const legacy = volumeNameOf(name + target);
  const isLegacy = volumes.has(legacy) && service.volumes.some((it) => it.target === target);
  const isEphemeral = service["x-rimrock"].ephemeral.some((it) => isWithin(target, it));
  if (isEphemeral || (replicasOf(service) > 1 && !isLegacy)) {
    mounts.imageFolders.push(target);
    if (isEphemeral) return;
    const advice = "use a named volume to keep and share it, or list it in x-rimrock.ephemeral";
    warn("volumes", `each replica has its own ${target}, which is lost at a restart; ${advice}`);
    return;
  }
  const files = rescues.get(name)?.get(target);
  const archive = addArchive(mounts, target, { files });
  const part = { name: ownVolumeOf(name), subPath: target.slice(1), archive };
  addShared(mounts, place, isLegacy ? { name: legacy } : part);
  const advice = "list it in x-rimrock.ephemeral if it need not be kept";
  mounts.ties.push(`${target} in the volume ${isLegacy ? legacy : part.name} (${advice})`);
}

type Place = Pick<ProjectMount, "target" | "isReadOnly">;

function addShared(mounts: Mounts, { target, isReadOnly }: Place, shared: SharedDisk): void {
  mounts.volumes.push({ containerPath: target, mode: modeOf(isReadOnly), shared });
  mounts.hasData ||= !isReadOnly;
}

/** `source`: a path from the project's folder, or the content. */
function addCopy(mounts: Mounts, target: string, source: string | Buffer): void {
  const name = `mounts/${fileNameOf(mounts, target)}`;
  mounts.files.push(
    typeof source === "string" ? `${source}:${name}` : { name, base64: source.toString("base64") },
  );
  mounts.volumes.push({ hostPath: `./${name}`, containerPath: target, mode: "RO" });
}

/** Returns its path in the sandbox. */
function addArchive(mounts: Mounts, target: string, chosen: Chosen): string | undefined {
  const { files, unchanged } = chosen;
  let name = `${ARCHIVE_FOLDER}/${fileNameOf(mounts, target)}`;
  if (unchanged) {
    const { digest, base64, name: before } = unchanged.file;
    name += (digest && /\.[\da-f]{12}$/.exec(before)?.[0]) ?? "";
    mounts.files.push({ name, ...(digest ? { digest } : { base64 }) });
    return name;
  }
  if (files === undefined) return undefined;
  const archive = archiveOf(files);
  mounts.archives.push(archive);
  const inline = mounts.files.map((it) => (typeof it === "string" ? "" : (it.base64 ?? "")));
  if (inline.join("").length + archive.bytes <= INLINE_BYTES) {
    mounts.files.push({ name, base64: Buffer.concat([...archive.read()]).toString("base64") });
  } else {
    name += fingerprintOf(files);
    mounts.files.push({ name, digest: archive.digest });
    mounts.uploads.push(archive);
  }
  return name;
}

function fileNameOf({ files }: Mounts, target: string): string {
  return `${files.length}-${basename(target).replace(/[^\w.-]/g, "-")}`;
}

/** Holds each of the service's anonymous volumes under its path. */
function ownVolumeOf(service: string): string {
  return volumeNameOf(`${service} volumes`);
}

function modeOf(isReadOnly: boolean): "RO" | "RW" {
  return isReadOnly ? "RO" : "RW";
}
