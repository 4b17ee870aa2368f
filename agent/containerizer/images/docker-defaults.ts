/** The part of Docker's defaults that concerns a container's files, groups and variables. */
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { runtimeNeedOf } from "../../../worker/protocol/docker/docker-defaults.ts";
import { isWithin } from "../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { ignoreErrors } from "../../system/files.ts";
import type { ContainerSpec, LaunchError, RootFileSystem } from "../containerizer.ts";
import { tellTask } from "../supervisor/output.ts";
import { findRootTools } from "../supervisor/root-change.ts";
import type { ImageAccount } from "./accounts.ts";
import { hasOtherName } from "./command.ts";
import { type LayeredTree, makeMountPoint } from "./layered-tree.ts";
import type { OciRuntime } from "./spec.ts";

/** Undefined if the container starts without a runtime. If that changes it, its stderr says so. */
export function runtimeFor(
  { image, seccomp, sandboxDirectory, command, confinement }: ContainerSpec,
  found: Result<OciRuntime, string>,
): Result<OciRuntime | undefined, LaunchError> {
  const defaults = image?.overrides?.dockerDefaults;
  // A runtime cannot set argv[0] exactly. Tenants use one anyway, for its seccomp filter, and so
  // does a machine that has no other way.
  const needsOtherName = command.value !== "" && hasOtherName(command);
  if (!defaults && !confinement && needsOtherName && findRootTools().ok) return ok(undefined);
  if (found.ok && (found.value.name === "crun" || seccomp?.kind !== "PROFILE")) return found;
  const why = found.ok ? "runc cannot load the task's seccomp profile; install crun" : found.error;
  const need = runtimeNeedOf(defaults);
  if (need !== undefined) return err({ code: "NOT_SUPPORTED", what: `Docker's '${need}'`, why });
  if (defaults !== undefined)
    tellTask(sandboxDirectory, `This container runs without Docker's defaults, because ${why}`);
  return ok(undefined);
}

/** An image's VOLUMEs stay writable on a read-only root. */
export function withWritableVolumes(spec: ContainerSpec, paths: readonly string[]): ContainerSpec {
  const { image, volumes = [], confinement } = spec;
  if (!image?.overrides?.isReadOnly) return spec;
  const { overrides } = image;
  const mounted = [
    ...volumes.map(({ containerPath }) => containerPath),
    ...overrides.tmpfs.map(({ path }) => path),
    ...overrides.volumes,
  ];
  // Strict isolation allows no mount inside a volume.
  const isTaken = (path: string, at: string): boolean =>
    isWithin(path, at) || (confinement !== undefined && isWithin(at, path));
  const added: string[] = [];
  for (const path of paths.map((it) => join("/", it, ".")).sort())
    if (![...mounted, ...added].some((at) => isTaken(path, at))) added.push(path);
  const all = [...overrides.volumes, ...added];
  return { ...spec, image: { ...image, overrides: { ...overrides, volumes: all } } };
}

/** Programs test for these. An image that has something else at their paths keeps that. */
export function addDockerFiles(place: {
  readonly tree: LayeredTree;
  readonly upper: string;
}): void {
  const isAbsent = (path: string): boolean => {
    const resolved = place.tree.resolve(path);
    return !("why" in resolved) && !resolved.found && `/${resolved.names.join("/")}` === path;
  };
  if (isAbsent("/.dockerenv")) makeMountPoint(place, "/.dockerenv", { kind: "FILE" });
  if (isAbsent("/etc/mtab") && makeMountPoint(place, "/etc", { kind: "FOLDER" }).ok)
    ignoreErrors(() => symlinkSync("/proc/mounts", join(place.upper, "etc/mtab")));
}

/** `groupIds`: those of `group-add`. */
export function asInDocker(
  spec: ContainerSpec,
  root: RootFileSystem & { readonly account: ImageAccount },
  groupIds: readonly number[],
): ContainerSpec {
  const { groupId, supplementaryGroupIds: own } = root.account;
  // With its primary group among the others, a setgid program cannot be used to shed that group.
  const account = { ...root.account, supplementaryGroupIds: [groupId, ...own, ...groupIds] };
  const hasTerminal = spec.image?.overrides?.dockerDefaults?.hasTerminal;
  const terminal = spec.terminal ?? (hasTerminal ? { rows: 24, columns: 80 } : undefined);
  const environment = { ...(terminal && { TERM: "xterm" }), ...spec.environment };
  return { ...spec, terminal, environment, root: { ...root, account } };
}
