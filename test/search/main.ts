/**
 * `npm run search`: runs every test that looks at worlds made from seeds, again and again with new
 * seeds, until the time is over or something fails.
 */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { searchRealJobs } from "./real-jobs.ts";

const USAGE = `npm run search -- [--minutes N] [--seed S] [--real-jobs | TEXT ...]
  --minutes N  how long to search (default 5; 20 with --real-jobs)
  --seed S     the first seed (default: the time)
  --real-jobs  instead, check jobs on a real cluster while its processes are killed
  TEXT         only test files whose path contains it
`;
const KEEP_SEED = `With the fix, add the failed test's seed under FILE in test/support/found-seeds.ts.
For a property of fast-check, add the counterexample to its \`examples\` instead.
`;
/** Of one round, in seconds: long enough that starting the tests costs little beside it. */
const ROUND = 60;
const CONFIG = "test/vitest.config.ts";
/** Some seeds cost many times the average, so the timeout only catches hangs. */
const FLAGS = ["--maxWorkers=100%", "--reporter=dot", "--testTimeout=600000"];

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    minutes: { type: "string" },
    "real-jobs": { type: "boolean", default: false },
    seed: { type: "string", default: String(Date.now() % 1_000_000_000) },
    help: { type: "boolean", default: false },
  },
});
const isReal = values["real-jobs"];
const [minutes, firstSeed] = [Number(values.minutes ?? (isReal ? 20 : 5)), Number(values.seed)];
if (
  values.help ||
  !(minutes > 0) ||
  !Number.isInteger(firstSeed) ||
  (isReal && positionals.length > 0)
) {
  process.stderr.write(USAGE);
  process.exitCode = values.help ? 0 : 2;
} else if (isReal) {
  process.exitCode = await searchRealJobs(minutes * 60_000, firstSeed);
} else {
  process.exitCode = search(minutes * 60, firstSeed);
}

function search(seconds: number, from: number): number {
  const files = searches();
  if (files.length === 0) {
    process.stderr.write(`no search has ${positionals.join(" or ")} in its path\n`);
    return 2;
  }
  const endMs = performance.now() + seconds * 1_000;
  let seed = from;
  let factor = 1;
  for (let round = 1; ; round++) {
    const startMs = performance.now();
    const env = { RIMROCK_SEED: String(seed), RIMROCK_SEARCH: String(factor) };
    const argv = ["run", "--config", CONFIG, ...FLAGS, ...files];
    const { status } = spawnSync("node_modules/.bin/vitest", argv, {
      env: { ...process.env, ...env },
      stdio: "inherit",
    });
    if (status !== 0) {
      const set = `RIMROCK_SEED=${seed} RIMROCK_SEARCH=${factor}`;
      process.stdout.write(`again: ${set} npx vitest run --config ${CONFIG} FILE\n`);
      process.stdout.write(KEEP_SEED);
      return 1;
    }
    const took = (performance.now() - startMs) / 1_000;
    const left = (endMs - performance.now()) / 1_000;
    process.stdout.write(`round ${round}: seeds from ${seed}, ${factor} times as many as usual\n`);
    // A round takes about as long as there are seeds in it.
    const secondsPerFactor = took / factor;
    if (left < secondsPerFactor) return 0;
    const next = Math.max(Math.floor(Math.min(ROUND, left) / secondsPerFactor), 1);
    seed += 1_000 * factor;
    factor = next;
  }
}

/** Test files that take their seeds from `support/search.ts`. */
function searches(): readonly string[] {
  return readdirSync("test", { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".test.ts") && !path.startsWith("worker/"))
    .map((path) => `test/${path}`)
    .filter((path) => /support\/search\.ts"/.test(readFileSync(path, "utf8")))
    .filter((path) => positionals.length === 0 || positionals.some((text) => path.includes(text)));
}
