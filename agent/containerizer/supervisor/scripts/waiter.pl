# The waiter; `../waiter.ts` describes it and its arguments.

my ($PR_SET_DUMPABLE, $PR_SET_CHILD_SUBREAPER, $CLONE_NEWPID) = (4, 36, 0x20000000);
my ($AF_UNIX, $SOCK_STREAM, $REFUSED_STATUS) = (1, 1, 0 + '@REFUSED_STATUS@');

# Descriptor 3 is `<id>.ended`.
my ($prctl, $unshare, $setns, $recvmsg) = map { 0 + $_ } splice @ARGV, 0, 4;
my ($umask, $bundle, $pid_file, $init_link, $stays, $console, $empty_input, @runtime) = @ARGV;
my ($init, $alive, $listener, $input, $typist);
open my $record, ">&=", 3;
sub refuse { syswrite $record, "refused Failed to $_[0]: $!\n"; exit $REFUSED_STATUS }
umask $umask;
chdir $bundle or refuse "change to $bundle";
syscall($prctl, $PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0 or refuse "become a subreaper";

# Init exits with the waiter. With `initStays` it then waits, as in `supervisor.sh`, until `<id>.ended`
# loses its mode bit.
if ($init_link) {
  open my $outer, "<", "/proc/self/ns/pid";
  pipe my $gone, $alive;
  syscall($unshare, $CLONE_NEWPID) == 0 && defined($init = fork) or refuse "start init";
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
}

if ($empty_input && -c STDIN) {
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
  open $_, ">&", $sink for grep { -c } \*STDOUT, \*STDERR;
}
if ($console) {
  socket $listener, $AF_UNIX, $SOCK_STREAM, 0
    and bind $listener, pack "S Z*", $AF_UNIX, $console
    and listen $listener, 1 or refuse "listen on $console";
}
my $status = system { $runtime[0] } @runtime;
refuse "start $runtime[0]" if $status < 0;
unlink $console if $console;

# The terminal arrives as a descriptor in a message: see cmsg(3) for the 64-bit layout. The end of
# the input is typed as Ctrl-D. The output ends when the last process has closed the terminal.
sub copier {
  my ($from, $to, $last) = @_;
  my $pid = fork // refuse "copy the terminal's streams";
  return $pid if $pid;
  close $_ for grep { $_ && $_ ne $from && $_ ne $to } $alive, $record, \*STDOUT, \*STDERR;
  select $to;
  $| = 1;
  print or exit while sysread $from, $_, 65536;
  print $last;
  exit;
}
if ($console && $status == 0) {
  accept my $sender, $listener;
  my ($name, $control) = map { "\0" x $_ } 4096, 24;
  my $part = pack "P Q", $name, 4096;
  my $message = pack "x16 P Q P Q x8", $part, 1, $control, 24;
  syscall($recvmsg, fileno $sender, $message, 0) > 0 or refuse "receive the terminal";
  open my $terminal, "+<&=", unpack "x16 i", $control or refuse "open the terminal";
  $typist = copier \*STDIN, $terminal, "\4";
  copier $terminal, \*STDOUT, "";
}

# An unreaped process that entered the PID namespace holds init up, so that wait has a limit.
sub await {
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
syscall($prctl, $PR_SET_DUMPABLE, 0, 0, 0, 0);
kill $status & 127, $$;
exit $status >> 8;
