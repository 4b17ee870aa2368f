/**
 * The waiter: the process that starts an OCI runtime, and then ends as the container's command does.
 *
 *   command shell → waiter ─┬─▶ [init, if the command is not to be PID 1]
 *                           └─▶ [script →] crun or runc ─▶ the command
 *
 * A runtime that waits for the command reports both `exit 143` and SIGTERM as 143, and takes up to
 * 9 MB. So it exits after the start, and the command becomes the waiter's child. No shell can wait
 * for a process that it has not forked, and Node would take 40 MB, so the waiter is Perl.
 *
 * 1. It stays outside the container's cgroups and PID namespace, and so does init.
 * 2. The runtime writes `<id>.pid` once the command has started, and its errors to `<id>.errors`.
 * 3. With a terminal, the runtime stays to copy the streams, and a signal is reported as a status.
 */
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerSpec, ContainerTermination } from "../containerizer.ts";
import { parseJson, text } from "../docker/json.ts";
import type { HostTools } from "./host-tools.ts";
import { REFUSED_STATUS } from "./script.ts";
import { throughTerminal } from "./terminal.ts";

/** How a container is started by an OCI runtime. */
export interface RuntimeCall {
  /** Its command line. With a terminal it stays in the foreground; otherwise it detaches. */
  readonly argv: readonly string[];
  readonly perl: string;
  /** The numbers of prctl(2), unshare(2) and setns(2). */
  readonly systemCalls: readonly number[];
  readonly pidFile: string;
  /** The waiter starts an init in a new PID namespace, and links that namespace here. */
  readonly initLink?: string | undefined;
  /** The command's input never ends. */
  readonly keepsInputOpen?: boolean | undefined;
}

const [PR_SET_DUMPABLE, PR_SET_CHILD_SUBREAPER, CLONE_NEWPID] = [4, 36, 0x20000000];

/**
 * Descriptor 3 is `<id>.ended`. As in `script.ts`, init stays while that has its mode bit. It cannot
 * exit before the waiter has reaped what the runtime has left in the namespace.
 */
const SCRIPT = `my ($prctl, $unshare, $setns) = map { 0 + $_ } splice @ARGV, 0, 3;
my ($pid_file, $init_link, $keeps_input, @runtime) = @ARGV;
open my $record, ">&=", 3;
sub refuse { syswrite $record, "refused Failed to $_[0]: $!\\n"; exit ${REFUSED_STATUS} }
syscall($prctl, ${PR_SET_CHILD_SUBREAPER}, 1, 0, 0, 0) == 0 or refuse "become a subreaper";
my ($init, $alive, $input);
if ($init_link) {
  open my $outer, "<", "/proc/self/ns/pid";
  pipe my $gone, $alive;
  syscall($unshare, ${CLONE_NEWPID}) == 0 && defined($init = fork) or refuse "start init";
  if (!$init) {
    $0 = "rimrock-init";
    $SIG{CHLD} = "IGNORE";
    close $_ for $alive, $outer, STDIN, STDOUT, STDERR;
    sysread $gone, $_, 1;
    select undef, undef, undef, 0.02 while -g $record;
    exit;
  }
  syscall($setns, fileno $outer, 0) == 0 && symlink "/proc/$init/ns/pid", $init_link
    or refuse "set up the PID namespace";
}
if ($keeps_input) { pipe my $empty, $input; open STDIN, "<&", $empty }
my $status = system { $runtime[0] } @runtime;
refuse "start $runtime[0]" if $status < 0;
if ($pid_file && $status == 0) {
  open my $file, "<", $pid_file or refuse "read $pid_file";
  my $command = <$file>;
  while ((my $ended = wait) != $command) { $ended > 0 or refuse "wait for the command" }
  $status = $?;
}
if ($init && !-g $record) { close $alive; 1 until grep { $_ == $init || $_ < 0 } wait }
$SIG{FPE} = "DEFAULT";
syscall($prctl, ${PR_SET_DUMPABLE}, 0, 0, 0, 0);
kill $status & 127, $$;
exit $status >> 8;`;

/** The error is a clause. */
export function waiterArgv(
  { argv, perl, systemCalls, pidFile, initLink = "", keepsInputOpen }: RuntimeCall,
  { spec: { terminal }, tools }: { readonly spec: ContainerSpec; readonly tools: HostTools },
): Result<readonly string[], string> {
  const runtime = terminal === undefined ? ok(argv) : throughTerminal(argv, terminal, tools);
  if (!runtime.ok) return err(runtime.error);
  const settings = [terminal === undefined ? pidFile : "", initLink, keepsInputOpen ? "1" : ""];
  return ok([perl, "-e", SCRIPT, ...systemCalls.map(String), ...settings, ...runtime.value]);
}

/** How crun and runc say that they cannot execute the command. */
const NOT_EXECUTED = /executable file|open executable|is not a regular file|\bexec: "/;

/** The end of a container whose runtime did not start the command. `errors`: the runtime's log. */
export function runtimeFailure(errors: string): ContainerTermination {
  const lines = errors.split("\n").flatMap((line) => {
    const entry = parseJson(line);
    // What is not JSON is the output of a hook.
    return entry === undefined
      ? line || []
      : entry.level === "error"
        ? (text(entry.msg) ?? [])
        : [];
  });
  const why = [...new Set(lines)].join("; ").replaceAll("\n", " ").trim();
  if (!NOT_EXECUTED.test(why)) {
    const message = `The OCI runtime did not start the container: ${why || "it reported no error"}`;
    return { kind: "NOT_STARTED", message };
  }
  // As a shell and Docker report it.
  const code = /permission denied|not permitted|regular file|is a directory/i.test(why) ? 126 : 127;
  return { kind: "EXITED", code, waitStatus: code << 8, why };
}
