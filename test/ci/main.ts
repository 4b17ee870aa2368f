/** The tests of `.ci/run`. Appends to the files of its summary, in the folder that it names. */
import { execFileSync, spawnSync } from "node:child_process";
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { bundleIntoCache } from "../../agent/dev/bundle.mjs";
import { defined } from "../../worker/std/assert.ts";
import { formatDurations, isSlow, total } from "./durations.ts";
import { changedSince } from "./files.ts";
import { readCheckout } from "./inputs.ts";
import { processesUsing } from "./leftovers.ts";
import { Records } from "./records.ts";
import { durationLine } from "./results.ts";
import { runTests } from "./run-tests.ts";
import { allCases, installerNode, ordinaryUser } from "./runtimes.ts";
import { planStages, type Setting, VITEST } from "./stages.ts";
import {
  affectedBy,
  FIRST_TIER_CPU_SECONDS,
  ON_INSTALLER_NODE,
  type Repeat,
  SECOND_TIER,
  WITH_ALL_CASES,
} from "./tiers.ts";

const NEW_DURATIONS = "node_modules/.rimrock/durations.json";

const { values, positionals } = parseArgs({
  options: {
    full: { type: "boolean" },
    part: { type: "string" },
    since: { type: "string" },
    resume: { type: "boolean", default: false },
  },
  allowPositionals: true,
});
const folder = defined(positionals[0], "the first argument is the folder of the summary");
const recordsFolder = defined(positionals[1], "the second argument is the folder of the records");
const records = new Records(recordsFolder, readCheckout);
const evidenceFolder = `.ci/evidence/${new Date().toISOString().replace(/:|\.\d+/g, "")}`;
const allFiles = readdirSync("test", { recursive: true, encoding: "utf8" })
  .filter((path) => path.endsWith(".test.ts"))
  .map((path) => `test/${path}`);
const isFull = values.full || values.part !== undefined;
const changed = values.since === undefined ? [] : changedSince(values.since);
const selection = {
  firstTier: allFiles.filter((file) => !SECOND_TIER.has(file)),
  secondTier: [
    ...new Set([
      ...(isFull ? SECOND_TIER.keys() : affectedBy(changed)),
      ...filesOf(WITH_ALL_CASES),
    ]),
  ],
  onInstallerNode: filesOf(ON_INSTALLER_NODE),
};
const sizes = await bundleSizes();

const temporary = mkdtempSync(join(tmpdir(), "rimrock"));
// Some tests run programs as other users.
chmodSync(temporary, 0o1777);
process.env.TMPDIR = temporary;

const setting: Setting = {
  records,
  resume: values.resume,
  part: values.part === undefined ? undefined : Number(values.part),
  ordinaryUser: ordinaryUser(folder),
  allCases: allCases(),
  installerNode: installerNode(folder),
  deployment: {
    name: "Worker as for a deployment",
    command: ["npx", "wrangler", "deploy", "--dry-run", "--outdir", join(folder, "worker")],
    // `.ci/run` now starts to install what the slow tests need.
    onEnd: () => writeFileSync(join(folder, "checked"), ""),
  },
  // `.ci/run` holds the lock until it has finished.
  installation: {
    name: "wait for the installation",
    command: ["flock", join(folder, "installing"), "test", "-e", join(folder, "installed")],
  },
};
const stages = planStages(selection, setting);
const { passed, failed, flaky, steps, files } = runTests({
  stages,
  vitest: VITEST,
  leftovers,
  evidenceFolder,
  cwd: process.cwd(),
  stdio: "inherit",
});
spawnSync("rm", ["-rf", "--one-file-system", temporary], { stdio: "inherit" });

// The durations of the first tier must not include the cases or the Node of the second.
const measured = files.filter(
  ({ file }) =>
    SECOND_TIER.has(file) ||
    stages.some(
      (stage) =>
        ![setting.allCases, setting.installerNode].includes(stage.runtime) &&
        stage.files?.includes(file),
    ),
);
const row = (seconds: number, text: string): string => `${String(seconds).padStart(5)} s  ${text}`;
for (const [name, rows] of Object.entries({
  passed: [passed],
  failed,
  flaky,
  durations: steps.map(({ name, seconds }) =>
    row(seconds, name === "first tier" ? firstTierCost() : name),
  ),
  costliest: files
    .toSorted((a, b) => b.cpuSeconds - a.cpuSeconds)
    .slice(0, 20)
    .map(durationLine),
  sizes,
  resumed: values.resume ? [resumedLine()] : [],
  evidence: existsSync(evidenceFolder) ? [`The errors and logs are in ${evidenceFolder}/`] : [],
})) {
  const text = rows.map((line) => `${String(line).replaceAll("\n", " ")}\n`).join("");
  appendFileSync(join(folder, name), text);
}
writeFileSync(NEW_DURATIONS, formatDurations(allFiles, measured));

function filesOf({ includes, covered }: Repeat): string[] {
  const isAffected = changed.some((path) => covered.some((prefix) => path.startsWith(prefix)));
  return isFull || isAffected ? allFiles.filter(includes) : [];
}

function leftovers(): string[] {
  // A process that ends with its parent needs a moment to notice.
  for (let tries = 0; tries < 40 && processesUsing(temporary).length > 0; tries++)
    execFileSync("sleep", ["0.5"]);
  return processesUsing(temporary).map(
    ({ pid, command }) => `a test left process ${pid} running: ${command.slice(0, 200)}`,
  );
}

async function bundleSizes(): Promise<string[]> {
  const bundles = await bundleIntoCache();
  const kilobytes = (name: string): string =>
    (statSync(join(bundles, name)).size / 1_000).toFixed();
  return readdirSync(bundles)
    .filter((name) => /\.m?js$/.test(name))
    .map((name) => `${kilobytes(name).padStart(5)} kB  ${name}`);
}

/** Machines differ, so only the committed figures can fail the run, in `tiers.test.ts`. */
function firstTierCost(): string {
  const seconds = total(
    measured.filter(({ file }) => isSlow(file) && !SECOND_TIER.has(file)),
    "cpuSeconds",
  );
  const relation = seconds > FIRST_TIER_CPU_SECONDS ? "OVER" : "within";
  return `first tier: ${seconds} s of CPU, ${relation} its budget of ${FIRST_TIER_CPU_SECONDS}`;
}

function resumedLine(): string {
  const [all, pending] = [planStages(selection, { ...setting, resume: false }), stages].map(
    (plan) => plan.flatMap((stage) => stage.files ?? []).length,
  );
  return `${all - pending} of ${all} test files had passed with the same inputs, and did not run.`;
}
