import { relative } from "node:path";
import { BaseSequencer, createVitest, type TestModule, type TestSpecification } from "vitest/node";

/** A worker loads all modules again when it changes projects, so the order is kept only roughly. */
const BATCH_FILES = 16;

/** Runs test files until `shouldStop`. A file that is interrupted does not count as finished. */
export async function runInOrder(
  files: readonly string[],
  shouldStop: (hasFailed: boolean) => boolean,
): Promise<{ finished: ReadonlySet<string>; hasFailed: boolean }> {
  const placeOf = ({ moduleId }: TestSpecification) => files.indexOf(relative(".", moduleId));
  const batchOf = (file: TestSpecification) => Math.floor(placeOf(file) / BATCH_FILES);
  class InOrder extends BaseSequencer {
    override async sort(all: TestSpecification[]): Promise<TestSpecification[]> {
      const sorted = all.toSorted((a, b) => placeOf(a) - placeOf(b));
      const projectOf = (file: TestSpecification) =>
        sorted.findIndex((it) => it.project === file.project && batchOf(it) === batchOf(file));
      return sorted.toSorted((a, b) => projectOf(a) - projectOf(b));
    }
  }
  const finished = new Set<string>();
  let hasFailed = false;
  let isStopping = false;
  const onTestModuleEnd = (module: TestModule): void => {
    hasFailed ||= module.state() === "failed";
    if (!isStopping) finished.add(relative(".", module.moduleId));
  };
  const vitest = await createVitest("test", {
    config: "test/vitest.config.ts",
    project: ["fast", "agent", "e2e"],
    watch: false,
    maxWorkers: "100%",
    sequence: { sequencer: InOrder },
    reporters: ["minimal", { onTestModuleEnd }],
  });
  const timer = setInterval(() => {
    // A slow machine must not pass without having run anything.
    if (isStopping || finished.size === 0 || !shouldStop(hasFailed)) return;
    isStopping = true;
    void vitest.cancelCurrentRun("keyboard-input");
  }, 1_000);
  try {
    const { unhandledErrors } = await vitest.start([...files]);
    return { finished, hasFailed: hasFailed || unhandledErrors.length > 0 };
  } finally {
    clearInterval(timer);
    await vitest.close();
  }
}
