/** `npm run search`: runs the seeded test files in turn, with new seeds, until the time is over. */
import { readdirSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { prng } from "../../worker/std/prng.ts";
import { searchRealJobs } from "./real-jobs.ts";
import { type Outcome, runRound, SEEDS_PER_FACTOR_MAX } from "./round.ts";

const USAGE = `npm run search -- [--minutes N] [--hang-minutes N] [--seed S] [--real-jobs | TEXT ...]
  --minutes N       when to stop (default 5; 20 with --real-jobs)
  --hang-minutes N  fail a test that spends this long on one seed (default 4)
  --seed S          the first seed, which also orders the files (default: the time)
  --real-jobs       instead, check jobs on a real cluster while its processes are killed;
                    it stops at a failure, and needs extra time for the last jobs to end
  TEXT              only test files whose path contains it`;
const KEEP_SEED = `With the fix, add the failed test's seed to test/support/found-seeds.ts.
For a property of fast-check, add the counterexample to its \`examples\` instead.`;
/** A file gets more seeds until a round takes this long, so that starting it costs little. */
const ROUND_MS = 30_000;
const FACTOR_MAX = 1_000;
/** A timer overflows after 24 days. */
const MINUTES_MAX = 30_000;

const { values, positionals } = parseOptions();
if (values.help) {
  console.log(USAGE);
  process.exit(0);
}
const isReal = values["real-jobs"];
const totalMs = durationMsOf("minutes", isReal ? 20 : 5);
const hangMs = durationMsOf("hang-minutes", 4);
if (!/^\d{1,9}$/.test(values.seed)) reject(`--seed needs 1 to 9 digits, not '${values.seed}'`);
if (isReal && positionals.length > 0) reject("--real-jobs takes no TEXT");
const firstSeed = Number(values.seed);
process.exitCode = await (isReal ? searchRealJobs(totalMs, firstSeed) : search(seededFiles()));

async function search(files: readonly string[]): Promise<number> {
  const stop = new AbortController();
  setTimeout(() => stop.abort(), totalMs).unref();
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, () => stop.abort("signal"));
  process.stdout.on("error", () => stop.abort("signal"));
  console.log(`Searching with --seed ${firstSeed}`);
  const queue = prng(firstSeed).shuffle(
    files.map((file) => ({ file, seed: firstSeed, factor: 1 })),
  );
  const outcomes: (Outcome & { file: string })[] = [];
  const work = async (): Promise<void> => {
    while (queue.length > 0 && !stop.signal.aborted) {
      const { file, seed, factor } = queue.shift();
      const startMs = performance.now();
      const outcome = await runRound({ file, seed, factor }, hangMs, stop.signal);
      outcomes.push({ ...outcome, file });
      const hasFailed = outcome.failures.length > 0;
      console.log(
        `${file}, seeds from ${seed}, x${factor}: ${hasFailed ? "FAILED" : outcome.state}`,
      );
      if (outcome.state === "skipped") continue;
      // A failure can end a round early, so its duration says nothing.
      const growth = hasFailed ? 1 : ROUND_MS / (performance.now() - startMs);
      const next = Math.min(Math.max(Math.floor(factor * growth), 1), FACTOR_MAX);
      queue.push({ file, seed: seed + SEEDS_PER_FACTOR_MAX * factor, factor: next });
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, work));

  // A file counts by its first round, because the deadline always interrupts some last rounds.
  const stateOf = (file: string) => outcomes.find((it) => it.file === file)?.state ?? "not reached";
  const counts = ["finished", "interrupted", "skipped", "not reached"].map((state) => {
    const found = files.filter((file) => stateOf(file) === state);
    if (state !== "finished" && found.length > 0)
      console.log([`\n${state}:`, ...found].join("\n  "));
    return `${found.length} ${state}`;
  });
  const failures = outcomes.flatMap((it) => it.failures);
  for (const text of outcomes.flatMap((it) => it.cutOff)) console.log(`\nCUT OFF ${text}`);
  for (const text of failures) console.log(`\nFAILED ${text}`);
  console.log(`\nFiles: ${counts.join(", ")}. Failures: ${failures.length}.`);
  if (failures.length > 0) console.log(KEEP_SEED);
  const hasFinished = outcomes.some(({ state }) => state === "finished");
  if (!hasFinished) console.log("No file finished. Raise --minutes, or choose other files.");
  if (failures.length > 0 || !hasFinished) return 1;
  return stop.signal.reason === "signal" ? 130 : 0;
}

/** Test files that take their seeds from `support/search.ts`. */
function seededFiles(): readonly string[] {
  const files = readdirSync("test", { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".test.ts") && !/^(?:worker|search)\//.test(path))
    .map((path) => `test/${path}`)
    .filter((path) => /support\/search\.ts"/.test(readFileSync(path, "utf8")))
    .filter((path) => positionals.length === 0 || positionals.some((text) => path.includes(text)));
  for (const text of positionals)
    if (!files.some((path) => path.includes(text))) reject(`no search has '${text}' in its path`);
  return files.sort();
}

function parseOptions() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        minutes: { type: "string" },
        "hang-minutes": { type: "string" },
        "real-jobs": { type: "boolean", default: false },
        seed: { type: "string", default: String(Date.now() % 1_000_000_000) },
        help: { type: "boolean", default: false },
      },
    });
  } catch (error) {
    return reject(error.message);
  }
}

function durationMsOf(option: "minutes" | "hang-minutes", defaultMinutes: number): number {
  const minutes = Number(values[option] ?? defaultMinutes);
  if (minutes > 0 && minutes <= MINUTES_MAX) return minutes * 60_000;
  return reject(
    `--${option} needs a number above 0, up to ${MINUTES_MAX}, not '${values[option]}'`,
  );
}

function reject(message: string): never {
  console.error(`${message}\n${USAGE}`);
  process.exit(2);
}
