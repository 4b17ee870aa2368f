/** The tests of `.ci/run`. Appends to the files of its summary, in the folder that it names. */
import { appendFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../worker/std/assert.ts";
import { runTests } from "./run-tests.ts";

const folder = defined(process.argv[2], "the argument is the folder of the summary");
const { passed, failed, flaky, steps } = runTests({
  commands: [
    ["npm", "test"],
    ["npm", "run", "test:slow"],
  ],
  vitest: ["node_modules/.bin/vitest", "run", "--config", "test/vitest.config.ts"],
  files: readdirSync("test", { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".test.ts"))
    .map((path) => `test/${path}`),
  cwd: process.cwd(),
  stdio: "inherit",
});
const durations = steps.map(({ name, seconds }) => `${String(seconds).padStart(5)} s  ${name}`);
for (const [name, lines] of Object.entries({ passed: [passed], failed, flaky, durations })) {
  const text = lines.map((line) => `${String(line).replaceAll("\n", " ")}\n`).join("");
  appendFileSync(join(folder, name), text);
}
