/** What each test file did, written by a reporter of vitest and read after vitest has exited. */
import { appendFileSync, readFileSync } from "node:fs";
import { relative } from "node:path";
import type { Reporter, SerializedError, TestModule } from "vitest/node";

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
  /** For the whole invocation of vitest that included the file. */
  readonly runSeconds: number;
  /** Outside the tests: at load, in a hook of a suite, or unhandled. */
  readonly errors: readonly string[];
}

/** One invocation of vitest. */
export interface RunResult {
  readonly files: readonly FileResult[];
  /** Those that belong to no file. */
  readonly errors: readonly string[];
}

/** Appends one line at the end of a run. A vitest that crashes leaves none. */
export function resultsReporter(path: string): Reporter {
  return {
    // If CI hangs, its log shows how far it came.
    onTestModuleEnd(module) {
      const { file, project, seconds } = fileResult(module, []);
      if (project.startsWith("slow")) console.log(`${String(seconds).padStart(5)} s  ${file}`);
    },
    onTestRunEnd(modules, unhandled) {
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
  const errors = [...suites.flatMap((suite) => suite.errors()), ...unhandled].map(firstLine);
  if (["queued", "pending"].includes(module.state())) errors.push("the file did not finish");
  const file = relative(process.cwd(), module.moduleId);
  const { collectDuration, duration } = module.diagnostic();
  const seconds = Math.round((collectDuration + duration) / 1_000);
  const runSeconds = Math.round(process.uptime());
  return { file, project: module.project.name, tests, seconds, runSeconds, errors };
}

function firstLine({ message }: SerializedError): string {
  return String(message).replace(/\n.*/s, "").slice(0, 200);
}
