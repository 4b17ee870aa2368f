/** Reads a run's definition. Unknown fields are refused. */

import * as v from "valibot";
import { imageName } from "../../protocol/docker/image-name.ts";
import { bytesOfFiles } from "../../protocol/files/task-files.ts";
import {
  dependencyOutcomes,
  GANG_MEMBERS_MAX,
  GANG_PER_AGENT_MAX,
  RUN_DEPENDENCIES_MAX,
  RUN_FILES_BYTES,
  RUN_INSTANCES_MAX,
  RUN_PARAMETERS_BYTES,
  RUN_RETRIES_MAX,
  type RunDefinition,
  type RunSettings,
  type RunTask,
  type RunUpdate,
} from "../../protocol/runs/runs.ts";
import { STOP_SIGNAL_NAMES, TASK_SIGNALS, taskSignalOf } from "../../protocol/tasks/signals.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { checkRole } from "../../resources/roles.ts";
import {
  isTaskName,
  NAME_RULE,
  nameOf,
  referenceTo,
  SECRET_VARIABLE,
  tasksOf,
} from "../../sdk/run-task.ts";
import { withoutUndefined } from "../../std/plain-json.ts";
import { formatBytes, formatNumber } from "../../std/readable.ts";
import { ok, type Result } from "../../std/result.ts";
import { commonEntries } from "../task/common-fields.ts";
import { fileProblems, files, sentMountProblems } from "../task/files.ts";
import { taskEntries } from "../task/long-fields.ts";
import * as queue from "../task/queue-fields.ts";
import {
  below,
  checked,
  eachBelow,
  hasDuplicates,
  type Problems,
  type Refusal,
} from "../task/refusal.ts";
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
  seconds,
  spelled,
  text,
  textThat,
  whole,
} from "../task/schema.ts";
import * as short from "../task/short-fields.ts";
import {
  artifactProblems,
  deviceProblems,
  isOnHost,
  networkProblems,
  placementProblems,
} from "../task/task-rules.ts";
import { gangProblems } from "./gang.ts";
import { idPart, withoutContents } from "./launch.ts";

/** With the files, a task stays below TASK_INFO_BYTES. */
const DEFINITION_BYTES = 64 * 1024;
/** These stay in memory. */
const ATTRIBUTES_BYTES = 1_024;
const CONSTRAINTS_BYTES = 4 * 1_024;
const LABELS_BYTES = 4 * 1_024;
const USER_BYTES = 255;
/** Each may be a large expression, which is tried on every agent. */
const CONSTRAINTS_MAX = 8;
/** Each pending instance lists those that it waits for. */
const CORRESPONDING_MAX = 10;
const GROUP_TASKS = 16;

const name = v.optional(textThat(isTaskName, `must consist of ${NAME_RULE}`));
const secret = textThat(
  (given) => referenceTo(given) !== undefined,
  "must be SECRET or SECRET:KEY, with the name of a stored secret",
);

const task = {
  name,
  command: v.lazy((given) => (Array.isArray(given) ? listOf(spelled(text)) : text)),
  ...commonEntries,
  // A run has higher minimums than Marathon.
  cpus: v.optional(amount(0.01)),
  mem: v.optional(megabytes(amount(1))),
  env: v.optional(mapOf(v.lazy((given) => (isObject(given) ? fields({ secret }) : spelled(text))))),
  secrets: v.optional(mapOf(secret)),
  secretFiles: v.optional(mapOf(secret)),
  image: v.optional(
    textThat((given) => imageName(given).ok, "must be an image name, such as alpine:3"),
  ),
  imageSecret: v.optional(secret),
  ports: v.optional(short.ports),
  volumes: v.optional(short.volumes),
  fetch: taskEntries.fetch,
  files: v.optional(files),
  workdir: v.optional(filledText),
  sidecar: v.optional(flag),
};

/** `after: [build]` is short for `after: [{run: build}]`. */
const dependency = v.pipe(
  v.unknown(),
  v.transform((given): unknown => (isObject(given) ? given : { run: given })),
  fields({
    run: spelled(filledText),
    outcome: v.optional(oneOf(...dependencyOutcomes)),
    instance: v.optional(whole(1, RUN_INSTANCES_MAX)),
    corresponding: v.optional(flag),
  }),
);

