/** Makes calls of sbatch and srun around a probe from a seed, and a session that runs them. */
import { type Prng, prng } from "../../../worker/std/prng.ts";

/** One call of sbatch or srun. It runs in a folder of its own, and leaves all its results there. */
export interface Call {
  readonly folder: string;
  readonly tool: "sbatch" | "srun";
  readonly options: readonly string[];
  /** See `PROBE`. */
  readonly ending: string;
  /** The calls of srun in its script. */
  readonly steps: readonly Call[];
}

const STEPS = 8;

/** These follow `SLURM_`. */
const VARIABLES = `JOB_ID JOBID JOB_NAME JOB_NODELIST NODELIST JOB_NUM_NODES NNODES NTASKS NPROCS
  JOB_CPUS_PER_NODE TASKS_PER_NODE NTASKS_PER_NODE CPUS_PER_TASK CPUS_ON_NODE MEM_PER_NODE
  MEM_PER_CPU PROCID LOCALID NODEID GTIDS STEP_ID STEP_NODELIST STEP_NUM_NODES STEP_NUM_TASKS
  STEP_TASKS_PER_NODE SUBMIT_DIR JOB_PARTITION ARRAY_JOB_ID ARRAY_TASK_ID ARRAY_TASK_COUNT
  ARRAY_TASK_MIN ARRAY_TASK_MAX ARRAY_TASK_STEP`;
const RECORDED = [
  ...VARIABLES.split(/\s+/).map((name) => `SLURM_${name}`),
  ...["SLURMD_NODENAME", "PMI_RANK", "PMI_SIZE", "KEPT", "OTHER", "ADDED"],
];

/** `probe FOLDER ENDING [ARGUMENT...]`. It needs no PATH, which `--export` may remove. */
const PROBE = `#!/bin/sh
folder=\${0%/*}/$1 ending=$2 rank=$SLURM_PROCID; shift 2
while read -r line; do input=$input$line,; done
# Slurm sometimes loses the output of a step that it kills.
[ $ending = early ] || { echo "out $rank"; echo "err $rank" >&2; }
[ $ending != unfinished ] || printf 'last %s' $rank
echo "arguments=$*
input=$input
directory=$(pwd -P)
${RECORDED.map((name) => `${name}=\${${name}-unset}`).join("\n")}" >>$folder/task.$SLURM_ARRAY_TASK_ID.$rank
case $ending.$rank in
  code.*) exit $((rank + 2)) ;;
  signal.0) kill -USR1 $$ ;;
  signal.*) exit 3 ;;
  early.0) until set -- $folder/task.*; [ $# = $SLURM_STEP_NUM_TASKS ]; do /bin/sleep 0.1; done; exit 3 ;;
  early.*) exec /bin/sleep 100 ;;
esac`;

/** Each row is a chance in percent, and the alternatives, of which one is then drawn. */
type Choices = readonly (readonly [number, string])[];

const MEMORY = "--mem=200M|--mem=1G|--mem-per-cpu=100";
const EXPORT =
  "--export=NONE|--export=ALL|--export=KEPT|--export=ALL,ADDED=1|--export=KEPT,ADDED=2";
const ALLOCATION: Choices = [
  [75, "-N1|-N2|-N2|-N2|--nodes=2|-N1-2|-N2-3"],
  [55, "-n1|-n2|-n3|-n4|-n4|--ntasks=5|-n6|-n11"],
  [25, "--ntasks-per-node=2|--ntasks-per-node=3|--ntasks-per-node=4"],
  [30, "-c1|-c2|--cpus-per-task=2"],
  [30, "--exclusive"],
  [30, `${MEMORY}|--mem=0`],
  [25, "-w n0|-w n1|-w n0,n1|--nodelist=n[0-1]|-x n0|--exclude=n1"],
];
const FILES: Choices = [
  [20, "-D sub|--chdir=$PWD/sub"],
  [20, "-e errors|-e old|--error=errors.j%j"],
  [25, "--open-mode=append|--open-mode=truncate"],
  [25, EXPORT],
];
const JOB: Choices = [
  ...ALLOCATION,
  ...FILES,
  [20, "--array=1-3|--array=0,5|-a 2-6:2%1"],
  [60, "-o old|-o old|-o out.j%j|-o out.j%A.%a|--output=%x.%u.%%.%3a|-o out.%n.%t"],
  [20, "-i in|--input=in"],
];
const LAUNCH: Choices = [
  ...FILES,
  [35, "-l|--label"],
  // With -D, Slurm looks for a step's file in another directory if its name has %u.
  [35, "-o old|-o old|-o out.%t|-o out.%n|-o out.j%j.s%s.%2t|-J work --output=%x.log|-o none|-o 0"],
  // Slurm 22.05 hangs on a file for each task, such as `-i in%t`.
  [25, "-i in|-i none|-i all|--input=0"],
  [20, "-m block|-m cyclic|--distribution=cyclic|-m plane=2|-m block:block"],
  [15, "-K|-K0|--kill-on-bad-exit=1|-W1"],
  [10, "-t 5|--time=1:00:00"],
  [15, "--mpi=none|--mpi=pmi2"],
  [10, "--cpu-bind=none|--cpu-bind=cores"],
  [10, "--multi-prog"],
];
/** The script sets FIRST and LAST to nodes of its job. */
const STEP: Choices = [
  [35, "-N1|-N1|-N2|-N1-2"],
  [55, "-n1|-n1|-n2|-n2|-n3|--ntasks=4"],
  [15, "--ntasks-per-node=1|--ntasks-per-node=2"],
  [20, "-c1|-c2"],
  [25, "--exact|--overlap|--exclusive"],
  [10, "--mem=50M|--mem-per-cpu=10"],
  [25, "-w $LAST|-w $FIRST|--nodelist=$LAST,$FIRST|-x $FIRST|--exclude=$LAST|-r0|-r1"],
  [10, "--preserve-env|-E"],
  ...LAUNCH,
];

