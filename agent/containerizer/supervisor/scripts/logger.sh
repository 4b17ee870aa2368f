# A copier reads a log's path from its socket, makes a pipe, reports its PID, and waits until the
# agent has opened the pipe (descriptor 4). A here-document is a pipe that costs no process, except
# in bash before 5.1. cat(1) fails on a full disk; it starts again, so that the command gets no
# SIGPIPE.

report_pid() {
  cd -P /proc/self && echo "${PWD#/proc/}"
  cd /
}
serve() {
  read -r rest <&4
  report_pid >&3
  read -r rest <&3
  until cat <&4 3<&-; do sleep 0.1; done
}
copy() {
  exec </dev/null 4<&- 9<&-
  # shellcheck disable=SC2123
  PATH=@SYSTEM_PATH@
  while read -r log <&3; do
    exec >>"$log" || exit
    case $BASH_VERSION in [1-4].* | 5.0.*) ;; *) exec 4<<END
pipe
END
    esac
    if [ -p /proc/self/fd/4 ]; then serve; else : | serve 4<&0; fi
    exec >/dev/null 4<&-
    echo drained >&3
  done
}
copy &
{ exec 3<&4; copy; } &
exec 3<&- 4<&-
trap 'exec <&-; wait' EXIT
trap : PIPE
supervise() {
  report_pid >&0
  exec "$@" </dev/null
}
