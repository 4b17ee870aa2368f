/**
 * Resolves a container's volumes to mounts, or refuses them. Sandbox paths follow no symlinks
 * (`beneath.ts`); host paths follow only root's and the agent's. `script.ts` compares each mount
 * with what was found here, which defeats a swap in between.
 */
import { lstatSync, readlinkSync, realpathSync, type Stats, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { isWithin } from "../../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { errnoOf, ignoreErrors } from "../../../system/files.ts";
import type { Account } from "../../../system/types.ts";
import type {
  AgentFolder,
  ContainerSpec,
  LaunchError,
  UserRange,
  VolumeMount,
} from "../../containerizer.ts";
import { DOCKER_SANDBOX } from "../../docker/spec.ts";
import { type OwnFile, ownFileProblem, ownFilesIn } from "../../own-files.ts";
import { type Found, findBeneath, namesOf } from "./beneath.ts";
import type { Bind } from "./mount-table.ts";
import { allowedSource, targetProblem } from "./strict.ts";

export interface ResolvedVolume extends Found {
  readonly bind: Bind;
  /** A host path that is mounted read-only. */
  readonly isFixed: boolean;
  readonly containerPath: string;
}

export interface VolumeContext {
  readonly spec: ContainerSpec;
  readonly account: Account | undefined;
  /** The id range of its user namespace, if any. */
  readonly users?: UserRange;
  /** The work directory, which no volume may expose. */
  readonly hidden: string;
  readonly ownFiles: readonly OwnFile[];
  /** Set if the container has an image. */
  readonly targets?: {
    /** The host path at which its sandbox is mounted. */
    readonly sandbox: string;
    /** Likewise its persistent volumes and secrets. */
    readonly folders: readonly string[];
    /** Creates an absolute path in the container, and returns its path on the host. */
    readonly make: (path: string, isFolder: boolean) => Result<string, Refusal>;
  };
}

type Refusal = string;

/** The container's system mounts. */
const RESERVED = ["/proc", "/sys", "/dev"];
const LINKS_MAX = 40;

export function resolveVolumes(
  context: VolumeContext,
): Result<readonly ResolvedVolume[], LaunchError> {
  const resolved: ResolvedVolume[] = [];
  for (const volume of context.spec.volumes ?? []) {
    const one = resolveVolume(context, volume);
    const { containerPath } = volume;
    if (!one.ok) return err({ code: "VOLUME_REFUSED", containerPath, why: one.error });
    resolved.push(one.value);
  }
  const isAsDocker = context.spec.image?.overrides !== undefined;
  return misplaced(context, resolved) ?? (isAsDocker ? nested(resolved) : ok(resolved));
}

/** As Docker does, mounts outer volumes first, and creates the inner ones' mount points in them. */
function nested(
  volumes: readonly ResolvedVolume[],
): Result<readonly ResolvedVolume[], LaunchError> {
  const ordered = volumes.toSorted((a, b) => a.bind.target.length - b.bind.target.length);
  for (const { bind, containerPath, isFolder } of ordered) {
    const outer = ordered.findLast((it) => bind.target.startsWith(`${it.bind.target}/`));
    if (outer === undefined) continue;
    const names = bind.target.slice(outer.bind.target.length + 1).split("/");
    const creation = {
      kind: isFolder ? "FOLDER" : "FILE",
      account: undefined,
      mode: 0o755,
    } as const;
    const made = findBeneath(outer.bind.source, names, outer.isFixed ? undefined : creation);
    if (made.ok) continue;
    const why = walkError(containerPath, `the volume at '${outer.containerPath}'`, made.error);
    return err({ code: "VOLUME_REFUSED", containerPath, why });
  }
  return ok(ordered);
}

function misplaced(
  { spec, targets }: VolumeContext,
  volumes: readonly ResolvedVolume[],
): Result<never, LaunchError> | undefined {
  if (spec.confinement === undefined) return undefined;
  const sandbox = targets?.sandbox ?? spec.sandboxDirectory;
  for (const { bind, containerPath } of volumes) {
    const isInSandbox = pathInSandbox(containerPath, targets && DOCKER_SANDBOX) !== undefined;
    const rest = volumes.flatMap((other) => (other.bind === bind ? [] : other.bind.target));
    const mounts = { sandbox, others: [...rest, ...(targets?.folders ?? [])] };
    const why = targetProblem({ ...bind, isInSandbox }, spec, mounts, realPath);
    if (why !== undefined) return err({ code: "VOLUME_REFUSED", containerPath, why });
  }
  return undefined;
}

function resolveVolume(
  context: VolumeContext,
  volume: VolumeMount,
): Result<ResolvedVolume, Refusal> {
  const source = findSource(context, volume);
  if (!source.ok) return source;
  const target = findTarget(context, volume.containerPath, source.value);
  if (!target.ok) return target;
  const { path, identity, isFolder, isReadOnly = false } = source.value;
  const readOnly = volume.readOnly || isReadOnly;
  const bind = { source: path, target: target.value, readOnly };
  const isFixed = readOnly && volume.source.kind === "HOST";
  const covers = isFixed ? coversOf(context.ownFiles, bind) : [];
  return ok({
    bind: { ...bind, covers },
    identity,
    isFolder,
    isFixed,
    containerPath: volume.containerPath,
  });
}

/** A read-only bind leaves out the mounts below its source, and so those that hide these files. */
function coversOf(own: readonly OwnFile[], bind: Bind): readonly OwnFile[] {
  return ownFilesIn(own, bind)
    .filter(({ path }) => statSync(dirname(path)).dev === statSync(bind.source).dev)
    .map(({ target, isFolder }) => ({ path: target, isFolder }));
}

interface Source extends Found {
  readonly path: string;
  /** Overrides the volume's mode. */
  readonly isReadOnly?: boolean;
}

function findSource(context: VolumeContext, volume: VolumeMount): Result<Source, Refusal> {
  const { kind, path } = volume.source;
  if (volume.part !== undefined) return partSource(path, volume.part.subPath);
  return kind === "HOST" || kind === "AGENT"
    ? hostSource(context, volume)
    : sandboxSource(context, volume);
}

function partSource(volume: string, subPath: string): Result<Source, Refusal> {
  const names = namesOf(subPath);
  if (names === undefined) return err(`the path '${subPath}' is outside the volume`);
  const found = findBeneath(volume, names);
  if (!found.ok) return err(walkError(subPath, "the volume", found.error));
  return ok({ ...found.value, path: join(realPath(volume), ...names) });
}

/**
 * The source's path on the host, which need not exist. Undefined if it leaves the sandbox or the
 * allowed host paths. A launch may still refuse it for other reasons.
 */
export function sourcePathOf(spec: ContainerSpec, volume: VolumeMount): string | undefined {
  const { kind, path } = volume.source;
  if (volume.part !== undefined)
    return join(realPath(path), ...(namesOf(volume.part.subPath) ?? []));
  if (kind === "HOST" && spec.confinement !== undefined) {
    const asked = { path, readOnly: volume.readOnly, isDocker: false };
    const allowed = allowedSource(spec.confinement, asked, throughTrustedLinks);
    return allowed.ok ? allowed.value.path : undefined;
  }
  if (kind === "HOST" || kind === "AGENT") return ignoreErrors(() => throughTrustedLinks(path));
  const folder = kind === "SANDBOX" ? spec.sandboxDirectory : spec.group?.sandboxDirectory;
  const names = namesOf(path);
  if (folder === undefined || names === undefined) return undefined;
  const persistent = persistentVolume(spec, folder, names);
  return join(realPath(persistent?.path ?? folder), ...(persistent?.rest ?? names));
}

/** Creates the folder if it is missing. */
export function sandboxSource(
  { spec, account }: Pick<VolumeContext, "spec" | "account">,
  { source }: VolumeMount,
): Result<Source, Refusal> {
  const [folder, whose] =
    source.kind === "SANDBOX"
      ? [spec.sandboxDirectory, "the task's sandbox"]
      : [spec.group?.sandboxDirectory, "the parent container's sandbox"];
  if (folder === undefined) return err("only a nested container has a parent sandbox");
  const names = namesOf(source.path);
  if (names === undefined) return err(`the path '${source.path}' is outside ${whose}`);
  const persistent = persistentVolume(spec, folder, names);
  const [from, rest] =
    persistent === undefined ? [folder, names] : [persistent.path, persistent.rest];
  const found = findBeneath(from, rest, { kind: "FOLDER", account, mode: 0o755 });
  if (!found.ok) return err(walkError(source.path, whose, found.error));
  const isReadOnly = persistent?.readOnly === true;
  return ok({ ...found.value, path: join(from, ...rest), isReadOnly });
}

/**
 * A group's tasks name their executor's persistent volume by its symlink in the sandbox. A forged
 * link is harmless: it counts only if it points to a volume that the container already has.
 */
function persistentVolume(
  { agentFolders = [] }: ContainerSpec,
  folder: string,
  names: readonly string[],
): (AgentFolder & { readonly rest: readonly string[] }) | undefined {
  for (let length = 1; length <= names.length; length++) {
    const path = join(folder, ...names.slice(0, length));
    // The caller's own walk reports what is wrong with the path.
    const stat = ignoreErrors(() => lstatSync(path));
    if (stat === undefined) return undefined;
    if (!stat.isSymbolicLink()) continue;
    const target = ignoreErrors(() => readlinkSync(path));
    const found = agentFolders.find((each) => each.path === target);
    return found === undefined ? undefined : { ...found, rest: names.slice(length) };
  }
  return undefined;
}

function hostSource(
  { hidden, users, ownFiles, spec }: VolumeContext,
  { source: { kind, path: given }, readOnly }: VolumeMount,
): Result<Source, Refusal> {
  if (!given.startsWith("/")) return err(`the host path '${given}' is not absolute`);
  try {
    const confinement = kind === "HOST" ? spec.confinement : undefined;
    const volume = { path: given, readOnly, isDocker: false };
    const allowed = confinement && allowedSource(confinement, volume, throughTrustedLinks);
    if (allowed?.ok === false) return allowed;
    const path = allowed?.value.path ?? throughTrustedLinks(given);
    const problem = kind === "HOST" ? ownFileProblem(ownFiles, path) : undefined;
    if (problem !== undefined) return err(problem);
    if (kind === "HOST" && (isWithin(path, hidden) || isWithin(hidden, path))) {
      return err(`the host path '${given}' overlaps the agent's work directory (${hidden})`);
    }
    const stat = statSync(path);
    const isForeign = users !== undefined && kind === "HOST" && isUnwritable(stat, users);
    if (isForeign && !readOnly) return err(foreign(given, stat.uid, users));
    const identity = `${stat.dev}:${stat.ino}`;
    return allowed ?? ok({ path, identity, isFolder: stat.isDirectory() });
  } catch (cause) {
    const errno = errnoOf(cause);
    if (errno === "ENOENT")
      return err(`the host path '${given}' does not exist on this machine; create it first`);
    return err(`the host path '${given}' cannot be used: ${errno}`);
  }
}

/** Whether no user of the container could write to it. */
function isUnwritable({ uid, mode }: Stats, { from, count }: UserRange): boolean {
  return (uid < from || uid >= from + count) && (mode & 0o002) === 0;
}

function foreign(path: string, userId: number, { from }: UserRange): string {
  return (
    `the host path '${path}' is owned by UID ${userId}, which is not mapped into the container's ` +
    `user namespace; mount it read-only (RO), or change its owner to UID ${from} or above: ` +
    `UID ${from} is root in the container`
  );
}

/** The real path. Throws at a symlink that neither root nor the agent owns. */
function throughTrustedLinks(path: string): string {
  let at = "/";
  let rest = resolve(path).split("/").filter(Boolean);
  for (let links = 0; rest.length > 0;) {
    const [name = "", ...further] = rest;
    const next = join(at, name);
    const stat = lstatSync(next);
    if (!stat.isSymbolicLink()) {
      [at, rest] = [next, further];
      continue;
    }
    if (stat.uid !== 0 && stat.uid !== process.geteuid?.())
      throw new Error(
        "the path contains a symlink owned by an unprivileged user, which the agent does not follow; use the real path",
      );
    if (++links > LINKS_MAX) throw new Error("too many levels of symlinks");
    const target = resolve(at, readlinkSync(next));
    [at, rest] = ["/", [...target.split("/").filter(Boolean), ...further]];
  }
  return at;
}

/** The mount target. Creates it if it is in the sandbox. */
function findTarget(
  { spec, account, hidden, targets }: VolumeContext,
  containerPath: string,
  source: Found,
): Result<string, Refusal> {
  const inSandbox = pathInSandbox(containerPath, targets && DOCKER_SANDBOX);
  if (inSandbox === undefined) {
    if (containerPath.split("/").includes("..") || containerPath.includes("\0")) {
      return err("the container path must not contain '..'");
    }
    if (targets === undefined) return hostTarget(containerPath, hidden, source);
    const clean = `/${containerPath.split("/").filter(Boolean).join("/")}`;
    return isReserved(clean) ? err(IS_RESERVED) : targets.make(clean, source.isFolder);
  }
  const names = namesOf(inSandbox);
  if (names === undefined || names.length === 0) {
    return err("a relative container path must be inside the task's sandbox directory");
  }
  const kind = source.isFolder ? "FOLDER" : "FILE";
  const found = findBeneath(spec.sandboxDirectory, names, { kind, account, mode: 0o755 });
  if (!found.ok) return err(walkError(containerPath, "the sandbox", found.error));
  if (found.value.isFolder !== source.isFolder) return err(MISMATCH);
  return ok(join(targets?.sandbox ?? spec.sandboxDirectory, ...names));
}

/** The path relative to the sandbox, if it is in there. `sandbox`: as the container sees it. */
function pathInSandbox(path: string, sandbox: string | undefined): string | undefined {
  if (!path.startsWith("/")) return path;
  return sandbox !== undefined && path.startsWith(`${sandbox}/`)
    ? path.slice(sandbox.length + 1)
    : undefined;
}

const MISMATCH = "the host path and the container path must both be directories or both be files";
const IS_RESERVED = "/, /proc, /sys and /dev are reserved; choose another container path";

function isReserved(path: string): boolean {
  return path === "/" || RESERVED.some((folder) => isWithin(path, folder));
}

function hostTarget(path: string, hidden: string, source: Found): Result<string, Refusal> {
  const target = resolve(path);
  // /tmp starts empty, so mount(8) creates the target.
  if (isWithin(target, "/tmp") && target !== "/tmp") {
    if (source.isFolder) return ok(target);
    return err("only directories can be mounted under /tmp");
  }
  try {
    const real = realpathSync(target);
    if (isReserved(real)) return err(IS_RESERVED);
    if (isWithin(real, hidden) || isWithin(hidden, real)) {
      return err(`the container path overlaps the agent's work directory (${hidden})`);
    }
    if (statSync(real).isDirectory() !== source.isFolder) return err(MISMATCH);
    return ok(real);
  } catch (cause) {
    if (errnoOf(cause) !== "ENOENT")
      return err(`the container path cannot be used: ${errnoOf(cause)}`);
    return err(
      "a task without an image uses the host's file system, where the container path does not exist; " +
        "create it on the host, or use a path relative to the sandbox",
    );
  }
}

function walkError(path: string, whose: string, errno: string): string {
  const link = errno === "ELOOP" || errno === "ENOTDIR" || errno === "ENXIO";
  if (link) return `the path '${path}' contains a symlink or a special file in ${whose}`;
  return `the path '${path}' in ${whose} cannot be used: ${errno}`;
}

/** Resolves symlinks in the part of the path that exists. */
export function realPath(path: string): string {
  try {
    // Node's own version builds a `Stats` for every component.
    return realpathSync.native(path);
  } catch {
    const parent = dirname(path);
    return parent === path ? path : join(realPath(parent), path.slice(parent.length));
  }
}
