/** The tests of `.ci/run`. Appends to the files of its summary, in the folder that it names. */
import { spawnSync } from "node:child_process";
import { appendFileSync, chmodSync, mkdtempSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { defined } from "../../worker/std/assert.ts";
import recorded from "./durations.json";
import { changedSince } from "./files.ts";
import { processesUsing } from "./leftovers.ts";
import { type Runtime, runTests, type Stage } from "./run-tests.ts";
import { installerNode, ordinaryUser } from "./runtimes.ts";
import { affectedBy, ON_INSTALLER_NODE, type Repeat, SECOND_TIER } from "./tiers.ts";

/**
 * In multiples of the `fast` project's time, because machines differ. Exceeding one is reported,
 * but is not a failure: the result must not depend on the machine's load.
 */
const BUDGETS: Readonly<Record<string, number>> = {
  "npm test": 1.4,
  "first tier": 4.5,
  "second tier": 12,
};
const VITEST = ["node_modules/.bin/vitest", "run", "--config", "test/vitest.config.ts"] as const;
const NEW_DURATIONS = "node_modules/.rimrock/durations.json";

const { values, positionals } = parseArgs({
  options: { full: { type: "boolean" }, since: { type: "string" } },
  allowPositionals: true,
});
const folder = defined(positionals[0], "the argument is the folder of the summary");
const allFiles = readdirSync("test", { recursive: true, encoding: "utf8" })
  .filter((path) => path.endsWith(".test.ts"))
  .map((path) => `test/${path}`);
const first = allFiles.filter((file) => !SECOND_TIER.has(file));
const changed = values.since === undefined ? [] : changedSince(values.since);
const second = values.full ? [...SECOND_TIER.keys()] : affectedBy(changed);
const onInstallerNode = filesOf(ON_INSTALLER_NODE);

const temporary = mkdtempSync(join(tmpdir(), "rimrock"));
// Some tests run programs as other users.
chmodSync(temporary, 0o1777);
process.env.TMPDIR = temporary;

const { passed, failed, flaky, steps, files } = runTests({
  stages: [
    { name: "npm test", command: ["npm", "test"], runtime: ordinaryUser(folder) },
    // `.ci/run` holds the lock while it installs what the slow tests need.
    {
      name: "wait for the installation",
      command: ["flock", join(folder, "installing"), "test", "-e", join(folder, "installed")],
    },
    { name: "tests that need root", command: VITEST, takesSkipped: true },
    ...slowStage("first tier", first),
    ...slowStage("second tier", second),
    ...repeatStage(installerNode(folder), onInstallerNode),
  ],
  vitest: VITEST,
  files: [...first, ...second, ...onInstallerNode],
  cwd: process.cwd(),
  stdio: "inherit",
});

// A process that ends with its parent needs a moment to notice.
for (let tries = 0; tries < 40 && processesUsing(temporary).length > 0; tries++) await sleep(500);
for (const { pid, command } of processesUsing(temporary)) {
  failed.push(`a test left process ${pid} running: ${command.slice(0, 200)}`);
}
spawnSync("rm", ["-rf", "--one-file-system", temporary], { stdio: "inherit" });

const row = (seconds: number, text: string): string => `${String(seconds).padStart(5)} s  ${text}`;
const fastSeconds = files.find(({ project }) => project === "fast")?.runSeconds;
const durations = steps.map(({ name, seconds }) => row(seconds, name + budgetOf(name, seconds)));
const longest = files
  .toSorted((a, b) => b.seconds - a.seconds)
  .slice(0, 20)
  .map(({ file, seconds }) => row(seconds, file));
for (const [name, rows] of Object.entries({
  passed: [passed],
  failed,
  flaky,
  durations,
  longest,
})) {
  const text = rows.map((line) => `${String(line).replaceAll("\n", " ")}\n`).join("");
  appendFileSync(join(folder, name), text);
}
writeDurations();

function slowStage(name: string, paths: readonly string[]): Stage[] {
  const slow = paths.filter((path) => path.endsWith(".slow.test.ts"));
  if (slow.length === 0) return [];
  return [{ name, command: ["npm", "run", "--silent", "test:slow", "--", ...slow] }];
}

function filesOf({ includes, covered }: Repeat): string[] {
  const isAffected = changed.some((path) => covered.some((prefix) => path.startsWith(prefix)));
  return values.full || isAffected ? allFiles.filter(includes) : [];
}

function repeatStage(runtime: Runtime, paths: readonly string[]): Stage[] {
  if (paths.length === 0) return [];
  return [{ name: `second tier, ${runtime.name}`, command: [...VITEST, ...paths], runtime }];
}

function budgetOf(name: string, seconds: number): string {
  const budget = BUDGETS[name];
  if (budget === undefined || !fastSeconds) return "";
  const ratio = seconds / fastSeconds;
  return `: ${ratio.toFixed(1)} × fast, ${ratio > budget ? "OVER" : "within"} its budget of ${budget}`;
}

/** Files that did not run keep their recorded duration. The order of short files is irrelevant. */
function writeDurations(): void {
  const seconds = new Map<string, number>(Object.entries(recorded));
  for (const result of files) seconds.set(result.file, result.seconds);
  const long = [...seconds].filter(([file, took]) => took >= 5 && allFiles.includes(file));
  writeFileSync(NEW_DURATIONS, `${JSON.stringify(Object.fromEntries(long.sort()), null, 2)}\n`);
}
