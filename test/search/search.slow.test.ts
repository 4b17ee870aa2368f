/** Each test plants seeded files in a folder, and runs the real search on them. */
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import {
  endEverything,
  newFolder,
  ROOT,
  runningProcesses,
  startProcess,
  textOf,
} from "../e2e/harness.ts";
import { expectStillOpen } from "../support/search.ts";

afterEach(endEverything);

const CONFIG = `export default { cacheDir: "cache", test: { name: "fast", globals: true } };`;
const PRELUDE = `
  import { spawn } from "node:child_process";
  import { appendFileSync, utimesSync } from "node:fs";
  import { fc, firstSeed, seeds, sequences } from "${ROOT}test/support/search.ts";
  const spin = () => { appendFileSync("spins", ""); for (;;); };`;

function search(planted: Record<string, string>, ...args: string[]) {
  const cwd = newFolder();
  mkdirSync(join(cwd, "test"));
  symlinkSync(join(ROOT, "node_modules"), join(cwd, "node_modules"));
  writeFileSync(join(cwd, "test/vitest.config.ts"), CONFIG);
  for (const [name, text] of Object.entries(planted))
    writeFileSync(join(cwd, `test/${name}.test.ts`), PRELUDE + text);
  const argv = [join(ROOT, "test/support/run.mjs"), "search", "--seed=10", ...args];
  const run = startProcess(process.execPath, argv, { cwd });
  const interrupt = async () => {
    await expect.poll(() => existsSync(join(cwd, "spins")), { timeout: 120_000 }).toBe(true);
    process.kill(-run.pid, "SIGINT");
    return run.ended;
  };
  const starting = (start: string) =>
    run.out.filter((line) => line.startsWith(start)).map((line) => line.slice(start.length));
  return { ...run, cwd, interrupt, starting };
}

test("an interrupted file's failures are listed, and each command repeats only its own", async () => {
  const run = search({
    a: `const check = (it, isGood) => { appendFileSync("cases", it + " "); assert(isGood); };
      describe("it's", () => { test.each(seeds(3))("(seed %i)", (it) => check(it, it !== 11)); });
      test("loop", () => { for (const it of seeds(1000)) check(it, it !== 12); });
      test.each(sequences(5))("sequence", ({ seed, count }) => check([seed, count], false));
      test("property", () => fc.assert(fc.property(fc.nat(), (it) => it % 9 > 0 || check(it, false))));
      describe("hook", () => { beforeAll(() => assert(false)); test("unreached", () => {}); });
      test("leaks", () => { Promise.reject("leak"); return new Promise((done) => setTimeout(done)); });
      test("stuck", () => { spawn("sleep", ["600"], { detached: true }); spin(); });`,
  });
  expect(await run.interrupt()).toBe(1);
  await expect.poll(runningProcesses).toEqual([]);
  expect(run.starting("CUT OFF ")).toEqual(["test/a.test.ts > stuck"]);
  expect(run.starting("FAILED test/a.test.ts > ").join()).toBe(
    "it's (seed 11),loop (seed 12),sequence,property,outside of tests,outside of tests",
  );
  const cases = () => readFileSync(join(run.cwd, "cases"), "utf8").trim().split(" ");
  const before = cases();
  for (const command of run.starting("  again: ").slice(1, 5))
    expect(await startProcess("sh", ["-c", command], { cwd: run.cwd }).ended).toBe(1);
  // Only the command shrinks the counterexample.
  expect(cases().splice(before.length, 4)).toEqual(["11", "12", "10,5", before.at(-1)]);
});

test("the search goes on with new seeds after a crash, a hang and an error at load", async () => {
  const run = search({
    a: `assert(firstSeed !== 2010);
      test.each(seeds(1))("%i", (seed) => {
        if (seed === 10) process.kill(process.pid, "SIGKILL");
        if (seed > 1010) spin();
        utimesSync(process.env.RIMROCK_JOURNAL, 0, 0);
        for (;;);
      });`,
  });
  expect(await run.interrupt()).toBe(1);
  expect(run.starting("FAILED test/a.test.ts > ")).toEqual(["10", "1010", "outside of tests"]);
  expect(run.starting("  hangs")).toHaveLength(1);
});

test("a test that is cut off is not a failure", async () => {
  const run = search({ a: `test("a", () => firstSeed > 10 && spin());` });
  expect(await run.interrupt()).toBe(130);
  expect(run.out).toContain(
    "Files: 1 finished, 0 interrupted, 0 skipped, 0 not reached. Failures: 0.",
  );
});

test("the deadline ends the search, and the seed decides which files it reaches", async () => {
  const planted = Object.fromEntries(Array.from({ length: 500 }, (_, at) => [at, "spin();"]));
  const listed: string[][] = [];
  for (const seed of ["1", "2"]) {
    const run = search(planted, "--minutes=0.001", "--seed", seed);
    expect(await run.ended).toBe(1);
    expect(textOf(run)).toMatch(/0 finished, [1-9]\d* interrupted, 0 skipped, \d{3} not reached/);
    listed.push(run.starting("  test/"));
  }
  expect(listed[0]).not.toEqual(listed[1]);
});

test("a search that only skips is not a success", async () => {
  const run = search({ a: `test.skipIf(true)("a", () => {}); test("b", ({ skip }) => skip());` });
  expect(await run.ended).toBe(1);
  expect(textOf(run)).toContain("skipped:\n  test/a.test.ts");
});

test.each(["--minutes=0", "--minutes=1e9", "--seed=1.5", "--minuts", "typo"])(
  "%s is rejected",
  async (arg) => {
    const run = search({}, arg);
    expect(await run.ended).toBe(2);
    expect(run.err[0]).toContain(arg.split("=")[0]);
  },
);

test("an open seed must fail, and only as listed", () => {
  const open = { seed: 1, bug: "", failures: ["late"] };
  expectStillOpen(open, ["late"]);
  expect(() => expectStillOpen(open, [])).toThrow("passes now");
  expect(() => expectStillOpen(open, ["late", "lost"])).toThrow("fails differently");
});
