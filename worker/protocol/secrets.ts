/** Redacts secrets from messages. They are for the task, not for readers of cluster state. */
import type * as mesos from "./v1/mesos.ts";

export function commandWithoutSecrets(command: mesos.CommandInfo): mesos.CommandInfo {
  const { environment } = command;
  if (environment?.variables === undefined) return command;
  const variables = environment.variables.map(withoutSecret);
  return { ...command, environment: { ...environment, variables } };
}

export function executorWithoutSecrets(executor: mesos.ExecutorInfo): mesos.ExecutorInfo {
  const { command } = executor;
  if (command === undefined) return executor;
  return { ...executor, command: commandWithoutSecrets(command) };
}

export function healthCheckWithoutSecrets(check: mesos.HealthCheck): mesos.HealthCheck {
  const { command } = check;
  if (command === undefined) return check;
  return { ...check, command: commandWithoutSecrets(command) };
}

/** Keeps the type, so that readers see that a secret exists. */
function withoutSecret(variable: mesos.EnvironmentVariable): mesos.EnvironmentVariable {
  const { secret, ...shown } = variable;
  if (secret?.value === undefined) return variable;
  return { ...shown, secret: { type: "VALUE" } };
}
