# Arguments: the working directory, then those of BECOME_SCRIPT.

echo go >&7
read -r said <&8
[ "$said" = "done" ] || {
  echo "rimrock: cannot switch to the image's root file system: $said" >&2
  exit @REFUSED_STATUS@
}
exec 7>&- 8<&-
cd "$1" || exit @REFUSED_STATUS@
shift
@BECOME_SCRIPT@
