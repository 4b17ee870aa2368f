# Arguments: the marker, seconds, and the command that kills. It is repeated until it succeeds.

marker=$1 seconds=$2
shift 2
sleep "$seconds" &
timer=$!
while sleep 2; do
  [ -e "$marker" ] || { kill "$timer"; exit; }
  kill -0 "$timer" || break
done
wait "$timer" || exit
while [ -e "$marker" ] && ! "$@"; do sleep 5; done
