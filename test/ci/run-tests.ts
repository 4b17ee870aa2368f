/**
 * Runs the test commands for CI, then each failed file with real processes once more, alone.
 *
 * 1. The whole file runs again, because a test may depend on earlier tests of its file.
 * 2. A test that passes in one of its two runs is flaky, and counts as passed.
 * 3. Whatever did not run has failed: a test that no stage ran, or a file that no command reported.
 * 4. A failure that no second run could clear, such as a type error, ends the run after its stage.
 * 5. The second run has the user and runtime of the first, which may be the cause of the failure.
 * 6. A file counts for `--resume` only if all its tests passed at once, in a stage that had no
 *    error of its own and left no process running.
 */
import { type SpawnSyncOptions, spawnSync } from "node:child_process";
import {
  appendFileSync,
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DURATIONS } from "./durations.ts";
import { type FileResult, type RunResult, readResults, type TestResult } from "./results.ts";

/** Not `fast`: nothing but its own code decides the result of a test in one process. */
const RETRIED_PROJECTS = ["agent", "e2e", "slow", "slow-worker", "slow-qemu"];
/** More failed files than this are not bad luck, and none runs again. */
export const RETRIED_FILES_MAX = 5;
const RETRY_TIMEOUT_MS = 600_000;
/** What `Requirement.title` adds to the name of a test or suite. */
const SKIP_REASON = / \(skipped: [^)]*\)/g;

type Command = readonly [program: string, ...args: string[]];

/** Another user, checkout or environment than that of this process. */
export interface Runtime {
  readonly name: string;
  readonly options: Pick<SpawnSyncOptions, "cwd" | "env" | "uid" | "gid">;
}

export interface Stage {
  readonly name: string;
  /** May be a chain that stops at its first failure. */
  readonly command: Command;
  readonly runtime?: Runtime;
  /** The command is vitest, and gets arguments that select what earlier stages skipped. */
  readonly takesSkipped?: boolean;
  /** The files that the command must run, relative to its working directory. */
  readonly files?: readonly string[];
  /** Any failure ends the run, without a second run. */
  readonly failsFast?: boolean;
  readonly onStart?: () => void;
  /** Gets the files that meet rule 6; with `takesSkipped`, also those of the earlier stages. */
  readonly onEnd?: (passed: ReadonlySet<string>) => void;
}

interface FileRun {
  readonly stage: Stage;
  readonly first: FileResult;
  /** The IDs of the file's tests that count in another stage. */
  readonly elsewhere: Set<string>;
}

export interface TestPlan {
  readonly stages: readonly Stage[];
  /** Runs a file if its project and path are appended. */
  readonly vitest: Command;
  /** Describes the processes that the last command left running. */
  readonly leftovers: () => readonly string[];
  /** Gets a log for each file that fails, in either run. */
  readonly evidenceFolder: string;
  readonly cwd: string;
  readonly stdio: "inherit" | "ignore";
}

export interface Summary {
  passed: number;
  readonly failed: string[];
  readonly flaky: string[];
  readonly steps: { readonly name: string; readonly seconds: number }[];
  /** The first run of each file, in the first stage that had it. */
  readonly files: FileResult[];
}

export function runTests(plan: TestPlan): Summary {
  const summary: Summary = { passed: 0, failed: [], flaky: [], steps: [], files: [] };
  const run = (stage: Stage, timeoutMs?: number): readonly FileResult[] => {
    const { name } = stage;
    const startMs = performance.now();
    if (plan.stdio === "inherit") console.log(`\n== ${name}`);
    const { files, errors } = runCommand(plan, stage, timeoutMs);
    summary.steps.push({ name, seconds: Math.round((performance.now() - startMs) / 1_000) });
    summary.failed.push(...[...errors, ...plan.leftovers()].map((error) => `${name}: ${error}`));
    for (const result of files.filter(hasFailed)) saveEvidence(plan, stage, result);
    return files;
  };
  const runs: FileRun[] = [];
  const failedRuns = (): FileRun[] => runs.filter(({ first }) => hasFailed(first));
  const isRetried = ({ stage, first }: FileRun): boolean =>
    !stage.failsFast && RETRIED_PROJECTS.includes(first.project);
  for (const stage of plan.stages) {
    stage.onStart?.();
    if (stage.takesSkipped) runs.push(...runSkipped(stage, runs, run));
    else runs.push(...run(stage).map((first) => ({ stage, first, elsewhere: new Set<string>() })));
    const judged = runs.filter((it) => stage.takesSkipped || it.stage === stage);
    stage.onEnd?.(passedFiles(summary.failed.length > 0 ? [] : judged));
    if (summary.failed.length > 0 || !failedRuns().every(isRetried)) break;
  }
  const missing = plan.stages.flatMap(({ files = [] }) => files);
  for (const { first } of runs.filter(({ stage }) => !stage.takesSkipped)) {
    if (missing.includes(first.file)) missing.splice(missing.indexOf(first.file), 1);
    if (!summary.files.some(({ file }) => file === first.file)) summary.files.push(first);
  }
  if (missing.length > 0) {
    summary.failed.push(`no results for ${missing.length} test files, such as ${missing[0]}`);
  }
  const failed = failedRuns().filter(isRetried);
  const retried = failed.length <= RETRIED_FILES_MAX ? failed : [];
  for (const fileRun of runs) {
    const { file, project } = fileRun.first;
    const command: Command = [...plan.vitest, "--project", project, file];
    const stage = { ...fileRun.stage, name: `again: ${file}`, command };
    // Some files of the second tier take longer than the usual limit even if they pass.
    const timeoutMs = Math.max(RETRY_TIMEOUT_MS, 2_000 * (DURATIONS.get(file)?.seconds ?? 0));
    const again = retried.includes(fileRun) ? run(stage, timeoutMs) : [];
    const second = again.find((result) => result.file === file);
    count(summary, fileRun, second);
  }
  return summary;
}

