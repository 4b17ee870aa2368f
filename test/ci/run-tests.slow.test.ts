/** Each test plants files in a folder, and runs a real vitest on them. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { endEverything, newFolder, ROOT } from "../e2e/harness.ts";
import { RETRIED_FILES_MAX, runTests } from "./run-tests.ts";

afterEach(endEverything);

const VITEST = join(ROOT, "node_modules/.bin/vitest");
const CONFIG = `
  import { resultsReporter } from ${JSON.stringify(join(ROOT, "test/ci/results.ts"))};
  import { scriptsAsText } from ${JSON.stringify(join(ROOT, "test/support/scripts-as-text.ts"))};
  const setupFiles = [${JSON.stringify(join(ROOT, "test/ci/observe-file.ts"))}];
  const project = (name) => ({ plugins: [scriptsAsText], test: { name, globals: true, setupFiles, include: [name + "/*.test.js"] } });
  const reporters = [resultsReporter(process.env.RIMROCK_RESULTS)];
  export default { test: { reporters, projects: ["fast", "e2e"].map(project) } };`;
const PRELUDE = `
  import { appendFileSync, readFileSync } from "node:fs";
  appendFileSync(import.meta.filename + ".runs", "x");
  const isFirst = readFileSync(import.meta.filename + ".runs", "utf8") === "x";
  const fail = (message) => { throw new Error(message); };`;
const PASSES = `test("passes", () => {});`;
const FLAKY = `test("flaky", () => isFirst && fail("once"));`;

function run(planted: Record<string, string>, commands = [[VITEST, "run"]], leftovers = []) {
  const cwd = newFolder();
  writeFileSync(join(cwd, "vitest.config.mjs"), CONFIG);
  const pathOf = (name: string) => `${name}.test.js`;
  for (const [name, text] of Object.entries(planted)) {
    mkdirSync(join(cwd, dirname(name)), { recursive: true });
    writeFileSync(join(cwd, pathOf(name)), PRELUDE + text);
  }
  const files = Object.keys(planted).map(pathOf);
  const recorded = [];
  const stages = commands.map((command, at) => ({
    ...(Array.isArray(command) ? { name: command.join(" "), command } : command),
    files: at === 0 ? files : [],
    onStart: () => recorded.push([]),
    onEnd: (passed) => recorded[at].push(...[...passed].sort()),
  }));
  const evidenceFolder = join(cwd, "evidence");
  const summary = runTests({
    stages,
    vitest: [VITEST, "run"],
    leftovers: () => leftovers,
    evidenceFolder,
    cwd,
    stdio: "ignore",
  });
  const runsOf = (name: string) => readFileSync(join(cwd, `${pathOf(name)}.runs`), "utf8").length;
  return {
    ...summary,
    failed: summary.failed.sort(),
    flaky: summary.flaky.sort(),
    runsOf,
    recorded,
    evidenceFolder,
  };
}

test("only a failed file with real processes runs again, and only once", () => {
  const { passed, failed, flaky, runsOf, recorded } = run({
    "e2e/good": PASSES,
    "e2e/mixed": `
      let isPrepared = false;
      test("prepares", () => { isPrepared = true; });
      test("a (b+ [c", () => (isFirst || !isPrepared) && fail("once"));
      test("twin", () => {});
      test("twin", () => fail("always"));
      test("later", () => isFirst || fail("alone"));`,
    "e2e/skips": `test.skipIf(true)("static", () => {}); test("dynamic", (t) => t.skip(isFirst));`,
    "fast/flaky": FLAKY,
  });
  expect(flaky).toEqual(["e2e/mixed.test.js > a (b+ [c: once", "e2e/mixed.test.js > later: alone"]);
  expect(failed).toEqual([
    "e2e/mixed.test.js > twin: always",
    "e2e/skips.test.js > dynamic: skipped",
    "e2e/skips.test.js > static: skipped",
    "fast/flaky.test.js > flaky: once",
  ]);
  expect(passed).toBe(5);
  expect(recorded).toEqual([["e2e/good.test.js"]]);
  expect(["e2e/good", "e2e/mixed", "e2e/skips", "fast/flaky"].map(runsOf)).toEqual([1, 2, 1, 1]);
});

test("an error at load, in a hook or unhandled is flaky if the second run has none", () => {
  const { passed, failed, flaky, recorded } = run({
    "e2e/load": `isFirst && fail("load"); ${PASSES}`,
    "e2e/before": `describe("s", () => { beforeAll(() => { isFirst && fail("before"); }); ${PASSES} });`,
    "e2e/after": `afterAll(() => fail("always")); ${PASSES}`,
    "e2e/unhandled": `test("leaks", async () => {
      if (isFirst) Promise.reject(new Error("leak"));
      await new Promise((resolve) => setImmediate(resolve));
    });`,
  });
  expect(flaky).toEqual([
    "e2e/before.test.js: before",
    "e2e/load.test.js: load",
    "e2e/unhandled.test.js: leak",
  ]);
  expect([passed, failed]).toEqual([4, ["e2e/after.test.js: always"]]);
  expect(recorded).toEqual([[]]);
});

test("a flaky file leaves its whole first error, and the logs of its processes and cluster", () => {
  const harness = `
    import { endEverything, startCluster, startProcess } from ${JSON.stringify(join(ROOT, "test/e2e/harness.ts"))};
    afterEach(endEverything);`;
  const { flaky, evidenceFolder } = run({
    "e2e/good": PASSES,
    "e2e/cluster": `${harness} test("t", { timeout: 120_000 }, async () => {
      if (!isFirst) return;
      await startCluster();
      throw new Error("first line\\nsecond line", { cause: new AggregateError(["the cause"]) });
    });`,
    "e2e/hook": `${harness} ${PASSES} beforeAll(async () => {
      await startProcess("expr", ["600", "+", "66"]).ended;
      if (isFirst) expect({ color: "red" }).toEqual({ color: "blue" });
    });`,
  });
  expect(flaky).toHaveLength(2);
  const logs = readdirSync(evidenceFolder)
    .sort()
    .map((name) => readFileSync(join(evidenceFolder, name), "utf8"));
  expect(logs).toEqual([
    expect.stringMatching(
      /second line.*cluster\.test\.js:\d+.*the cause.*agent-1\.log.*registered as/s,
    ),
    expect.stringMatching(/"color": "blue".*--- expr 600 \+ 66\n666/s),
  ]);
});

test("a file is not recorded if its tests were filtered, or if a process was left running", () => {
  const planted = { "e2e/a": `${PASSES} test("other", () => {});` };
  expect(run(planted, [[VITEST, "run", "-t", "passes"]]).recorded).toEqual([[]]);
  const { failed, recorded } = run(planted, undefined, ["left sleep running"]);
  expect([failed, recorded]).toEqual([[expect.stringContaining("left sleep running")], [[]]]);
});

test("if too many files fail, none runs again", () => {
  const names = Array.from({ length: RETRIED_FILES_MAX + 1 }, (_, at) => `e2e/${at}`);
  const { failed, flaky } = run(Object.fromEntries(names.map((name) => [name, FLAKY])));
  expect([failed.length, flaky]).toEqual([names.length, []]);
});

test("a flaky test does not hide the rest of a chain that it stopped", () => {
  const chain = `"$0" run --project e2e && "$0" run --project fast`;
  const { failed } = run({ "e2e/a": FLAKY, "fast/b": PASSES }, [["sh", "-c", chain, VITEST]]);
  expect(failed).toEqual(["no results for 1 test files, such as fast/b.test.js"]);
});

const only = (project) => [VITEST, "run", "--project", project];

test("a failed check or fast test ends the run, and a flaky file does not", () => {
  const notRun = "no results for 1 test files, such as e2e/b.test.js";
  const check = run({ "e2e/b": PASSES }, [["false"], only("e2e")]);
  expect(check.failed).toEqual(["false: ended with 1", notRun]);
  const fast = run({ "fast/a": FLAKY, "e2e/b": PASSES }, [only("fast"), only("e2e")]);
  expect(fast.failed).toEqual(["fast/a.test.js > flaky: once", notRun]);
  const flaky = run({ "e2e/a": FLAKY, "fast/b": PASSES }, [only("e2e"), only("fast")]);
  expect([flaky.passed, flaky.failed]).toEqual([2, []]);
  expect(flaky.files.map(({ seconds }) => Number.isInteger(seconds))).toEqual([true, true]);
});

test("a failed cheap check ends the run, and does not run again", () => {
  const cheap = { name: "cheap", command: only("e2e"), failsFast: true };
  const { failed, steps } = run({ "e2e/a": FLAKY }, [cheap, ["true"]]);
  expect([failed, steps.length]).toEqual([["e2e/a.test.js > flaky: once"], 1]);
});

const OTHER = {
  name: "other",
  command: [VITEST, "run"],
  runtime: { name: "other", options: { env: { ...process.env, IS_OTHER: "yes" } } },
};

test("a failure on another runtime is not cleared by a pass on the usual one", () => {
  const planted = { "e2e/a": `test("t", () => process.env.IS_OTHER && fail("there"));` };
  const { passed, failed, flaky } = run(planted, [only("e2e"), OTHER]);
  expect([passed, failed, flaky]).toEqual([1, ["e2e/a.test.js (other) > t: there"], []]);
});

test("a later stage runs exactly the tests whose requirement was missing", () => {
  const mixed = `
    const { IS_OTHER } = process.env;
    test("stays", () => IS_OTHER || fail("ran twice"));
    describe.skipIf(IS_OTHER)(IS_OTHER ? "s (skipped: needs root)" : "s", () => {
      test("a > (b+ [c", () => {});
      test.skipIf(true)("never", () => {});
    });`;
  const rest = { name: "rest", command: [VITEST, "run"], takesSkipped: true };
  const planted = { "e2e/a": mixed, "e2e/b": PASSES, "e2e/c": mixed.replace(/.*never.*/, "") };
  const { passed, failed, runsOf, recorded } = run(planted, [OTHER, rest]);
  expect(recorded).toEqual([["e2e/b.test.js"], ["e2e/b.test.js", "e2e/c.test.js"]]);
  expect([passed, failed]).toEqual([5, ["e2e/a.test.js > s > never: skipped"]]);
  expect(["e2e/a", "e2e/b"].map(runsOf)).toEqual([2, 1]);
});

test("a command that fails although its tests pass is a failure", () => {
  const { passed, failed } = run({ "e2e/a": PASSES }, [["sh", "-c", `"$0" run; exit 1`, VITEST]]);
  expect([passed, failed]).toEqual([1, [expect.stringContaining("ended with 1")]]);
});

test("a crash of vitest is a failure", () => {
  const crash = `process.kill(process.ppid, "SIGKILL"); process.kill(process.pid, "SIGKILL");`;
  expect(run({ "e2e/a": crash }).failed).toEqual([
    expect.stringContaining("ended with SIGKILL"),
    "no results for 1 test files, such as e2e/a.test.js",
  ]);
});

test("a crash of the process that runs a file is a failure", () => {
  const { failed } = run({ "e2e/a": `test("dies", () => process.kill(process.pid, "SIGKILL"));` });
  expect(failed).toContainEqual(expect.stringContaining("Worker forks emitted error"));
});
