/**
 * `srun` inside a job. It picks free CPUs and GPUs of the job, starts the first node's tasks, and
 * runs itself on the other nodes through the gang's launcher, with `--part`.
 *
 * A step holds a CPU or GPU with the file `cpu.NODE.INDEX` or `gpu.NODE.INDEX`, which has its PID.
 */

import { JOB_FOLDER } from "./job-scripts.ts";
import { trapLines } from "./signals.ts";

const OPTIONS = `
_fail() { printf 'srun: error: %s\\n' "$1" >&2; exit 1; }
_number() { case $1 in '' | 0* | *[!0-9]*) _fail "invalid $_option '$1'; use a number above 0" ;; esac; }
_output= _error= _input=
# A step inside a step would wait for the CPUs of its parent.
_overlap=$SLURM_STEP_ID
while case $1 in -?*) ;; *) false ;; esac; do
  _option=$1 _value= _has_value=; shift
  case $_option in
    --) break ;;
    --*=*) _value=\${_option#*=} _option=\${_option%%=*} _has_value=1 ;;
    -[luvQs][!-]*) set -- "-\${_option#??}" "$@"; _option=\${_option%"\${_option#??}"} ;;
    -[!-]?*) _value=\${_option#??} _has_value=1; _option=\${_option%"$_value"} ;;
  esac
  case $_option in
    -l | --label) _label=1; continue ;;
    --overlap | -O | --overcommit) _overlap=1; continue ;;
    -K | --kill-on-bad-exit) [ "$_value" = 0 ] || _kills=1; continue ;;
    -u | --unbuffered | -v | --verbose | -Q | --quiet | -s | --oversubscribe | --exclusive | --exact) continue ;;
  esac
  [ -n "$_has_value" ] || { _value=$1; [ $# = 0 ] || shift; }
  case $_option in
    -n | --ntasks) _number "$_value"; _step_tasks=$_value ;;
    -N | --nodes) _step_nodes=\${_value%-*}; _number "$_step_nodes" ;;
    -c | --cpus-per-task) _number "$_value"; _task_cpus=$_value; export SLURM_CPUS_PER_TASK="$_value" ;;
    --ntasks-per-node | --tasks-per-node) _number "$_value"; _per_node=$_value ;;
    -w | --nodelist) _wanted=$_value ;;
    -G | --gpus) _step_gpus=\${_value##*:}; [ "$_step_gpus" = 0 ] || _number "$_step_gpus" ;;
    --gpus-per-task) _task_gpus=\${_value##*:}; _number "$_task_gpus" ;;
    --gpus-per-node | --gres)
      _gpus=\${_value##*:}
      case $_gpus in gpu) _gpus=1 ;; none | 0) _gpus=0 ;; *) _number "$_gpus" ;; esac ;;
    -o | --output) _output=$_value ;;
    -e | --error) _error=$_value ;;
    -i | --input) _input=$_value ;;
    --open-mode) _open_mode=$_value ;;
    -D | --chdir) _chdir=$_value ;;
    --export) [ "$_value" = ALL ] || _fail "--export supports only ALL inside a job; use: srun env NAME=VALUE COMMAND" ;;
    --mpi) [ "$_value" = none ] || _fail "--mpi=$_value is not supported; start MPI programs with mpirun" ;;
    -J | --job-name | -A | --account | -p | --partition | --mem | --mem-per-cpu | --cpu-bind | --cpu_bind) ;;
    --mem-bind | --hint | --threads-per-core | --comment) ;;
    *) _fail "$_option is not supported inside a job" ;;
  esac
done
[ $# -gt 0 ] || _fail "no command given"
`;

