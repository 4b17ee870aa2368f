/**
 * What users feel of the programs' sizes. If a command has become too slow, load the new code only
 * where it is used. `.ci/run` reports the sizes themselves.
 */
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { QUICK_WORDS } from "../../../agent/cli/quick-words.ts";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { endEverything, newFolder, rimrock, says, startProcess, succeed } from "../harness.ts";
import { createClusterWithAgent } from "../shared-cluster.ts";

afterEach(endEverything);

test("the Worker is within Cloudflare's limit of 64 MiB", async () => {
  expect(statSync(join(await bundleIntoCache(), "worker.mjs")).size).toBeLessThan(64 * 2 ** 20);
});

const COUNTER = `const fs = require("fs");
const counts = { requests: 0, intl: 0 };
for (const name of ["Collator", "DateTimeFormat", "NumberFormat", "Segmenter"])
  Intl[name] = new Proxy(Intl[name], { construct: (it, given) => (counts.intl++, new it(...given)) });
require("diagnostics_channel").subscribe("http.client.request.start", () => counts.requests++);
process.on("exit", () => {
  const heavy = process.moduleLoadList.filter((it) => /Module (tls|child_process|.*undici)$/.test(it));
  const { user, system } = process.cpuUsage();
  fs.writeFileSync(__filename + ".json", JSON.stringify({ ...counts, heavy, cpu: user + system }));
});`;

/** `cpuMax` is a multiple of `node -e 0`. The commands cover the CLI's three kinds of script. */
const COMMANDS = [
  { line: "--help", cpuMax: 2, counts: { requests: 0, intl: 0, heavy: [] } },
  { line: "agent list", cpuMax: 3.5, counts: { requests: 1, intl: 0, heavy: [] } },
  { line: "run -d --json -- true", cpuMax: 3.5, counts: { requests: 1, intl: 0, heavy: [] } },
  { line: "secret list", cpuMax: 4, counts: { requests: 1 } },
  { line: "slurm exec -- squeue", cpuMax: 3.5, counts: { requests: 1 } },
];
const ROUNDS = 7;

test("common commands take little CPU time, and make few requests", async () => {
  const { url } = await createClusterWithAgent();
  const counter = join(newFolder(), "counter.cjs");
  writeFileSync(counter, COUNTER);
  const env = { RIMROCK_MASTER: url, NODE_OPTIONS: `--require ${counter}` };
  const measure = async (...args) => {
    await succeed(startProcess(process.execPath, args, { env }));
    return JSON.parse(readFileSync(`${counter}.json`, "utf8"));
  };
  // As in an installed copy, which does not check whether the sources have changed.
  const program = join(await bundleIntoCache(), "rimrock.cjs");
  for (const { line, cpuMax, counts } of COMMANDS) {
    const command = [program, ...line.split(" ")];
    // This run also writes the code cache.
    expect.soft(await measure(...command), line).toMatchObject(counts);
    // The machine's speed and load affect both runs of a pair, and the median ignores outliers.
    const ratios = [];
    while (ratios.length < ROUNDS)
      ratios.push((await measure(...command)).cpu / (await measure("-e", "0")).cpu);
    const median = ratios.sort((a, b) => a - b)[(ROUNDS - 1) / 2];
    expect
      .soft(median, `CPU time of '${line}', relative to Node's start`)
      .toBeLessThanOrEqual(cpuMax);
  }
});

test("a local cluster starts without Node's `fetch`, so its command has a code cache", async () => {
  const counter = join(newFolder(), "counter.cjs");
  writeFileSync(counter, COUNTER);
  const bundles = await bundleIntoCache();
  const args = ["--require", counter, join(bundles, "rimrock.cjs"), "start", "--temporary"];
  const started = startProcess(process.execPath, args);
  await says(started, /"url"/);
  started.child.kill("SIGINT");
  await succeed(started);
  const { heavy } = JSON.parse(readFileSync(`${counter}.json`, "utf8"));
  expect(heavy.join()).not.toContain("undici");
  expect(readdirSync(join(bundles, "code"))).toContainEqual(expect.stringMatching(/^start-/));
});

test.each(QUICK_WORDS)("the script for `rimrock %s` has its commands", async (word) => {
  await succeed(rimrock([word, "--help"]));
});

test("the stored help is the one that the commands give", async () => {
  const [stored, own] = await Promise.all(["--help", "-h"].map((it) => succeed(rimrock([it]))));
  expect(stored.out).toEqual(own.out);
});
