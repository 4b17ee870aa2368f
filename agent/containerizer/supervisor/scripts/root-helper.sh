# The helper runs in a copy of the mount namespace, so it keeps the host's programs. It reads EOF
# if the command shell dies. Descriptor 5 is the namespace whose root it changes. It unlinks the
# open FIFOs first, because it is killed as soon as a short command ends.

gate=$1 sh=$2 nsenter=$3 pivot=$4 umount=$5 rm=$6
"$rm" -f "$gate.go" "$gate.done"
read -r _ || exit
said=$("$nsenter" --mount=/proc/self/fd/5 "$sh" -c 'cd /@ROOT@ && exec "$1" . .' sh \
  "$pivot" 2>&1) &&
  said=$("$umount" -n -l -N /proc/self/fd/5 / 2>&1) && said="done"
echo $said
