/** From a job to its needs and its tasks. Ids and variables are those of Chronos. */

import { parseTaskId, taskNameOf } from "../../../protocol/jobs/framework.ts";
import type { Job, RunInput } from "../../../protocol/jobs/job.ts";
import { ID_BYTES } from "../../../protocol/limits.ts";
import { GRACE_SECONDS } from "../../../protocol/runs/batch.ts";
import type { Port } from "../../../protocol/services/run-spec.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { gpuConstraints } from "../../../sdk/placement/gpus.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import type { Placement } from "../../../sdk/placement/placer.ts";
import { reachableHostOf } from "../../../sdk/placement/site.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import { shellQuoted } from "../../../std/shell-words.ts";
import { placementConstraints } from "../../task/constraints.ts";
import { taskAbilities } from "../../task/container-info.ts";
import { bindPorts, portOnHost, portVariables } from "../../task/ports.ts";
import { decimal } from "../../task/schema.ts";
import { commonNeeds, durationOf, taskBody } from "../../task/task-info.ts";
import { withArguments } from "./arguments.ts";

/** The names of the variables that a job cannot replace. */
export const GIVEN_VARIABLE = /^(CHRONOS_(JOB|RESOURCE)_.*|HOST|MESOS_TASK_ID|mesos_task_id)$/;

interface Attempt {
  readonly dueMs: number;
  /** From 0. */
  readonly attempt: number;
  readonly input?: RunInput;
  readonly instance?: Instance;
}

interface Instance {
  /** From 1. */
  readonly number: number;
  /** Its own attempts, from 0. */
  readonly attempt: number;
  readonly parameter: string | undefined;
}

type NamedAttempt = Attempt & { readonly name: string };

export function needsOf(job: Job): Needs {
  const ports = portsOf(job).flatMap(({ hostPort }) => hostPort ?? []);
  const constraints = [...placementConstraints(job.constraints), ...gpuConstraints(job)];
  return {
    role: job.role,
    parts: [{ ...commonNeeds(job), ports }],
    constraints: job.chronos
      ? constraints.map((each) => ({ ...each, byMember: true }))
      : constraints,
    abilities: [
      ...taskAbilities(job, portsOf(job), { isExecutor: job.chronos?.executor !== undefined }),
      ...(secretsOf(job).length > 0 ? (["secrets"] as const) : []),
    ],
    ...(job.placement && { placement: job.placement }),
    ...(job.spare && { spare: true }),
  };
}

/** Undefined for a job whose runs have one task at a time, without a parameter. */
export function instancesOf({ instances = 1, each }: Job): number | undefined {
  return each?.length ?? (instances > 1 ? instances : undefined);
}

/** The names of the stored secrets that it uses. */
export function secretsOf({ secrets }: Job): readonly string[] {
  return Object.values(secrets).flatMap(({ source }) => source.split(":", 1));
}

/** At the time limit. Chronos' `maxCompletionTime` has none, as in Mesos. */
export function limitGraceSeconds(job: Job): number {
  return job.taskKillGracePeriodSeconds ?? (job.chronos ? 0 : GRACE_SECONDS);
}

/** `ct:DUE:ATTEMPT:NAME:[INSTANCE:]ARGUMENTS`, with as much of the arguments as an id can hold. */
export function taskIdOf({ name, dueMs, attempt, input, instance }: NamedAttempt): string {
  const words = (input?.arguments ?? []).join(" ").replace(/[^\w.=-]/g, "_");
  return `ct:${dueMs}:${attempt}:${name}:${instance ? `${instance.number}:` : ""}${words}`.slice(
    0,
    ID_BYTES,
  );
}

export { parseTaskId };