function passedFiles(runs: readonly FileRun[]): Set<string> {
  const passed = new Set(runs.map(({ first }) => first.file));
  for (const { first, elsewhere } of runs) {
    const isComplete = first.tests.every(
      ({ id, state }) => state === "passed" || elsewhere.has(id),
    );
    if (!isComplete || hasFailed(first)) passed.delete(first.file);
  }
  return passed;
}

function saveEvidence({ evidenceFolder }: TestPlan, stage: Stage, result: FileResult): void {
  mkdirSync(evidenceFolder, { recursive: true });
  const path = join(evidenceFolder, `${result.file.replaceAll("/", "-")}.log`);
  appendFileSync(path, `== ${stage.name}\n${result.evidence}\n`);
}

/** A test that this stage does not report still counts as skipped in its earlier stage. */
function runSkipped(
  stage: Stage,
  earlier: readonly FileRun[],
  run: (stage: Stage) => readonly FileResult[],
): FileRun[] {
  // A test that was skipped without a requirement, as after a failed hook, stays in its stage.
  const skippedIn = ({ first }: FileRun): TestResult[] =>
    first.tests.filter(({ state, name }) => state === "skipped" && name.match(SKIP_REASON));
  const partial = earlier.filter((it) => skippedIn(it).length > 0);
  if (partial.length === 0) return [];
  const names = partial.flatMap(skippedIn).map(namePattern).join("|");
  const files = partial.map(({ first }) => first.file);
  const results = run({ ...stage, command: [...stage.command, "-t", `^(?:${names})$`, ...files] });
  return partial.flatMap((before) => {
    const first = results.find(({ file }) => file === before.first.file);
    if (first === undefined) return [];
    const moved = skippedIn(before).map(({ id }) => id);
    const elsewhere = new Set<string>();
    for (const { id } of first.tests) (moved.includes(id) ? before.elsewhere : elsewhere).add(id);
    return [{ stage, first, elsewhere }];
  });
}

/** Vitest reports suites and tests joined by " > ", but matches them joined by a space. */
function namePattern({ name }: TestResult): string {
  return name
    .replace(SKIP_REASON, "")
    .replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")
    .replaceAll(" > ", " (?:> )?");
}

function runCommand({ cwd, stdio }: TestPlan, stage: Stage, timeout?: number): RunResult {
  const [program, ...args] = stage.command;
  const options = { cwd, stdio, timeout, env: process.env, ...stage.runtime?.options };
  const folder = mkdtempSync(join(tmpdir(), "rimrock-results-"));
  const path = join(folder, "results");
  writeFileSync(path, "");
  chmodSync(folder, 0o711);
  chownSync(path, options.uid ?? -1, -1);
  const env = { ...options.env, RIMROCK_RESULTS: path };
  const { status, signal, error } = spawnSync(program, args, { ...options, env });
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

function count(summary: Summary, fileRun: FileRun, second: FileResult | undefined): void {
  const { stage, first, elsewhere } = fileRun;
  const file = stage.runtime ? `${first.file} (${stage.runtime.name})` : first.file;
  const last = second ?? first;
  summary.failed.push(...last.errors.map((error) => `${file}: ${error}`));
  if (last.errors.length === 0) {
    summary.flaky.push(...first.errors.map((error) => `${file}: ${error}`));
  }
  const tests = [...first.tests, ...(second?.tests ?? [])].filter(({ id }) => !elsewhere.has(id));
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
