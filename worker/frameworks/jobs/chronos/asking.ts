/** What Chronos' routes need: the job that they name, and refusals with Chronos' status codes. */

import type { GenericSchema } from "valibot";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import type { Result } from "../../../std/result.ts";
import { refuse } from "../../route.ts";
import { type Refusal, refusalText } from "../../task/refusal.ts";
import { inWords, parse } from "../../task/schema.ts";
import type { JobsContext } from "../api/asking.ts";
import type { JobRefusal, JobsKinds } from "../core/kinds.ts";
import type { JobRow } from "../core/rows.ts";
import { findJob } from "../core/selectors.ts";

/** The model's fields that have other names in Chronos. */
const CHRONOS_PATHS = Object.entries({
  "/cmd": "/command",
  "/args": "/arguments",
  "/user": "/runAsUser",
  "/env/": "/environmentVariables/",
  "/schedule/zone": "/scheduleTimeZone",
  "/schedule/interval": "/schedule",
  "/timeLimitSeconds": "/maxCompletionTime",
  "/startDeadlineSeconds": "/epsilon",
  "/container/docker": "/container",
  "/networks": "/container/networkInfos",
  "/chronos": "",
});

export function jobInPath({ env, req }: JobsContext): JobRow {
  return accepted(findJob(env.state(), env.caller, req.param("name") ?? ""));
}

/** Gives the core a command, and answers as Chronos answers every change. */
export function change({ env }: JobsContext, command: JobsKinds["command"]): Response {
  accepted(env.command(command));
  return new Response(null, { status: 204 });
}

export function read<Value>(schema: GenericSchema<unknown, Value>, document: unknown): Value {
  if (!isObject(document)) refuse(400, "The body must be a JSON object.");
  return valid(parse(schema, document, "MARATHON"));
}

/** The message begins with the reason, because clients show only its start. */
export function valid<Value>(result: Result<Value, Refusal>): Value {
  if (result.ok) return result.value;
  const details = result.error.details.map(({ path, errors }) => {
    const [ours = "", theirs = ""] = CHRONOS_PATHS.find(([start]) => path.startsWith(start)) ?? [];
    return { path: theirs + path.slice(ours.length), errors: errors.map(inWords) };
  });
  return refuse(400, refusalText({ ...result.error, details }));
}

function accepted<Value>(result: Result<Value, JobRefusal>): Value {
  if (result.ok) return result.value;
  return refuse(result.error.status === 403 ? 403 : 400, result.error.message);
}
