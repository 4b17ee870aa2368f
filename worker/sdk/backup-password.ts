/** Finds out whether backups need a secret's value, before it is replaced or deleted. */

import type * as rimrock from "../protocol/rimrock/operator.ts";
import type { RunSpec } from "../protocol/services/run-spec.ts";
import { SchedulerError } from "./error.ts";
import type { CallOptions } from "./master-client.ts";
import { allPages, readEach } from "./pages.ts";
import type { Services } from "./services.ts";

/** The parts of an `Operator` that the check needs. `Operator` itself depends on this file. */
interface Clients {
  readonly services: Services;
  readonly secrets: {
    list(options: CallOptions): Promise<rimrock.Secrets>;
    compare(secret: rimrock.CompareSecret, options: CallOptions): Promise<rimrock.SecretComparison>;
  };
}

/** The IDs of the services whose backups are encrypted with this secret. */
export async function backupsEncryptedWith(
  operator: Clients,
  name: string,
  options: CallOptions = {},
): Promise<string[]> {
  const all = await definitionsWith(operator, { secret: name }, options);
  return all.flatMap(({ id, rimrock }) =>
    rimrock.backup?.secrets.RESTIC_PASSWORD?.split(":")[0] === name ? id : [],
  );
}

export function backupPasswordText(ids: readonly string[]): string {
  return `This is the password of the backups of ${ids.join(", ")}. Without a copy of its value, they can never be restored.`;
}

/** What is lost if the secret gets this value, or without one, is deleted. Undefined if nothing. */
export async function secretLoss(
  operator: Clients,
  name: string,
  value?: Uint8Array,
  options: CallOptions = {},
): Promise<string | undefined> {
  const { secrets = [] } = await operator.secrets.list(options);
  const ids = secrets.some((it) => it.name === name)
    ? await backupsEncryptedWith(operator, name, options)
    : [];
  if (ids.length === 0) return undefined;
  const isSame = value && (await operator.secrets.compare({ name, value }, options)).same;
  return isSame ? undefined : backupPasswordText(ids);
}

export async function definitionsWith(
  { services }: Clients,
  filter: { readonly secret: string; readonly group?: string },
  options: CallOptions = {},
): Promise<readonly RunSpec[]> {
  const listed = await allPages("services", (page) =>
    services.list({ ...options, ...page, ...filter }),
  );
  const found = await readEach(listed, ({ id }) =>
    services.definition(id, options).catch((error: unknown) => {
      // It was deleted after it was listed.
      if (SchedulerError.is(error, "NOT_FOUND")) return [];
      throw error;
    }),
  );
  return found.flat();
}