const PLACEMENT = `
# Takes $2 of the $3 things of kind $1 on _node, and sets _got to their numbers from 1.
_take() {
  _got= _at=0 _need=$2
  while [ $_need -gt 0 ] && [ $((_at += 1)) -le "$3" ]; do
    _lock=$_dir/$1.$_node.$_at
    if [ -n "$_locks" ]; then
      set -C; { echo $$ >"$_lock"; } 2>/dev/null; _code=$?; set +C
      if [ $_code != 0 ]; then
        # Its holder may have been killed.
        { read -r _pid <"$_lock" && ! kill -0 "$_pid" && command -p rm -f "$_lock"; } 2>/dev/null
        continue
      fi
      _held="$_held $1.$_node.$_at"
    fi
    _got=\${_got:+$_got,}$_at _need=$((_need - 1))
  done
  [ $_need = 0 ]
}
_release() { for _each; do set -- "$@" "$_dir/$_each"; shift; done; [ $# = 0 ] || command -p rm -f "$@"; }

# Sets _parts to HOST/NODE/FIRST_RANK/TASKS/GPUS for each node of the step. Tasks go in blocks.
_place() {
  _parts= _list= _all= _node=-1 _used=0 _rank=0
  for _host in $_hosts; do
    _node=$((_node + 1)) _held=
    case ,\${_wanted:-$_host}, in *,"$_host",*) ;; *) continue ;; esac
    _count=$((_step_tasks / _step_nodes + (_used < _step_tasks % _step_nodes)))
    if _take cpu $((_count * _task_cpus)) "$_node_cpus" &&
      _take gpu "\${_gpus:-$((_count * \${_task_gpus:-0}))}" "$_node_gpus"; then
      _parts="$_parts $_host/$_node/$_rank/$_count/\${_got:--}" _list=\${_list:+$_list,}$_host
      _all="$_all $_held" _rank=$((_rank + _count))
      [ $((_used += 1)) -lt "$_step_nodes" ] || return 0
    else _release $_held; fi
  done
  _release $_all
  _all=
  return 1
}

_plan() {
  IFS=,; set -- $RIMROCK_SLURM_NODES; unset IFS; _hosts=$*
  IFS=,; set -- \${_wanted:-$RIMROCK_SLURM_NODES}; unset IFS
  [ -n "$_step_tasks" ] || [ -z "$_per_node" ] || _step_tasks=$((_per_node * \${_step_nodes:-$#}))
  : "\${_step_tasks:=\${SLURM_NTASKS:-\${_step_nodes:-$#}}}"
  [ -z "$_per_node" ] || : "\${_step_nodes:=$(((_step_tasks + _per_node - 1) / _per_node))}"
  [ "\${_step_nodes:=$#}" -le "$_step_tasks" ] || _step_nodes=$_step_tasks
  [ -z "$_step_gpus" ] || _gpus=$(((_step_gpus + _step_nodes - 1) / _step_nodes))
  _has="$_nodes nodes ($RIMROCK_SLURM_NODES) with $_node_cpus CPUs and $_node_gpus GPUs each"
  _asks="$_step_tasks tasks with $_task_cpus CPUs on $_step_nodes nodes\${_wanted:+ of $_wanted}"
  _place || _fail "job $_id has $_has, which is too little for $_asks"
  [ -n "$_overlap" ] || { _locks=1; until _place; do command -p sleep 0.3; done; }
  _step=0
  set -C; until { true >"$_dir/number.$_step"; } 2>/dev/null; do
    [ -e "$_dir/number.$_step" ] || _fail "cannot write to $_dir"
    _step=$((_step + 1))
  done; set +C
  export SLURM_STEP_ID=$_step SLURM_STEPID=$_step SLURM_NTASKS=$_step_tasks SLURM_NPROCS=$_step_tasks
  export SLURM_STEP_NUM_TASKS=$_step_tasks SLURM_STEP_NUM_NODES=$_step_nodes SLURM_NNODES=$_step_nodes
  export SLURM_STEP_NODELIST="$_list"
}
`;

