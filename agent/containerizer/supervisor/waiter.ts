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
import type { ContainerTermination } from "../containerizer.ts";
import { parseJson, text } from "../docker/json.ts";
import { REFUSED_STATUS } from "./script.ts";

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
  readonly initLink?: string | undefined;
  /** Where the runtime sends the command's terminal. Relative, to stay within 107 bytes. */
  readonly consoleSocket?: string | undefined;
  /** Its init lets the other processes finish if the command ends during a grace period. */
  readonly initStays?: boolean | undefined;
  /**
   * Replaces /dev/null as its input by a pipe that never ends, or that has ended. The latter also
   * replaces it as its output. Before 1.24, `crun exec` would give the machine's /dev/null to the
   * command's user.
   */
  readonly emptyInput?: "OPEN" | "ENDED" | undefined;
}

const SYSTEM_CALLS = ["prctl", "unshare", "setns", "recvmsg"];
const [PR_SET_DUMPABLE, PR_SET_CHILD_SUBREAPER, CLONE_NEWPID] = [4, 36, 0x20000000];
const [AF_UNIX, SOCK_STREAM] = [1, 1];

/** Descriptor 3 is `<id>.ended`. */
const START = `my ($prctl, $unshare, $setns, $recvmsg) = map { 0 + $_ } splice @ARGV, 0, 4;
my ($umask, $bundle, $pid_file, $init_link, $stays, $console, $empty_input, @runtime) = @ARGV;
my ($init, $alive, $listener, $input, $typist);
open my $record, ">&=", 3;
sub refuse { syswrite $record, "refused Failed to $_[0]: $!\\n"; exit ${REFUSED_STATUS} }
umask $umask;
chdir $bundle or refuse "change to $bundle";
syscall($prctl, ${PR_SET_CHILD_SUBREAPER}, 1, 0, 0, 0) == 0 or refuse "become a subreaper";`;

/**
 * Init exits with the waiter. With `initStays` it then waits, as in `script.ts`, until `<id>.ended`
 * loses its mode bit.
 */
const INIT = `if ($init_link) {
  open my $outer, "<", "/proc/self/ns/pid";
  pipe my $gone, $alive;
  syscall($unshare, ${CLONE_NEWPID}) == 0 && defined($init = fork) or refuse "start init";
  if (!$init) {
    $0 = "rimrock-init";
    $SIG{CHLD} = "IGNORE";
    close $_ for $alive, $outer, STDIN, STDOUT, STDERR;
    sysread $gone, $_, 1;
    select undef, undef, undef, 0.02 while $stays && -g $record;
    exit;
  }
  syscall($setns, fileno $outer, 0) == 0 && symlink "/proc/$init/ns/pid", $init_link
    or refuse "set up the PID namespace";
}`;

const RUN = `if ($empty_input && -c STDIN) {
  pipe my $empty, $input;
  open STDIN, "<&", $empty;
  close $input if $empty_input eq "ENDED";
}
if ($empty_input eq "ENDED" && -c STDOUT && !-t STDOUT) {
  pipe my $drain, my $sink;
  if (!(fork // refuse "discard the output")) {
    close $_ for $sink, $record, STDIN, STDOUT, STDERR;
    1 while sysread $drain, $_, 65536;
    exit;
  }
  open $_, ">&", $sink for grep { -c } \\*STDOUT, \\*STDERR;
}
if ($console) {
  socket $listener, ${AF_UNIX}, ${SOCK_STREAM}, 0
    and bind $listener, pack "S Z*", ${AF_UNIX}, $console
    and listen $listener, 1 or refuse "listen on $console";
}
my $status = system { $runtime[0] } @runtime;
refuse "start $runtime[0]" if $status < 0;
unlink $console if $console;`;

/**
 * The terminal arrives as a descriptor in a message: see cmsg(3) for the 64-bit layout. The end of
 * the input is typed as Ctrl-D. The output ends when the last process has closed the terminal.
 */
const TERMINAL = `sub copier {
  my ($from, $to, $last) = @_;
  my $pid = fork // refuse "copy the terminal's streams";
  return $pid if $pid;
  close $_ for grep { $_ && $_ ne $from && $_ ne $to } $alive, $record, \\*STDOUT, \\*STDERR;
  select $to;
  $| = 1;
  print or exit while sysread $from, $_, 65536;
  print $last;
  exit;
}
if ($console && $status == 0) {
  accept my $sender, $listener;
  my ($name, $control) = map { "\\0" x $_ } 4096, 24;
  my $part = pack "P Q", $name, 4096;
  my $message = pack "x16 P Q P Q x8", $part, 1, $control, 24;
  syscall($recvmsg, fileno $sender, $message, 0) > 0 or refuse "receive the terminal";
  open my $terminal, "+<&=", unpack "x16 i", $control or refuse "open the terminal";
  $typist = copier \\*STDIN, $terminal, "\\4";
  copier $terminal, \\*STDOUT, "";
}`;

/** An unreaped process that entered the PID namespace holds init up, so that wait has a limit. */
const WAIT = `sub await {
  while ((my $pid = wait) > 0) {
    return 1 if $pid == $_[0];
    $typist = 0 if $pid == $typist;
  }
  return 0;
}
if ($status == 0) {
  open my $file, "<", $pid_file or refuse "read $pid_file";
  await scalar <$file> or refuse "wait for the command";
  $status = $?;
}
kill 9, $typist if $typist;
if ($init && !($stays && -g $record)) {
  close $alive;
  eval { local $SIG{ALRM} = sub { die }; alarm 1; await $init; alarm 0 };
}
$SIG{$_} = "DEFAULT" for FPE, INT, QUIT, PIPE, HUP;
syscall($prctl, ${PR_SET_DUMPABLE}, 0, 0, 0, 0);
kill $status & 127, $$;
exit $status >> 8;`;

const SCRIPT = [START, INIT, RUN, TERMINAL, WAIT].join("\n");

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
