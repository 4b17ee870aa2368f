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

/** The outcome that the supervisor records. */
export type CommandEnd =
  | { readonly kind: "EXITED"; readonly code: number }
  | { readonly kind: "SIGNALED"; readonly signal: number; readonly coreDumped: boolean };

/** The exit status of a command that was never started; `.ended` says why. */
export const REFUSED_STATUS = 125;

/** Exports the NAME=value in each `RIMROCK_ENV_<i>` and execs. Arguments: their count, an argv. */
export const BECOME_SCRIPT = `unset LC_ALL PWD OLDPWD
RIMROCK_ENV_COUNT=$1
shift
while [ "$RIMROCK_ENV_COUNT" -gt 0 ]; do
  RIMROCK_ENV_COUNT=$((RIMROCK_ENV_COUNT - 1))
  eval "export \\"\\$RIMROCK_ENV_$RIMROCK_ENV_COUNT\\"; unset RIMROCK_ENV_$RIMROCK_ENV_COUNT"
done
unset RIMROCK_ENV_COUNT
exec "$@"`;

/**
 * Runs after nsenter: closes the namespace descriptors and restores the working directory.
 * Arguments: the directory, then an argv.
 */
export const INSIDE_SCRIPT = `exec 5<&- 6<&- 7<&- 8<&-
cd "$1" || exit ${REFUSED_STATUS}
shift
exec "$@"`;

/**
 * The command shell's functions, which `instructions.ts` calls.
 *
 * - `expect` compares device and inode after mounting, to defeat a symlink swapped into a path.
 * - `own_users` starts a process in a new user namespace, writes its maps, and pins it by a mount.
 * - `$machine` leads to the host's files, bypassing the container's mounts.
 * - `mount_all` forces mount(2). From util-linux 2.39, mount(8) uses fsconfig(2), whose limit of
 *   256 bytes per option is too short for an image's layers.
 */
export const COMMAND_FUNCTIONS = `refuse() {
  echo "refused $1" >&3
  exit ${REFUSED_STATUS}
}
mount_all() {
  cd "$2" || refuse "Failed to change to $2"
  why=$(LIBMOUNT_FORCE_MOUNT2=always "$1" -a -n -c -T "$machine$3" 2>&1) || {
    set -f
    set -- $why
    refuse "Failed to mount: $*"
  }
}
expect() {
  found=$("$1" -c %d:%i "$2" 2>&1)
  [ "$found" = "$3" ] || refuse "$2 was replaced while it was being mounted"
}
hook() {
  name=$1 state=\${2%?}
  shift 2
  read -r self rest </proc/self/stat
  why=$(printf '%s,"pid":%s}' "$state" "$self" |
    "$@" 2>&1 3>&- 4<&- 5<&- 6<&- 7<&- 8<&- 9<&-) || {
    status=$?
    set -f
    set -- $why
    refuse "$name failed with status $status: $*"
  }
}
name_host() {
  echo "$1" 2>/dev/null >"$machine/proc/sys/kernel/hostname" ||
    refuse "Failed to set the host name"
}
put() {
  printf %s "$2" 2>/dev/null >"$1" || refuse "Failed to write $1"
}
own_users() {
  holder=$("$4" --user sleep 60 >/dev/null 2>&1 & echo "$!")
  tries=0
  until (echo "0 $1 $2" >"/proc/$holder/uid_map") 2>/dev/null; do
    tries=$((tries + 1))
    kill -0 "$holder" 2>/dev/null && [ "$tries" -lt 20000 ] ||
      refuse "Failed to create the user namespace"
  done
  echo "0 $1 $2" 2>/dev/null >"/proc/$holder/gid_map" &&
    "$5" -n --bind "/proc/$holder/ns/user" "$3" 2>/dev/null ||
    refuse "Failed to set up the user namespace"
  kill -9 "$holder"
}
join() {
  echo 0 2>/dev/null >"$machine$1" || refuse "Failed to enter the cgroup by $1"
}
limit() {
  read -r self rest </proc/self/stat
  why=$($1 --pid "$self" 2>&1) || refuse "Failed to set rlimits: $why"
}
go_to() {
  cd "$1" || refuse "Failed to change to $1"
}
trap 'refuse "The agent exited before it sent the command to the container"' EXIT
`;

/** Starts the command shell, waits for it, and records how it ended. */
const LEAD = `forget() {
  exec </dev/null >/dev/null 2>&1 4<&- 5<&- 6<&- 7<&- 8<&- 9<&-
  cd /
}
begin() {
  trap - INT QUIT
  exec "$@" <&9 9<&-
}
lead() {
  if [ -n "$BASH_VERSION" ]; then trap 'jobs >&3' CHLD; fi
  begin "$@" &
  [ "$init" = init ] || echo "$!" >&0
  forget
  wait "$!"
  status=$?
  if [ -n "$BASH_VERSION" ]; then
    wait "$!"
    again=$?
    [ "$again" = 127 ] || status=$again
  else
  jobs >&3
  fi
  times >&3
  echo "$status end" >&3
  [ "$init" != init ] || stay
}
stay() {
  trap - CHLD
  while [ -g /proc/self/fd/3 ]; do sleep 0.02 || return; done
}`;

/**
 * Arguments: the record path without suffix; `init` if the container has a new PID namespace, else
 * empty; the command shell's argv.
 */
export const SUPERVISOR_SCRIPT = `record=$1 init=$2
shift 2
${LEAD}
read -r boot </proc/sys/kernel/random/boot_id
read -r line </proc/$$/stat
exec 3>>"$record.ended" 4<&0
echo >&3 && exec 0>>"$record.started" && echo "$boot $line" >&0 || exit 1
if [ "$init" != init ]; then
  lead "$@"
  exit
fi
lead "$@" &
echo "$!" >&0
forget
wait "$!"
status=$?
[ "$status" -le 128 ] || echo "[1] + Killed
$status end" >&3`;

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
