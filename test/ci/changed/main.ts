/** `npm run test:changed`: types, lint and the tests that are closest to a change. */
import { execFile } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { relative, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { changedSince, git, listFiles } from "../files.ts";
import { closestTests } from "./closest.ts";
import { runInOrder } from "./run-in-order.ts";

const LIMIT_SECONDS = 60;
const TYPED = /^(?:worker|agent)\/.*\.ts$|\.types\.ts$|tsconfig\.json$/;
const USAGE = `Usage: npm run test:changed -- [--since COMMIT | PATH...] [--all] [--watch]
Checks types and lint, and runs the tests that your uncommitted changes affect, closest first.
Stops at the first failed file, or after ${LIMIT_SECONDS} s of tests.
  --since COMMIT  take all changes since COMMIT
  PATH...         take these files or folders as changed
  --all           run every affected file, except the slow tests
  --watch         run again for the files that you save`;

const options = parseOptions();
if (options.watch) await watch(options.changed);
else process.exit((await check(options.changed, () => false)) ? 0 : 1);

function parseOptions() {
  try {
    const flag = { type: "boolean" } as const;
    const { values, positionals } = parseArgs({
      options: { since: { type: "string" }, all: flag, watch: flag, help: flag },
      allowPositionals: true,
    });
    if (values.help) {
      console.log(USAGE);
      process.exit(0);
    }
    if (positionals.length === 0)
      return { ...values, changed: changedSince(values.since ?? "HEAD") };
    if (values.since !== undefined) throw new Error("Give either --since or paths.");
    const changed = positionals.flatMap((path) => {
      // npm runs its scripts in the root folder.
      const files = listFiles(relative(".", resolve(process.env.INIT_CWD ?? ".", path)) || ".");
      if (files.length === 0) throw new Error(`'${path}' is not a file or folder of the project.`);
      return files;
    });
    return { ...values, changed };
  } catch (error) {
    console.error(`${error instanceof Error ? error.message.trim() : error}\n\n${USAGE}`);
    process.exit(2);
  }
}

/** Polls, because Node 20's recursive `fs.watch` loses files that an editor replaces. */
async function watch(first: readonly string[]): Promise<never> {
  const readTimes = () =>
    new Map(listFiles().map((path) => [path, statSync(path, { throwIfNoEntry: false })?.mtimeMs]));
  for (let changed = first; ;) {
    const before = readTimes();
    const saved = (): string[] => {
      const now = readTimes();
      const paths = new Set([...before.keys(), ...now.keys()]);
      return [...paths].filter((path) => now.get(path) !== before.get(path));
    };
    const hasPassed = await check(changed, () => saved().length > 0);
    const isUnfinished = !hasPassed || saved().length > 0;
    console.log("Waiting for changes. Press Ctrl-C to stop.");
    while (saved().length === 0) await sleep(1_000);
    changed = [...new Set([...saved(), ...(isUnfinished ? changed : [])])];
  }
}

async function check(changed: readonly string[], isOutdated: () => boolean): Promise<boolean> {
  if (changed.length === 0) {
    console.log("Nothing has changed. To test commits, add: -- --since COMMIT");
    return true;
  }
  const paths = listFiles("*.ts", "*.mjs").filter((path) => existsSync(path));
  const modules = new Map(paths.map((path) => [path, readFileSync(path, "utf8")]));
  const log = git("log", "-n", "1000", "--name-only", "--no-renames", "--format=%x00");
  const commits = log.map((commit) => new Set(commit.split("\n").filter(Boolean)));
  const affected = closestTests({ modules, commits }, changed);
  const slow = affected.filter((path) => path.endsWith(".slow.test.ts"));
  const fast = affected.filter((path) => !slow.includes(path));
  console.log(`Changed:${some(changed)}\nClosest tests:${some(fast)}`);

  const lint = ["check", "--no-errors-on-unmatched", ...changed.filter((it) => existsSync(it))];
  const hasTypes = changed.some((path) => TYPED.test(path));
  const checks = Promise.all([
    errorsOf("biome", lint),
    hasTypes ? errorsOf("npm", ["run", "--silent", "types"]) : "",
  ]);
  const deadlineMs = performance.now() + LIMIT_SECONDS * 1_000;
  const { finished, hasFailed } = await runInOrder(
    fast,
    (hasFailed) => isOutdated() || (!options.all && (hasFailed || performance.now() > deadlineMs)),
  );
  const errors = (await checks).join("");
  const left = fast.filter((path) => !finished.has(path));
  if (errors) console.log(errors);
  if (left.length > 0) console.log(`Not run, or interrupted (add -- --all):${some(left)}`);
  if (slow.length > 0) console.log(`Not run (npm run test:slow -- PATH):${some(slow)}`);
  const verdict = hasFailed || errors ? "FAILED" : left.length > 0 ? "INCOMPLETE" : "PASSED";
  const ran = `${finished.size} of ${fast.length} affected test files`;
  console.log(`${verdict}: ran ${hasTypes ? "types, " : ""}lint and ${ran}.`);
  return verdict !== "FAILED";
}

function errorsOf(program: string, args: readonly string[]): Promise<string> {
  return new Promise((done) =>
    execFile(program, args, (error, stdout) => done(error ? `${stdout}${error.message}\n` : "")),
  );
}

function some(paths: readonly string[]): string {
  const more = paths.length > 3 ? [`and ${paths.length - 3} more`] : [];
  return ["", ...paths.slice(0, 3), ...more].join("\n  ");
}
