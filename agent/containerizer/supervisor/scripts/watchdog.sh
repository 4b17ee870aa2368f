# Arguments: the record path without suffix, seconds, the container's id, and the process lists of
# its cgroups. The mode bit on `.ended` means that a kill's grace period has begun. Like the
# agent's clock, sleep(1) pauses while the machine is suspended.
#
# The command's PID is used only while the same supervisor runs, since it may be reused later.
# Killing takes several rounds, because processes may fork in the meantime.

record=$1 seconds=$2 id=$3
shift 3
sleep "$seconds" &
timer=$!
while sleep 2; do
  [ -e "$record.started" ] && [ ! -g "$record.ended" ] || { kill "$timer"; exit; }
  kill -0 "$timer" || break
done
wait "$timer" || exit
start_of() { shift 21; echo "$1"; }
{ read -r _ line; read -r command; } <"$record.started"
read -r current <"/proc/${line%% *}/stat" &&
  [ "$(start_of $line)" = "$(start_of $current)" ] && kill -9 "-$command" "$command"
for _ in 1 2 3 4 5; do
  marked=$(grep -lsxzF "@CONTAINER_MARK@=$id" /proc/[0-9]*/environ | cut -d/ -f3)
  # shellcheck disable=SC2046
  kill -9 $marked $(cat /dev/null "$@")
  sleep 0.2
done