const signalName = v.pipe(
  text,
  v.transform((given): string => taskSignalOf(given) ?? given),
  oneOf(...TASK_SIGNALS),
);

/** Without a zone, a time would mean something else on each machine. */
const moment = textThat((given) => {
  const [, day = ""] = /^(\d{4}-\d\d-\d\d)T[\d:.]{5,18}(?:Z|[+-]\d\d:\d\d)$/.exec(given) ?? [];
  // Date.parse takes February 30 for a day in March.
  return Date.parse(given) >= 0 && day !== "" && new Date(day).toISOString().startsWith(day);
}, "must be a time with a zone, such as 2030-01-31T18:00:00Z");

const settings = {
  name,
  role: v.optional(text),
  user: v.optional(
    v.pipe(filledText, v.maxBytes(USER_BYTES, `must not exceed ${USER_BYTES} bytes`)),
  ),
  instances: queue.instances,
  each: queue.each,
  parallel: queue.parallel,
  priority: queue.priority,
  retries: v.optional(whole(0, RUN_RETRIES_MAX)),
  backoff: queue.backoff,
  maxFailedInstances: queue.maxFailedInstances,
  unreachableSeconds: v.optional(seconds),
  taskKillGracePeriodSeconds: taskEntries.taskKillGracePeriodSeconds,
  timeLimitSeconds: v.optional(duration(amount(0.001))),
  requeue: queue.requeue,
  spare: queue.spare,
  networks: taskEntries.networks,
  gang: v.optional(
    fields({ perAgent: v.optional(whole(1, GANG_PER_AGENT_MAX)), launcher: v.optional(flag) }),
  ),
  placement: queue.placement,
  attributes: v.optional(mapOf(text)),
  constraints: taskEntries.constraints,
  hold: v.optional(flag),
  startAt: v.optional(moment),
  timeoutSeconds: v.optional(duration(amount(0.001))),
  after: v.optional(listOf(dependency, RUN_DEPENDENCIES_MAX)),
  signal: v.optional(fields({ name: signalName, seconds: v.optional(seconds) })),
  requeueExitCode: v.optional(whole(1, 255)),
  labels: v.optional(mapOf(spelled(text))),
};

type WrittenTask = v.InferOutput<v.ObjectSchema<typeof task, undefined>>;

/** An empty command runs the image's own. */
const commandOfImage = v.pipe(
  v.unknown(),
  v.transform((given): unknown =>
    isObject(given) && given.image ? { ...given, command: given.command ?? [] } : given,
  ),
);

const single = v.pipe(commandOfImage, fields({ ...task, ...settings }));
const group = fields({
  ...settings,
  tasks: listOf(v.pipe(commandOfImage, fields(task)), GROUP_TASKS),
});

export function parseRun(written: unknown): Result<RunDefinition, Refusal> {
  const document = short.withoutHeader(written, "run");
  if (!document.ok) return document;
  const isGroup = isObject(document.value) && "tasks" in document.value;
  const parsed = isGroup ? parseGroup(document.value) : parseSingle(document.value);
  if (!parsed.ok) return parsed;
  const { each, instances = each?.length } = parsed.value;
  const definition = each === undefined ? parsed.value : { ...parsed.value, instances };
  return checked(definition, runProblems(definition));
}

const update = fields({
  name,
  hold: settings.hold,
  startAt: settings.startAt,
  priority: settings.priority,
  parallel: settings.parallel,
  timeLimitSeconds: settings.timeLimitSeconds,
  labels: settings.labels,
});

export function parseUpdate(written: unknown): Result<RunUpdate, Refusal> {
  const parsed = parse(update, written, "RIMROCK");
  if (!parsed.ok) return parsed;
  // `fields` drops a null, which here removes a setting.
  const removed = ["startAt", "parallel", "timeLimitSeconds"].filter(
    (field) => isObject(written) && written[field] === null,
  );
  return ok({ ...parsed.value, ...Object.fromEntries(removed.map((field) => [field, null])) });
}

function parseSingle(document: unknown): Result<RunDefinition, Refusal> {
  const parsed = parse(single, document, "RIMROCK");
  if (!parsed.ok) return parsed;
  const networks = networksOf(parsed.value, [parsed.value]);
  const definition = { ...stored(parsed.value, networks), ...(networks && { networks }) };
  return checked(definition, writtenProblems(parsed.value, networks));
}

