/** Resolves references against the secrets that the master has sent. No error quotes a value. */

import { REQUEST_JSON } from "../../../worker/protocol/limits.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import {
  referencesOf,
  type SecretHolder,
  type SecretMapper,
  secretVariables,
} from "../../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { isObject } from "../../../worker/protocol/wire/descriptor.ts";
import { parseJson } from "../../../worker/protocol/wire/json-text.ts";
import { decodeUtf8, encodeUtf8 } from "../../../worker/protocol/wire/utf8.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";

export const SECRETS_FORGOTTEN =
  "the task's secrets were lost when the agent restarted; start the agent with --keep-secrets to store them";

export class SecretValues {
  readonly secrets: readonly link.SecretValue[];

  constructor(secrets: readonly link.SecretValue[]) {
    this.secrets = secrets;
  }

  /** Why the task cannot start with these values, as a sentence. */
  obstacle(task: SecretHolder): string | undefined {
    for (const reference of referencesOf(task)) {
      const value = this.#lookUp(reference);
      if (!value.ok) return `the secret '${reference.name}' ${value.error}`;
    }
    const variable = secretVariables(task).find(({ secret }) => !this.#isText(secret));
    if (variable !== undefined) {
      return `the secret for variable '${variable.name}' is binary (invalid UTF-8, or contains NUL); mount it as a file instead`;
    }
    const config = task.container?.mesos?.image?.docker?.config;
    return this.#isText(config)
      ? undefined
      : "the secret in the image's `docker.config` is not UTF-8 text";
  }

  /** Turns a reference into a value, if there is one. */
  readonly resolve: SecretMapper = (secret) => {
    const found = secret.reference && this.#lookUp(secret.reference);
    return found?.ok ? { type: "VALUE", value: { data: found.value } } : secret;
  };

  #isText(secret: mesos.Secret | undefined): boolean {
    const data = secret && this.resolve(secret).value?.data;
    return data === undefined || (!data.includes(0) && decodeUtf8(data) !== undefined);
  }

  /** The error continues a sentence about the secret. */
  #lookUp({ name, key }: mesos.SecretReference): Result<Uint8Array, string> {
    const secret = this.secrets.find((each) => each.name === name);
    if (secret === undefined)
      return err("was deleted, or the task no longer has permission to use it");
    const { value } = secret;
    if (value === undefined)
      return err(
        "was encrypted with a root secret that is no longer valid; " +
          "add that root secret to the control plane again, or set the value again with `rimrock secret set`",
      );
    return key ? memberOf(value, key) : ok(value);
  }
}

function memberOf(value: Uint8Array, key: string): Result<Uint8Array, string> {
  // `trim` also removes a byte order mark.
  const parsed = parseJson(decodeUtf8(value)?.trim() ?? "", REQUEST_JSON);
  if (!parsed.ok || !isObject(parsed.value))
    return err(`is not a JSON object in UTF-8, so it has no key '${key}'`);
  if (!Object.hasOwn(parsed.value, key)) return err(`has no key '${key}'`);
  const member = parsed.value[key];
  if (typeof member === "object")
    return err(`has no string, number or boolean under the key '${key}'`);
  return ok(encodeUtf8(String(member)));
}
