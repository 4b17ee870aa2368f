/** Rules for a job that its schema cannot express. The core checks those between jobs. */

import type { Job } from "../../../protocol/jobs/job.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import { checkRole } from "../../../resources/roles.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { formatBytes } from "../../../std/readable.ts";
import { eachProblems } from "../../task/queue-fields.ts";
import { hasDuplicates, type Problems } from "../../task/refusal.ts";
import { isOnHost, taskProblems } from "../../task/task-rules.ts";
import { GIVEN_VARIABLE, instancesOf } from "./launch.ts";
import { firstDueMs, readTimetable } from "./schedule.ts";

/** Short variables grow fourfold in a TaskInfo, which must stay below TASK_INFO_BYTES. */
const DEFINITION_BYTES = 256 * 1024;
const PARAMETERS_MAX = 100;

export function* jobProblems(job: Job, nowMs: number, before: Job | undefined): Problems {
  const { role, allowedHours, backoff } = job;
  yield* sizeProblems(job);
  yield* jobTaskProblems(job);
  const roleProblem = checkRole(role);
  if (roleProblem !== undefined) yield ["/role", roleProblem];
  if (!isSameJson(job.schedule, before?.schedule)) yield* scheduleProblems(job, nowMs);
  yield* parentProblems(job, before);
  yield* parameterProblems(job);
  yield* instanceProblems(job);
  if (allowedHours !== undefined && allowedHours.from === allowedHours.to) {
    yield ["/allowedHours/to", "must differ from 'from'; a whole day is 00:00 to 24:00"];
  }
  if (backoff.maxSeconds < backoff.seconds) {
    yield ["/backoff/maxSeconds", `must be at least 'seconds' (${backoff.seconds})`];
  }
}

export function* sizeProblems(job: Job): Problems {
  if (utf8Length(JSON.stringify(job)) > DEFINITION_BYTES) {
    yield [
      "",
      `A job must not exceed ${formatBytes(DEFINITION_BYTES)}; download large files with 'fetch' instead`,
    ];
  }
}

export function* scheduleProblems(job: Pick<Job, "schedule" | "chronos">, nowMs: number): Problems {
  if (job.schedule === undefined) return;
  const table = readTimetable(job.schedule);
  if (!table.ok) {
    yield ["/schedule", table.error];
  } else if (firstDueMs(job, nowMs) === undefined) {
    if ("cron" in table.value) yield ["/schedule", "never triggers: no such date or time exists"];
    // R0 is how Chronos' users define a job that runs only by hand.
    else if (!job.chronos) yield ["/schedule", "never triggers: all of its times are in the past"];
  }
}

function* jobTaskProblems(job: Job): Problems {
  const { cmd, args, container, constraints, networks } = job;
  if (cmd !== undefined && args.length > 0)
    yield ["", "A job may have either 'cmd' or 'args', not both"];
  else if (cmd?.trim() || (cmd === undefined && (args.length > 0 || container?.docker))) {
    yield* taskProblems(job);
  } else yield ["", "A job needs a command or an image"];
  if (container?.volumes.some(({ persistent, shared }) => persistent || shared)) {
    yield ["/container/volumes", "persistent volumes are only for services; use a hostPath"];
  }
  if (container?.docker && ("network" in container.docker || "portMappings" in container.docker)) {
    yield ["/container/docker", "write 'networks' and 'container.portMappings' instead"];
  }
  if (container?.portMappings?.length && isOnHost(networks)) {
    yield ["/container/portMappings", "need a bridge or container network"];
  }
  for (const [index, [, operator = "", value]] of constraints.entries()) {
    if (
      ["UNIQUE", "GROUP_BY", "MAX_PER"].includes(operator) ||
      (operator === "CLUSTER" && !value)
    ) {
      const advice = "use IS, LIKE or UNLIKE";
      yield [
        `/constraints(${index})`,
        `${operator} only applies to services, which have several instances; ${advice}`,
      ];
    }
  }
}

function* instanceProblems(job: Job): Problems {
  const { parallel, chronos } = job;
  yield* eachProblems(job);
  if (instancesOf(job) === undefined) {
    if (parallel !== undefined && job.instances === undefined)
      yield ["/parallel", "needs 'instances' or 'each'; for runs that overlap, set 'overlap'"];
  } else if (chronos?.reportsResult || chronos?.dataProcessingJobType)
    yield ["/instances", "must be 1 in a job that reports its result or progress to Chronos' API"];
}

function* parentProblems({ name, parents, schedule }: Job, before: Job | undefined): Problems {
  if (parents === undefined) return;
  if (schedule !== undefined) yield ["", "A job may have either a schedule or parents, not both"];
  if (parents.length === 0 && before?.parents?.length !== 0)
    yield ["/parents", "must not be empty"];
  if (hasDuplicates(parents)) yield ["/parents", "must not name a job twice"];
  if (parents.includes(name)) yield ["/parents", `would form a cycle: ${name} → ${name}`];
}

function* parameterProblems({ parameters, env, schedule, parents }: Job): Problems {
  const entries = Object.entries(parameters);
  if (entries.length > PARAMETERS_MAX) yield ["/parameters", `must be at most ${PARAMETERS_MAX}`];
  for (const [name, { default: value, choices }] of entries) {
    const path = `/parameters/${name}`;
    if (!/^[a-z]\w{0,127}$/i.test(name)) {
      yield [
        path,
        "must be a valid environment variable name: a letter, then up to 127 letters, digits and _",
      ];
    }
    if (Object.hasOwn(env, name) || GIVEN_VARIABLE.test(name)) {
      yield [path, "is already an environment variable of the job"];
    }
    if (choices?.length === 0) yield [`${path}/choices`, "must not be empty"];
    if (value === undefined && (schedule || parents)) {
      yield [
        `${path}/default`,
        "is required in a job that has a schedule or parents, because its runs start without input",
      ];
    } else if (value !== undefined && choices?.includes(value) === false) {
      yield [`${path}/default`, "must be one of the choices"];
    }
  }
}
