/**
 * The script that turns a waiting command shell into one container's command. Every value from the
 * container is single-quoted. The script is one compound command, so nothing runs if the agent dies
 * halfway through sending it.
 *
 * 1. Steps with the agent's privileges either run before the container's environment is exported,
 *    or get it under names that no program interprets (`BECOME_SCRIPT`, `isInert`).
 * 2. `ready` is written before the command runs, and after every step that can fail but rlimits.
 */

import { shellQuoted } from "../../../worker/std/shell-words.ts";
import type { CommandLine } from "./command-line.ts";
import { quotedAll } from "./host-tools.ts";
import type { Entry, Setup } from "./isolation.ts";

/** Refers to the host's root directory, in a shell that has its own mount namespace. */
export const MACHINE_DESCRIPTOR = 8;

export interface Instructions {
  readonly entry: Entry;
  readonly sandboxDirectory: string;
  /** An fstab file with the remaining mounts, if any. */
  readonly mountsFile: string | undefined;
  readonly command: CommandLine;
  /** The soft limit, unless the container sets its own. */
  readonly openFiles?: number;
}

export function instructions(launch: Instructions): string {
  const { entry, sandboxDirectory, mountsFile, command, openFiles } = launch;
  const { space, joinFiles, resourceLimits, oomScoreAdjust, runtime } = entry;
  const setup = space?.kind === "NEW" ? space.setup : undefined;
  const machine = setup === undefined ? "" : `/proc/self/fd/${MACHINE_DESCRIPTOR}`;
  return compound([
    // Clear the trap that reports missing instructions.
    "trap - EXIT",
    `machine=${machine}`,
    ...(setup === undefined ? [] : setUp(setup, mountsFile)),
    ...(runtime ? ["echo runtime >&3"] : joinFiles.map((file) => `join ${shellQuoted(file)}`)),
    `go_to ${shellQuoted(setup?.directory ?? sandboxDirectory)}`,
    "echo ready >&3",
    ...(oomScoreAdjust === undefined
      ? []
      : [`echo ${oomScoreAdjust} 2>/dev/null >/proc/self/oom_score_adj`]),
    ...(openFiles === undefined ? [] : [`ulimit -S -n ${openFiles} 2>/dev/null`]),
    ...(resourceLimits === undefined ? [] : [`limit ${shellQuoted(resourceLimits)}`]),
    // The command starts even if the agent has just died.
    "trap '' PIPE; echo taken 2>/dev/null >&0; trap - PIPE",
    // Variables that this shell or its parent added.
    "unset LC_ALL PWD OLDPWD SHLVL _",
    ...(command.exported.length === 0 ? [] : [`export ${quotedAll(command.exported)}`]),
    `exec <&4 ${runtime ? "" : "3>&-"} 4<&- ${closed(entry)} 9<&-`,
    `exec ${quotedAll(command.argv)}`,
  ]);
}

/** The closing brace needs its own line: it is a keyword only where a command can start. */
function compound(lines: readonly string[]): string {
  return `{\n${lines.join("\n")}\n}\n`;
}

function setUp(setup: Setup, mountsFile: string | undefined): readonly string[] {
  const { hostname, baseDirectory, mountProgram, statProgram, expected, users, hooks = [] } = setup;
  return [
    ...(hostname === undefined ? [] : [`name_host ${shellQuoted(hostname)}`]),
    ...(mountsFile === undefined
      ? []
      : [`mount_all ${quotedAll([mountProgram, baseDirectory, mountsFile])}`]),
    ...(users === undefined ? [] : [ownUsers(users, mountProgram)]),
    ...expected.map(({ path, identity }) => `expect ${quotedAll([statProgram, path, identity])}`),
    ...(setup.files ?? []).map(({ path, content }) => `put ${quotedAll([path, content])}`),
    ...hooks.map(({ name, state, argv }) => `hook ${quotedAll([name, state, ...argv])}`),
  ];
}

function ownUsers(
  { from, count, file, unshareProgram }: NonNullable<Setup["users"]>,
  mountProgram: string,
): string {
  return `own_users ${quotedAll([String(from), String(count), file, unshareProgram, mountProgram])}`;
}

/** nsenter(1) still needs the descriptors that name another container's namespaces. */
function closed({ space }: Entry): string {
  return space?.kind === "JOINED" ? "" : "5<&- 6<&- 7<&- 8<&-";
}
