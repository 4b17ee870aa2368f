/**
 * Runs the test commands for CI, then each failed file with real processes once more, alone.
 *
 * 1. The whole file runs again, because a test may depend on earlier tests of its file.
 * 2. A test that passes in one of its two runs is flaky, and counts as passed.
 * 3. Whatever did not run has failed: a skipped test, or a file that no command reported.
 * 4. A failure that no second run could clear, such as a type error, ends the run after its stage.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type FileResult, type RunResult, readResults, type TestResult } from "./results.ts";

/** Not `fast`: nothing but its own code decides the result of a test in one process. */
const RETRIED_PROJECTS = ["agent", "e2e", "slow", "slow-worker", "slow-qemu"];
/** More failed files than this are not bad luck, and none runs again. */
export const RETRIED_FILES_MAX = 5;
const RETRY_TIMEOUT_MS = 600_000;

type Command = readonly [program: string, ...args: string[]];

export interface Stage {
  readonly name: string;
  /** May be a chain that stops at its first failure. */
  readonly command: Command;
}

export interface TestPlan {
  readonly stages: readonly Stage[];
  /** Runs a file if its project and path are appended. */
  readonly vitest: Command;
  /** The files that the commands must run, relative to `cwd`. */
  readonly files: readonly string[];
  readonly cwd: string;
  readonly stdio: "inherit" | "ignore";
}

export interface Summary {
  passed: number;
  readonly failed: string[];
  readonly flaky: string[];
  readonly steps: { readonly name: string; readonly seconds: number }[];
  /** The first run of each file. */
  readonly files: FileResult[];
}

export function runTests(plan: TestPlan): Summary {
  const summary: Summary = { passed: 0, failed: [], flaky: [], steps: [], files: [] };
  const run = (name: string, command: Command, timeoutMs?: number): readonly FileResult[] => {
    const startMs = performance.now();
    if (plan.stdio === "inherit") console.log(`\n== ${name}`);
    const { files, errors } = runCommand(plan, command, timeoutMs);
    summary.steps.push({ name, seconds: Math.round((performance.now() - startMs) / 1_000) });
    summary.failed.push(...errors.map((error) => `${name}: ${error}`));
    return files;
  };
  const results = summary.files;
  const isRetried = ({ project }: FileResult): boolean => RETRIED_PROJECTS.includes(project);
  for (const { name, command } of plan.stages) {
    results.push(...run(name, command));
    if (summary.failed.length > 0 || !results.filter(hasFailed).every(isRetried)) break;
  }
  const missing = plan.files.filter((file) => !results.some((result) => result.file === file));
  if (missing.length > 0) {
    summary.failed.push(`no results for ${missing.length} test files, such as ${missing[0]}`);
  }
  const failed = results.filter(hasFailed).filter(isRetried);
  const retried = failed.length <= RETRIED_FILES_MAX ? failed : [];
  for (const first of results) {
    const { file, project } = first;
    const command: Command = [...plan.vitest, "--project", project, file];
    const again = retried.includes(first) ? run(`again: ${file}`, command, RETRY_TIMEOUT_MS) : [];
    count(
      summary,
      first,
      again.find((second) => second.file === file),
    );
  }
  return summary;
}

function runCommand({ cwd, stdio }: TestPlan, command: Command, timeout?: number): RunResult {
  const [program, ...args] = command;
  const folder = mkdtempSync(join(tmpdir(), "rimrock-results-"));
  const path = join(folder, "results");
  const env = { ...process.env, RIMROCK_RESULTS: path };
  const { status, signal, error } = spawnSync(program, args, { cwd, stdio, env, timeout });
  const result = readResults(path);
  rmSync(folder, { recursive: true });
  const isExplained = status === 1 && (result.errors.length > 0 || result.files.some(hasFailed));
  if (status === 0 || isExplained) return result;
  // Types, lint or a crash.
  return { ...result, errors: [...result.errors, `ended with ${error ?? signal ?? status}`] };
}

function hasFailed({ tests, errors }: FileResult): boolean {
  return errors.length > 0 || tests.some(({ state }) => state === "failed");
}

function count(summary: Summary, first: FileResult, second: FileResult | undefined): void {
  const { file } = first;
  const last = second ?? first;
  summary.failed.push(...last.errors.map((error) => `${file}: ${error}`));
  if (last.errors.length === 0) {
    summary.flaky.push(...first.errors.map((error) => `${file}: ${error}`));
  }
  const tests = [...first.tests, ...(second?.tests ?? [])];
  for (const id of new Set(tests.map((test) => test.id))) {
    const attempts = tests.filter((test) => test.id === id);
    const failure = attempts.find(({ state }) => state === "failed");
    const describe = ({ name, error, state }: TestResult) => `${file} > ${name}: ${error ?? state}`;
    if (attempts.some(({ state }) => state === "passed")) {
      summary.passed++;
      if (failure !== undefined) summary.flaky.push(describe(failure));
    } else {
      summary.failed.push(...(failure ? [failure] : attempts.slice(-1)).map(describe));
    }
  }
}
