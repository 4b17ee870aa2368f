#!/bin/sh
# Serves what concerns only this job, and passes the rest to the CLI.
# `common` has the job's IDs.
# shellcheck disable=SC2154

_dir=$RIMROCK_SLURM_DIR
. "$_dir/common"
case "$*" in
  "requeue $_id" | "requeue $_long_id")
    if [ -z "$_requeue" ]; then
      echo "scontrol: error: job $_id was submitted with --no-requeue" >&2
      exit 1
    elif [ -n "$RIMROCK_SLURM_PID" ]; then
      trap '' TERM
      true >"$_dir/requeue" && kill -s TERM "$RIMROCK_SLURM_PID"
      exit
    fi ;;
  "show hostname"*"["*) ;;
  "show hostname"*)
    set -f; IFS=,
    printf '%s\n' ${3:-$RIMROCK_SLURM_NODES}
    exit ;;
esac
_rimrock scontrol "$@"
