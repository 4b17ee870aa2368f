/** Several health checks and readiness checks in one task (semantics.md#several-checks). */
import type { CheckResults } from "./rimrock/checks.ts";
import type * as mesos from "./v1/mesos.ts";

/** Of health checks, and again of readiness checks. */
export const CHECKS_PER_TASK = 16;
export const CHECK_NAME_BYTES = 256;
export const GAUGES_PER_TASK = 32;

/** A framework that sets this label to `true` sees in offers what an agent cannot run. */
export const AGENT_LIMITS_LABEL = "rimrock.agent_limits";

/** In the order of their results. */
export function healthChecksOf({
  health_check,
  rimrock,
}: Pick<mesos.TaskInfo, "health_check" | "rimrock">): readonly mesos.HealthCheck[] {
  const further = rimrock?.health_checks ?? [];
  return health_check === undefined ? further : [health_check, ...further];
}

export function checkCommandsOf(
  task: Pick<mesos.TaskInfo, "check" | "health_check" | "rimrock">,
): readonly mesos.CommandInfo[] {
  return [task.check?.command, ...healthChecksOf(task)]
    .map((each) => each?.command)
    .filter((command) => command !== undefined);
}

/** Drops causes and responses, so that the rest has a bounded size. */
export function verdictsOf(results: CheckResults): CheckResults {
  const { health_checks, readiness_checks, ready, gauges, restart } = results;
  const readings = gauges?.readings?.slice(0, GAUGES_PER_TASK).map(({ name, value, failure }) => ({
    name: name.slice(0, CHECK_NAME_BYTES),
    value,
    failure: failure?.slice(0, CHECK_NAME_BYTES),
  }));
  return {
    ...(restart && { restart: { ...restart, last_end: undefined } }),
    ...(gauges && { gauges: { number: gauges.number, readings } }),
    health_checks: health_checks
      ?.slice(0, CHECKS_PER_TASK)
      .map(({ last_failure_cause: _, ...rest }) => rest),
    readiness_checks: readiness_checks
      ?.slice(0, CHECKS_PER_TASK)
      .map((each) => ({ name: each.name.slice(0, CHECK_NAME_BYTES), ready: each.ready })),
    ready,
  };
}

/** Only the task's framework asked for our field. Other readers may refuse unknown fields. */
export function withoutCheckResults(status: mesos.TaskStatus): mesos.TaskStatus {
  return status.rimrock === undefined ? status : { ...status, rimrock: undefined };
}
