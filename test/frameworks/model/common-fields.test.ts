/** Builds the readers of definitions with one more line in common-fields.ts. */

import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { definitionChanges } from "../../../worker/sdk/definition-changes.ts";
import { refusalOf, rimrock, specOf } from "./definitions.ts";

const withField = ({ path }) => ({
  loader: "ts",
  contents: readFileSync(path, "utf8").replace(
    "commonEntries = {",
    "$& added: v.optional(megabytes(whole(1))),",
  ),
});
const { outputFiles } = await build({
  stdin: {
    contents: `export { changeFile } from "./services/model/changes.ts";
      export { parseJob } from "./jobs/model/definition.ts";
      export { parseRun } from "./runs/definition.ts";`,
    resolveDir: fileURLToPath(new URL("../../../worker/frameworks", import.meta.url)),
  },
  plugins: [
    { name: "add", setup: (it) => it.onLoad({ filter: /task\/common-fields/ }, withField) },
  ],
  bundle: true,
  write: false,
  globalName: "readers",
});
const { changeFile, parseJob, parseRun } = new Function(`${outputFiles[0].text}return readers`)();

test.for([
  ["a service", (task) => changeFile(task, rimrock()), specOf],
  ["a job", (task) => parseJob(task, 0), ({ value }) => value],
  ["a run", parseRun, ({ value }) => value],
  ["a group's task", (task) => parseRun({ tasks: [task] }), ({ value }) => value.tasks[0]],
])("%s validates and keeps a new field, whose change reaches the plan", ([, parse, taskOf]) => {
  const read = (added) => parse({ name: "web", command: "serve", added });
  expect(refusalOf(read(0))).toContain("/added got 0, expected 1 or more");
  expect(taskOf(read(undefined))).not.toHaveProperty("added");
  expect([...definitionChanges(taskOf(read("1G")), taskOf(read("2G")))]).toEqual([
    { field: "added", before: 1024, after: 2048 },
  ]);
});
