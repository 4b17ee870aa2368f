#!/bin/sh
# Records what Node would lose (`step/caller.ts`), and waits in line unless the step may overlap
# others. Variables such as NODE_OPTIONS are meant for the tasks.

_dir=$RIMROCK_SLURM_DIR _queue=free
[ -n "$_dir" ] || { echo "srun: error: the job's variable RIMROCK_SLURM_DIR is missing; do not unset it" >&2; exit 1; }
(umask 77; command -p cat /proc/$$/limits /proc/$$/environ >"$_dir/caller.$$") || exit
[ -n "$SLURM_STEP_ID$SLURM_OVERLAP" ] || case " $* " in
  *" --overlap "* | " --serve-node ") ;;
  *) exec 9>>"$_dir/queue"; command -p flock 9 2>/dev/null; _queue=queued ;;
esac
[ -z "$RIMROCK_SLURM_STEP" ] || exec /usr/bin/env -i /bin/sh "$RIMROCK_SLURM_STEP" "$_dir" $_queue "$@"
. "$_dir/common"
unset NODE_OPTIONS
(_rimrock srun --version) >/dev/null 2>&1 && _rimrock step "$_dir" $_queue "$@"
echo "srun: error: this node's agent is too old to run steps (see rimrock agent upgrade)" >&2
exit 1
