/** The secrets that a Compose project provides, and which stored ones they replace. */

import { readFileSync } from "node:fs";
import { secretVersionsIn } from "../../worker/protocol/services/secret-uses.ts";
import { SECRET_BYTES } from "../../worker/protocol/tasks/secrets.ts";
import { backupPasswordText, backupsEncryptedWith } from "../../worker/sdk/backup-password.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import { fail } from "../../worker/sdk/operation.ts";
import type { LocalContext } from "../publish/context.ts";
import { errnoOf } from "../system/files.ts";
import type { ComposeFiles, Facts, Report } from "./model.ts";
import { secretNameOf } from "./mounts.ts";

export function secretsOf(files: ComposeFiles, report: Report): Map<string, Uint8Array> {
  const { project, selected, variable } = files;
  const used = selected.flatMap((name) => project.services[name]?.secrets ?? []);
  const values = new Map<string, Uint8Array>();
  for (const [key, { external, file, environment = "" }] of Object.entries(project.secrets)) {
    if (external || !used.some(({ source }) => source === key)) continue;
    const origin = file ?? `the variable ${environment}`;
    const text = file === undefined ? (variable(environment) ?? "") : "";
    try {
      const value = file === undefined ? Buffer.from(text) : readFileSync(file);
      if (value.length === 0 || value.length > SECRET_BYTES)
        report.reject(`secrets.${key}`, `${origin} must have 1 to ${SECRET_BYTES} bytes`);
      values.set(secretNameOf(project, key), value);
    } catch (cause) {
      report.reject(`secrets.${key}`, `${origin} cannot be read (${errnoOf(cause)})`);
    }
  }
  return values;
}

export async function secretVersionsOf(
  { operator }: LocalContext,
  wanted: Facts["secrets"],
): Promise<Facts["secretVersions"]> {
  if (wanted.size === 0) return new Map();
  const { secrets = [] } = await operator.secrets.list().catch((error: unknown) => {
    if (!SchedulerError.is(error) || error.status !== 403) throw error;
    const advice = "have them stored and allowed for your team, and mark them 'external: true'";
    return fail(
      `only an operator can store the secrets ${[...wanted.keys()].join(", ")}; ${advice}`,
    );
  });
  return new Map(
    secrets.flatMap(({ name, version }) => (wanted.has(name) ? [[name, version]] : [])),
  );
}

/** The versions that the stored secrets will have. Names each one that gets another value. */
export async function planSecrets(
  context: LocalContext,
  { secrets, stored, warn }: Pick<Facts, "secrets" | "stored"> & Report,
): Promise<Facts["secretVersions"]> {
  const versions = new Map(await secretVersionsOf(context, secrets));
  for (const [name, value] of secrets) {
    const version = versions.get(name);
    const key = `secrets.${name.slice(name.indexOf("/") + 1)}`;
    const isUsed = [...stored.values()].some((app) => secretVersionsIn(app).has(name));
    if (version === undefined) {
      if (isUsed) warn(key, `this replaces the removed secret ${name}, and restarts its services`);
      continue;
    }
    const compared = await context.operator.secrets.compare({ name, value }).catch((error) => {
      if (!SchedulerError.is(error) || error.status !== 400) throw error;
      warn(
        key,
        `this may replace the secret ${name} for good; upgrade the control plane to keep old values`,
      );
    });
    const undo = isUsed
      ? "'rimrock service rollback' brings the old value back"
      : "no service has a version with the old value to roll back to";
    // These were rolled back, or left out of the apply that stored the value.
    const behind = [...stored.values()].filter(
      (app) => (secretVersionsIn(app).get(name) ?? version) < version,
    );
    if (compared?.same === false) {
      const ids = await backupsEncryptedWith(context.operator, name);
      if (ids.length > 0)
        fail(
          `${key} has changed. ${backupPasswordText(ids)} To replace it, first run: rimrock secret set ${name}`,
        );
      versions.set(name, version + 1);
      warn(key, `this replaces the secret ${name} with a different value; ${undo}`);
    } else if (behind.length > 0) {
      const ids = behind.map(({ id }) => id).join(", ");
      warn(key, `this replaces an older version of the secret ${name} in ${ids}; ${undo}`);
    }
  }
  return versions;
}
