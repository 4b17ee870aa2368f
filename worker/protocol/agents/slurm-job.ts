/**
 * The variables by which a Slurm job and its agent talk to each other. An agent of an earlier
 * release ignores the job's, and sets none of its own.
 */

/** The job sets this one to ask for the others. */
export const SLURM_JOB = "RIMROCK_SLURM_JOB";

export const SLURM_AGENT = {
  /** A shell script that starts the program behind `srun`. */
  step: "RIMROCK_SLURM_STEP",
  /** The agent's hostname, unless the runs framework has set it to the machine's IP address. */
  node: "RIMROCK_SLURM_NODE",
  /** The machine's CPUs that the job is bound to, separated by commas. */
  cpus: "RIMROCK_SLURM_CPUS",
  /** The option that makes env(1) restore SIGINT and SIGQUIT. It may be empty. */
  reset: "RIMROCK_SLURM_RESET",
  /** From this value of /proc/uptime on, a stop is due to the time limit. */
  deadline: "RIMROCK_SLURM_DEADLINE",
} as const;

/** The primary group that a task without an image asks for. Its user must be a member. */
export const GROUP_VARIABLE = "RIMROCK_GROUP_ID";
