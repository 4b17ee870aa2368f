/** Decides which program a container with an image runs, and with which arguments. */
import { createHash } from "node:crypto";
import { basename, join, resolve } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { linkBeneath } from "../cgroups/space/beneath.ts";
import type { ContainerCommand, ContainerSpec } from "../containerizer.ts";
import { DOCKER_SANDBOX } from "../docker/spec.ts";
import type { ImageConfig } from "./manifest.ts";
import { type ContainerFiles, programReader } from "./program-files.ts";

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

/** Of PATH. Beyond them, only the runtime searches. */
const MAX_FOLDERS = 200;

export interface CommandPlace extends ContainerFiles {
  /** The host's path of what the container sees as `DOCKER_SANDBOX`. */
  readonly sandboxDirectory: string;
  readonly workingDirectory: string;
}

/** Whether argv[0] is to differ from the program's name, which only the shell can do exactly. */
export function hasOtherName(command: ContainerCommand): boolean {
  const name = command.shell ? "" : command.arguments[0];
  return Boolean(name) && basename(name ?? "") !== basename(command.value);
}

/**
 * Makes up for what a shell's `exec` does and an OCI runtime does not: it runs a script without
 * `#!`, reports a missing interpreter with status 127, and searches relative directories in PATH.
 * Another argv[0] becomes the last part of a path. The error is a clause.
 */
export function forRuntime(
  { command, environment }: Pick<ContainerSpec, "command" | "environment">,
  place: CommandPlace,
): Result<ContainerCommand, string> {
  if (command.shell || command.value.includes("\0")) return ok(command);
  const [name = "", ...rest] = command.arguments;
  const run = (file: string, ...first: readonly string[]): Result<ContainerCommand, string> =>
    ok({ shell: false, value: file, arguments: [file, ...first, ...rest] });
  const startOf = programReader(place);
  const exists = (path: string): boolean =>
    startOf(resolve("/", place.workingDirectory, path)) !== undefined;
  const folders = command.value.includes("/")
    ? ["/"]
    : (environment.PATH ?? "").split(":", MAX_FOLDERS);
  for (const folder of folders) {
    const relative = command.value.includes("/") ? command.value : join(folder, command.value);
    const path = resolve("/", place.workingDirectory, relative);
    const start = startOf(path);
    if (start === undefined && !command.value.includes("/")) continue;
    if (needsShell(start, exists)) return run("/bin/sh", "-c", 'exec "$0" "$@"', path);
    if (!hasOtherName(command) || start?.startsWith("#!"))
      return folder.startsWith("/") ? ok(command) : run(path);
    const hash = createHash("sha256").update(path).digest("hex").slice(0, 16);
    const names = [`.program-${hash}`, basename(name)];
    const linked = linkBeneath(place.sandboxDirectory, names, { target: path, account: undefined });
    if (linked.ok) return run(join(DOCKER_SANDBOX, ...names));
    return err(`arguments[0] '${name}' cannot be used as a program's name: ${linked.error}`);
  }
  return ok(command);
}

/** `start`: the first bytes of the program. */
function needsShell(start: string | undefined, exists: (path: string) => boolean): boolean {
  if (start === undefined || start.includes("\0") || !exists("/bin/sh")) return false;
  const [, interpreter] = /^#![ \t]*([^ \t\n]+)/.exec(start) ?? [];
  return interpreter === undefined || !exists(interpreter);
}
