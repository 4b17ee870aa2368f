/** Changes one setting of running services, without the file that they were deployed from. */

import type { Changed, ChangeParameters, Service } from "../protocol/services/answers.ts";
import { isPod, type RunSpec } from "../protocol/services/run-spec.ts";
import { secretUsesOf } from "../protocol/services/secret-uses.ts";
import type { Variables } from "../protocol/services/task-fields.ts";
import { backupsEncryptedWith, definitionsWith } from "./backup-password.ts";
import { fail, reasonOf } from "./operation.ts";
import type { Operator } from "./operator.ts";
import { requireAccepted } from "./service-plan.ts";

/** A pod's containers may have more of their own. */
export function variablesOf(definition: RunSpec): Variables {
  return isPod(definition) ? definition.environment : definition.env;
}

/**
 * Sets environment variables of a service, or removes those that are null, and changes nothing
 * else. `service` is a result of `services.get`: if the service has changed since then, this
 * rejects with the `serverCode` SERVICE_CHANGED. With `plan`, it only returns the plan. A control
 * plane of 0.2.0 rejects it.
 */
export function setVariables(
  operator: Operator,
  { definition, version }: Pick<Service, "definition" | "version">,
  values: Readonly<Record<string, string | null>>,
  options: ChangeParameters = {},
): Promise<Changed> {
  const entries = Object.entries({ ...variablesOf(definition), ...values });
  const variables = Object.fromEntries(
    entries.flatMap(([name, value]) => (value === null ? [] : [[name, value] as const])),
  );
  const changed = isPod(definition)
    ? { ...definition, environment: variables }
    : { ...definition, env: variables };
  return operator.services.deploy(changed, { ...options, unchanged_since: version });
}

export interface SecretReplacement {
  readonly name: string;
  readonly value: Uint8Array;
  /** Only this group's services restart. Others get the value at their next start. */
  readonly group: string;
}

/**
 * Stores a new value of a secret, and restarts the group's services whose tasks get it. The old
 * value cannot be recovered. With `plan`, it only returns the plan of the restart.
 */
export async function replaceSecret(
  operator: Operator,
  { name, value, group }: SecretReplacement,
  options: ChangeParameters = {},
): Promise<Changed> {
  const [encrypted] = await backupsEncryptedWith(operator, name);
  if (encrypted)
    fail(`the backups of ${encrypted} are encrypted with ${name}, and no other value opens them`);
  const ids = (await secretUsers(operator, { name, group })).map(({ id }) => id);
  if (ids.length === 0)
    fail(
      `no service of ${group} gives the secret ${name} to its tasks; to replace it without a restart, use the list of secrets`,
    );
  const { plan } = await operator.services.restart(ids, { ...options, plan: true });
  if (options.plan) return { plan };
  // Nothing undoes the next step, so what would stop the restart must stop it first.
  requireAccepted(plan, options);
  await operator.secrets.set(name, { value }, { force: true });
  return await operator.services
    .restart(ids, options)
    .catch((cause) =>
      fail(
        `the secret ${name} was replaced, but ${ids.join(", ")} must still be restarted: ${reasonOf(cause)}`,
      ),
    );
}

/**
 * Leaves out the services that use the secret only for backups, which need no restart, and the
 * steps of `rimrock.before`, which a restart must not run again.
 */
export async function secretUsers(
  operator: Operator,
  { name, group }: Pick<SecretReplacement, "name" | "group">,
): Promise<readonly RunSpec[]> {
  const all = await definitionsWith(operator, { secret: name, group });
  const steps = new Set(all.flatMap(({ id, rimrock }) => (rimrock.before ? `${id}.before` : [])));
  return all.filter(
    (it) => !steps.has(it.id) && secretUsesOf(it).some(({ secret }) => secret === name),
  );
}
