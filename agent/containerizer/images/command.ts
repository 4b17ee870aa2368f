/** Decides which program a container with an image runs, and with which arguments. */
import { createHash } from "node:crypto";
import { basename, join, resolve } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { linkBeneath, startBeneath } from "../cgroups/space/beneath.ts";
import type { ContainerCommand, ContainerSpec } from "../containerizer.ts";
import { DOCKER_SANDBOX } from "../docker/spec.ts";
import type { LayeredTree } from "./layered-tree.ts";
import type { ImageConfig } from "./manifest.ts";

/**
 * Combines the task's command with the image's entrypoint and cmd. The error is a clause. Source:
 * the table in Mesos' docs/container-image.md, "Docker Runtime Isolator".
 */
export function commandOf(
  { command: asked, image }: ContainerSpec,
  { entrypoint, cmd }: Pick<ImageConfig, "entrypoint" | "cmd">,
): Result<ContainerCommand, string> {
  if (asked.shell || asked.value !== "") return ok(asked);
  // The task's arguments replace cmd.
  const given = asked.arguments;
  // Unlike Docker, Mesos keeps the program of cmd if there is no entrypoint.
  const kept = entrypoint.length > 0 || image?.overrides ? entrypoint : cmd.slice(0, 1);
  const [first, ...words] = given.length > 0 ? [...kept, ...given] : [...entrypoint, ...cmd];
  if (first === undefined || (kept.length === 0 && !image?.overrides))
    return err("neither the image nor the task specifies a command");
  return ok({ shell: false, value: first, arguments: [first, ...words] });
}

export interface CommandPlace {
  readonly tree: LayeredTree;
  /** The host's path of what the container sees as `DOCKER_SANDBOX`. */
  readonly sandboxDirectory: string;
  readonly workingDirectory: string;
}

/**
 * Mesos runs a script that has no `#!` with the shell, and lets a task choose argv[0]. An OCI
 * runtime does neither, so this finds a command with the same effect. The error is a clause.
 */
export function forRuntime(
  { command, environment }: Pick<ContainerSpec, "command" | "environment">,
  place: CommandPlace,
): Result<ContainerCommand, string> {
  if (command.shell || command.value.includes("\0")) return ok(command);
  const [name = command.value, ...rest] = command.arguments;
  const folders = command.value.includes("/") ? [""] : (environment.PATH ?? "").split(":");
  for (const folder of folders) {
    const path = resolve(place.workingDirectory, folder, command.value);
    const start = startOf(path, place);
    if (start === undefined && folders.length > 1) continue;
    if (start !== undefined && !start.startsWith("#!") && !start.includes("\0"))
      return ok({ shell: false, value: "/bin/sh", arguments: ["/bin/sh", path, ...rest] });
    if (start?.startsWith("#!") || basename(name) === basename(path)) break;
    // A program sees the name of the symlink that it was started by.
    const names = [".programs", createHash("sha256").update(path).digest("hex"), basename(name)];
    const linked = linkBeneath(place.sandboxDirectory, names, { target: path, account: undefined });
    if (!linked.ok) return err(`arguments[0] '${name}' cannot be used as a name: ${linked.error}`);
    const link = join(DOCKER_SANDBOX, ...names);
    return ok({ shell: false, value: link, arguments: [link, ...rest] });
  }
  return ok(command);
}

/** The first bytes of an executable file in the sandbox or the image. */
function startOf(path: string, { tree, sandboxDirectory }: CommandPlace): string | undefined {
  if (path.startsWith(`${DOCKER_SANDBOX}/`))
    return startBeneath(sandboxDirectory, path.slice(DOCKER_SANDBOX.length + 1).split("/"));
  const resolved = tree.resolve(path);
  const found = "why" in resolved ? undefined : resolved.found;
  return found && startBeneath(join(found.path, ".."), [basename(found.path)]);
}
