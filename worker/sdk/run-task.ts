/** What a run's task becomes on the wire, whether `rimrock run` or the cluster launches it. */

import { DOCKER_DEFAULTS } from "../protocol/docker/docker-defaults.ts";
import { AS_DOCKER } from "../protocol/docker/image-overrides.ts";
import { artifactOf } from "../protocol/files/task-files.ts";
import { KNOWN } from "../protocol/known-messages.ts";
import type { RunDefinition, RunTask } from "../protocol/runs/runs.ts";
import { SECRET_NAME } from "../protocol/tasks/secrets.ts";
import type * as mesos from "../protocol/v1/mesos.ts";

/** Leaves room in a task id for the instance, run and launch suffixes. */
const NAME_LENGTH = 200;
export const NAME_RULE = `at most ${NAME_LENGTH} letters, digits, spaces, ".", "_" or "-"`;
/** A shell cannot export any other name, so a secret would stand on the command line of `env`. */
export const SECRET_VARIABLE = /^[A-Za-z_]\w*$/;

const ENTER = 'cd -- "$0" && exec "$@"';
const FIRST_URI = "data:,";

export function tasksOf(definition: RunDefinition): readonly RunTask[] {
  return "tasks" in definition ? definition.tasks : [definition];
}

/** A name becomes part of task ids and folder names. */
export function isTaskName(name: string): boolean {
  return /^[\w.-][\w. -]*$/.test(name) && name.length <= NAME_LENGTH && !/^\.+$/.test(name);
}

export function nameOf({ name, command, image = "" }: RunTask): string {
  const words = typeof command === "string" ? command.trim().split(/\s/) : command;
  const [program = image.replace(/@.*|:[^/]*$/g, "")] = words;
  const last = program.split("/").findLast((part) => part !== "") ?? "";
  return name ?? (last.replaceAll(/[^\w.-]/g, "").slice(0, NAME_LENGTH) || "task");
}

/** Reads `SECRET` or `SECRET:KEY`. */
export function referenceTo(text: string): mesos.Secret | undefined {
  const [, name = "", key] = /^([^:]*)(?::(.+))?$/.exec(text) ?? [];
  return SECRET_NAME.test(name) ? { type: "REFERENCE", reference: { name, key } } : undefined;
}

export function isInSandbox(name: string): boolean {
  return name.split("/").every((part) => part !== "" && part !== "." && part !== "..");
}

/** The agent writes these two itself. */
export function isOutputFile(name: string): boolean {
  return name === "stdout" || name === "stderr";
}

/** Whether a failed task's message shows that its agent is too old for `data:` URIs. */
export function isFromOldAgent(message: string): boolean {
  return message.includes(`${KNOWN.fetchFailed}'${FIRST_URI}'`);
}

/** The task's own variables win. `number` is the instance's, from 1. */
export function runVariables(
  { env }: RunTask,
  instance: {
    readonly runId: string;
    readonly number: number;
    readonly parameter?: string;
  },
): Readonly<Record<string, string>> {
  const { runId, number, parameter } = instance;
  return {
    RIMROCK_RUN_ID: runId,
    RIMROCK_RUN_INSTANCE: String(number),
    ...(parameter !== undefined && { RIMROCK_RUN_PARAMETER: parameter }),
    ...env,
  };
}

export function commandInfo(task: RunTask, user: string | undefined): mesos.CommandInfo {
  const { env = {}, secrets = {} } = task;
  const uris = urisOf(task);
  const variables: mesos.EnvironmentVariable[] = [
    ...Object.entries(env).map(([name, value]) => ({ name, value })),
    ...Object.entries(secrets).map(([name, text]) => ({
      name,
      type: "SECRET" as const,
      secret: referenceTo(text),
    })),
  ];
  return {
    ...programOf(task),
    ...(variables.length > 0 && { environment: { variables } }),
    ...(user !== undefined && { user }),
    ...(uris.length > 0 && { uris }),
  };
}

/** Undefined if the task needs none. */
export function containerInfo(task: RunTask): mesos.ContainerInfo | undefined {
  const { image, imageSecret = "", secretFiles = {} } = task;
  const volumes: mesos.Volume[] = [];
  for (const { hostPath, containerPath, mode = "RW" } of task.volumes ?? []) {
    volumes.push({ host_path: hostPath, container_path: containerPath, mode });
  }
  for (const [container_path, text] of Object.entries(secretFiles)) {
    volumes.push({
      container_path,
      mode: "RO",
      source: { type: "SECRET", secret: referenceTo(text) },
    });
  }
  if (image === undefined && volumes.length === 0) return undefined;
  return {
    type: "MESOS",
    ...(volumes.length > 0 && { volumes }),
    ...(image !== undefined && {
      mesos: {
        image: { type: "DOCKER", docker: { name: image, config: referenceTo(imageSecret) } },
      },
      ...(task.dockerDefaults && { docker: { image, parameters: [AS_DOCKER, DOCKER_DEFAULTS] } }),
    }),
  };
}

function programOf({ command, workdir }: RunTask): mesos.CommandInfo {
  const isLine = typeof command === "string";
  if (workdir === undefined) {
    return isLine
      ? { shell: true, value: command }
      : { shell: false, value: command[0], arguments: command };
  }
  // Mesos has no field for the working directory.
  const argv = isLine ? ["sh", "-c", command] : command;
  return { shell: false, value: "sh", arguments: ["sh", "-c", ENTER, workdir, ...argv] };
}

/** Files travel inside the task, so no server is needed. */
function urisOf({ fetch = [], files = [] }: RunTask): readonly mesos.CommandInfoURI[] {
  return [
    // An old agent quotes the first URI in its error, so keep that one short.
    ...files
      .slice(0, 1)
      .map(({ name }) => ({ value: FIRST_URI, output_file: name, extract: false })),
    ...fetch.map(({ uri, destPath, ...flags }) => ({
      value: uri,
      output_file: destPath,
      ...flags,
    })),
    ...files.map(artifactOf).map(({ uri, destPath, executable, extract }) => ({
      value: uri,
      output_file: destPath,
      extract,
      executable,
    })),
  ];
}
