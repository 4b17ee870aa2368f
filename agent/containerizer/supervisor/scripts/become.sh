# Exports the NAME=value in each `RIMROCK_ENV_<i>` and execs. Arguments: their count, an argv.

unset LC_ALL PWD OLDPWD
RIMROCK_ENV_COUNT=$1
shift
while [ "$RIMROCK_ENV_COUNT" -gt 0 ]; do
  RIMROCK_ENV_COUNT=$((RIMROCK_ENV_COUNT - 1))
  eval "export \"\$RIMROCK_ENV_$RIMROCK_ENV_COUNT\"; unset RIMROCK_ENV_$RIMROCK_ENV_COUNT"
done
unset RIMROCK_ENV_COUNT
exec "$@"
