/** Takes the bucket for the output of tasks from the environment; its key becomes a secret. */
import { readBucket } from "../../worker/config/output.ts";
import { OUTPUT_VARIABLES } from "../../worker/protocol/files/task-output.ts";
import { Secret } from "../../worker/std/secret.ts";
import { fail } from "../cli/toolkit/command.ts";
import type { Ports, Upload } from "./ports.ts";
import type { Survey } from "./survey.ts";

const KEY = "RIMROCK_OUTPUT_KEY";

/** For checking the other variables: a deployed secret cannot be read. */
export const SOME_BUCKET_KEY = { [KEY]: "id:secret" };

export function bucketBindings(
  { deployed, configuration }: Survey,
  { environment }: Ports,
): Pick<Upload, "secrets" | "variables"> {
  if (KEY in configuration.variables) {
    fail(
      `Remove ${KEY} from wrangler.toml, where it is not secret, and set it in the environment.`,
    );
  }
  const given = OUTPUT_VARIABLES.map((name) => [name, environment[name] ?? ""] as const);
  const variables = Object.fromEntries(given.filter(([, text]) => text !== ""));
  const key = environment[KEY];
  const all = {
    RIMROCK_OUTPUT_BUCKET: deployed?.bindings.get("RIMROCK_OUTPUT_BUCKET")?.text,
    ...(deployed?.bindings.has(KEY) && SOME_BUCKET_KEY),
    ...configuration.variables,
    ...variables,
    ...(key && { [KEY]: key }),
  };
  const bucket = readBucket(all, (variable, message) => fail(`${variable} ${message}`));
  if (key && bucket === undefined)
    fail(`${KEY} is set, but RIMROCK_OUTPUT_BUCKET is not. Set both.`);
  if (bucket?.url.startsWith("http:"))
    fail("RIMROCK_OUTPUT_BUCKET must be an https URL in a deployment.");
  return { variables, secrets: key ? { [KEY]: new Secret(key) } : {} };
}
