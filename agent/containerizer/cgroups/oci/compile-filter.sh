# Starts the container of `filter-cache.ts`, in a mount namespace of its own. Arguments: crun, and
# a folder to cover. The input is the configuration.

mount -n -t tmpfs rimrock "$2" && cd "$2" && mkdir root root/dev state && cat >config.json || exit
exec "$1" --root "$2/state" --cgroup-manager=disabled run filter
