/**
 * The supervisor: a small shell that is a container's parent and outlives the agent.
 *
 * It stays outside the container's cgroups, so it survives the OOM killer and a kill of the whole
 * container. It writes two files in the runtime directory:
 *
 *   <id>.started   line 1: boot id and its own /proc/<pid>/stat; line 2: the command's process id
 *   <id>.ended     `refused <why>` if the command was never started, or else `ready` (after
 *                  `runtime`, if one starts it); the shell's own report of the job; the output of
 *                  `times`; then `<status> end`
 *
 * `.ended` is not renamed into place, because running `mv` costs a millisecond. Readers ignore it
 * until it has its `end` line, and the boot id reveals a crash of the host. An empty first line
 * reserves disk space. The file stays open on descriptor 3, because the agent may rename it
 * (`supervisors.ts`) and mounts may hide its path. `.started` is on descriptor 0 for the latter
 * reason. The command inherits only 0, 1 and 2.
 *
 * The supervisor's child, the command shell, reads a script from the agent's socket on descriptor 9
 * and execs the command (`instructions.ts`). If the agent dies first, both shells exit. Mounts and
 * host name are set up with the agent's privileges before the command shell enters its cgroups,
 * which would throttle that work. The mounts make the cgroups read-only, so the shell enters them
 * through a descriptor of the host's root.
 *
 * In a PID namespace, a fork of the supervisor acts as init and runs `lead`. The command cannot be
 * init, which ignores signals from its own namespace. When init exits, the kernel kills the rest,
 * so init must stay during a grace period; the agent asks for that with a mode bit on `.ended`. The
 * shell reaps orphans while it waits for sleep(1).
 *
 * `$?` is 143 for both `exit 143` and SIGTERM, and shells reap before a script could read /proc.
 * But `jobs` prints `Done(143)` or `Exit 143` for an exit, and otherwise the signal's name. dash
 * and busybox list a job after `wait`, bash only in a CHLD trap; `self-test.ts` verifies this at
 * startup. The trap interrupts bash's `wait`, so it waits twice. The second returns 127 if the
 * command ended before the first, so the job table's exit status takes precedence.
 *
 * Without job control, `&` children get an empty stdin, so stdin is passed on descriptor 4. They
 * also ignore SIGINT and SIGQUIT. bash restores those with `trap -`; dash and busybox need env(1)
 * from coreutils 8.31. With an older env (Ubuntu 20.04), bash supervises if it is installed;
 * otherwise the command starts with both ignored.
 */

import { scriptText } from "../../../worker/std/script-text.ts";
import become from "./scripts/become.sh";
import commandFunctions from "./scripts/command-functions.sh";
import inside from "./scripts/inside.sh";
import supervisor from "./scripts/supervisor.sh";

/** The outcome that the supervisor records. */
export type CommandEnd =
  | { readonly kind: "EXITED"; readonly code: number }
  | { readonly kind: "SIGNALED"; readonly signal: number; readonly coreDumped: boolean };

/** The exit status of a command that was never started; `.ended` says why. */
export const REFUSED_STATUS = 125;

export const BECOME_SCRIPT = scriptText(become);

export const INSIDE_SCRIPT = scriptText(inside, { REFUSED_STATUS });

export const COMMAND_FUNCTIONS = scriptText(commandFunctions, { REFUSED_STATUS });

export const SUPERVISOR_SCRIPT = scriptText(supervisor);

/** Parses `<id>.ended`; undefined until it is complete. */
export function parseEnded(text: string): CommandEnd | undefined {
  // Take the first end line. A second one only says that init was killed afterwards.
  const last = /^(\d+) end\n/m.exec(text);
  if (last === null) return undefined;
  const status = Number(last[1]);
  // "[1] + Done(143)", "[1]+  Exit 143   command", "[1]+  Segmentation fault (core dumped)"
  const job = [...text.slice(0, last.index).matchAll(/^\[\d+\]\s*[+-]?\s*(\S.*)$/gm)].at(-1)?.[1];
  const exit = /^(?:Done(?:\((\d+)\))?|Exit (\d+))(?!\S)/.exec(job ?? "");
  if (exit !== null) return { kind: "EXITED", code: Number(exit[1] ?? exit[2] ?? status) };
  if (job === undefined || status <= 128) return { kind: "EXITED", code: status };
  return { kind: "SIGNALED", signal: status - 128, coreDumped: job.includes("core dumped") };
}

/** The second line of `times` has the children's user and system time: "0m1.20s 0m0.03s". */
export function parseCpuSeconds(text: string): number | undefined {
  const [, children] = text.matchAll(/^(\d+)m ?([\d.]+)s (\d+)m ?([\d.]+)s$/gm);
  return children?.slice(1).reduce((sum, part, at) => sum + Number(part) * (at % 2 ? 1 : 60), 0);
}

/** wait(2)'s raw status. */
export function waitStatusOf(end: CommandEnd): number {
  return end.kind === "EXITED" ? end.code << 8 : end.signal | (end.coreDumped ? 0x80 : 0);
}
