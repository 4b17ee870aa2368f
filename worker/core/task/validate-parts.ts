/**
 * Validates commands, containers and health checks (task/validate.ts). The
 * agent validates whatever depends on its machine or configuration.
 */

import type { ReadinessCheck } from "../../protocol/rimrock/checks.ts";
import { checkHeaderMistake } from "../../protocol/services/http-rules.ts";
import { CHECK_NAME_BYTES, CHECKS_PER_TASK, healthChecksOf } from "../../protocol/task-checks.ts";
import { SECRET_NAME, splitVersion } from "../../protocol/tasks/secrets.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeUtf8 } from "../../protocol/wire/utf8.ts";
import { unreachable } from "../../std/assert.ts";

/** `owner` begins the message, such as "Task" or "Executor". */
export function validateCommand(
  owner: string,
  command: mesos.CommandInfo | undefined,
): string | undefined {
  for (const variable of command?.environment?.variables ?? []) {
    const problem = variable.name.includes("\0") ? "contains a NUL character" : problemOf(variable);
    if (problem !== undefined)
      return `${owner}'s environment variable '${variable.name}' ${problem}`;
  }
  return undefined;
}

/** The end of an error message. It never quotes a secret. */
function problemOf(variable: mesos.EnvironmentVariable): string | undefined {
  const { type = "VALUE", value, secret } = variable;
  switch (type) {
    case "UNKNOWN":
      return "is of an unknown type; use VALUE or SECRET";
    case "VALUE":
      if (secret !== undefined)
        return "is of type VALUE but has a 'secret' field; change its type to SECRET";
      if (value === undefined) return "has no value";
      break;
    case "SECRET":
      if (value !== undefined)
        return "is of type SECRET but also has a plain value; remove one of them";
      if (secret === undefined) return "is of type SECRET but has no 'secret' field";
      break;
    default:
      return unreachable(type);
  }
  const hasNul = secret?.value?.data.includes(0) ?? value?.includes("\0");
  return hasNul ? "contains a NUL character" : secret && secretMistake(secret);
}

/** The end of an error message. A bad name is not quoted: it may be a value in the wrong field. */
function secretMistake({ type, reference, value }: mesos.Secret): string | undefined {
  if (reference && value)
    return "has a secret with both a reference and a value; remove one of them";
  if (type === "VALUE")
    return value ? undefined : "has a secret of type VALUE without a 'value' field";
  if (type !== "REFERENCE") return "has a secret of an unknown type; use REFERENCE or VALUE";
  if (reference === undefined)
    return "has a secret of type REFERENCE without a 'reference' field to name the stored secret";
  const { name } = splitVersion(reference.name);
  return SECRET_NAME.test(name) ? undefined : "refers to an invalid secret name";
}

/** `owner`: "Task" or "Executor". */
export function validateContainer(
  owner: string,
  container: mesos.ContainerInfo | undefined,
): string | undefined {
  if (container === undefined) return undefined;
  const why = whyInvalid(container);
  return why === undefined ? undefined : `${owner}'s container: ${why}`;
}

function whyInvalid(container: mesos.ContainerInfo): string | undefined {
  for (const volume of container.volumes ?? []) {
    const why = volumeMistake(volume);
    if (why !== undefined) return `the volume at '${volume.container_path}' ${why}`;
  }
  const image = container.mesos?.image;
  if (image?.type === "DOCKER" && image.docker === undefined) {
    return "an image of type DOCKER needs the 'docker' field, with the image's name";
  }
  const config = image?.docker?.config;
  const mistake = config?.reference && secretMistake(config);
  if (mistake !== undefined) return `the image ${mistake}`;
  if (container.type !== "DOCKER") return undefined;
  if (container.docker === undefined) return "a container of type DOCKER needs the 'docker' field";
  const isNamed = (container.docker.parameters ?? []).some(({ key }) => key === "name");
  return isNamed ? "the Docker parameter 'name' is set by the agent; remove it" : undefined;
}

