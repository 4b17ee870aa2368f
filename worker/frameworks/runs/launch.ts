/** From a run's definition to its needs and its launches. Pure. */

import { containerAbilities, uriAbilities } from "../../protocol/agents/abilities.ts";
import { SLURM_AGENT, SLURM_JOB } from "../../protocol/agents/slurm-job.ts";
import { GRACE_SECONDS } from "../../protocol/runs/batch.ts";
import {
  LAUNCHER_DEFAULT_MEM,
  RUN_DEFAULTS,
  type RunDefinition,
  type RunTask,
} from "../../protocol/runs/runs.ts";
import { networkAbilities } from "../../protocol/tasks/networks.ts";
import { WARNING_SECONDS } from "../../protocol/tasks/signals.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { gpuConstraints } from "../../sdk/placement/gpus.ts";
import type { Needs } from "../../sdk/placement/needs.ts";
import type { Placement } from "../../sdk/placement/placer.ts";
import { fieldOf, reachableHostOf, type Site } from "../../sdk/placement/site.ts";
import {
  commandInfo,
  containerInfo,
  nameOf,
  referenceTo,
  runVariables,
  tasksOf,
} from "../../sdk/run-task.ts";
import { withoutUndefined } from "../../std/plain-json.ts";
import { placementConstraints } from "../task/constraints.ts";
import { bindAnyPorts, bindPorts, portVariables } from "../task/ports.ts";
import { commonNeeds, durationOf } from "../task/task-info.ts";
import { memberNeeds } from "./gang.ts";
import { portsOf, withNetworks } from "./networks.ts";

/** The least that the master accepts for a group's executor. */
const EXECUTOR_NEEDS = { scalars: { cpus: 0.01, mem: 32, disk: 1 } };
/** Two names and the suffixes fit into a task id. */
const ID_PART_LENGTH = 100;
/** The agent enforces the time limit only if the kill does not reach it. */
const LIMIT_MARGIN_MS = 10_000;

export function runName(definition: RunDefinition): string {
  return "tasks" in definition ? (definition.name ?? "group") : nameOf(definition);
}

/** A name as part of an id: it needs no quotes in a shell, and does not look like a flag. */
export function idPart(name: string): string {
  return name.slice(0, ID_PART_LENGTH).replace(/^-|[^\w-]/g, "_");
}

export function secretsOf(definition: RunDefinition): readonly string[] {
  return tasksOf(definition)
    .flatMap(({ secrets = {}, secretFiles = {}, imageSecret = "" }) => [
      ...Object.values(secrets),
      ...Object.values(secretFiles),
      imageSecret,
    ])
    .flatMap((text) => referenceTo(text)?.reference?.name ?? []);
}

export function hasFiles(definition: RunDefinition): boolean {
  return tasksOf(definition).some(({ files = [] }) => files.length > 0);
}

export function withoutContents(definition: RunDefinition): RunDefinition {
  const strip = (task: RunTask): RunTask => ({
    ...task,
    files: task.files?.map(({ base64: _, ...file }) => file),
  });
  const { each: _, ...rest } = definition;
  return "tasks" in rest ? { ...rest, tasks: rest.tasks.map(strip) } : strip(rest);
}

export function needsOf(definition: RunDefinition): Needs {
  const { role = RUN_DEFAULTS.role, attributes = {} } = definition;
  const defaultMem = definition.gang?.launcher ? LAUNCHER_DEFAULT_MEM : RUN_DEFAULTS.mem;
  const parts = tasksOf(definition).map((task) => {
    const { cpus = RUN_DEFAULTS.cpus, mem = defaultMem, disk = 0, gpus = 0 } = task;
    const ports = task.ports && portsOf(task, definition).flatMap(({ hostPort }) => hostPort ?? []);
    return { ...commonNeeds({ ...task, cpus, mem, disk, gpus }), ...(ports && { ports }) };
  });
  const allPorts = tasksOf(definition).flatMap((task) => portsOf(task, definition));
  const hasUploads = tasksOf(definition).some(({ files }) => files?.some(({ digest }) => digest));
  const needs: Needs = {
    role,
    parts: "tasks" in definition ? [...parts, EXECUTOR_NEEDS] : parts,
    constraints: [
      ...Object.entries(attributes).map(
        ([field, value]) => ({ field, operator: "HAS", value }) as const,
      ),
      ...placementConstraints(definition.constraints ?? []),
      ...tasksOf(definition).flatMap(gpuConstraints),
    ],
    abilities: [
      ...new Set(tasksOf(definition).flatMap((task) => containerAbilities(containerInfo(task)))),
      ...networkAbilities(withNetworks(undefined, definition, bindAnyPorts(allPorts))),
      ...(secretsOf(definition).length > 0 ? (["secrets"] as const) : []),
      ...(definition.signal ? (["signals"] as const) : []),
      ...uriAbilities(tasksOf(definition).flatMap(({ fetch = [] }) => fetch)),
      ...(hasUploads ? (["blobs"] as const) : []),
    ],
    ...(definition.placement && { placement: definition.placement }),
    ...(definition.spare && { spare: true }),
  };
  return memberNeeds(needs, definition);
}