/** A batch job with its steps, and an srun outside a job. */
export function randomCalls(seed: number): readonly Call[] {
  const random = prng(seed);
  const steps = Array.from({ length: STEPS }, (_, at) => draw(random, `step${at}`, "srun", STEP));
  return [
    { ...draw(random, "job", "sbatch", JOB), steps },
    draw(random, "alone", "srun", [...ALLOCATION, ...LAUNCH]),
  ];
}

function draw(random: Prng, folder: string, tool: Call["tool"], choices: Choices): Call {
  const pick = (text: string): string => random.shuffle(text.split("|"))[0] ?? "";
  const options = choices.flatMap(([chance, text]) =>
    random.below(100) < chance ? pick(text) : [],
  );
  const has = (pattern: RegExp): boolean => options.some((option) => pattern.test(option));
  // Without -n, Slurm would take the number of tasks from the file, where Rimrock does not.
  if (has(/^--multi-prog/) && !has(/^(-n|--ntasks=)/)) options.push("-n2");
  // Slurm then uses only the listed nodes, and Rimrock the most that the range allows.
  if (choices === STEP && has(/^-N1-2/) && has(/^-w/)) options.push("-N2");
  // Which lines a truncation removes depends on when each task of a parallel array starts.
  if (has(/^--array/)) options.push("--open-mode=append");
  // Without labels, unfinished lines would join in the order in which the tasks end.
  const plain = has(/^(-l|--label)/) ? "well|unfinished" : "well|well";
  const ending = has(/^(-K$|--kill|-W)/) ? "early" : pick(`${plain}|${plain}|code|signal`);
  return { folder, tool, options, ending, steps: [] };
}

export function commandOf({ folder, tool, options, ending }: Call): string {
  const probe = options.includes("--multi-prog")
    ? "$PWD/programs"
    : `$TOP/probe ${folder} ${ending}`;
  return [tool, ...options, tool === "sbatch" ? "$TOP/script" : `${probe} <piped`].join(" ");
}

/** It prints its directory, and ends when the cluster is idle again. */
export function sessionOf(call: Call): string {
  const run = (it: Call): string =>
    `(cd $TOP/${it.folder}; timeout -k 5 90 ${commandOf(it)} >stdout 2>stderr; echo $? >code)`;
  const prepare = ({ folder, ending }: Call): string => `mkdir -p ${folder}/sub
for at in ${folder} ${folder}/sub; do
  for name in piped old in; do echo "$at/$name" >$at/$name; done
done
printf "0 $TOP/probe ${folder} ${ending} first %%t\\n* $TOP/probe ${folder} ${ending} %%t %%o\\n" >${folder}/programs`;
  return `TOP=$(pwd -P); echo $TOP; export KEPT=kept OTHER=other
cat >probe <<'END'
${PROBE}
END
echo "#!/bin/sh
TOP=$TOP" >script; cat >>script <<'END'
if [ "$SLURM_ARRAY_TASK_ID" = "$SLURM_ARRAY_TASK_MIN" ]; then
  set -- $(scontrol show hostnames); FIRST=$1 LAST=\${2:-$1}
  ${call.steps.map(run).join("\n  ")}
fi
exec $TOP/probe job ${call.ending}
END
chmod +x probe
${[call, ...call.steps].map(prepare).join("\n")}
${run(call)}
soon '[ -z "$(squeue -h)" ]'
if id=$(grep -so '[0-9]*$' job/stdout); then
  scontrol show job $id | grep -oE '\\b(JobState|ExitCode)=\\S+' | sort -u >job/end
fi`;
}
