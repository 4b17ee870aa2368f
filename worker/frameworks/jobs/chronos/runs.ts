/** Starts runs, and takes reports about them. */

import * as v from "valibot";
import { bodyOf, refuse } from "../../route.ts";
import { fields, whole } from "../../task/schema.ts";
import type { JobsContext } from "../api/asking.ts";
import { findJob } from "../core/selectors.ts";
import { parseInput } from "../model/input.ts";
import { parseTaskId } from "../model/launch.ts";
import { change, jobInPath, read, valid } from "./asking.ts";
import { count, numeric } from "./schema.ts";

const progressSchema = fields({ numAdditionalElementsProcessed: v.optional(count, 0) });
const resultSchema = fields({ statusCode: numeric(whole(-(2 ** 31))) });

export function run(asking: JobsContext): Response {
  const { name } = jobInPath(asking);
  const words = wordsIn(asking.req.query("arguments") ?? "");
  const job = asking.env.state().definitionOf(name);
  const input = valid(parseInput(job, words.length > 0 ? { arguments: words } : {}));
  return change(asking, { type: "RUN", name, input });
}

export function markSuccess(asking: JobsContext): Response {
  const { env, req } = asking;
  const name = req.param("name") ?? "";
  const exists = findJob(env.state(), env.caller, name).ok;
  if (exists) change(asking, { type: "MARK_SUCCESS", name });
  return asking.text(`marked job ${name} as successful: ${exists}`);
}

export async function reportProgress(asking: JobsContext): Promise<Response> {
  const body = read(progressSchema, await bodyOf(asking));
  const { name } = jobInPath(asking);
  const taskId = asking.req.param("task") ?? "";
  if (parseTaskId(taskId)?.name !== name)
    refuse(400, `The task does not belong to the job '${name}'.`);
  return change(asking, { type: "PROGRESS", taskId, count: body.numAdditionalElementsProcessed });
}

export async function reportResult(asking: JobsContext): Promise<Response> {
  const { statusCode } = read(resultSchema, await bodyOf(asking));
  return change(asking, { type: "REPORT", taskId: asking.req.param("task") ?? "", statusCode });
}

/** Spaces separate words, except between quotes. No other character has a meaning. */
function wordsIn(line: string): string[] {
  const words = line.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? [];
  return words.map((word) => word.replace(/"([^"]*)"|'([^']*)'/g, "$1$2"));
}
