/** The flags of `rimrock run` that refer to stored secrets. */

import { SECRET_NAME } from "../../worker/protocol/secrets.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { Flags, FlagValues } from "./command.ts";
import { parseEach } from "./parse.ts";

export const secretFlags = {
  secret: {
    kind: "texts",
    placeholder: "K=SECRET[:KEY]",
    help: "environment variable that holds a stored secret",
  },
  "secret-file": {
    kind: "texts",
    placeholder: "PATH=SECRET[:KEY]",
    help: "file that holds a stored secret",
  },
  "image-secret": {
    kind: "text",
    placeholder: "SECRET",
    help: "stored Docker config.json with the login for --image",
  },
} as const satisfies Flags;

export interface RunSecrets {
  readonly variables: readonly mesos.EnvironmentVariable[];
  readonly volumes: readonly mesos.Volume[];
  readonly config: mesos.Secret | undefined;
}

/** The error is a sentence. It quotes nothing: a user may have typed a value instead of a name. */
export function runSecrets(values: FlagValues<typeof secretFlags>): Result<RunSecrets, string> {
  const variables = parseEach(values.secret, (text) => placed("secret", text));
  if (!variables.ok) return variables;
  const files = parseEach(values["secret-file"], (text) => placed("secret-file", text));
  if (!files.ok) return files;
  const login = values["image-secret"];
  const config = referenceTo(login ?? "");
  if (login !== undefined && config === undefined) return usage("image-secret");
  return ok({
    variables: variables.value.map(([name, secret]) => ({ name, type: "SECRET", secret })),
    volumes: files.value.map(([container_path, secret]) => ({
      container_path,
      mode: "RO",
      source: { type: "SECRET", secret },
    })),
    config,
  });
}

type SecretFlag = keyof typeof secretFlags;

/** A name alone stands for NAME=NAME. */
function placed(flag: SecretFlag, text: string): Result<readonly [string, mesos.Secret], string> {
  const equals = text.indexOf("=");
  const secret = referenceTo(text.slice(equals + 1));
  const place = equals < 0 ? secret?.reference?.name : text.slice(0, equals);
  // A shell cannot export any other name, so the value would stand on the command line of `env`.
  if (flag === "secret" && secret && !/^[A-Za-z_]\w*$/.test(place ?? "")) {
    return err("write --secret K=SECRET, where the variable K has only letters, digits and _");
  }
  return secret && place ? ok([place, secret]) : usage(flag);
}

function referenceTo(text: string): mesos.Secret | undefined {
  const [, name = "", key] = /^([^:]*)(?::(.+))?$/.exec(text) ?? [];
  return SECRET_NAME.test(name) ? { type: "REFERENCE", reference: { name, key } } : undefined;
}

function usage(flag: SecretFlag): Result<never, string> {
  return err(
    `write --${flag} ${secretFlags[flag].placeholder}, with a name from rimrock secret list`,
  );
}
