/**
 * The POSIX shell programs that every job carries in its sandbox, so that it needs neither the CLI
 * nor a login. They share the user's environment, so their own variables start with `_`.
 *
 *   .slurm/common        the job's settings (`job-files.ts`), and `COMMON`
 *   .slurm/job           the submitter's environment, and `WRAPPER`: the task's main process
 *   .slurm/script        the user's script
 *   .slurm/bin/          `SCONTROL`, and `SRUN`, which starts `step/`. They are first on the PATH.
 *   .slurm/rsh           `MPI_RSH`, in a job with several nodes
 *   .slurm/step.PID      exists while that srun runs
 *
 * They are not TypeScript because starting Node would take longer than a short job does.
 */

import { scriptText } from "../../../../worker/std/script-text.ts";
import { JOB_FOLDER, OF_NODE } from "./environment.ts";
import common from "./scripts/common.sh";
import job from "./scripts/job.sh";
import mpiRsh from "./scripts/mpi-rsh.sh";
import scontrol from "./scripts/scontrol.sh";
import srun from "./scripts/srun.sh";
import { trapLines } from "./signals.ts";

/** With this variable, the wrapper only starts a step in a job that is running already. */
export const STEP_ONLY = "RIMROCK_SLURM_STEP_ONLY";
/** `scripts/srun.sh` holds a lock on it, until its program lets the next step in. */
export const QUEUE_DESCRIPTOR = 9;
/** The wrapper's own exit codes. A script that exits with one of them is reported as 1. */
export const EXIT_REQUEUE = 237;
export const EXIT_NOT_STARTED = 238;
/** From SIGTERM to SIGKILL, like Slurm's KillWait. */
export const KILL_WAIT_SECONDS = 30;

export const COMMON = scriptText(common);

export const WRAPPER = scriptText(job, {
  JOB_FOLDER,
  STEP_ONLY,
  EXIT_REQUEUE,
  EXIT_NOT_STARTED,
  KILL_WAIT_TENTHS: KILL_WAIT_SECONDS * 10,
  STEP_TRAPS: trapLines("steps", "_to_steps"),
  BATCH_TRAPS: trapLines("batch", "_to_batch"),
});

export const SRUN = scriptText(srun);

export const SCONTROL = scriptText(scontrol);

export const MPI_RSH = scriptText(mpiRsh, { OF_NODE, JOB_FOLDER });
