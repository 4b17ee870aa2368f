/** Reads what a person adds to one run. */

import * as v from "valibot";
import type { Job, RunInput } from "../../../protocol/jobs/job.ts";
import { QUOTED_LENGTH } from "../../../protocol/limits.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import { nearest } from "../../../std/nearest.ts";
import { formatBytes } from "../../../std/readable.ts";
import type { Result } from "../../../std/result.ts";
import { checked, type Problems, type Refusal } from "../../task/refusal.ts";
import { fields, listOf, mapOf, parse, text } from "../../task/schema.ts";
import { takesArguments } from "./arguments.ts";

/** It is stored with the run. */
const INPUT_BYTES = 8 * 1024;

const schema = fields({ parameters: v.optional(mapOf(text)), arguments: v.optional(listOf(text)) });

export function parseInput(job: Job, document: unknown): Result<RunInput, Refusal> {
  const parsed = parse(schema, document ?? {}, "RIMROCK");
  return parsed.ok ? checked(parsed.value, inputProblems(job, parsed.value)) : parsed;
}

function* inputProblems(job: Job, input: RunInput): Problems {
  if (utf8Length(JSON.stringify(input)) > INPUT_BYTES) {
    yield ["", `Parameters and arguments must not exceed ${formatBytes(INPUT_BYTES)} in total`];
  }
  if (input.arguments?.length && !takesArguments(job)) {
    yield [
      "/arguments",
      "cannot be appended, because the job's shell command does not end with a program that takes arguments",
    ];
  }
  const given = new Map(Object.entries(input.parameters ?? {}));
  for (const name of given.keys()) {
    if (Object.hasOwn(job.parameters, name)) continue;
    const meant = nearest(name.slice(0, QUOTED_LENGTH), Object.keys(job.parameters));
    const advice = meant === undefined ? "" : `; did you mean '${meant}'?`;
    yield [`/parameters/${name}`, `is not a parameter of this job${advice}`];
  }
  for (const [name, parameter] of Object.entries(job.parameters)) {
    const value = given.get(name) ?? parameter.default;
    if (value === undefined) yield [`/parameters/${name}`, "is required"];
    else if (parameter.choices?.includes(value) === false) {
      yield [`/parameters/${name}`, `must be one of: ${parameter.choices.join(", ")}`];
    }
  }
}
