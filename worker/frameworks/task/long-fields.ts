/** The task of a service or job in Marathon's long form, in which it is stored. */

import * as v from "valibot";
import type { TaskFields } from "../../protocol/services/task-fields.ts";
import { commonEntries } from "./common-fields.ts";
import { flag, listOf, seconds, spelled, text } from "./schema.ts";
import * as task from "./task-schema.ts";

/** All optional, because an update may give any of them. TASK_DEFAULTS has the rest. */
export const taskEntries = {
  cmd: v.optional(task.word),
  args: v.optional(listOf(spelled(task.word))),
  user: v.optional(text),
  ...commonEntries,
  resourceLimits: v.optional(task.resourceLimits),
  env: v.optional(task.variables),
  secrets: v.optional(task.secrets),
  labels: v.optional(task.labels),
  fetch: v.optional(listOf(task.artifact)),
  container: v.optional(task.container),
  networks: v.optional(listOf(task.network)),
  constraints: v.optional(task.constraints),
  taskKillGracePeriodSeconds: v.optional(seconds),
  tty: v.optional(flag),
};

export const TASK_DEFAULTS: TaskFields = {
  args: [],
  cpus: 1,
  mem: 128,
  disk: 0,
  gpus: 0,
  env: {},
  secrets: {},
  labels: {},
  fetch: [],
  networks: [{ mode: "host" }],
  constraints: [],
};
