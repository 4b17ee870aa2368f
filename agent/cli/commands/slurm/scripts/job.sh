# The task's main process. Its arguments are those of the script.
# `common` has the settings, and every shell that we run has `ulimit -c`.
# shellcheck disable=SC2154,SC3045

_dir=$MESOS_SANDBOX/@JOB_FOLDER@
. "$_dir/common"
# An agent that has restarted no longer knows these.
if [ -n "$_is_step" ]; then
  { for _each in NODE CPUS STEP; do read -r RIMROCK_SLURM_$_each; export RIMROCK_SLURM_$_each; done; } <"$_dir/node" || exit
else printf '%s\n' "$RIMROCK_SLURM_NODE" "$RIMROCK_SLURM_CPUS" "$RIMROCK_SLURM_STEP" >"$_dir/node"; fi

# Learns about the job's nodes, and sets the variables that depend on them.
_host=$RIMROCK_SLURM_NODE
[ -n "$_host" ] || read -r _host </proc/sys/kernel/hostname
_give_up() { printf 'slurm: %s\n' "$1" >&2; exit @EXIT_NOT_STARTED@; }
[ -n "$RIMROCK_RUN_NUMBER" ] || _give_up "the run has no number; upgrade the control plane"
[ -z "$_is_session$_is_step" ] || [ -z "$RIMROCK_SLURM_CPUS" ] || command -p taskset -pc "$RIMROCK_SLURM_CPUS" $$ >/dev/null

# mpirun gets the job's tasks as its slots, and must not look for Slurm's daemons.
_list= _at=0
_add_node() {
  _slots=$((_tasks / _nodes + (_at < _tasks % _nodes))) _at=$((_at + 1)) _list=${_list:+$_list,}$1
  [ -n "$_is_step" ] || { echo "$2 slots=$_slots" >>"$_dir/hostfile"; echo "$3:$_slots" >>"$_dir/machinefile"; }
}
if [ "$_nodes" = 1 ]; then _add_node "$_host" localhost localhost; else
  _gang=$MESOS_SANDBOX/.rimrock _names=
  until [ -e "$_gang/hostfile" ]; do command -p sleep 0.1; done
  [ ! -e "$_gang/names" ] || { read -r _names <"$_gang/names"; . "$_gang/variables"; }
  while read -r _member _; do
    _each=${_names%%,*} _names=${_names#*,}
    # Open MPI must recognize its own node, and its users name the others as Slurm does.
    : "${_each:=$_member}"
    if [ $_at = 0 ]; then _add_node "$_each" "$_member" "$_member"; else _add_node "$_each" "$_each" "$_member"; fi
  done <"$_gang/hostfile"
  _host=${_list%%,*}
  export RIMROCK_RSH="$_gang/rsh" OMPI_MCA_plm_rsh_agent="$_dir/rsh" PRTE_MCA_plm_ssh_agent="$_dir/rsh"
fi
export OMPI_MCA_ras=^slurm OMPI_MCA_plm=^slurm OMPI_MCA_orte_default_hostfile="$_dir/hostfile"
export PRTE_MCA_ras=^slurm PRTE_MCA_plm=ssh PRTE_MCA_prte_default_hostfile="$_dir/hostfile"
export OMPI_MCA_hwloc_base_binding_policy="${OMPI_MCA_hwloc_base_binding_policy:-none}"
export PRTE_MCA_hwloc_default_binding_policy="${PRTE_MCA_hwloc_default_binding_policy:-none}"
export HYDRA_RMK=user HYDRA_LAUNCHER="${HYDRA_LAUNCHER:-fork}" HYDRA_HOST_FILE="$_dir/machinefile"

export RIMROCK_SLURM_DIR="$_dir" RIMROCK_SLURM_ID="$_id" RIMROCK_SLURM_NODES="$_list" PATH="$_dir/bin:$PATH"
export SLURM_JOB_ID="$_id" SLURM_JOBID="$_id" SLURMD_NODENAME="$_host" SLURM_TOPOLOGY_ADDR="$_host"
export SLURM_JOB_NODELIST="$_list" SLURM_NODELIST="$_list"
[ -z "$_index" ] || export SLURM_ARRAY_JOB_ID="$RIMROCK_RUN_NUMBER" SLURM_ARRAY_TASK_ID="$_index"
[ "$RIMROCK_RUN_ATTEMPT" = 1 ] || export SLURM_RESTART_COUNT=$((RIMROCK_RUN_ATTEMPT - 1))
[ -z "$TMPDIR" ] || [ -d "$TMPDIR" ] || command -p mkdir -p -m 700 -- "$TMPDIR" 2>/dev/null
[ -d "$TMPDIR" ] && [ -w "$TMPDIR" ] || export TMPDIR=/tmp

[ -z "$_is_step" ] || { unset @STEP_ONLY@; exec srun "$@"; }
export RIMROCK_SLURM_PID=$$ SLURM_GTIDS=0 HOSTNAME="$_host"
case $_workdir in /tmp/*) _advice="a job may have a /tmp of its own" ;; *) _advice="see their --shared-dirs" ;; esac
cd -- "$_workdir" 2>/dev/null ||
  _give_up "cannot enter the directory $_workdir on $_host; use one that all agents share ($_advice)"
umask "$_umask"

# Opens the job's input and output.
# Sets _file to the file name pattern $1, filled in.
_expand() {
  _file= _rest=$1
  while case $_rest in *%?*) ;; *) false ;; esac; do
    _file=$_file${_rest%%"%"*} _rest=${_rest#*"%"}
    _width=${_rest%%[!0-9]*}; _rest=${_rest#"$_width"}
    _letter=${_rest%"${_rest#?}"}; _rest=${_rest#?}
    case $_letter in
      A) _value=$RIMROCK_RUN_NUMBER ;;
      a) _value=${_index:-4294967294} ;;
      j | J) _value=$_id ;;
      s) _value="batch" ;;
      t | n) _value=0 ;;
      N) _value=$_host _width= ;;
      u) _value=$_user _width= ;;
      x) _value=$_name _width= ;;
      %) _value=% _width= ;;
      *) _value=%$_width$_letter _width= ;;
    esac
    while [ ${#_value} -lt "${_width:-0}" ] && [ ${#_value} -lt 10 ]; do _value=0$_value; done
    _file=$_file$_value
  done
  _file=$_file$_rest
}

# Like _expand, and creates the file with its directory. Empties it unless the mode is append.
_open() {
  _expand "$1"
  case $_file in ?*/*) [ -d "${_file%/*}" ] || command -p mkdir -p -- "${_file%/*}" ;; esac
  if [ -n "$_appends" ]; then true >>"$_file"; else true >"$_file"; fi ||
    _give_up "cannot write the file $_file in $_workdir on $_host"
}
if [ -n "$_input" ]; then
  _expand "$_input"
  [ -r "$_file" ] || _give_up "cannot read the file $_file in $_workdir on $_host"
  exec <"$_file"
