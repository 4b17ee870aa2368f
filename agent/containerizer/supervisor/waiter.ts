/**
 * The waiter: a process that starts an OCI runtime, and then ends as the container's command does.
 *
 *   command shell → waiter ─┬─▶ init, if the command is not to be PID 1
 *                           ├─▶ crun or runc ─▶ the command
 *                           ├─▶ a reader, if the output of a nested command is discarded
 *                           └─▶ two copiers, if the command has a terminal
 *
 * A runtime that waits for the command reports both `exit 143` and SIGTERM as 143, and takes up to
 * 9 MB. So it exits after the start, and the command becomes the waiter's child. No shell can wait
 * for a process that it has not forked, and Node would take 40 MB, so the waiter is Perl. It makes
 * no decisions, and needs no module.
 *
 * 1. Only the command is in the container's cgroups, and only it and init in its PID namespace.
 * 2. The runtime writes `<id>.pid` once the command has started, and its errors to `<id>.errors`.
 */

import { defined } from "../../../worker/std/assert.ts";
import { scriptText } from "../../../worker/std/script-text.ts";
import type { ContainerTermination } from "../containerizer.ts";
import { parseJson, text } from "../docker/json.ts";
import { REFUSED_STATUS } from "./script.ts";
import waiterScript from "./scripts/waiter.pl";

/** How a container is started by an OCI runtime. */
export interface RuntimeCall {
  /** Its command line, which makes it detach. */
  readonly argv: readonly string[];
  readonly perl: string;
  /** By name, for this machine's architecture. */
  readonly systemCalls: ReadonlyMap<string, number>;
  /** `runc exec` ignores the one in the configuration. */
  readonly umask: number;
  /** The runtime's working directory. */
  readonly bundle: string;
  readonly pidFile: string;
  /** The waiter starts an init in a new PID namespace, and links that namespace here. */
  readonly initLink?: string;
  /** Where the runtime sends the command's terminal. Relative, to stay within 107 bytes. */
  readonly consoleSocket?: string;
  /** Its init lets the other processes finish if the command ends during a grace period. */
  readonly initStays?: boolean;
  /**
   * Replaces /dev/null as its input by a pipe that never ends, or that has ended. The latter also
   * replaces it as its output. Before 1.24, `crun exec` would give the machine's /dev/null to the
   * command's user.
   */
  readonly emptyInput?: "OPEN" | "ENDED";
}

const SYSTEM_CALLS = ["prctl", "unshare", "setns", "recvmsg"];
const SCRIPT = scriptText(waiterScript, { REFUSED_STATUS });

export function waiterArgv(call: RuntimeCall): readonly string[] {
  const { bundle, pidFile, initLink = "", initStays, consoleSocket = "", emptyInput = "" } = call;
  const numbers = SYSTEM_CALLS.map((name) => String(defined(call.systemCalls.get(name), name)));
  const settings = [bundle, pidFile, initLink, initStays ? "1" : "", consoleSocket, emptyInput];
  return [call.perl, "-e", SCRIPT, ...numbers, String(call.umask), ...settings, ...call.argv];
}

/** How crun and runc say that they cannot execute the command. */
const NOT_EXECUTED =
  /executable file|open executable|not a regular file|not executable|^(?:cannot )?open `|\bexec: "/;
/** crun uses the same words for the files that it needs itself. */
const OWN_FILE = /open `(?:\/proc\/|\/sys\/|cgroup\.|seccomp\.|net_prio\.|[^`]*\/pid-namespace`)/;
const NOT_EXECUTABLE =
  /permission denied|not permitted|regular file|not executable|is a directory/i;

/** The end of a container whose runtime did not start the command. `errors`: the runtime's log. */
export function runtimeFailure(errors: string): ContainerTermination {
  const lines = errors.split("\n").map((line) => ({ line, entry: parseJson(line) }));
  const ofHook = lines.flatMap(({ line, entry }) => (entry === undefined && line) || []).join(" ");
  if (ofHook !== "") return { kind: "NOT_STARTED", message: ofHook };
  const messages = lines.flatMap(
    ({ entry }) => (entry?.level === "error" && text(entry.msg)) || [],
  );
  const why = [...new Set(messages)].join("; ").replaceAll("\n", " ").trim();
  if (!NOT_EXECUTED.test(why) || OWN_FILE.test(why)) {
    const message = `The OCI runtime did not start the container: ${why || "it reported no error"}`;
    return { kind: "NOT_STARTED", message };
  }
  // As a shell and Docker report it. The runtime has written the reason to stderr.
  const code = NOT_EXECUTABLE.test(why) ? 126 : 127;
  return { kind: "EXITED", code, waitStatus: code << 8 };
}
