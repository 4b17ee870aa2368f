/**
 * The POSIX shell programs that every job carries in its sandbox, so that it needs neither the CLI
 * nor a login. They share the user's environment, so their own variables start with `_`.
 *
 *   .slurm/common        the job's settings (`definition.ts`), and `COMMON`
 *   .slurm/job           the submitter's environment, and `WRAPPER`: the task's main process
 *   .slurm/script        the user's script
 *   .slurm/bin/          `SCONTROL` and `srun` (`step-script.ts`), first on the PATH
 *   .slurm/rsh           `MPI_RSH`, in a job with several nodes
 *   .slurm/step.PID      exists while that srun runs
 */

import { trapLines } from "./signals.ts";

export const JOB_FOLDER = ".slurm";
/** The wrapper's own exit codes. A script that exits with one of them is reported as 1. */
export const EXIT_REQUEUE = 237;
export const EXIT_NOT_STARTED = 238;
/** From SIGTERM to SIGKILL, like Slurm's KillWait. */
export const KILL_WAIT_SECONDS = 30;
/** These describe one member of a gang, so they must not travel to another. */
const MEMBER_VARIABLES =
  "MESOS_[A-Z_]*|RIMROCK_(CONTAINER_ID|MEMBER_INDEX|RUN_INSTANCE|SLURM_DIR|SLURM_PID)|[A-Z]*_VISIBLE_DEVICES";

export const COMMON = `
_index=\${_is_array:+$RIMROCK_RUN_PARAMETER}
_id=$RIMROCK_RUN_NUMBER\${_index:+_$_index}

# Sets _file to the file name pattern $1, filled in.
_expand() {
  _file= _rest=$1
  while case $_rest in *%?*) ;; *) false ;; esac; do
    _file=$_file\${_rest%%"%"*} _rest=\${_rest#*"%"}
    _width=\${_rest%%[!0-9]*}; _rest=\${_rest#"$_width"}
    _letter=\${_rest%"\${_rest#?}"}; _rest=\${_rest#?}
    case $_letter in
      A) _value=$RIMROCK_RUN_NUMBER ;;
      a) _value=\${_index:-4294967294} ;;
      j) _value=$_id ;;
      J) _value=$_id\${_step:+.$_step} ;;
      s) _value=\${_step:-batch} ;;
      t) _value=\${_rank:-0} ;;
      n) _value=\${_node:-0} ;;
      N) _value=$_host _width= ;;
      u) _value=$_user _width= ;;
      x) _value=$_name _width= ;;
      %) _value=% _width= ;;
      *) _value=%$_width$_letter _width= ;;
    esac
    while [ \${#_value} -lt "\${_width:-0}" ] && [ \${#_value} -lt 10 ]; do _value=0$_value; done
    _file=$_file$_value
  done
  _file=$_file$_rest
}

# Like _expand, and creates the file with its directory. Empties it unless the mode is append.
_create() {
  _expand "$1"
  case $_file in ?*/*) [ -d "\${_file%/*}" ] || command -p mkdir -p -- "\${_file%/*}" ;; esac
  if [ "$_open_mode" = append ]; then true >>"$_file"; else true >"$_file"; fi
}

# Sets _code to the exit code of the child $1. A trap interrupts wait, and sets _trapped.
_wait() {
  _trapped=1
  while [ -n "$_trapped" ]; do _trapped=; wait "$1" 2>/dev/null; _code=$?; done
}

# A shell starts background commands with INT and QUIT ignored. Only GNU's env can undo that.
_probe_env() {
  _reset=--default-signal=INT,QUIT
  /usr/bin/env $_reset /bin/sh -c : 2>/dev/null || _reset=
}

_quote() {
  _rest=$1
  printf "'"
  while case $_rest in *"'"*) ;; *) false ;; esac; do
    printf '%s%s' "\${_rest%%"'"*}" "'\\''"; _rest=\${_rest#*"'"}
  done
  printf "%s' " "$_rest"
}

# Prints the commands that give another member this environment and directory. They travel as
# input, because other users can read command lines.
_context() (
  unset $(/usr/bin/env | command -p sed -En 's/^(${MEMBER_VARIABLES})=.*/\\1/p') _
  export -p
  echo 'export RIMROCK_SLURM_DIR="$MESOS_SANDBOX/${JOB_FOLDER}"; PATH=$RIMROCK_SLURM_DIR/bin:$PATH'
  printf 'cd %s || exit\\n' "$(_quote "$PWD")"
)
`;

