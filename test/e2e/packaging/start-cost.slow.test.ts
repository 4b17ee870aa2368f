/**
 * Counts that decide how fast programs start. If one fails, load the new code only where it is
 * used. Raise a limit only after `npm run bench -- cli distant --beside COMMIT` shows no slowdown.
 */
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { endEverything, newFolder, rimrock, succeed } from "../harness.ts";
import { createClusterWithAgent } from "../shared-cluster.ts";

afterEach(endEverything);

test.each([
  ["rimrock-quick.js", 1_030],
  ["rimrock-slurm.js", 1_000],
  ["rimrock-main.js", 3_750],
  ["rimrock-agent.mjs", 3_050],
  ["worker.mjs", 4_160],
])("%s has at most %i kB", async (name, limit) => {
  expect(statSync(join(await bundleIntoCache(), name)).size / 1_000).toBeLessThanOrEqual(limit);
});

const COUNTER = `const fs = require("fs"), vm = require("vm");
const counts = { modules: 0, requests: 0, intl: 0 };
vm.Script = class extends vm.Script {
  constructor(source, options) {
    super(source, options);
    counts.modules += new Set(source.match(/^\\/\\/ \\S+\\.\\w+$/gm)).size;
  }
};
for (const name of ["Collator", "DateTimeFormat", "NumberFormat", "Segmenter"])
  Intl[name] = new Proxy(Intl[name], { construct: (it, given) => (counts.intl++, new it(...given)) });
require("diagnostics_channel").subscribe("http.client.request.start", () => counts.requests++);
process.on("exit", () => {
  const heavy = process.moduleLoadList.filter((it) => /Module (tls|child_process|.*undici)$/.test(it));
  fs.writeFileSync(__filename + ".json", JSON.stringify({ ...counts, heavy }));
});`;

test("common commands load few modules, and make few requests", async () => {
  const { url } = await createClusterWithAgent();
  const counter = join(newFolder(), "counter.cjs");
  writeFileSync(counter, COUNTER);
  const env = { RIMROCK_MASTER: url, NODE_OPTIONS: `--require ${counter}` };
  for (const [line, modules, requests] of [
    ["--help", 0, 0],
    ["agent list", 300, 1],
    ["run -d --json -- true", 300, 1],
  ]) {
    await succeed(rimrock(line.split(" "), { env }));
    const counts = JSON.parse(readFileSync(`${counter}.json`, "utf8"));
    expect.soft(counts, line).toMatchObject({ requests, intl: 0, heavy: [] });
    expect.soft(counts.modules, line).toBeLessThanOrEqual(modules);
    expect.soft(counts.modules, line).toBeGreaterThanOrEqual(modules / 2);
  }
});

test("the stored help is the one that the commands give", async () => {
  const [stored, own] = await Promise.all(["--help", "-h"].map((it) => succeed(rimrock([it]))));
  expect(stored.out).toEqual(own.out);
});