function volumeMistake({ host_path, image, source }: mesos.Volume): string | undefined {
  const given = [host_path, image, source].filter((part) => part !== undefined);
  if (given.length !== 1) {
    return "must set exactly one of 'host_path', 'image' and 'source'";
  }
  if (image !== undefined) return "uses an image as its source, which is not supported";
  if (source === undefined) return undefined;
  const member = MEMBERS[source.type ?? "UNKNOWN"];
  if (member === undefined) return "has a 'source' without a type";
  if (source[member] === undefined) return `has a 'source' without '${member}'`;
  return source.secret && secretMistake(source.secret);
}

/** The field that each type of volume source requires. */
const MEMBERS = {
  UNKNOWN: undefined,
  DOCKER_VOLUME: "docker_volume",
  HOST_PATH: "host_path",
  SANDBOX_PATH: "sandbox_path",
  SECRET: "secret",
  CSI_VOLUME: "csi_volume",
} as const satisfies { readonly [T in mesos.VolumeSourceType]: string | undefined };

const PORT_MAX = 65_535;

/** Why one of the task's checks cannot be run. */
export function validateChecks(task: mesos.TaskInfo): string | undefined {
  return (
    validateCheck(task.check) ??
    validateHealthCheck("Task's health_check", task.health_check) ??
    validateSeveralChecks(task)
  );
}

export function hasNetworkCheck(task: mesos.TaskInfo): boolean {
  if (task.rimrock?.readiness_checks?.length) return true;
  return [task.check, ...healthChecksOf(task)].some(
    (each) => each?.type === "HTTP" || each?.type === "TCP",
  );
}

function validateSeveralChecks(task: mesos.TaskInfo): string | undefined {
  if (task.rimrock === undefined) return undefined;
  const { health_checks = [], readiness_checks = [], ignoring_http_1xx = [] } = task.rimrock;
  const all = healthChecksOf(task);
  if (Math.max(all.length, readiness_checks.length) > CHECKS_PER_TASK) {
    return (
      `Task can have at most ${CHECKS_PER_TASK} health checks and ${CHECKS_PER_TASK} readiness ` +
      "checks"
    );
  }
  const owner = "Task's rimrock";
  const stray = ignoring_http_1xx.find((index) => all[index]?.type !== "HTTP");
  if (stray !== undefined) return wrongCheck(`${owner}.ignoring_http_1xx`, stray, "HTTP");
  const local = task.rimrock.at_address?.find((index) => !(all[index]?.http ?? all[index]?.tcp));
  if (local !== undefined) return wrongCheck(`${owner}.at_address`, local, "HTTP or TCP");
  for (const { name, value } of task.rimrock.http_headers ?? []) {
    const mistake = checkHeaderMistake(name, value);
    if (mistake !== undefined) return `${owner}.http_headers: ${mistake}`;
  }
  return [
    ...health_checks.map((each, at) => validateHealthCheck(`${owner}.health_checks[${at}]`, each)),
    ...readiness_checks.map((each, at) =>
      validateReadiness(`${owner}.readiness_checks[${at}]`, each),
    ),
  ].find((problem) => problem !== undefined);
}

function wrongCheck(field: string, index: number, types: string): string {
  return (
    `${field} selects health checks by position (counting from 0), but the task has no ${types} ` +
    `health check at position ${index}; correct or remove that entry`
  );
}

function validateReadiness(owner: string, check: ReadinessCheck): string | undefined {
  const { name, http } = check;
  if (encodeUtf8(name).length > CHECK_NAME_BYTES)
    return `${owner}'s name is longer than ${CHECK_NAME_BYTES} bytes`;
  const status = http.statuses?.find((code) => code < 100 || code > 999);
  if (status !== undefined)
    return `${owner} expects the invalid HTTP status ${status}; use 100 to 999`;
  return (
    validateHttp(owner, http) ?? validateScheme(owner, http.scheme) ?? validateTimes(owner, check)
  );
}

