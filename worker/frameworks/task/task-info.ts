/** From the fields of an accepted definition to its needs and the parts of a TaskInfo. */

import type { CommonFields } from "../../protocol/common-fields.ts";
import type { AgentLimits } from "../../protocol/rimrock/checks.ts";
import type {
  Labels,
  ResourceLimits,
  Sizes,
  TaskFields,
} from "../../protocol/services/task-fields.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { PartNeeds } from "../../sdk/placement/needs.ts";
import { withoutUndefined } from "../../std/plain-json.ts";
import { containerInfo, secretOf } from "./container-info.ts";
import type { BoundPort } from "./ports.ts";

/** What the framework adds to a definition. */
export interface Surroundings {
  readonly taskId: string;
  /** The definition's own variables win over these. */
  readonly variables: Readonly<Record<string, string>>;
  readonly ports: readonly BoundPort[];
  /** What the chosen agent cannot run. */
  readonly agent?: AgentLimits;
}

export type TaskBody = Pick<
  mesos.TaskInfo,
  "task_id" | "command" | "container" | "labels" | "limits" | "kill_policy"
>;

export function taskBody(
  task: TaskFields,
  { taskId, variables, ports, agent }: Surroundings,
): TaskBody {
  const grace = task.taskKillGracePeriodSeconds;
  return withoutUndefined({
    task_id: { value: taskId },
    command: commandInfo(task, variables),
    container: containerInfo(task, taskId, ports, agent),
    labels: labelsOf(task.labels),
    limits: limitsOf(task.resourceLimits),
    kill_policy: grace === undefined ? undefined : { grace_period: durationOf(grace) },
  });
}

/** What the fields of common-fields.ts ask of an agent, besides `gpuConstraints`. */
export function commonNeeds({ cpus, mem, disk, gpus, devices }: CommonFields & Sizes): PartNeeds {
  return { scalars: { cpus, mem, disk, gpus, ...devices } };
}

export function durationOf(seconds: number): mesos.DurationInfo {
  return { nanoseconds: BigInt(Math.round(seconds * 1e9)) };
}

export function labelsOf(labels: Labels): mesos.Labels | undefined {
  const list = Object.entries(labels).map(([key, value]) => ({ key, value }));
  return list.length === 0 ? undefined : { labels: list };
}

function commandInfo(task: TaskFields, given: Surroundings["variables"]): mesos.CommandInfo {
  const variables = Object.entries({ ...given, ...task.env }).map(
    ([name, value]): mesos.EnvironmentVariable =>
      typeof value === "string"
        ? { name, value }
        : { name, type: "SECRET", secret: secretOf(value.secret, task.secrets) },
  );
  const uris = task.fetch.map(({ uri, destPath, ...flags }) =>
    withoutUndefined({ value: uri, output_file: destPath, ...flags }),
  );
  return {
    ...programOf(task),
    environment: { variables },
    ...(uris.length > 0 && { uris }),
    ...(task.user && { user: task.user }),
  };
}

function programOf({ cmd, args, container }: TaskFields): mesos.CommandInfo {
  if (cmd !== undefined) return { shell: true, value: cmd };
  // An image's entry point takes all the arguments.
  return { shell: false, arguments: args, ...(!container?.docker && { value: args[0] }) };
}

function limitsOf(limits: ResourceLimits = {}): mesos.TaskInfo["limits"] {
  const entries = Object.entries(limits).map(([name, limit]) => [
    name,
    // Requests are rounded to thousandths, and a limit must not fall below its request.
    { value: limit === "unlimited" ? Number.POSITIVE_INFINITY : Math.round(limit * 1000) / 1000 },
  ]);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
