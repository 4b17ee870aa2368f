/**
 * The progress of one test file, which its worker appends to a file synchronously. A reporter would
 * never receive the last results before a crash or an endless loop.
 */
import { appendFileSync } from "node:fs";
import { beforeEach, type RunnerTask } from "vitest";

export interface Entry {
  readonly state: "run" | "pass" | "fail" | "skip";
  /** The full name of a test. Absent for an error outside of tests. */
  readonly test?: string;
  /** The current seed of a test that loops over `seeds`. */
  readonly seed?: number;
  readonly error?: string;
}

/** Call it while the test file loads. Returns a function that makes loops record their seeds. */
export function startJournal(path: string): (seeds: number[]) => number[] {
  const write = (entry: Entry): void => appendFileSync(path, `${JSON.stringify(entry)}\n`);
  const failedSuites = new Set<RunnerTask>();
  let current: { test?: string; seed?: number } = {};

  function writeFailedHooks(suite: RunnerTask): void {
    if (!("tasks" in suite) || failedSuites.has(suite)) return;
    suite.tasks.forEach(writeFailedHooks);
    if (!suite.result?.errors) return;
    failedSuites.add(suite);
    write({ state: "fail", error: errorOf(suite) });
  }

  beforeEach(({ task, onTestFinished }) => {
    writeFailedHooks(task.file);
    const running = { test: nameOf(task) };
    current = running;
    write({ ...running, state: "run" });
    onTestFinished(() => {
      const state = (task.result.state === "fail") === Boolean(task.fails) ? "pass" : "fail";
      write({ ...running, state: task.result.pending ? "skip" : state, error: errorOf(task) });
      current = {};
    });
  });
  for (const event of ["uncaughtException", "unhandledRejection"])
    process.on(event, (error) => {
      // The other listener is vitest's. A third belongs to a test that expects the error.
      if (process.listenerCount(event) <= 2) write({ state: "fail", error: `${event}: ${error}` });
    });

  return (seeds) =>
    Object.assign([...seeds], {
      *[Symbol.iterator]() {
        const running = current;
        // A failure after the loop belongs to no single seed.
        for (const seed of [...seeds, undefined]) {
          running.seed = seed;
          if (running.test) write({ ...running, state: "run" });
          if (seed !== undefined) yield seed;
        }
      },
    });
}

/** The name that vitest's `-t` matches. */
function nameOf({ suite, name }: RunnerTask): string {
  return suite ? `${nameOf(suite)} ${name}` : name;
}

function errorOf({ result }: RunnerTask): string | undefined {
  return result?.errors?.map(({ message }) => message).join("\n");
}