function parseGroup(document: unknown): Result<RunDefinition, Refusal> {
  const parsed = parse(group, document, "RIMROCK");
  if (!parsed.ok) return parsed;
  const { tasks } = parsed.value;
  const networks = networksOf(parsed.value, tasks);
  const kept = tasks.map((each) => stored(each, networks));
  return checked(
    { ...parsed.value, ...(networks && { networks }), tasks: kept },
    eachBelow("/tasks", tasks, (each) => writtenProblems(each, networks)),
  );
}

type Networks = RunSettings["networks"];

function networksOf(
  { networks }: Pick<RunSettings, "networks">,
  tasks: readonly WrittenTask[],
): Networks {
  const isMapped = tasks.some(({ ports = [] }) => ports.some(short.isMapped));
  return networks ?? (isMapped ? [{ mode: "container/bridge" }] : undefined);
}

/** Moves the secrets in `env` and `volumes` to their own fields. The others keep their order. */
function stored<Written extends WrittenTask>(written: Written, networks: Networks = []) {
  const { env, ports, volumes, secrets, secretFiles } = written;
  const variables = Object.entries(env ?? {});
  const plain = variables.flatMap(([name, value]) =>
    typeof value === "string" ? [[name, value] as const] : [],
  );
  const secret = variables.flatMap(([name, value]) =>
    typeof value === "string" ? [] : [[name, value.secret] as const],
  );
  const mounted = (volumes ?? []).flatMap((mount) =>
    "secret" in mount ? [[mount.path, mount.secret] as const] : [],
  );
  return withoutUndefined({
    ...written,
    env: env && Object.fromEntries(plain),
    secrets: secret.length > 0 ? { ...secrets, ...Object.fromEntries(secret) } : secrets,
    secretFiles:
      mounted.length > 0 ? { ...secretFiles, ...Object.fromEntries(mounted) } : secretFiles,
    ports: ports && (isOnHost(networks) ? short.hostPortsOf(ports) : ports.map(withoutUndefined)),
    volumes: volumes?.filter((mount) => "hostPath" in mount),
  });
}

function* writtenProblems(written: WrittenTask, networks: Networks = []): Problems {
  const { env = {}, volumes = [], secrets = {}, secretFiles = {} } = written;
  const { ports = [] } = written;
  yield* below(
    "/ports",
    isOnHost(networks) ? short.hostPortProblems(ports) : short.repeatedPortProblems(ports),
  );
  if (networks.length > 1 && ports.some(({ hostPort }) => hostPort !== undefined))
    yield ["/ports", "can map a host port only if the run has a single network"];
  yield* short.persistentProblems(volumes);
  yield* sentMountProblems(written.files ?? [], volumes);
  for (const [name, value] of Object.entries(env)) {
    if (typeof value === "string" || !Object.hasOwn(secrets, name)) continue;
    yield [`/env/${name}`, `conflicts with 'secrets.${name}'; give only one of them`];
  }
  const paths = new Set<string>();
  for (const [index, mount] of volumes.entries()) {
    if (!("secret" in mount)) continue;
    if (Object.hasOwn(secretFiles, mount.path))
      yield [`/volumes(${index})`, `conflicts with 'secretFiles' for the path '${mount.path}'`];
    if (paths.has(mount.path))
      yield [`/volumes(${index})`, `the path '${mount.path}' is already in use`];
    paths.add(mount.path);
  }
}

