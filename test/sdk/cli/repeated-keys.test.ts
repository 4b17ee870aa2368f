import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readOptions } from "../../../agent/options/sources.ts";
import { environment } from "../../../agent/options/values.ts";
import { parseAcls } from "../../../worker/api/rights/acl-json.ts";
import { ok } from "../../../worker/std/result.ts";
import { parseDraft } from "../../../worker/ui/text/run-draft.ts";
import { FakeCli } from "./fake-cli.ts";

const twice = (key: string) => `{"${key}": [],\n"${key}": []}`;
const clause = (key: string) => `line 2 repeats the key "${key}" of line 1`;

test.each([
  ["acl check run_tasks root --principal bob --file", "run_tasks"],
  ["token import", "credentials"],
  ["runs submit", "tasks"],
  ["job create", "args"],
])("rimrock %s refuses a file with a repeated key", async (line, key) => {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-test-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "file.json");
  writeFileSync(path, twice(key));
  const cli = new FakeCli();
  expect(await cli.run(...line.split(" "), path), cli.err).toBe(1);
  expect(cli.err).toContain(clause(key));
});

test.each([
  ["--config", "/agent.json"],
  ["--image-gc-config", "file:///images.json"],
])("the agent's %s refuses a repeated key", (...args) => {
  const read = readOptions({ args, env: {}, readFile: () => ok(twice("ip")) });
  expect(read).toEqual({ ok: false, error: [expect.stringContaining(clause("ip"))] });
});

test("the master's access lists, the agent's variables and the UI's form for runs refuse a repeated key", () => {
  const variables = (text: string) => environment("/variables.json", () => ok(text));
  for (const parse of [parseAcls, variables, parseDraft]) {
    expect(parse(twice("a"))).toEqual({ ok: false, error: expect.stringContaining(clause("a")) });
  }
});