interface Attempt {
  readonly frameworkId: string;
  readonly runId: string;
  readonly runNumber?: number;
  readonly lastNumber?: number;
  /** From 1. */
  readonly attempt: number;
  /** The instance's, from 1. */
  readonly number: number;
  /** Including this one. */
  readonly launches: number;
  /** Until the run's time limit. */
  readonly leftMs?: number;
  readonly parameter?: string;
}

/** Task ids are `RUN[.INSTANCE][_tryN][.TASK]`, so a plain run and its task have the same id. */
export function launchOf(
  definition: RunDefinition,
  { site, parts }: Placement,
  { frameworkId, runId, attempt, number, launches, leftMs, parameter, ...numbers }: Attempt,
): { readonly operation: mesos.OfferOperation; readonly taskIds: readonly string[] } {
  const isGroup = "tasks" in definition;
  const isAlone = (definition.instances ?? 1) === 1;
  const id = `${runId}${isAlone ? "" : `.${number}`}${launches === 1 ? "" : `_try${launches}`}`;
  const grace = definition.taskKillGracePeriodSeconds;
  // The tasks of a group share a network, so their ports are numbered together.
  const bound = bindPorts(
    tasksOf(definition).flatMap((task, index) =>
      portsOf(task, definition).map((port) => ({ ...port, container: String(index) })),
    ),
    parts.flatMap(({ ports }) => ports),
  );
  const host = reachableHostOf(site);
  const tasks = tasksOf(definition).map((task, index): mesos.TaskInfo => {
    const name = nameOf(task);
    const ports = bound.filter(({ container }) => container === String(index));
    const env = {
      ...portVariables(ports, "container"),
      ...runVariables(task, { runId, number, parameter }),
      ...(numbers.runNumber && { RIMROCK_RUN_NUMBER: String(numbers.runNumber) }),
      ...(numbers.lastNumber && { RIMROCK_RUN_LAST_NUMBER: String(numbers.lastNumber) }),
      RIMROCK_RUN_ATTEMPT: String(attempt),
      ...attributeVariables(definition, site),
      ...(host !== site.hostname && task.env?.[SLURM_JOB] && { [SLURM_AGENT.node]: host }),
      ...task.env,
    };
    return {
      name: isAlone ? name : `${name}-${number}`,
      task_id: { value: isGroup ? `${id}.${idPart(name)}` : id },
      agent_id: { value: site.agentId },
      resources: parts[index]?.resources,
      command: commandInfo({ ...task, env }, definition.user),
      container: isGroup
        ? containerInfo(task)
        : withNetworks(containerInfo(task), definition, ports),
      labels: { labels: [{ key: "run", value: runId }] },
      ...(grace !== undefined && { kill_policy: { grace_period: durationOf(grace) } }),
      ...termsOf(definition, task, leftMs),
    };
  });
  const taskIds = tasks.map(({ task_id }) => task_id.value);
  if (!isGroup) return { taskIds, operation: { type: "LAUNCH", launch: { task_infos: tasks } } };
  const executor: mesos.ExecutorInfo = {
    type: "DEFAULT",
    executor_id: { value: id },
    framework_id: { value: frameworkId },
    resources: parts.at(-1)?.resources,
    container: withNetworks(undefined, definition, bound),
  };
  return {
    taskIds,
    operation: { type: "LAUNCH_GROUP", launch_group: { executor, task_group: { tasks } } },
  };
}

function termsOf(
  definition: RunDefinition,
  { sidecar }: RunTask,
  leftMs = Infinity,
): Pick<mesos.TaskInfo, "max_completion_time" | "rimrock_terms"> {
  const { timeLimitSeconds = Infinity, taskKillGracePeriodSeconds: grace = GRACE_SECONDS } =
    definition;
  // A sidecar serves the other tasks through their warning and their grace period.
  const signal = sidecar ? undefined : definition.signal;
  const limitMs =
    Math.min(leftMs + LIMIT_MARGIN_MS, timeLimitSeconds * 1_000) + (sidecar ? grace * 1_000 : 0);
  // The agent counts back from `limitMs`, which includes the margin after a run's timeout.
  const endMs = Math.min(leftMs, limitMs);
  const askedMs = (signal?.seconds ?? WARNING_SECONDS) * 1_000;
  const leadMs = askedMs < endMs ? askedMs : endMs / 2;
  const terms = withoutUndefined({
    limit_grace_seconds: limitMs < Infinity ? grace : undefined,
    warning_signal: signal?.name,
    warning_seconds: signal && limitMs < Infinity ? (leadMs + limitMs - endMs) / 1_000 : undefined,
    sidecar: sidecar || undefined,
    spare: definition.spare || undefined,
  });
  return {
    ...(limitMs < Infinity && {
      max_completion_time: { nanoseconds: BigInt(Math.ceil(limitMs)) * 1_000_000n },
    }),
    ...(Object.keys(terms).length > 0 && { rimrock_terms: terms }),
  };
}

/** A constraint may admit several values, and the task cannot ask which one it got. */
function attributeVariables(
  { constraints = [] }: RunDefinition,
  site: Site,
): Record<string, string> {
  return Object.fromEntries(
    constraints.map(([field = ""]) => [
      `RIMROCK_ATTRIBUTE_${field.replace(/^@/, "").replace(/\W/g, "_").toUpperCase()}`,
      fieldOf(site, field) ?? "",
    ]),
  );
}
