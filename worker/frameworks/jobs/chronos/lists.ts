/** All jobs: whole, in short, searched, and as a graph. */

import * as v from "valibot";
import { PLAIN_TEXT } from "../../../api/answer.ts";
import { fields } from "../../task/schema.ts";
import type { JobsContext } from "../api/asking.ts";
import { findJob } from "../core/selectors.ts";
import { read } from "./asking.ts";
import { JSON_TYPE, joined, scan, streamed } from "./scan.ts";
import { count } from "./schema.ts";
import { settingsOf } from "./settings.ts";
import { activityOf, listedJob, shownJob, statusOf, summaryOf } from "./shapes.ts";

const part = v.optional(v.pipe(v.string(), v.toLowerCase()), "");
const searchSchema = fields({
  name: part,
  command: part,
  any: part,
  limit: v.optional(count, 10),
  offset: v.optional(count, 0),
});

export function list({ env }: JobsContext): Response {
  const jobs = scan(env, (state, row) => [JSON.stringify(listedJob(state, row))]);
  return streamed(JSON_TYPE, "[", joined(jobs, ","), "]");
}

export function summary({ env }: JobsContext): Response {
  const jobs = scan(env, (state, row) => [JSON.stringify(summaryOf(state, row))]);
  return streamed(JSON_TYPE, '{"jobs":[', joined(jobs, ","), "]}");
}

export function search({ env, req }: JobsContext): Response {
  const given = Object.entries(req.query()).filter(([, value]) => value !== "");
  const { name, command, any, limit, offset } = read(searchSchema, Object.fromEntries(given));
  const isOnlyAny = any !== "" && name === "" && command === "";
  let matches = 0;
  const batches = scan(env, (state, row) => {
    const inName = (text: string) => row.name.toLowerCase().includes(text);
    const inCommand = (text: string) =>
      settingsOf(state.definitionOf(row.name)).command.toLowerCase().includes(text);
    const isMatch =
      (!isOnlyAny && inName(name) && inCommand(command)) ||
      (any !== "" && (inName(any) || inCommand(any)));
    if (!isMatch) return [];
    matches++;
    const isShown = matches > offset && matches <= offset + limit;
    return isShown ? [JSON.stringify(shownJob(state, row))] : [];
  });
  async function* untilFull() {
    for await (const batch of batches) {
      yield batch;
      if (matches >= offset + limit) return;
    }
  }
  return streamed(JSON_TYPE, "[", joined(untilFull(), ","), "]");
}

/** Names hold nothing that CSV or DOT would have to escape. */
export function graphAsCsv({ env }: JobsContext): Response {
  const nodes = scan(env, (state, row) => [
    `node,${row.name},${statusOf(row)},${activityOf(state, row)}\n`,
  ]);
  const links = scan(env, (state, { name, rules: { parents = [] } }) =>
    parents
      .filter((parent) => findJob(state, env.caller, parent).ok)
      .map((parent) => `link,${parent},${name}\n`),
  );
  return streamed(PLAIN_TEXT, joined(nodes), joined(links));
}

export function graphAsDot({ env }: JobsContext): Response {
  const numbers = new Map<string, number>();
  let number = 0;
  const nodes = scan(env, (state, { name, rules }) => {
    number++;
    if (rules.parents || state.childrenOf(name).length > 0) numbers.set(name, number);
    return [`  ${number} [ label="${name}" ];\n`];
  });
  const links = scan(env, (_, { name, rules: { parents = [] } }) =>
    parents
      .filter((parent) => numbers.has(parent) && numbers.has(name))
      .map((parent) => `  ${numbers.get(parent)} -> ${numbers.get(name)};\n`),
  );
  return streamed(PLAIN_TEXT, "digraph G {\n", joined(nodes), joined(links), "}\n");
}
