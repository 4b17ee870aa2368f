/** The root secret of a local cluster, and the administrator's token that it signs. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Keys, newRootSecret } from "../../worker/auth/keys.ts";
import { signAdminToken } from "../../worker/auth/tokens.ts";
import { rootSecretNames } from "../../worker/protocol/deployment.ts";
import { Secret } from "../../worker/std/secret.ts";
import { writeWholeFile } from "../system/whole-file.ts";

/** What the `rimrock` command reads to call other clusters. */
const CLIENT_VARIABLES = [
  "RIMROCK_TOKEN",
  "RIMROCK_TOKEN_FILE",
  "RIMROCK_PASSWORD",
  "RIMROCK_HEADERS",
  "RIMROCK_PASSPHRASE",
];

/**
 * Returns the root secrets by variable, newest first: those of the environment, or else the data
 * folder's own. That one is the first generation, so it stays valid beside `RIMROCK_SECRET_2` until
 * its file is deleted. Removes all credentials from `environment`, so that no child inherits them.
 */
export function takeRootSecrets(
  dataDir: string,
  environment: NodeJS.ProcessEnv,
): Readonly<Record<string, string>> {
  const names = rootSecretNames(Object.keys(environment)).filter((name) => environment[name]);
  const given = Object.fromEntries(names.map((name) => [name, environment[name] ?? ""]));
  for (const name of [...names, ...CLIENT_VARIABLES]) delete environment[name];
  const path = join(dataDir, "root-secret");
  const isFirstRotation = names.join() === "RIMROCK_SECRET_2" && existsSync(path);
  if (names.length > 0 && !isFirstRotation) return given;
  if (!existsSync(path)) writeWholeFile(path, `${newRootSecret().reveal()}\n`);
  const secret = readFileSync(path, "utf8").trim();
  if (/^[\x20-\x7e]{32,}$/.test(secret)) return { ...given, RIMROCK_SECRET: secret };
  throw new Error(
    `${path} is corrupt: restore it from a backup, or delete it, which invalidates all tokens and stored secrets`,
  );
}

export function adminTokenPath(dataDir: string): string {
  return join(dataDir, "admin-token");
}

/** The tokens of earlier starts stay valid for as long as their root secret does. */
export async function writeAdminToken(
  dataDir: string,
  rootSecrets: Readonly<Record<string, string>>,
): Promise<void> {
  const keys = new Keys(Object.values(rootSecrets).map((text) => new Secret(text)));
  writeWholeFile(adminTokenPath(dataDir), `${(await signAdminToken(keys)).reveal()}\n`);
}