function validateCheck(check: mesos.CheckInfo | undefined): string | undefined {
  if (check === undefined) return undefined;
  const owner = "Task's check";
  const { command, http, tcp } = check;
  return (
    validateType(owner, check.type, {
      COMMAND: () => validateShellCommand(owner, command?.command),
      HTTP: () => validateHttp(owner, http),
      TCP: () => validateTcp(owner, tcp),
    }) ?? validateTimes(owner, check)
  );
}

function validateHealthCheck(
  owner: string,
  check: mesos.HealthCheck | undefined,
): string | undefined {
  if (check === undefined) return undefined;
  const { command, http, tcp, grace_period_seconds: grace } = check;
  return (
    validateType(owner, check.type, {
      COMMAND: () => validateShellCommand(owner, command),
      HTTP: () => validateHttp(owner, http) ?? validateScheme(owner, http?.scheme),
      TCP: () => validateTcp(owner, tcp),
    }) ??
    validateTimes(owner, check) ??
    validateSeconds(owner, "grace_period_seconds", grace)
  );
}

type CheckType = "COMMAND" | "HTTP" | "TCP";

function validateType(
  owner: string,
  type: CheckType | "UNKNOWN" | undefined,
  parts: { readonly [T in CheckType]: () => string | undefined },
): string | undefined {
  if (type !== undefined && type !== "UNKNOWN") return parts[type]();
  return `${owner} has no known type; use COMMAND, HTTP or TCP`;
}

function validateShellCommand(
  owner: string,
  command: mesos.CommandInfo | undefined,
): string | undefined {
  if (command === undefined) return `${owner} is of type COMMAND but has no 'command' field`;
  if (command.value === undefined)
    return `${owner}'s command has no 'value'; set it to the command to run`;
  const texts = [command.value, ...(command.arguments ?? [])];
  if (texts.some((text) => text.includes("\0"))) {
    return `${owner}'s command contains a NUL character`;
  }
  return validateCommand(owner, command);
}

function validateHttp(
  owner: string,
  http: { readonly port: number; readonly path?: string } | undefined,
): string | undefined {
  if (http === undefined) return `${owner} is of type HTTP but has no 'http' field`;
  const { port, path } = http;
  if (path !== undefined && !path.startsWith("/")) {
    return `${owner}'s path '${path}' must begin with '/'`;
  }
  // A path becomes part of a request line.
  if (path !== undefined && /[^\x21-\x7e]/.test(path)) {
    return `${owner}'s path contains a space or a non-ASCII character; percent-encode it`;
  }
  return validatePort(owner, port);
}

function validateTcp(
  owner: string,
  tcp: { readonly port: number } | undefined,
): string | undefined {
  return tcp === undefined
    ? `${owner} is of type TCP but has no 'tcp' field`
    : validatePort(owner, tcp.port);
}

function validatePort(owner: string, port: number): string | undefined {
  if (port >= 1 && port <= PORT_MAX) return undefined;
  return `${owner}'s port ${port} is not valid; use 1 to ${PORT_MAX}`;
}

function validateScheme(owner: string, scheme: string | undefined): string | undefined {
  if (scheme === undefined || scheme === "http" || scheme === "https") return undefined;
  return `${owner}'s scheme '${scheme}' is unknown; use http or https`;
}

function validateTimes(owner: string, check: mesos.CheckInfo | mesos.HealthCheck) {
  const { delay_seconds, interval_seconds, timeout_seconds } = check;
  return (
    validateSeconds(owner, "delay_seconds", delay_seconds) ??
    validateSeconds(owner, "interval_seconds", interval_seconds) ??
    validateSeconds(owner, "timeout_seconds", timeout_seconds)
  );
}

function validateSeconds(
  owner: string,
  field: string,
  seconds: number | undefined,
): string | undefined {
  if (seconds === undefined || (seconds >= 0 && Number.isFinite(seconds))) return undefined;
  return `${owner}'s ${field} is ${seconds}; it must be 0 or more`;
}
