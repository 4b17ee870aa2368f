/** The flags of `rimrock run` that refer to stored secrets. */

import type { RunTask } from "../../../../worker/protocol/runs/runs.ts";
import { referenceTo, SECRET_VARIABLE } from "../../../../worker/sdk/run-task.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import type { Flags, FlagValues } from "../command.ts";
import { parseEach } from "../command-line/parse.ts";

export const secretFlags = {
  secret: {
    kind: "texts",
    placeholder: "K=SECRET[:KEY]",
    help: "set the environment variable K to a stored secret",
  },
  "secret-file": {
    kind: "texts",
    placeholder: "PATH=SECRET[:KEY]",
    help: "write a stored secret to the file PATH in the task",
  },
  "image-secret": {
    kind: "text",
    placeholder: "SECRET",
    help: "stored secret with a Docker config.json, used to pull --image",
  },
} as const satisfies Flags;

type RunSecrets = Pick<RunTask, "secrets" | "secretFiles" | "imageSecret">;

/** The error is a sentence. It quotes nothing: a user may have typed a value instead of a name. */
export function runSecrets(values: FlagValues<typeof secretFlags>): Result<RunSecrets, string> {
  const variables = parseEach(values.secret, (text) => placed("secret", text));
  if (!variables.ok) return variables;
  const files = parseEach(values["secret-file"], (text) => placed("secret-file", text));
  if (!files.ok) return files;
  const imageSecret = values["image-secret"];
  if (imageSecret !== undefined && !referenceTo(imageSecret)) return usage("image-secret");
  return ok({
    secrets: Object.fromEntries(variables.value),
    secretFiles: Object.fromEntries(files.value),
    imageSecret,
  });
}

type SecretFlag = keyof typeof secretFlags;

/** A name alone stands for NAME=NAME. */
function placed(flag: SecretFlag, text: string): Result<readonly [string, string], string> {
  const equals = text.indexOf("=");
  const secret = referenceTo(text.slice(equals + 1));
  const place = equals < 0 ? secret?.reference?.name : text.slice(0, equals);
  if (flag === "secret" && secret && !SECRET_VARIABLE.test(place ?? "")) {
    return err(
      "invalid --secret: use K=SECRET, where the variable name K has only letters, digits and _",
    );
  }
  return secret && place ? ok([place, text.slice(equals + 1)]) : usage(flag);
}

function usage(flag: SecretFlag): Result<never, string> {
  return err(
    `invalid --${flag}: use ${secretFlags[flag].placeholder}, where SECRET is a name from "rimrock secret list"`,
  );
}