fi
[ -z "$_output" ] || { _open "$_output"; exec >>"$_file"; }
if [ -n "$_error" ]; then _open "$_error"; exec 2>>"$_file"; elif [ -n "$_output" ]; then exec 2>&1; fi

[ -z "$RIMROCK_GROUP_ID" ] || [ "$(command -p id -g)" = "$RIMROCK_GROUP_ID" ] ||
  echo "slurm: warning: the job runs without your group $RIMROCK_GROUP_ID as its primary group, which $_host cannot give it" >&2

# What the output says about the job's end.
_note_stop() {
  read -r _uptime _ </proc/uptime
  [ -z "$RIMROCK_SLURM_DEADLINE" ] || [ "${_uptime%.*}" -lt "$RIMROCK_SLURM_DEADLINE" ] || _why=" DUE TO TIME LIMIT"
  [ ! -e "$_dir/requeue" ] || _why=" DUE TO JOB REQUEUE"
  echo "slurmstepd: error: *** JOB $_id ON $_host CANCELLED AT $(command -p date +%FT%T)$_why ***" >&2
}
_note_memory() {
  while IFS=: read -r _ _kind _group; do
    case $_kind:$_group in
      memory:*/"$RIMROCK_CONTAINER_ID"*) _file=/sys/fs/cgroup/memory$_group/memory.oom_control ;;
      :*/"$RIMROCK_CONTAINER_ID"*) _file=/sys/fs/cgroup${_group%%"$RIMROCK_CONTAINER_ID"*}$RIMROCK_CONTAINER_ID/memory.events ;;
      *) continue ;;
    esac
    [ ! -r "$_file" ] || while read -r _kind _count; do
      [ "$_kind" != oom_kill ] || [ "$_count" = 0 ] ||
        echo "slurmstepd: error: Detected $_count oom-kill event(s) in StepId=$_id.batch." \
          "The job ran out of memory; ask for more than its $_mem MB with --mem." >&2
    done <"$_file"
  done </proc/self/cgroup
}

_to_batch() { kill -s "$1" "$_batch" 2>/dev/null; }
_to_steps() {
  _found=
  for _each in "$_dir"/step.*; do kill -s "$2" "${_each##*.}" 2>/dev/null && _found=1; done
  [ -n "$_found" ]
}
# The agent sends TERM to every process. scontrol sends it only here.
_stop() {
  trap '' TERM
  true >"$_dir/stopping"
  _note_stop
  [ -e "$_dir/requeue" ] || return 0
  kill -s TERM 0
  _left=@KILL_WAIT_TENTHS@
  while [ $((_left -= 1)) -gt 0 ] && { _to_batch 0 || _to_steps 0 0; }; do command -p sleep 0.1; done
  exit @EXIT_REQUEUE@
}
@STEP_TRAPS@
@BATCH_TRAPS@
trap '_trapped=1; _stop' TERM
trap '_trapped=1' INT
# A shell starts background commands with INT and QUIT ignored. Only GNU's env can undo that.
_reset=${RIMROCK_SLURM_RESET---default-signal=INT,QUIT}
[ -n "$RIMROCK_SLURM_STEP" ] || /usr/bin/env $_reset /bin/sh -c : 2>/dev/null || _reset=
exec 3<&0; _end=
# A terminal's Ctrl-C is for the script, which must therefore stay in the foreground.
if [ -t 0 ]; then (_start "$_dir/script" "$@" 3<&-); _code=$?; else
  _start "$_dir/script" "$@" <&3 3<&- &
  # A trap interrupts wait. Only what wait or jobs prints shows that a signal killed the script.
  _batch=$! _trapped=1
  while [ -n "$_trapped" ]; do _trapped=; wait $_batch 2>>"$_dir/killed"; _code=$?; done
  # dash's wait is silent if the script has ended already.
  [ $_code -le 128 ] || { jobs >>"$_dir/killed"; read -r _end <"$_dir/killed"; }
fi
_note_memory
[ ! -e "$_dir/requeue" ] || exit @EXIT_REQUEUE@
case $_code in @EXIT_REQUEUE@ | @EXIT_NOT_STARTED@) exit 1 ;; esac
case $_end in "" | *"Done($_code)"* | *"Exit $_code"*) ;; *)
  [ $_code -ge 160 ] || { ulimit -c 0; trap - $((_code - 128)); kill -$((_code - 128)) $$; } ;;
esac
exit $_code
