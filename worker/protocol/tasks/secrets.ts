/**
 * Finds, replaces and redacts the secrets in messages. They are for the task, not for readers of
 * cluster state.
 */
import { checkCommandsOf } from "../task-checks.ts";
import type * as mesos from "../v1/mesos.ts";

/** A task, an executor, or a part of one. */
export type SecretHolder = Pick<
  mesos.TaskInfo,
  "command" | "container" | "check" | "health_check" | "rimrock"
>;
export type SecretMapper = (secret: mesos.Secret) => mesos.Secret;

export const SECRET_NAME = /^\/?\w[\w./-]{0,253}$/;
export const SECRET_NAME_RULE =
  "A secret name must have 1 to 254 letters, digits, '_', '.', '-' or '/', like " +
  "prod/db-password.";
/** Half of what the kernel allows for one environment variable. */
export const SECRET_BYTES = 64 * 1024;
export const SECRETS_PER_CLUSTER = 1_000;
/** For each secret. */
export const OLD_VALUES_KEPT = 10;

/** A task may ask for `NAME@VERSION`, and an old value is stored under such a name. */
export function splitVersion(text: string): { readonly name: string; readonly version?: number } {
  const [, name, version] = /^(\S+)@(\d{1,10})$/.exec(text) ?? [];
  return name === undefined ? { name: text } : { name, version: Number(version) };
}

/** The variables of the command and its checks that are secrets. */
export function secretVariables(holder: SecretHolder): readonly mesos.EnvironmentVariable[] {
  const found: mesos.EnvironmentVariable[] = [];
  for (const each of [holder.command, ...checkCommandsOf(holder)]) {
    for (const variable of each?.environment?.variables ?? []) {
      if (variable.type === "SECRET") found.push(variable);
    }
  }
  return found;
}

/** The references in variables, volumes and the image. Omits those of a task's executor. */
export function referencesOf(holder: SecretHolder): readonly mesos.SecretReference[] {
  const found: mesos.SecretReference[] = [];
  const note = (secret: mesos.Secret | undefined): void => {
    if (secret?.reference !== undefined) found.push(secret.reference);
  };
  for (const { secret } of secretVariables(holder)) note(secret);
  for (const { source } of holder.container?.volumes ?? []) note(source?.secret);
  note(holder.container?.mesos?.image?.docker?.config);
  return found;
}

export function mapCommandSecrets(
  command: mesos.CommandInfo,
  map: SecretMapper,
): mesos.CommandInfo {
  const variables = command.environment?.variables?.map((variable) =>
    variable.secret ? { ...variable, secret: map(variable.secret) } : variable,
  );
  return variables ? { ...command, environment: { variables } } : command;
}

/** Also drops the password of an image's deprecated `credential`, which nothing uses. */
export function mapContainerSecrets(
  container: mesos.ContainerInfo,
  map: SecretMapper,
): mesos.ContainerInfo {
  const image = container.mesos?.image;
  const volumes = container.volumes?.map((volume) => ({
    ...volume,
    ...(volume.image && { image: mapImage(volume.image, map) }),
    ...(volume.source && { source: mapSource(volume.source, map) }),
  }));
  return {
    ...container,
    ...(volumes && { volumes }),
    ...(image && { mesos: { image: mapImage(image, map) } }),
  };
}

function mapImage(image: mesos.Image, map: SecretMapper): mesos.Image {
  if (image.docker === undefined) return image;
  const { name, config, credential } = image.docker;
  const docker = {
    name,
    ...(config && { config: map(config) }),
    ...(credential && { credential: { principal: credential.principal } }),
  };
  return { ...image, docker };
}

function mapSource(source: mesos.VolumeSource, map: SecretMapper): mesos.VolumeSource {
  const { secret, csi_volume } = source;
  const mapped = secret ? { ...source, secret: map(secret) } : source;
  if (csi_volume?.static_provisioning === undefined) return mapped;
  const static_provisioning = { ...csi_volume.static_provisioning };
  for (const field of ["node_stage_secrets", "node_publish_secrets"] as const) {
    const secrets = static_provisioning[field];
    static_provisioning[field] =
      secrets && Object.fromEntries(Object.entries(secrets).map(([key, each]) => [key, map(each)]));
  }
  return { ...mapped, csi_volume: { ...csi_volume, static_provisioning } };
}

export function commandWithoutSecrets(command: mesos.CommandInfo): mesos.CommandInfo {
  const shown = mapCommandSecrets(command, withoutValue);
  const uris = shown.uris?.map((uri) => ({ ...uri, value: withoutUriPasswords(uri.value) }));
  return uris ? { ...shown, uris } : shown;
}

export function containerWithoutSecrets(container: mesos.ContainerInfo): mesos.ContainerInfo {
  return mapContainerSecrets(container, withoutValue);
}

export function executorWithoutSecrets(executor: mesos.ExecutorInfo): mesos.ExecutorInfo {
  const { command, container } = executor;
  const shown = command ? { ...executor, command: commandWithoutSecrets(command) } : executor;
  return container ? { ...shown, container: containerWithoutSecrets(container) } : shown;
}

export function healthCheckWithoutSecrets(check: mesos.HealthCheck): mesos.HealthCheck {
  const { command } = check;
  if (command === undefined) return check;
  return { ...check, command: commandWithoutSecrets(command) };
}

/** Works on any text. In HTTP, a user without a password is usually a token. */
export function withoutUriPasswords(text: string): string {
  return text
    .replace(/(:\/\/[^:/\s]*):(?!\d+\s)[^/]*@/g, "$1:...@")
    .replace(/(https?:\/\/)[^:/?#@\s]+@/gi, "$1...@");
}

/** Keeps the type, so that readers see that a secret exists. */
function withoutValue(secret: mesos.Secret): mesos.Secret {
  return secret.value === undefined ? secret : { type: "VALUE" };
}

/**
 * With a secret's name after it, the executor ID of the master's message to the services framework
 * that the secret has changed. No real executor has a slash in its ID.
 */
export const SECRET_SET = "rimrock/secrets/";
