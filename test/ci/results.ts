/** What each test file did, written by a reporter of vitest and read after vitest has exited. */
import { appendFileSync, readFileSync } from "node:fs";
import { relative } from "node:path";
import { inspect } from "node:util";
import type { Reporter, SerializedError, TestModule } from "vitest/node";

const EARLY_EVIDENCE_CHARACTERS = 8_000;

export interface TestResult {
  /** From the test's position in its file: names can repeat, or contain a port. */
  readonly id: string;
  readonly name: string;
  readonly state: "passed" | "failed" | "skipped" | "pending";
  readonly error: string | undefined;
}

export interface FileResult {
  /** Relative to the working directory. */
  readonly file: string;
  readonly project: string;
  readonly tests: readonly TestResult[];
  /** For loading the file and running its hooks and tests, while other files ran too. */
  readonly seconds: number;
  /** Includes the processes that the file started, but not the shared control plane. */
  readonly cpuSeconds: number;
  /** Outside the tests: at load, in a hook of a suite, or unhandled. */
  readonly errors: readonly string[];
  /** The whole errors, and the logs at the first failure. Empty if nothing failed. */
  readonly evidence: string;
}

/** One invocation of vitest. */
export interface RunResult {
  readonly files: readonly FileResult[];
  /** Those that belong to no file. */
  readonly errors: readonly string[];
}

/** Appends one line to `path` at the end of a run. A vitest that crashes leaves none. */
export function resultsReporter(path: string | undefined): Reporter {
  return {
    // If CI hangs or is interrupted, its log shows how far it came, and what had failed by then.
    onTestModuleEnd(module) {
      if (!module.project.name.startsWith("slow")) return;
      const result = fileResult(module, []);
      console.log(durationLine(result));
      if (path !== undefined && result.evidence !== "")
        console.log(result.evidence.slice(0, EARLY_EVIDENCE_CHARACTERS));
    },
    onTestRunEnd(modules, unhandled) {
      if (path === undefined) return;
      const files = modules.map((module) => {
        const own = unhandled.filter((error) => error.VITEST_TEST_PATH === module.moduleId);
        return fileResult(module, own);
      });
      const errors = unhandled
        .filter((error) => !modules.some(({ moduleId }) => moduleId === error.VITEST_TEST_PATH))
        .map(firstLine);
      appendFileSync(path, `${JSON.stringify({ files, errors } satisfies RunResult)}\n`);
    },
  };
}

export function durationLine({ file, seconds, cpuSeconds }: FileResult): string {
  return `${String(seconds).padStart(5)} s ${String(cpuSeconds).padStart(4)} s of CPU  ${file}`;
}

export function readResults(path: string): RunResult {
  const lines = readFileSync(path, "utf8").split("\n").slice(0, -1);
  const runs = lines.map((line): RunResult => JSON.parse(line));
  return { files: runs.flatMap((run) => run.files), errors: runs.flatMap((run) => run.errors) };
}

function fileResult(module: TestModule, unhandled: readonly SerializedError[]): FileResult {
  const tests = [...module.children.allTests()].map((test) => {
    const { state, errors } = test.result();
    return { id: test.id, name: test.fullName, state, error: errors?.map(firstLine)[0] };
  });
  const suites = [module, ...module.children.allSuites()];
  const outsideTests = [...suites.flatMap((suite) => suite.errors()), ...unhandled];
  const errors = outsideTests.map(firstLine);
  if (["queued", "pending"].includes(module.state())) errors.push("the file did not finish");
  const file = relative(process.cwd(), module.moduleId);
  const { collectDuration, duration } = module.diagnostic();
  const seconds = Math.round((collectDuration + duration) / 1_000);
  // From `observe-file.ts`, which cannot run in workerd. A busy file gets about half a core.
  const { cpuSeconds = seconds / 2, logs = "" } = module.meta();
  const failures = [...module.children.allTests("failed")].flatMap((test) => [
    `FAILED ${test.fullName}`,
    ...(test.result().errors ?? []).map(wholeError),
  ]);
  const evidence = [...failures, ...outsideTests.map(wholeError), logs].join("\n");
  return {
    file,
    project: module.project.name,
    tests,
    seconds,
    cpuSeconds: Math.round(cpuSeconds),
    errors,
    evidence,
  };
}

function wholeError(error: SerializedError): string {
  if (typeof error?.stack !== "string") return inspect(error);
  const { message, stack, diff, cause, errors } = error;
  const causes = [cause ?? [], errors ?? []].flat().map((it) => `Cause: ${wholeError(it)}`);
  // The stack of a timeout does not have its message.
  return [!stack.includes(message) && message, stack, diff, ...causes].filter(Boolean).join("\n");
}

function firstLine({ message }: SerializedError): string {
  return String(message).replace(/\n.*/s, "").slice(0, 200);
}
