/**
 * Finds a program as a container will see it, in its image, sandbox or volumes. The task controls
 * these files, so symlinks are resolved in the container's view, and only regular files are read.
 */
import { closeSync, constants, fstatSync, openSync, readlinkSync, readSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { isWithin } from "../../../worker/std/paths.ts";
import { ignoreErrors } from "../../system/files.ts";
import { realPath, sourcePathOf } from "../cgroups/space/volumes.ts";
import type { ContainerSpec } from "../containerizer.ts";
import { DOCKER_SANDBOX } from "../docker/spec.ts";
import type { LayeredTree } from "./layered-tree.ts";

/** A path in the container that shows a path of the host. */
export interface HostMount {
  readonly target: string;
  /** Without symlinks. */
  readonly source: string;
}

export interface ContainerFiles {
  readonly tree: LayeredTree;
  /** Innermost first. */
  readonly mounts: readonly HostMount[];
}

const START_BYTES = 128;
/** Path components. The search blocks the agent, and a task chooses its PATH and symlinks. */
const MAX_STEPS = 5_000;
const MAX_LINKS = 40;
/** Opens a name without opening its file, which can have effects if that is a device. */
const O_PATH = 0o10000000;

export function hostMountsOf(spec: ContainerSpec): readonly HostMount[] {
  const { volumes = [], agentFolders = [], sandboxDirectory } = spec;
  const mounts = [
    ...volumes.flatMap((volume) => {
      const source = sourcePathOf(spec, volume);
      return source ? { target: resolve(DOCKER_SANDBOX, volume.containerPath), source } : [];
    }),
    ...agentFolders.map(({ path }) => ({ target: path, source: realPath(path) })),
    { target: DOCKER_SANDBOX, source: realPath(sandboxDirectory) },
  ];
  return mounts.sort((a, b) => b.target.length - a.target.length);
}

/** Returns the first bytes of the executable file at an absolute path in the container. */
export type ProgramReader = (path: string) => string | undefined;

/** For one command. After `MAX_STEPS` it finds nothing, which leaves the search to the runtime. */
export function programReader({ tree, mounts }: ContainerFiles): ProgramReader {
  const budget = { steps: MAX_STEPS };
  const foundInImage = (path: string): string | undefined => {
    const resolved = tree.resolve(path, budget);
    return "why" in resolved ? undefined : resolved.found?.path;
  };
  const read = (path: string, links: number): string | undefined => {
    const mount = mounts.find(({ target }) => isWithin(path, target));
    budget.steps -= `${mount?.source ?? ""}${path}`.split("/").length;
    if (budget.steps < 0 || links > MAX_LINKS) return undefined;
    const onHost = mount ? join(mount.source, relative(mount.target, path)) : foundInImage(path);
    const found = onHost === undefined ? undefined : ignoreErrors(() => walk(onHost));
    if (typeof found !== "object") return found;
    const { link, rest } = found;
    const linkPath = resolve(path, ...rest.map(() => ".."));
    if (mount === undefined || !isWithin(linkPath, mount.target)) return undefined;
    return read(resolve(linkPath, "..", link, ...rest), links + 1);
  };
  return (path) => read(path, 0);
}

/** The start of an executable file, or the first symlink on the way. Throws file system errors. */
function walk(
  hostPath: string,
): string | { readonly link: string; readonly rest: readonly string[] } | undefined {
  const names = hostPath.split("/").filter(Boolean);
  let at = openSync("/", O_PATH);
  try {
    for (const [index, name] of names.entries()) {
      const [parent, path] = [at, `/proc/self/fd/${at}/${name}`];
      const link = ignoreErrors(() => readlinkSync(path));
      if (link !== undefined) return { link, rest: names.slice(index + 1) };
      at = openSync(path, O_PATH | constants.O_NOFOLLOW);
      closeSync(parent);
    }
    const stat = fstatSync(at);
    return stat.isFile() && (stat.mode & 0o111) !== 0 ? startOf(`/proc/self/fd/${at}`) : undefined;
  } finally {
    closeSync(at);
  }
}

function startOf(path: string): string {
  const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const buffer = Buffer.alloc(START_BYTES);
    return buffer.toString("latin1", 0, readSync(file, buffer));
  } finally {
    closeSync(file);
  }
}
