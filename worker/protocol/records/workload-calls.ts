/** The names of commands to services, jobs and runs in the audit log. */

const WORKLOAD_CALLS = [
  "DEPLOY_SERVICE",
  "SCALE_SERVICE",
  "RESTART_SERVICE",
  "ROLL_BACK_SERVICE",
  "DELETE_SERVICE",
  "RESET_SERVICE_DELAY",
  "TRANSFER_SERVICES",
  "START_BACKUP_TASK",
  "START_ONE_OFF",
  "CREATE_SERVICE_VOLUMES",
  "ATTACH_SERVICE_VOLUMES",
  "KILL_INSTANCES",
  "CANCEL_DEPLOYMENT",
  "PROMOTE_DEPLOYMENT",
  "SAVE_JOB",
  "DELETE_JOB",
  "PAUSE_JOB",
  "RESUME_JOB",
  "RUN_JOB",
  "KILL_JOB_RUNS",
  "RETRY_JOB_RUN",
  "MARK_JOB_SUCCESS",
  "CREATE_RUN",
  "UPDATE_RUN",
  "KILL_RUN",
] as const;

export type WorkloadCall = (typeof WORKLOAD_CALLS)[number];

const names: ReadonlySet<string> = new Set(WORKLOAD_CALLS);

/** Any tenant can cause such entries, so they are bounded apart from those of operators. */
export function isWorkloadCall(call: string): boolean {
  return names.has(call);
}
