/** Converts a Compose service's volumes, configs and secrets. */

import { createHash } from "node:crypto";
import { existsSync, readdirSync, statSync } from "node:fs";
import { basename, dirname, posix, relative } from "node:path";
import type { RunFile } from "../../../../worker/protocol/runs.ts";
import { isWithin } from "../../../../worker/std/paths.ts";
import { ignoreErrors } from "../../../containerizer/host/files.ts";
import { ignores, ignoringAt } from "../../toolkit/files/git-ignore.ts";
import { type Conversion, idOf, type Mount, type Project, type Service } from "./model.ts";

export interface Mounts {
  readonly volumes: object[];
  readonly files: (string | RunFile)[];
  /** As values of Docker's `--tmpfs`. */
  readonly tmpfs: string[];
  /** Paths at which each container gets its own copy of the image's directory. */
  readonly imageFolders: string[];
  /** It writes to storage that a second copy of it would write to as well. */
  hasData: boolean;
}

const DATABASE =
  /(?:^|\/)(?:postgres(?:ql)?|postgis|pgvector|timescaledb|mysql|mariadb|mongo(?:db)?|mssql\/server|clickhouse-server|(?:elastic|open)search|minio)(?:[:@]|$)/;
/** Where images keep what they write. */
const DATA_PATH = /^\/var\/(?:lib|log)\/|\/(?:data|db|uploads?)(?:\/|$)/;
const BUILD_OUTPUT = /^(?:dist|build|public|vendor|node_modules)$/;
const PLACEHOLDER = /^\.(?:git)?(?:keep|ignore)$/;

export function isDatabase({ image = "" }: Service): boolean {
  return DATABASE.test(image);
}

export function mountsOf(conversion: Conversion): Mounts {
  const { project, service, secretVersions, warn } = conversion;
  const mounts: Mounts = {
    volumes: [],
    files: [],
    tmpfs: [...(service.tmpfs ?? [])],
    imageFolders: [],
    hasData: false,
  };
  for (const mount of service.volumes) addMount(conversion, mounts, mount);
  for (const { source, target = source } of service.configs) {
    const { file, content, environment = "" } = project.configs[source] ?? {};
    const place = { target: posix.resolve("/", target), read_only: true };
    const text = file ?? content ?? conversion.variable(environment);
    if (text === undefined) conversion.reject("configs", `set the variable ${environment}`);
    else addCopy(mounts, place, file ? relative(conversion.folder, file) : Buffer.from(text));
  }
  for (const { source, target = source } of service.secrets) {
    const secret = secretNameOf(project, source);
    // A plan would report a secret that is yet to be stored as missing.
    if (project.secrets[source]?.external || secretVersions.has(secret))
      mounts.volumes.push({ secret, path: posix.resolve("/run/secrets", target) });
  }
  const covered = [
    "/dev",
    ...service.volumes.flatMap((it) => (it.type === "tmpfs" ? [] : it.target)),
  ];
  for (const [path = ""] of mounts.tmpfs.map((each) => each.split(":")))
    if (covered.some((outer) => isWithin(path, outer)))
      conversion.reject(
        "tmpfs",
        `${path} is inside another mount; remove it (for /dev/shm, use shm_size)`,
      );
  if (!mounts.hasData && isDatabase(service))
    warn("volumes", "without a volume, this database starts empty after every restart");
  return mounts;
}

export function secretNameOf(project: Project, key: string): string {
  const { external, name = key } = project.secrets[key] ?? {};
  return external ? name : `${idOf(project.name)}/${key}`;
}

function addMount(conversion: Conversion, mounts: Mounts, mount: Mount): void {
  const { name, service, warn, reject } = conversion;
  const { type, source, target, read_only } = mount;
  if (type === "tmpfs") {
    const { size, mode } = mount.tmpfs ?? {};
    const options = [size && `size=${size}`, mode && `mode=${mode.toString(8)}`];
    mounts.tmpfs.push(`${target}:${options.filter(Boolean).join()}`);
  } else if (type === "volume" && source === undefined) {
    // Inside another mount, it serves to show the image's directory, such as node_modules.
    const isInner = service.volumes.some((it) => it !== mount && isWithin(target, it.target));
    if (isInner) mounts.imageFolders.push(target);
    else mounts.volumes.push(sharedVolume(volumeNameOf(name + target), mount));
    mounts.hasData ||= !isInner;
  } else if (source === undefined || (type !== "volume" && type !== "bind")) {
    reject("volumes", `the type ${type} is not supported; copy the files into the image`);
  } else if (type === "volume") {
    mounts.volumes.push(sharedVolume(source, mount));
    mounts.hasData ||= !read_only;
  } else if (conversion.isRelative(source)) {
    addLocalPath(conversion, mounts, { ...mount, source });
  } else {
    const isDocker = source.endsWith("docker.sock");
    const more = isDocker ? "; Docker does not see this project's containers" : "";
    warn("volumes", `${source} is mounted from the agent's machine, and must exist there${more}`);
    mounts.volumes.push({ hostPath: source, containerPath: target, mode: modeOf(mount) });
    mounts.hasData ||= !read_only && !isDocker && !/^\/etc\/(?:localtime|timezone)$/.test(source);
  }
}

