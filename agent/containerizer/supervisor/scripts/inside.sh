# Runs after nsenter: closes the namespace descriptors and restores the working directory.
# Arguments: the directory, then an argv.

exec 5<&- 6<&- 7<&- 8<&-
cd "$1" || exit @REFUSED_STATUS@
shift
exec "$@"
