# The command shell's functions, which `instructions.ts` calls.
#
# - `expect` compares device and inode after mounting, to defeat a symlink swapped into a path.
# - `own_users` starts a process in a new user namespace, writes its maps, and pins it by a mount.
# - `$machine` leads to the host's files, bypassing the container's mounts.
# - `mount_all` forces mount(2). From util-linux 2.39, mount(8) uses fsconfig(2), whose limit of
#   256 bytes per option is too short for an image's layers.
# shellcheck disable=SC2154

refuse() {
  echo "refused $1" >&3
  exit @REFUSED_STATUS@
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
  name=$1 state=${2%?}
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