/** A relative path is either the project's data, which is a volume, or its input, which is sent. */
function addLocalPath(
  { project, folder, volumes, warn, reject }: Conversion,
  mounts: Mounts,
  mount: Mount & { readonly source: string },
): void {
  const { source, read_only } = mount;
  const path = relative(folder, source) || ".";
  const volume = volumeNameOf(path);
  const writers = Object.values(project.services).flatMap((service) =>
    service.volumes.filter((it) => it.source === source && !it.read_only),
  );
  const content = contentOf(source);
  // `docker compose up` fills such a folder on the user's computer, before or after an apply.
  const isData = (): boolean =>
    volumes.has(volume) ||
    content === "NONE" ||
    (!isInput(source, folder) &&
      (writers.some(({ target }) => DATA_PATH.test(target)) ||
        (!BUILD_OUTPUT.test(basename(source)) && isIgnored(source, folder))));
  if (writers.length > 0 && content !== "FILE" && isData()) {
    const unsent =
      "; its local files are not sent (use rimrock volume upload, or add :ro to copy them)";
    warn("volumes", `${path} becomes the volume ${volume}${content === "NONE" ? "" : unsent}`);
    mounts.volumes.push(sharedVolume(volume, mount));
    mounts.hasData ||= !read_only;
    return;
  }
  if (!existsSync(source))
    reject("volumes", `${path} does not exist; create it, or remove the mount`);
  else addCopy(mounts, mount, path);
  if (read_only) return;
  const advice = "use a named volume for data, or add :ro";
  warn("volumes", `${path} is copied, and writes to it are lost at every restart; ${advice}`);
}

function contentOf(path: string): "NONE" | "FILE" | "FOLDER" {
  const found = ignoreErrors(() => statSync(path));
  if (found === undefined) return "NONE";
  if (!found.isDirectory()) return "FILE";
  // A folder that a container has made its own cannot be read.
  const names = ignoreErrors(() => readdirSync(path));
  return names?.every((name) => PLACEHOLDER.test(name)) ? "NONE" : "FOLDER";
}

/** The project itself, or a folder with sources that git tracks. */
function isInput(path: string, project: string): boolean {
  const { tracked = [], prefix = "" } = ignoreErrors(() => ignoringAt(path, project)) ?? {};
  const inside = [...tracked].filter((entry) => entry.startsWith(prefix));
  const folders = new Set(inside.map((entry) => posix.dirname(entry)));
  const isSource = (entry: string): boolean =>
    !folders.has(entry) && !/^(?:\.|README)/i.test(basename(entry));
  return isWithin(project, path) || inside.some(isSource);
}

function isIgnored(path: string, project: string): boolean {
  const entry = { name: basename(path), isFolder: true };
  const check = (): boolean => ignores(ignoringAt(dirname(path), project), entry);
  return (
    !isWithin(project, path) && (ignoreErrors(check) === true || isIgnored(dirname(path), project))
  );
}

/** `source`: a path from the project's folder, or the content. */
function addCopy(mounts: Mounts, mount: Omit<Mount, "type">, source: string | Buffer): void {
  const name = `mounts/${mounts.files.length}-${basename(mount.target).replace(/[^\w.-]/g, "-")}`;
  mounts.files.push(
    typeof source === "string" ? `${source}:${name}` : { name, base64: source.toString("base64") },
  );
  mounts.volumes.push({ hostPath: `./${name}`, containerPath: mount.target, mode: modeOf(mount) });
}

function sharedVolume(shared: string, mount: Mount): object {
  return { shared, path: mount.target, mode: modeOf(mount) };
}

function modeOf({ read_only }: Pick<Mount, "read_only">): string {
  return read_only ? "RO" : "RW";
}

/** The hash keeps it apart from named volumes, and from paths that differ only in punctuation. */
function volumeNameOf(path: string): string {
  const hash = createHash("sha256").update(path).digest("hex").slice(0, 6);
  return `${idOf(path).slice(0, 50) || "volume"}-${hash}`;
}