/** Its arguments are those of the script. */
export const WRAPPER = `
_dir=$MESOS_SANDBOX/${JOB_FOLDER}
. "$_dir/common"
read -r _host </proc/sys/kernel/hostname
_give_up() { printf 'slurm: %s\\n' "$1" >&2; exit ${EXIT_NOT_STARTED}; }
[ -n "$RIMROCK_RUN_NUMBER" ] || _give_up "the run has no number; upgrade the control plane"
cd -- "$_workdir" 2>/dev/null ||
  _give_up "cannot enter the directory $_workdir on $_host; use one that all agents share (--shared-dirs)"
umask "$_umask"

# mpirun gets the job's tasks as its slots, and must not look for Slurm's daemons.
_list= _at=0
_add_node() {
  _slots=$((_tasks / _nodes + (_at < _tasks % _nodes))) _at=$((_at + 1)) _list=\${_list:+$_list,}$1
  echo "$2 slots=$_slots" >>"$_dir/hostfile"; echo "$2:$_slots" >>"$_dir/machinefile"
}
if [ "$_nodes" = 1 ]; then _add_node "$_host" localhost; else
  while read -r _member _; do _add_node "$_member" "$_member"; done <"$RIMROCK_HOSTFILE"
  _host=\${_list%%,*}
  export OMPI_MCA_plm_rsh_agent="$_dir/rsh"
fi
export OMPI_MCA_ras=^slurm OMPI_MCA_plm=rsh OMPI_MCA_orte_default_hostfile="$_dir/hostfile"
export OMPI_MCA_hwloc_base_binding_policy="\${OMPI_MCA_hwloc_base_binding_policy:-none}"
export HYDRA_RMK=user HYDRA_LAUNCHER="\${HYDRA_LAUNCHER:-fork}" HYDRA_HOST_FILE="$_dir/machinefile"

export RIMROCK_SLURM_DIR="$_dir" RIMROCK_SLURM_PID=$$ RIMROCK_SLURM_NODES="$_list" PATH="$_dir/bin:$PATH"
export SLURM_JOB_ID="$_id" SLURM_JOBID="$_id" SLURMD_NODENAME="$_host"
export SLURM_JOB_NODELIST="$_list" SLURM_NODELIST="$_list"
[ -z "$_index" ] || export SLURM_ARRAY_JOB_ID="$RIMROCK_RUN_NUMBER" SLURM_ARRAY_TASK_ID="$_index"
[ "$RIMROCK_RUN_ATTEMPT" = 1 ] || export SLURM_RESTART_COUNT=$((RIMROCK_RUN_ATTEMPT - 1))

_open() { _create "$1" || _give_up "cannot write the file $_file in $_workdir on $_host"; }
if [ -n "$_input" ]; then
  _expand "$_input"
  [ -r "$_file" ] || _give_up "cannot read the file $_file in $_workdir on $_host"
  exec <"$_file"
fi
[ -z "$_output" ] || { _open "$_output"; exec >>"$_file"; }
if [ -n "$_error" ]; then _open "$_error"; exec 2>>"$_file"; elif [ -n "$_output" ]; then exec 2>&1; fi

_to_batch() { kill -s "$1" "$_batch" 2>/dev/null; }
_to_steps() {
  _found=
  for _each in "$_dir"/step.*; do kill -s "$2" "\${_each##*.}" 2>/dev/null && _found=1; done
  [ -n "$_found" ]
}
# The agent sends TERM to every process. scontrol sends it only here.
_stop() {
  trap '' TERM
  true >"$_dir/stopping"
  [ ! -e "$_dir/requeue" ] || _why=" DUE TO JOB REQUEUE"
  echo "slurmstepd: error: *** JOB $_id ON $_host CANCELLED AT $(command -p date +%FT%T)$_why ***" >&2
  [ -n "$_why" ] || return 0
  kill -s TERM 0
  _left=${KILL_WAIT_SECONDS * 10}
  while [ $((_left -= 1)) -gt 0 ] && { _to_batch 0 || _to_steps 0 0; }; do command -p sleep 0.1; done
  exit ${EXIT_REQUEUE}
}
${trapLines("steps", "_to_steps")}
${trapLines("batch", "_to_batch")}
trap '_trapped=1; _stop' TERM
trap '_trapped=1' INT
_probe_env
exec 3<&0
# A terminal's Ctrl-C is for the script, which must therefore stay in the foreground.
if [ -t 0 ]; then (_start "$_dir/script" "$@" 3<&-); _code=$?; else
  _start "$_dir/script" "$@" <&3 3<&- &
  _batch=$!
  _wait $_batch
fi
[ ! -e "$_dir/requeue" ] || exit ${EXIT_REQUEUE}
case $_code in ${EXIT_REQUEUE} | ${EXIT_NOT_STARTED}) exit 1 ;; esac
exit $_code
`;

/** Serves what concerns only this job, and passes the rest to the CLI. */
export const SCONTROL = `#!/bin/sh
_dir=$RIMROCK_SLURM_DIR
. "$_dir/common"
case "$*" in
  "requeue $_id")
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
    printf '%s\\n' \${3:-$RIMROCK_SLURM_NODES}
    exit ;;
esac
_rimrock scontrol "$@"
`;

/** Open MPI passes few variables to its daemons, but under Slurm they have all of them. */
export const MPI_RSH = `#!/bin/sh
. "$RIMROCK_SLURM_DIR/common"
_host=$1; shift
_context | "$RIMROCK_RSH" "$_host" 'eval "$(cat)";' "$@"
`;
