/**
 * Validates tasks and executors in Mesos' order.
 *
 * Mesos' rules: TASK_ERROR reports the first problem in this order: task id (valid and not in use),
 * agent id, kill policy and completion time, checks, resources, command environment, container,
 * limits, exactly one of `command` and `executor`, the executor (identical to a running one of that
 * id), and whether the offers have enough left.
 *
 * A task group launches or fails as a whole. Its executor needs a type, 0.01 cpus, 32 MB and some
 * disk. No member may use a DOCKER container, and all must agree on `share_cgroups`.
 */

import { checkIdentifier } from "../../protocol/identifiers.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { allocationRoles, describeResourceError, parseResources } from "../../resources/parse.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { hasSpare } from "../../resources/spare.ts";
import { formatResources } from "../../resources/text.ts";
import { describeError, type ErrorOf } from "../../std/error-table.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { runsServices } from "../facts/framework.ts";
import type { Pool } from "../offer/offer.ts";
import { validateTerms } from "../request/terms.ts";
import type { FrameworkRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { taskKey } from "../state/tables.ts";
import { validateChecks, validateCommand, validateContainer } from "./validate-parts.ts";

/** "cpus:2, but the accepted offers have only cpus:1 left" */
export function notLeft(needed: Resources, pool: Pool): string {
  const [wanted, left] = [formatResources(needed), formatResources(pool.resources)];
  return `${wanted}, but the accepted offers have only ${left} left`;
}

/** The rules common to LAUNCH and LAUNCH_GROUP: rows 1 to 8. */
export function validateTaskItself(
  state: MasterState,
  framework: FrameworkRow,
  task: mesos.TaskInfo,
  pool: Pool,
): Result<Resources, string> {
  const failure =
    validateId(state, framework, task) ??
    validateAgent(task, pool) ??
    validateTimes(task) ??
    validateTerms(task) ??
    validateSharedVolumes(framework, task, pool) ??
    validateChecks(task) ??
    validateAgentRunsChecks(task, pool);
  if (failure !== undefined) return err(failure);
  const resources = validateResources("Task", task.resources, pool);
  if (!resources.ok) return resources;
  const later =
    validateCommand("Task", task.command) ??
    validateContainer("Task", task.container) ??
    validateLimits(task, resources.value, pool);
  return later === undefined ? resources : err(later);
}

/** They are not among the task's resources, so only the services framework checks who owns them. */
function validateSharedVolumes(
  framework: FrameworkRow,
  task: mesos.TaskInfo,
  { agent }: Pool,
): string | undefined {
  if (task.rimrock_terms?.backup && !runsServices(framework))
    return "Only services can use rimrock_terms.backup";
  if (task.rimrock_terms?.volume_records?.length && !runsServices(framework))
    return "Only services can use rimrock_terms.volume_records";
  if (!task.rimrock_terms?.shared_volumes?.length) return undefined;
  if (!runsServices(framework))
    return "Only services can use rimrock_terms.shared_volumes; add the volume to the task's resources";
  if (agent.mountsSharedVolumes) return undefined;
  return `Agent ${agent.hostname} is too old to mount shared volumes; upgrade and restart it`;
}

function validateAgentRunsChecks(task: mesos.TaskInfo, { agent }: Pool): string | undefined {
  if (task.rimrock === undefined || agent.runsSeveralChecks) return undefined;
  return (
    `Agent ${agent.hostname} is too old to run the health and readiness checks in the task's 'rimrock' field; ` +
    "upgrade and restart it"
  );
}

function validateId(
  state: MasterState,
  framework: FrameworkRow,
  task: mesos.TaskInfo,
): string | undefined {
  const id = task.task_id.value;
  const problem = checkIdentifier(id);
  if (problem !== undefined) return `Task id '${id}' ${problem}`;
  if (!state.tables.task.has(taskKey(framework.id, id))) return undefined;
  return `Task has duplicate ID: ${id}; the id can be used again once that task is completed`;
}

function validateAgent(task: mesos.TaskInfo, pool: Pool): string | undefined {
  const named = task.agent_id.value;
  if (named === pool.agent.id) return undefined;
  return `Task uses agent ${named} while the accepted offers are for agent ${pool.agent.id}`;
}

function validateTimes(task: mesos.TaskInfo): string | undefined {
  if ((task.kill_policy?.grace_period?.nanoseconds ?? 0n) < 0n) {
    return "Task's kill_policy.grace_period must not be negative";
  }
  if ((task.max_completion_time?.nanoseconds ?? 0n) < 0n) {
    return "Task's max_completion_time must not be negative";
  }
  return undefined;
}

/** A limit must be at least the requested amount. */
function validateLimits(
  { limits }: mesos.TaskInfo,
  resources: Resources,
  { agent }: Pool,
): string | undefined {
  for (const [name, { value }] of Object.entries(limits ?? {})) {
    if (name !== "cpus" && name !== "mem") {
      return `Task sets a limit for '${name}'; only cpus and mem can have a limit`;
    }
    const requested = quantityOf(quantitiesOf(resources), name);
    // Accepts Infinity and refuses NaN.
    if (!(value * 1_000 >= requested)) {
      return `Task's limit of ${value} ${name} is below the ${requested / 1_000} that it requests; raise the limit or request less`;
    }
    if (!agent.capabilities.includes("TASK_RESOURCE_LIMITS")) {
      return (
        `Task has resource limits, but agent ${agent.hostname} does not support them ` +
        "(capability TASK_RESOURCE_LIMITS)"
      );
    }
  }
  return undefined;
}

/** `owner`: "Task" or "Executor". A task without resources is valid. */
export function validateResources(
  owner: string,
  messages: readonly mesos.Resource[] | undefined,
  pool: Pool,
): Result<Resources, string> {
  const other = [...allocationRoles(messages)].find((role) => role !== pool.role);
  if (other !== undefined) {
    return err(
      `${owner}'s resources are allocated to role '${other}' while the accepted offers are ` +
        `for role '${pool.role}'`,
    );
  }
  const parsed = parseResources(messages);
  if (!parsed.ok) return err(`${owner}'s ${describeResourceError(parsed.error)}`);
  const problem = checkOneTask(parsed.value);
  if (problem !== undefined) return err(`${owner}'s resources: ${describeOneTaskError(problem)}`);
  return ok(parsed.value);
}

/** The minimum for a task group's executor, in thousandths. */
const LEAST_CPUS = 10;
const LEAST_MEM = 32_000;

/** Validates the executor of a single task and returns its resources. */
export function validateCustomExecutor(
  framework: FrameworkRow,
  executor: mesos.ExecutorInfo,
  pool: Pool,
): Result<Resources, string> {
  const { type = "CUSTOM", command } = executor;
  if (type !== "CUSTOM")
    return err(`Task's executor is of type ${type}; LAUNCH accepts only executors of type CUSTOM`);
  if (command === undefined) return err("Task's executor has no command");
  return validateExecutor(framework, executor, pool);
}

/** Validates the executor of a group and returns its resources. */
export function validateGroupExecutor(
  framework: FrameworkRow,
  executor: mesos.ExecutorInfo,
  pool: Pool,
): Result<Resources, string> {
  const type = validateType(executor);
  if (type !== undefined) return err(type);
  const resources = validateExecutor(framework, executor, pool);
  if (!resources.ok) return resources;
  const has = quantitiesOf(resources.value);
  if (quantityOf(has, "cpus") < LEAST_CPUS) return err("Executor needs at least 0.01 cpus");
  if (quantityOf(has, "mem") < LEAST_MEM) return err("Executor needs at least 32 MB of mem");
  return quantityOf(has, "disk") > 0
    ? resources
    : err("Executor needs a disk resource greater than 0");
}

function validateExecutor(
  framework: FrameworkRow,
  executor: mesos.ExecutorInfo,
  pool: Pool,
): Result<Resources, string> {
  const failure =
    validateIdentity(framework, executor) ??
    validateCommand("Executor", executor.command) ??
    validateContainer("Executor", executor.container);
  if (failure !== undefined) return err(failure);
  const resources = validateResources("Executor", executor.resources, pool);
  if (!resources.ok) return resources;
  return resources.value.some(({ shared }) => shared)
    ? err("Executor's resources include a shared volume; only tasks can use shared volumes")
    : ok(resources.value);
}

function validateType({ type, command }: mesos.ExecutorInfo): string | undefined {
  if (type === undefined || type === "UNKNOWN") {
    return "Executor's type must be set; use DEFAULT or CUSTOM";
  }
  if (type === "CUSTOM") {
    return command === undefined ? "Executor of type CUSTOM must have a command" : undefined;
  }
  return command === undefined ? undefined : "Executor of type DEFAULT must not have a command";
}

function validateIdentity(
  framework: FrameworkRow,
  executor: mesos.ExecutorInfo,
): string | undefined {
  const id = executor.executor_id.value;
  const problem = checkIdentifier(id);
  if (problem !== undefined) return `Executor id '${id}' ${problem}`;
  const named = executor.framework_id?.value;
  if (named === undefined) return "Executor's framework_id must be set";
  if (named !== framework.id) {
    return `The field executor.framework_id is ${named}; set it to ${framework.id}, the ID of the framework that launches the task`;
  }
  const grace = executor.shutdown_grace_period?.nanoseconds ?? 0n;
  return grace < 0n ? "Executor's shutdown_grace_period must not be negative" : undefined;
}

const oneTaskErrors = {
  PERSISTENCE_ID_REPEATED: (e: { id: string }) =>
    `two of its volumes have the persistence ID '${e.id}'; list each volume only once`,
  /** It would be unclear which part may be revoked. */
  REVOCABLE_MIXED: (e: { name: string }) =>
    `its '${e.name}' mixes revocable and non-revocable resources; use only one kind`,
};

export type OneTaskError = ErrorOf<typeof oneTaskErrors>;

/** Checks one task's or executor's resources against each other (resources/parse.ts). */
export function checkOneTask(resources: Resources): OneTaskError | undefined {
  const ids = new Set<string>();
  const revocability = new Map<string, boolean>();
  for (const { name, disk, revocable = false } of resources) {
    const id = disk?.persistence?.id;
    if (id !== undefined && ids.has(id)) return { code: "PERSISTENCE_ID_REPEATED", id };
    if (id !== undefined) ids.add(id);
    if ((revocability.get(name) ?? revocable) !== revocable)
      return { code: "REVOCABLE_MIXED", name };
    revocability.set(name, revocable);
  }
  return undefined;
}

/** A clause that follows "Task ...: ". */
export function describeOneTaskError(error: OneTaskError): string {
  return describeError(oneTaskErrors, error);
}

/** The end of a sentence. An executor's cgroup is idle or not for all of its tasks. */
export function mixedCpus(
  { agent }: Pool,
  executor: { resources: Resources },
  task: Resources,
): string | undefined {
  // Revocable CPUs that an agent declares have no idle cgroup.
  if (hasSpare(agent.total) || !task.some(({ name }) => name === "cpus")) return undefined;
  return hasSpare(executor.resources) === hasSpare(task)
    ? undefined
    : "and its executor must both have revocable cpus, or neither; use another executor for each kind";
}
