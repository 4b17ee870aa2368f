/**
 * The rules of strict isolation that need the machine: who a user is, and where a path leads. The
 * master has checked a task against `protocol/tasks/isolation.ts`, but not a nested container.
 */
import { realpathSync, statSync } from "node:fs";
import { join } from "node:path";
import {
  type Confinement,
  entryFor,
  forbidden,
  groupPathProblem,
  type HostVolume,
  hostPathProblem,
  hostTargetProblem,
  NESTED_VOLUME_PROBLEM,
  PRIORITY_LIMITS,
  ROOT_PROBLEM,
} from "../../../../worker/protocol/tasks/isolation.ts";
import { isWithin } from "../../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { errnoOf, ignoreErrors } from "../../../system/files.ts";
import type { Account } from "../../../system/types.ts";
import type { ContainerSpec, LaunchError } from "../../containerizer.ts";
import { STRICT_ISOLATORS } from "../../isolators.ts";
import { isUnprivileged } from "../../supervisor/users.ts";
import { type Found, findBeneath } from "./beneath.ts";
import type { HostFacts } from "./host-facts.ts";

export function strictError(problem: string): LaunchError {
  return { code: "FORBIDDEN", why: problem };
}

/** Undefined if the container is not confined, or asks for nothing that it may not have. */
export function strictRefusalOf(
  { isolators }: HostFacts,
  spec: ContainerSpec,
  account: Account | undefined,
): LaunchError | undefined {
  if (spec.confinement === undefined) return undefined;
  const missing = STRICT_ISOLATORS.find((name) => !isolators.has(name));
  if (missing !== undefined)
    return {
      code: "NOT_SUPPORTED",
      what: "strict isolation",
      why: `the isolator ${missing} is not enabled`,
    };
  const isOnHost = spec.root === undefined;
  if (isOnHost && !isUnprivileged(account)) return strictError(ROOT_PROBLEM);
  const [capability] = isOnHost ? (spec.capabilities?.effective ?? []) : [];
  const limit = spec.processLimits?.find(({ name }) => PRIORITY_LIMITS.includes(name));
  const isAlone = spec.group === undefined;
  const asked = [
    capability && `the capability ${capability}`,
    limit && `the limit ${limit.name}`,
    spec.seccomp?.kind === "UNCONFINED" && "an unconfined seccomp profile",
    isAlone && spec.sharesProcesses && "the host's PID namespace",
    isAlone && spec.sharedMemory?.mode === "SHARED" && "the host's IPC namespace",
  ].find(Boolean);
  if (asked) return strictError(`${asked}; remove it from the task`);
  const [problem] = (spec.volumes ?? []).flatMap(({ source }) =>
    source.kind === "GROUP" || (source.kind === "SANDBOX" && isInGroupSandbox(spec))
      ? (groupPathProblem(source.path) ?? [])
      : [],
  );
  return problem === undefined ? undefined : strictError(problem);
}

/** A session below a group's executor has no sandbox of its own. */
export function isInGroupSandbox({ group, sandboxDirectory }: ContainerSpec): boolean {
  return group?.sandboxDirectory === sandboxDirectory;
}

/**
 * Finds a host volume's source. Symlinks count only up to the allowed path: below it, tasks may
 * have made them. `resolve` gives a real path, or throws. The error is a clause.
 */
export function allowedSource(
  confinement: Confinement,
  volume: HostVolume,
  resolve: (path: string) => string,
): Result<Found & { readonly path: string }, string> {
  const problem = hostPathProblem(confinement, volume);
  const entry = entryFor(confinement, volume.path);
  if (problem !== undefined || entry === undefined) return err(clause(problem ?? volume.path));
  const all = volume.path.split("/").filter((name) => name !== "" && name !== ".");
  const names = all.slice(entry.path.split("/").length - 1);
  const unusable = (errno: string): Result<never, string> => {
    if (errno === "ENOENT")
      return err(`the host path '${volume.path}' does not exist on this machine; create it first`);
    if (!["ELOOP", "ENOTDIR", "ENXIO"].includes(errno))
      return err(`the host path '${volume.path}' cannot be used: ${errno}`);
    return err(clause(`a symlink or a socket below '${entry.path}', as in '${volume.path}'`));
  };
  try {
    const top = resolve(entry.path);
    const shared = openedDirectory(confinement, { top, source: join(top, ...names) });
    if (shared !== undefined)
      return err(
        clause(
          `the host path '${volume.path}', because it overlaps the shared directory '${shared}'; ` +
            `an operator can allow a subdirectory of that instead of '${entry.path}'`,
        ),
      );
    const stat = statSync(top);
    const whole = { identity: `${stat.dev}:${stat.ino}`, isFolder: stat.isDirectory() };
    const found = names.length === 0 ? ok(whole) : findBeneath(top, names);
    return found.ok ? ok({ ...found.value, path: join(top, ...names) }) : unusable(found.error);
  } catch (cause) {
    return unusable(errnoOf(cause));
  }
}

/**
 * The shared directory whose users' files a mount would expose. `top` is the allowed path: one
 * inside a shared directory is the operator's deliberate choice.
 */
function openedDirectory(
  { sharedDirectories = [] }: Confinement,
  { top, source }: { readonly top: string; readonly source: string },
): string | undefined {
  return sharedDirectories.find((directory) => {
    const real = ignoreErrors(() => realpathSync(directory)) ?? directory;
    return isWithin(real, top) && (isWithin(real, source) || isWithin(source, real));
  });
}

export function clause(problem: string): string {
  return forbidden(problem).replace(/^S/, "s");
}

export interface PlacedVolume {
  /** Real paths. */
  readonly source: string;
  readonly target: string;
  /** The task named a path in its sandbox. */
  readonly isInSandbox: boolean;
}

/**
 * A clause, if a confined container may not have the volume there. `others`: the targets of its
 * other mounts, apart from the sandbox. `resolve` gives a real path.
 */
export function targetProblem(
  { source, target, isInSandbox }: PlacedVolume,
  { confinement, root }: ContainerSpec,
  mounts: { readonly sandbox: string; readonly others: readonly string[] },
  resolve: (path: string) => string,
): string | undefined {
  if (confinement === undefined) return undefined;
  const outer = isInSandbox ? mounts.others : [...mounts.others, mounts.sandbox];
  if (outer.some((other) => isWithin(target, other))) return clause(NESTED_VOLUME_PROBLEM);
  if (isInSandbox || root !== undefined) return undefined;
  const problem = hostTargetProblem(confinement, { source, target }, resolve);
  return problem && clause(problem);
}
