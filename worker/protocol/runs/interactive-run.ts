/**
 * The command of an interactive run. Its task only holds the resources, and the user's command runs
 * inside it as in `rimrock exec`.
 *
 * A second session, the lease, keeps a FIFO open that the task reads. At the end it passes on the
 * command's exit code, so that the run gets it too. If the client dies, the agent ends its
 * sessions, the FIFO closes, and the task exits.
 */

import type { RunDefinition, RunTask } from "./runs.ts";

/** How long a task waits for a client that may have died while the run was pending. */
const ATTACH_SECONDS = 60;
/** Either side may come first. */
const MAKE_FIFO = 'f="$MESOS_SANDBOX/.rimrock-session"; mkfifo "$f" 2>/dev/null';
export const LEASE = `${MAKE_FIFO}; exec >"$f"; read c; echo "$c"`;
const HOLD = [
  MAKE_FIFO,
  '[ -p "$f" ] || { echo "an interactive run needs mkfifo" >&2; exit 127; }',
  `(sleep ${ATTACH_SECONDS} && : >"$f") & read c <"$f"`,
  '[ "$c" ] || { echo "the interactive session has disconnected" >&2; exit 125; }',
  'exit "$c"',
].join("; ");
const HOLDER = ["sh", "-c", HOLD, "interactive"];

/** The shell ignores the user's words, which are there to be shown. */
export function holderOf(command: RunTask["command"]): readonly string[] {
  return [...HOLDER, ...(typeof command === "string" ? ["sh", "-c", command] : command)];
}

/** The user's words. Undefined if the run is not interactive. */
export function interactiveCommand(run: RunDefinition | undefined): readonly string[] | undefined {
  const words = run && "command" in run ? [run.command].flat() : [];
  return HOLDER.every((word, at) => word === words[at]) ? words.slice(HOLDER.length) : undefined;
}

/**
 * Set in a nested command's environment, it makes the command run as its task's user, by default
 * root, whatever the image's `USER` says. That is the user for which the caller was authorized.
 */
export const IGNORE_IMAGE_USER = "RIMROCK_IGNORE_IMAGE_USER";
