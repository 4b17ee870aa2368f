# Checks the open file, not the path, whose symlinks could be swapped. Otherwise a task with the
# agent's user could fetch the agent's private files. Arguments: source, target, hidden paths.

exec <"$1"
at=$(readlink /proc/self/fd/0) || exit 1
case $at in
/proc/*|/sys/*) echo "files in /proc and /sys cannot be fetched" >&2; exit 1 ;;
esac
to=$2
shift 2
for own; do
  case $at in
  "$own"|"$own"/*|/etc/rimrock/agent.*|/etc/rimrock/headers)
    echo "the file is private to the agent" >&2; exit 1 ;;
  esac
done
exec cp -- /proc/self/fd/0 "$to"