export function* runProblems(definition: RunDefinition): Problems {
  const { role, attributes = {}, constraints = [], labels = {} } = definition;
  const tasks = tasksOf(definition);
  const roleProblem = role === undefined ? undefined : checkRole(role);
  if (roleProblem !== undefined) yield ["/role", roleProblem];
  if (utf8Length(JSON.stringify(attributes)) > ATTRIBUTES_BYTES) {
    yield ["/attributes", `must not exceed ${formatBytes(ATTRIBUTES_BYTES)}`];
  }
  if (utf8Length(JSON.stringify(constraints)) > CONSTRAINTS_BYTES)
    yield ["/constraints", `must not exceed ${formatBytes(CONSTRAINTS_BYTES)}`];
  else if (constraints.length > CONSTRAINTS_MAX)
    yield ["/constraints", `must have at most ${CONSTRAINTS_MAX} entries`];
  else if (constraints.some(([, operator = ""]) => !/^(?:IS|LIKE|UNLIKE)$/.test(operator)))
    yield ["/constraints", "must each be [FIELD, OPERATOR, VALUE], with IS, LIKE or UNLIKE"];
  else yield* placementProblems(constraints);
  if (utf8Length(JSON.stringify(labels)) > LABELS_BYTES)
    yield ["/labels", `must not exceed ${formatBytes(LABELS_BYTES)}`];
  if (definition.gang?.launcher && STOP_SIGNAL_NAMES.some((it) => it === definition.signal?.name))
    yield ["/signal/name", "is ignored by a gang's launcher; use another, such as USR1"];
  if ((definition.after ?? []).filter((it) => it.corresponding).length > CORRESPONDING_MAX)
    yield ["/after", `must have at most ${CORRESPONDING_MAX} entries with 'corresponding'`];
  if (definition.requeueExitCode && definition.requeue === false)
    yield ["/requeueExitCode", "conflicts with 'requeue: false'"];
  if (utf8Length(JSON.stringify(withoutContents(definition))) > DEFINITION_BYTES) {
    yield ["", `Without its files, a run must not exceed ${formatBytes(DEFINITION_BYTES)}`];
  }
  if (bytesOfFiles(tasks.flatMap((each) => each.files ?? [])) > RUN_FILES_BYTES) {
    yield ["", `A run's files must not exceed ${formatBytes(RUN_FILES_BYTES)} in all`];
  }
  if (hasDuplicates(tasks.flatMap(({ ports = [] }) => ports.map(({ port }) => port))))
    yield ["/tasks", "share one network, so they must not use the same port number"];
  if (hasDuplicates(tasks.flatMap(({ ports = [] }) => ports.map(({ hostPort }) => hostPort))))
    yield ["/ports", "must not repeat a host port"];
  yield* networkProblems(definition.networks ?? [], "MESOS");
  yield* arrayProblems(definition);
  yield* gangProblems(definition);
  if (tasks.length === 0) yield ["/tasks", "must not be empty"];
  else if (tasks.every(({ sidecar }) => sidecar))
    yield "tasks" in definition
      ? ["/tasks", "must include a task that is not a sidecar"]
      : ["/sidecar", "needs another task to serve; list both under 'tasks'"];
  if (hasDuplicates(tasks.map((each) => idPart(nameOf(each)))))
    yield ["/tasks", "must have different names"];
  yield* "tasks" in definition
    ? eachBelow("/tasks", tasks, taskProblems)
    : taskProblems(definition);
}

function* arrayProblems({ each, instances = 1, gang, parallel }: RunDefinition): Problems {
  const count = formatNumber(instances);
  yield* queue.eachProblems({ each, instances });
  if (each && utf8Length(each.join("")) > RUN_PARAMETERS_BYTES)
    yield ["/each", `must not exceed ${formatBytes(RUN_PARAMETERS_BYTES)} in total`];
  if (gang && instances > GANG_MEMBERS_MAX)
    yield ["/instances", `is ${count}, but a gang has at most ${formatNumber(GANG_MEMBERS_MAX)}`];
  if (gang && parallel !== undefined)
    yield ["/parallel", "conflicts with 'gang', whose members all run at the same time"];
}

function* taskProblems(given: RunTask): Problems {
  const { command, env = {}, secrets = {}, secretFiles = {} } = given;
  const runsImage = Array.isArray(command) && command.length === 0 && given.image !== undefined;
  if (runsImage && given.workdir) yield ["/workdir", "needs a command"];
  if (!runsImage && ![command].flat()[0]?.trim()) yield ["/command", "must not be empty"];
  if (Object.keys(env).some((variable) => variable === "" || variable.includes("="))) {
    yield ["/env", "variable names must not be empty or contain '='"];
  }
  if (!Object.keys(secrets).every((variable) => SECRET_VARIABLE.test(variable))) {
    yield ["/secrets", "a variable that holds a secret must have a name of letters, digits and _"];
  }
  if ("" in secretFiles) yield ["/secretFiles", "paths must not be empty"];
  if (given.imageSecret && !given.image) yield ["/imageSecret", "needs an image"];
  if (given.dockerDefaults && !given.image) yield ["/dockerDefaults", "needs an image"];
  yield* deviceProblems(given);
  yield* eachBelow("/fetch", given.fetch ?? [], artifactProblems);
  yield* fileProblems(given.files ?? [], []);
}