export function taskOf(
  job: Job,
  { site, parts: [part], limits }: Pick<Placement, "site" | "parts" | "limits">,
  launch: Attempt & { readonly frameworkId: string },
): mesos.TaskInfo {
  const taskId = taskIdOf({ ...launch, name: job.name });
  const ports = bindPorts(portsOf(job), part?.ports ?? []);
  const refusal = choiceRefusal(job, launch.input);
  const { instance } = launch;
  const env = {
    ...job.env,
    ...(!refusal && parameterVariables(job, launch.input)),
    ...((instance ?? job.instances) && { RIMROCK_RUN_INSTANCE: String(instance?.number ?? 1) }),
    ...(instance?.parameter !== undefined && { RIMROCK_RUN_PARAMETER: instance.parameter }),
    CHRONOS_JOB_NAME: job.name,
    CHRONOS_JOB_OWNER: job.owner ?? "",
    CHRONOS_JOB_RUN_TIME: String(launch.dueMs),
    CHRONOS_JOB_RUN_ATTEMPT: String((instance ?? launch).attempt),
    CHRONOS_RESOURCE_CPU: decimal(job.cpus),
    CHRONOS_RESOURCE_MEM: decimal(job.mem),
    CHRONOS_RESOURCE_DISK: decimal(job.disk),
    HOST: reachableHostOf(site),
    MESOS_TASK_ID: taskId,
    mesos_task_id: taskId,
  };
  const fields = { ...job, ...(refusal ?? withArguments(job, launch.input?.arguments)), env };
  const variables = portVariables(ports, job.chronos ? "host" : "container");
  const task: mesos.TaskInfo = {
    name: taskNameOf(job.name),
    agent_id: { value: site.agentId },
    resources: part?.resources,
    ...taskBody(fields, { taskId, variables, ports, agent: limits }),
    ...(job.timeLimitSeconds && { max_completion_time: durationOf(job.timeLimitSeconds) }),
    ...((job.timeLimitSeconds || job.spare) && {
      rimrock_terms: {
        ...(job.timeLimitSeconds && { limit_grace_seconds: limitGraceSeconds(job) }),
        ...(job.spare && { spare: true }),
      },
    }),
  };
  const custom = job.chronos?.executor;
  if (custom === undefined) return task;
  const { command, container, ...rest } = task;
  const executor = withoutUndefined({
    executor_id: { value: taskId },
    framework_id: { value: launch.frameworkId },
    command: { ...command, shell: true, value: custom.command, arguments: [] },
    container,
  });
  return { ...rest, executor, data: new TextEncoder().encode(custom.data) };
}

/** A command that fails, if an inherited value is not one of the job's own `choices`. */
function choiceRefusal(
  job: Job,
  input: RunInput | undefined,
): Pick<Job, "cmd" | "args"> | undefined {
  const given = new Map(Object.entries(input?.parameters ?? {}));
  for (const [name, { choices }] of Object.entries(job.parameters)) {
    const value = given.get(name);
    if (value === undefined || choices === undefined || choices.includes(value)) continue;
    const message = `The value of the parameter ${name} is not one of this job's choices.`;
    return { cmd: `echo ${shellQuoted(message)} >&2; exit 2`, args: [] };
  }
  return undefined;
}

/** Only declared parameters become variables, whatever a stored run holds. */
function parameterVariables(job: Job, input: RunInput | undefined): Record<string, string> {
  const given = new Map(Object.entries(input?.parameters ?? {}));
  return Object.fromEntries(
    Object.entries(job.parameters).flatMap(([name, parameter]) => {
      const value = given.get(name) ?? parameter.default;
      return value === undefined ? [] : [[name, value]];
    }),
  );
}

function portsOf({ ports, container, networks }: Job): readonly Port[] {
  if (ports?.length) return ports.map(portOnHost);
  const isBridged = networks[0]?.mode === "container/bridge";
  return (container?.portMappings ?? []).map(({ protocol, hostPort, ...rest }) => ({
    ...rest,
    hostPort: hostPort ?? (isBridged ? 0 : undefined),
    protocols: protocol.split(","),
  }));
}
