/** The options of sbatch, and of srun outside a job. */

import type { Environment } from "../../toolkit/command.ts";
import type { Syntax } from "./arguments.ts";
import { STEP_OPTIONS } from "./step/request.ts";

/** They choose among equal placements, or describe the job, and leave its result the same. */
const WITHOUT_EFFECT = `comment= wckey= qos|q= mail-type= mail-user= hint= threads-per-core=
  ntasks-per-core= ntasks-per-socket= cpu-bind= mem-bind= gres-flags= get-user-env? oversubscribe|s
  no-kill|k? time-min= switches= verbose|v prefer= acctg-freq= profile= mcs-label= delay-boot=
  wait-all-nodes=`;

const SHARED = `job-name|J= account|A= partition|p= constraint|C= nodelist|w= nodes|N= ntasks|n=
  ntasks-per-node= tasks-per-node= ntasks-per-gpu= cpus-per-task|c= cpus-per-gpu= mincpus= mem=
  mem-per-cpu= mem-per-gpu= tmp= gres= gpus|G= gpus-per-node= gpus-per-task= time|t= nice?
  dependency|d= signal= output|o= error|e= input|i= open-mode= chdir|D= export= propagate? quiet|Q
  exclusive? test-only exclude|x= nodefile|F= use-min-nodes begin|b= hold|H ${WITHOUT_EFFECT}`;

const rejected = {
  "clusters|M=": "choose the cluster with RIMROCK_CONTEXT",
  "reservation=": "use the role that has the reservation, with --account",
  "distribution|m=": "tasks are always placed in blocks",
  "mpi=": "give it to srun",
  "gpu-bind=": "give each task its own GPUs with --gpus-per-task",
  "priority=": "use --nice",
  "spread-job": "choose the number of nodes with --nodes",
  "extra-node-info|B= sockets-per-node= cores-per-socket= gpus-per-socket= core-spec|S= thread-spec=":
    "Rimrock counts CPUs and GPUs for each node, not sockets or cores",
  "licenses|L= deadline= overcommit|O contiguous cpu-freq= gpu-freq= power= network= reboot":
    "remove it",
};

export const SBATCH: Syntax = {
  options: `${SHARED} array|a= wrap= parsable wait|W requeue no-requeue kill-on-invalid-dep=
    ignore-pbs`,
  rejected,
  hasProgram: true,
};

export const SRUN: Syntax = {
  options: `${SHARED} ${STEP_OPTIONS} distribution|m= relative|r= jobid= pty`,
  rejected,
  hasProgram: true,
};

export const SALLOC: Syntax = {
  options: `${SHARED.replace(/(?:output|error|input)\|\w=/g, "")} bell no-bell`,
  rejected: { ...rejected, "no-shell": "submit a job that sleeps, and use srun --jobid" },
  hasProgram: true,
};

/** Each `SBATCH_NAME` stands for the option of the same name, or for the one after the colon. */
const VARIABLES = `ACCOUNT PARTITION CONSTRAINT TIMELIMIT:time JOB_NAME EXPORT OUTPUT ERROR INPUT
  OPEN_MODE MEM_PER_NODE:mem MEM_PER_CPU MEM_PER_GPU CPUS_PER_GPU GRES GPUS GPUS_PER_NODE
  GPUS_PER_TASK GPU_BIND ARRAY_INX:array SIGNAL RESERVATION CLUSTERS DISTRIBUTION EXCLUSIVE REQUEUE
  NO_REQUEUE WAIT`;

/** The options of sbatch that variables give. They override a script's. */
export function optionsFrom(environment: Environment): readonly string[] {
  return VARIABLES.split(/\s+/).flatMap((entry) => {
    const [name = "", option = name.toLowerCase().replaceAll("_", "-")] = entry.split(":");
    const value = environment[`SBATCH_${name}`];
    if (!value) return [];
    return /EXCLUSIVE|REQUEUE|WAIT/.test(name) ? `--${option}` : `--${option}=${value}`;
  });
}