const TASKS = `
_read_part() { IFS=/; set -- $1; unset IFS; _host=$1 _node=$2 _first=$3 _count=$4 _got=\${5#-}; }

_prefix() { while IFS= read -r _line || [ -n "$_line" ]; do printf '%s: %s\\n' "$_rank" "$_line"; done; }

# Keeps the GPUs with the numbers $1 among the visible ones.
_narrow() {
  for _each in CUDA ROCR; do
    eval "_value=\\$\${_each}_VISIBLE_DEVICES"
    [ -z "$_value" ] || export "\${_each}_VISIBLE_DEVICES=$(echo "$_value," | command -p cut -d, -f"$1")"
  done
}

_task() {
  export SLURM_PROCID=$_rank SLURM_LOCALID=$((_rank - _first)) SLURM_NODEID=$_used SLURMD_NODENAME="$_host"
  [ -z "$_got" ] || _narrow "$_got"
  [ -z "$_task_gpus" ] || _narrow $((SLURM_LOCALID * _task_gpus + 1))-$(((SLURM_LOCALID + 1) * _task_gpus))
  if [ -n "$_input" ]; then _expand "$_input"; exec <"$_file"; elif [ $_rank = 0 ]; then exec <&3; fi
  [ -z "$_label" ] || exec >"$_dir/out.$_step.$_rank" 2>"$_dir/err.$_step.$_rank"
  [ -n "$_label" ] || _redirect
  _start "$@" 3<&-
}

_redirect() {
  [ -z "$_output" ] || { _expand "$_output"; exec >>"$_file" 2>&1; }
  [ -z "$_error" ] || { _expand "$_error"; exec 2>>"$_file"; }
}

_start_tasks() {
  _probe_env
  _rank=$_first
  while [ $_rank -lt $((_first + _count)) ]; do
    if [ -n "$_label" ]; then
      command -p mkfifo "$_dir/out.$_step.$_rank" "$_dir/err.$_step.$_rank" || exit
      (_redirect; _prefix <"$_dir/out.$_step.$_rank" & _prefix <"$_dir/err.$_step.$_rank" >&2; wait) &
    fi
    _task "$@" &
    _pids="$_pids $!" _children="$_children $!/$_host/$_rank" _rank=$((_rank + 1))
  done
}

_forward() {
  kill -s "$1" $_pids 2>/dev/null
  for _each in $_remote; do
    "$RIMROCK_RSH" -n "$_each" "read -r pid <\\"\\$MESOS_SANDBOX/${JOB_FOLDER}/part.$_step\\" && kill -s $2 \\$pid" 2>/dev/null &
  done
}

# If the whole job is stopping, the tasks have the signal already.
_terminate() {
  command -p sleep 0.2
  [ -e "$_dir/stopping" ] && [ ! -e "$_dir/requeue" ] || [ -n "$_is_part" ] || _forward TERM ALRM
}

# Polls, because a shell cannot wait for whichever child ends first.
_watch() {
  _alive=1
  while [ -n "$_alive" ]; do
    command -p sleep 0.1; _alive=
    for _child in $_children; do
      if kill -0 "\${_child%%/*}" 2>/dev/null; then _alive=1
      elif ! wait "\${_child%%/*}" 2>/dev/null; then _forward KILL ALRM; return; fi
    done
  done
}
`;

export const SRUN = `#!/bin/sh
_dir=$RIMROCK_SLURM_DIR
. "$_dir/common"
if [ "$1" = --part ]; then _is_part=1 _parts=$2 _used=$3 _step=$SLURM_STEP_ID; shift 3
elif [ "$_nodes" != 1 ]; then for _each; do _line="$_line$(_quote "$_each")"; done; fi
${OPTIONS}${PLACEMENT}${TASKS}
_origin=$PWD
CDPATH= cd -- "\${_chdir:-.}" || _fail "cannot enter the directory $_chdir"
trap '_release $_all step.$$' EXIT
if [ -n "$_is_part" ]; then echo $$ >"$_dir/part.$_step"; else
  _plan
  _used=0
  # Tasks may share a file, so all are created before the first task starts.
  for _part in $_parts; do
    _read_part "$_part"; _rank=$_first
    while [ $_rank -lt $((_first + _count)) ]; do
      for _each in "$_output" "$_error"; do
        [ -z "$_each" ] || _create "$_each" || _fail "cannot write the file $_file"
      done
      _rank=$((_rank + 1))
    done
  done
fi
${trapLines("steps", "_forward")}
trap '_trapped=1; _terminate' TERM
trap '_trapped=1; _forward INT IO' INT
true >"$_dir/step.$$"
exec 3<&0
for _part in $_parts; do
  _read_part "$_part"
  if [ -n "$_is_part" ] || [ "$_node" = 0 ]; then _start_tasks "$@"; else
    (cd "$_origin" && _context && printf 'exec srun --part %s %s %s\\n' "$_part" $_used "$_line") |
      "$RIMROCK_RSH" "$_host" 'eval "$(cat)"' &
    _remote="$_remote $_host" _children="$_children $!//"
  fi
  _used=$((_used + 1))
done
[ -z "$_kills" ] || _watch
_worst=0
for _child in $_children; do
  _wait "\${_child%%/*}"
  _host=\${_child#*/}
  [ $_code = 0 ] || [ "$_host" = / ] ||
    echo "srun: error: \${_host%/*}: task \${_host#*/}: Exited with exit code $_code" >&2
  [ $_code -le $_worst ] || _worst=$_code
done
wait
exit $_worst
`;
