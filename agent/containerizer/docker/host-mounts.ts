/**
 * Checks what a Docker container mounts of the host. The daemon follows every symlink as root, so
 * the agent decides by real paths. It hides its own files, and applies strict isolation.
 */
import { dirname, join, resolve } from "node:path";
import { NAMED_VOLUME_PROBLEM, parseBind } from "../../../worker/protocol/tasks/isolation.ts";
import { isWithin } from "../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { allowedSource, clause, strictError } from "../cgroups/space/strict.ts";
import { realPath, sandboxSource } from "../cgroups/space/volumes.ts";
import type { ContainerSpec, LaunchError } from "../containerizer.ts";
import {
  findOwnFiles,
  foldersAbove,
  type OwnFile,
  ownFileProblem,
  ownFilesIn,
} from "../own-files.ts";
import type { Json } from "./json.ts";
import type { DockerSpec, DockerVolume } from "./spec.ts";

export interface HostGuard {
  /** The work directory. */
  readonly hidden: string;
  readonly ownFiles: readonly string[];
}

/** With these, a task could pose as the agent or launch any container. */
const CREDENTIALS = ["meta", "api-token"];

interface HostBind {
  /** A real path. */
  readonly source: string;
  readonly target: string;
  readonly readOnly: boolean;
}

/** Returns further entries for the Engine's `Mounts`. */
export function guardMounts(
  spec: ContainerSpec,
  docker: DockerSpec,
  guard: HostGuard,
): Result<readonly Json[], LaunchError> {
  const [privilege] = docker.privileges;
  if (spec.confinement && privilege)
    return err(strictError(`${privilege}; remove it from the task`));
  const credentials = CREDENTIALS.map((name) => join(guard.hidden, name));
  const own = findOwnFiles([...guard.ownFiles, ...credentials]);
  const volumes = [...docker.volumes, ...parameterVolumes(docker)];
  const binds: HostBind[] = [];
  for (const volume of volumes) {
    const { containerPath, readOnly } = volume;
    const source = sourceOf(volume, { ...spec, docker }, { own, hidden: realPath(guard.hidden) });
    if (!source.ok) return err({ code: "VOLUME_REFUSED", containerPath, why: source.error });
    if (source.value)
      binds.push({ source: source.value, target: resolve(containerPath), readOnly });
  }
  const targets = [...volumes, ...(spec.volumes ?? [])].map((it) => resolve(it.containerPath));
  return ok(binds.flatMap((bind) => coversIn(bind, own, targets)));
}

function parameterVolumes({ overrides }: DockerSpec): readonly DockerVolume[] {
  const { Binds } = overrides.hostConfig;
  return (Array.isArray(Binds) ? Binds : []).flatMap((text): DockerVolume[] => {
    const bind = parseBind(String(text));
    if (bind === undefined) return [];
    const { source: path, target: containerPath, readOnly } = bind;
    const source: DockerVolume["source"] = path.startsWith("/")
      ? { type: "HOST", path }
      : { type: "NAMED", name: path, options: {} };
    return [{ source, containerPath, readOnly }];
  });
}

/** The volume's real path on the host, if it has one. The error is a clause. */
function sourceOf(
  { source, containerPath, readOnly }: DockerVolume,
  spec: ContainerSpec,
  { own, hidden }: { readonly own: readonly OwnFile[]; readonly hidden: string },
): Result<string | undefined, string> {
  const { confinement, sandboxDirectory, agentFolders = [] } = spec;
  if (source.type === "NAMED") {
    const problem = confinement
      ? clause(NAMED_VOLUME_PROBLEM)
      : optionsProblem(source.options, own);
    return problem === undefined ? ok(undefined) : err(problem);
  }
  const path = realPath(source.type === "HOST" ? source.path : join(sandboxDirectory, source.path));
  const problem = ownFileProblem(own, path);
  if (problem !== undefined) return err(problem);
  if (source.type === "HOST") {
    if (confinement === undefined) return ok(path);
    if (isWithin(path, hidden) || isWithin(hidden, path))
      return err(`the host path '${source.path}' overlaps the agent's work directory (${hidden})`);
    const found = allowedSource(confinement, { ...source, readOnly, isDocker: true }, realPath);
    return found.ok ? ok(found.value.path) : found;
  }
  if (confinement === undefined && !spec.docker?.isRestart) return ok(path);
  const inSandbox = { containerPath, readOnly, source: { kind: "SANDBOX", ...source } } as const;
  const found = sandboxSource({ spec, account: undefined }, inSandbox);
  if (!found.ok) return found;
  if (found.value.isReadOnly && !readOnly)
    return err(
      "the persistent volume is read-only, so it cannot be mounted read-write; use the mode RO",
    );
  // A task that shares the volume could swap a part of it for a symlink.
  const isPart = agentFolders.some((it) => isWithin(dirname(found.value.path), it.path));
  return isPart && confinement
    ? err(clause("mounting a subdirectory of a persistent volume in a Docker container"))
    : ok(path);
}

/** The local driver mounts whatever its options name. Later tasks need only the volume's name. */
function optionsProblem(
  { device = "", o = "" }: Readonly<Record<string, string>>,
  own: readonly OwnFile[],
): string | undefined {
  const layers = [...o.matchAll(/(?:lower|upper)dir\+?=([^,]*)/g)].flatMap(([, list = ""]) =>
    list.split(":"),
  );
  const paths = [...(o.includes("bind") ? [device] : []), ...layers];
  const exposing = paths
    .map((path) => realPath(resolve("/", path)))
    .find((path) => own.some((it) => isWithin(it.path, path) || isWithin(path, it.path)));
  return (
    exposing &&
    `the volume's driver options refer to ${exposing}, which contains the agent's own files; use a host path volume instead`
  );
}

/** `targets`: those of all volumes. Where another volume lies on top, nothing needs covering. */
function coversIn(bind: HostBind, own: readonly OwnFile[], targets: readonly string[]): Json[] {
  const inner = targets.filter((target) => target !== bind.target && isWithin(target, bind.target));
  const inBind = (files: readonly OwnFile[]) =>
    ownFilesIn(files, bind).filter(({ target }) => !inner.some((it) => isWithin(target, it)));
  const folders = foldersAbove(own).map((path) => ({ path, isFolder: true }));
  const fixed = bind.readOnly ? [] : inBind([...folders, ...findOwnFiles([process.execPath])]);
  return [
    ...fixed
      .filter(({ path }) => path !== bind.source && !ownFileProblem(own, path))
      .map((it) => ({ Type: "bind", Source: it.path, Target: it.target, ReadOnly: !it.isFolder })),
    ...inBind(own).map(({ isFolder, target }) => ({
      ...(isFolder ? { Type: "tmpfs" } : { Type: "bind", Source: "/dev/null" }),
      Target: target,
      ReadOnly: true,
    })),
  ];
}
