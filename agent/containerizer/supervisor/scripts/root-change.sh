# Runs in the command's future mount namespace.
# Arguments: the toolbox, a name for two FIFOs, the shell, the PROGRAMS, an argv.

box=$1 gate=/@RUN@/$2 sh=$3 unshare=$4 nsenter=$5 pivot=$6 umount=$7 mkfifo=$8 rm=$9
shift 9
fail() {
  echo "rimrock: cannot switch to the image's root file system" >&2
  exit @REFUSED_STATUS@
}
cd "$box" && "$pivot" . @OLD@ && cd / && "$umount" -n -l /@OLD@ || fail
"$mkfifo" -m 600 "$gate.go" "$gate.done" || fail
exec 5<>"$gate.go" || fail
exec 6<"$gate.go" 7>"$gate.go" || fail
exec 5<>"$gate.done" || fail
exec 8<"$gate.done" 9>"$gate.done" || fail
exec 5</proc/self/ns/mnt || fail
(
  "$unshare" --mount --propagation private "$sh" -c @HELPER@ sh \
    "$gate" "$sh" "$nsenter" "$pivot" "$umount" "$rm" <&6 >&9 6<&- 7>&- 8<&- 9>&- &
)
exec 5<&- 6<&- 9>&-
exec "$@"
