#!/bin/sh
# Open MPI passes few variables to its daemons, but under Slurm they have all of them, and the
# script's limits. These travel as input, because other users can read command lines.
# The names of variables are split on purpose, and every shell that we run has `ulimit -S`.
# shellcheck disable=SC2046,SC3045

_host=$1; shift
(
  unset $(/usr/bin/env | command -p sed -En 's/^(@OF_NODE@)=.*/\1/p') _
  export RIMROCK_SLURM_CWD="$PWD"
  export -p
  for _each in c l n s; do echo "ulimit -S$_each $(ulimit -S$_each) 2>/dev/null"; done
  echo 'export RIMROCK_SLURM_DIR="$MESOS_SANDBOX/@JOB_FOLDER@"; PATH=$RIMROCK_SLURM_DIR/bin:$PATH'
  echo "umask $(umask)"
  echo '[ -d "$TMPDIR" ] || export TMPDIR=/tmp; cd -- "$RIMROCK_SLURM_CWD" || exit'
) | "$RIMROCK_RSH" "$_host" 'eval "$(cat)";' "$@"
