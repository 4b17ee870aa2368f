/** Reads a run's definition. Unknown fields are refused. */

import * as v from "valibot";
import { imageName } from "../../protocol/docker/image-name.ts";
import {
  RUN_FILES_BYTES,
  RUN_INSTANCES_MAX,
  type RunDefinition,
  type RunTask,
} from "../../protocol/runs.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { checkRole } from "../../resources/roles.ts";
import {
  isInSandbox,
  isOutputFile,
  isTaskName,
  NAME_RULE,
  nameOf,
  referenceTo,
  SECRET_VARIABLE,
  tasksOf,
} from "../../sdk/run-task.ts";
import { formatBytes } from "../../std/readable.ts";
import type { Result } from "../../std/result.ts";
import { checked, eachBelow, hasDuplicates, type Problems, type Refusal } from "../task/refusal.ts";
import {
  amount,
  duration,
  fields,
  filledText,
  flag,
  listOf,
  mapOf,
  megabytes,
  oneOf,
  parse,
  spelled,
  text,
  textThat,
  whole,
} from "../task/schema.ts";
import { idPart, withoutContents } from "./launch.ts";

/** With the files, a task stays below TASK_INFO_BYTES. */
const DEFINITION_BYTES = 64 * 1024;
/** These stay in memory. */
const ATTRIBUTES_BYTES = 1_024;
const USER_BYTES = 255;
const GROUP_TASKS = 16;
const FILES = 256;

const name = v.optional(textThat(isTaskName, `must consist of ${NAME_RULE}`));
const secret = textThat(
  (given) => referenceTo(given) !== undefined,
  "must be SECRET or SECRET:KEY, with the name of a stored secret",
);
const volume = fields({
  hostPath: textThat((path) => path.startsWith("/"), "must be an absolute path"),
  containerPath: filledText,
  mode: v.optional(oneOf("RO", "RW")),
});
const file = fields({
  name: textThat(
    (path) => isInSandbox(path) && !isOutputFile(path),
    "must be a relative path inside the sandbox, other than stdout and stderr",
  ),
  base64: textThat(
    (data) => data.length % 4 === 0 && /^[A-Za-z\d+/]*={0,2}$/.test(data),
    "must be base64",
  ),
  executable: v.optional(flag),
});

const task = {
  name,
  command: v.lazy((given) => (Array.isArray(given) ? listOf(spelled(text)) : text)),
  cpus: v.optional(amount(0.01)),
  mem: v.optional(megabytes(amount(1))),
  disk: v.optional(megabytes(amount(0))),
  gpus: v.optional(whole(0)),
  env: v.optional(mapOf(spelled(text))),
  secrets: v.optional(mapOf(secret)),
  secretFiles: v.optional(mapOf(secret)),
  image: v.optional(textThat((given) => imageName(given).ok, "must name an image, like alpine:3")),
  imageSecret: v.optional(secret),
  volumes: v.optional(listOf(volume)),
  files: v.optional(listOf(file, FILES)),
  workdir: v.optional(filledText),
};

const settings = {
  name,
  role: v.optional(text),
  user: v.optional(
    v.pipe(filledText, v.maxBytes(USER_BYTES, `must not exceed ${USER_BYTES} bytes`)),
  ),
  instances: v.optional(whole(1, RUN_INSTANCES_MAX)),
  attributes: v.optional(mapOf(text)),
  timeoutSeconds: v.optional(duration(amount(0.001))),
};

const single = fields({ ...task, ...settings });
const group = fields({ ...settings, tasks: listOf(fields(task), GROUP_TASKS) });

export function parseRun(document: unknown): Result<RunDefinition, Refusal> {
  const isGroup = isObject(document) && "tasks" in document;
  const parsed = parse<RunDefinition>(isGroup ? group : single, document, "RIMROCK");
  return parsed.ok ? checked(parsed.value, runProblems(parsed.value)) : parsed;
}

function* runProblems(definition: RunDefinition): Problems {
  const { role, attributes = {} } = definition;
  const tasks = tasksOf(definition);
  const roleProblem = role === undefined ? undefined : checkRole(role);
  if (roleProblem !== undefined) yield ["/role", roleProblem];
  if (utf8Length(JSON.stringify(attributes)) > ATTRIBUTES_BYTES) {
    yield ["/attributes", `must not exceed ${formatBytes(ATTRIBUTES_BYTES)}`];
  }
  if (utf8Length(JSON.stringify(withoutContents(definition))) > DEFINITION_BYTES) {
    yield ["", `Without its files, a run must not exceed ${formatBytes(DEFINITION_BYTES)}`];
  }
  const files = tasks.flatMap((each) => each.files ?? []);
  if (files.reduce((sum, { base64 = "" }) => sum + decodedBytes(base64), 0) > RUN_FILES_BYTES) {
    yield ["", `A run's files must not exceed ${formatBytes(RUN_FILES_BYTES)} in all`];
  }
  if (tasks.length === 0) yield ["/tasks", "must not be empty"];
  if (hasDuplicates(tasks.map((each) => idPart(nameOf(each)))))
    yield ["/tasks", "must have different names"];
  yield* "tasks" in definition
    ? eachBelow("/tasks", tasks, taskProblems)
    : taskProblems(definition);
}

function* taskProblems(given: RunTask): Problems {
  const { command, env = {}, secrets = {}, secretFiles = {}, files = [] } = given;
  if (![command].flat()[0]?.trim()) yield ["/command", "must not be empty"];
  if (Object.keys(env).some((variable) => variable === "" || variable.includes("="))) {
    yield ["/env", "must have names that are not empty and contain no '='"];
  }
  if (!Object.keys(secrets).every((variable) => SECRET_VARIABLE.test(variable))) {
    yield ["/secrets", "must have names of letters, digits and _"];
  }
  if ("" in secretFiles) yield ["/secretFiles", "must have paths that are not empty"];
  if (given.imageSecret && !given.image) yield ["/imageSecret", "needs an image"];
  if (hasDuplicates(files.map((each) => each.name))) yield ["/files", "must have different names"];
}

function decodedBytes(base64: string): number {
  const padding = base64.endsWith("==") ? 2 : Number(base64.endsWith("="));
  return (base64.length / 4) * 3 - padding;
}
