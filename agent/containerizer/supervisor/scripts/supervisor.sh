# Arguments: the record path without suffix; `init` if the container has a new PID namespace, else
# empty; the command shell's argv.

record=$1 init=$2
shift 2

forget() {
  exec </dev/null >/dev/null 2>&1 4<&- 5<&- 6<&- 7<&- 8<&- 9<&-
  cd /
}
begin() {
  trap - INT QUIT
  exec "$@" <&9 9<&-
}
# Starts the command shell, waits for it, and records how it ended.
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
}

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
$status end" >&3
