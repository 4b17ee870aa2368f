/** The README's examples, as they stand there, with only the address changed. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { requirement } from "../support/require.ts";
import {
  endEverything,
  ROOT,
  startCluster,
  startProcess,
  succeed,
  textOf,
  until,
} from "./harness.ts";

const curl = requirement("curl");
const python = requirement("python");
let url: string;

beforeAll(async () => {
  ({ url } = await startCluster());
});
afterAll(endEverything);

function example(heading: string): string {
  const [, section = ""] = readFileSync(join(ROOT, "README.md"), "utf8").split(`## ${heading}\n`);
  const [, code = ""] = section.split(/```\w*\n/);
  return code.replaceAll("http://127.0.0.1:5050", url);
}

test.skipIf(python.missing)(python.title("the Python framework runs its task"), async () => {
  const { out } = await succeed(startProcess("python3", ["-c", example("With Python")]));
  expect(out).toEqual(["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]);
});

test.skipIf(curl.missing)(curl.title("curl lists the agents and receives offers"), async () => {
  const shell = startProcess("sh", ["-c", example("With curl")]);
  // The last record does not end with a newline, so it never becomes a line.
  let printed = "";
  shell.child.stdout?.on("data", (chunk) => {
    printed += chunk;
  });
  await until(() => printed.includes('"OFFERS"'), { what: () => `an offer:\n${textOf(shell)}` });
  expect(printed).toContain('"agent_info"');
});
