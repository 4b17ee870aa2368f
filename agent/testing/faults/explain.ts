/** Reduces a failed seed to the faults that matter, and says how to reproduce it. */
import { formatCount } from "../../../worker/std/readable.ts";
import { realMs } from "../real-work.ts";
import type { TestClusterOptions } from "../test-cluster.ts";
import type { Outcome } from "./attempt.ts";
import { messageOf, signatureOf } from "./failure.ts";
import { callText } from "./script.ts";
import { shrink } from "./shrink.ts";
import type { Step } from "./steps.ts";

const RUNS_MAX = 300;

export interface FailedSeed {
  /** With the seed. */
  readonly options: TestClusterOptions;
  readonly error: unknown;
  /** The faults that happened. */
  readonly steps: readonly Step[];
  /** The real time that shrinking may take. */
  readonly shrinkMs: number;
  /** Runs the test again, with these faults only. */
  replay(steps: readonly Step[]): Promise<Outcome>;
}

const NOT_DETERMINISTIC =
  "Take all time and randomness from cluster.connection.clock and cluster.connection.random, " +
  "and share no state between runs.";

export async function explain(failed: FailedSeed): Promise<string> {
  const { options, replay } = failed;
  const untilMs = realMs() + failed.shrinkMs;
  const happened = formatCount(failed.steps.length, "fault");
  const reproduced = await reproduce(failed);
  if (reproduced === undefined) {
    return (
      `The test is not deterministic: with the same seed and the same ${happened}, it did not ` +
      `fail in the same way again. ${NOT_DETERMINISTIC}`
    );
  }
  const isSame = ({ failure }: Outcome): boolean =>
    failure !== undefined && signatureOf(failure.error) === reproduced.signature;
  let runs = 0;
  let last = reproduced.outcome;
  const fails = async (steps: readonly Step[]): Promise<boolean> => {
    runs++;
    const outcome = await replay(steps);
    if (isSame(outcome)) last = outcome;
    return last === outcome;
  };
  const mayGoOn = (): boolean => runs < RUNS_MAX && realMs() < untilMs;
  const { items, isMinimal } = (await fails([]))
    ? { items: [], isMinimal: true }
    : await shrink(reproduced.steps, fails, mayGoOn);
  const verified = await replay(items);
  if (!isSame(verified)) {
    const some = formatCount(items.length, "fault");
    return `The test is not deterministic: with the same seed and the same ${some}, it fails only sometimes. ${NOT_DETERMINISTIC}`;
  }
  const lines = [
    `const cluster = ${callText("new TestCluster", options)};`,
    ...items.map(({ text }) => `${text};`),
  ];
  const intro =
    items.length === 0
      ? "The test fails with no fault at all. To reproduce it, start a plain test with:"
      : `${happened} happened, and ${items.length} ${items.length === 1 ? "is" : "are"} enough. To reproduce the failure, start a plain test with:`;
  const message = messageOf(verified.failure?.error);
  return [
    `${intro}\n\n${lines.map((line) => `  ${line}`).join("\n")}`,
    firstLine(message) !== firstLine(messageOf(failed.error)) &&
      `It then fails with: ${firstLine(message)}`,
    !isMinimal &&
      `Shrinking reached its limit (shrinkFor, or ${RUNS_MAX} runs), so fewer faults may be enough.`,
    verified.trace().join("\n") !== last.trace().join("\n") &&
      `The test is not deterministic: two runs with these lines differed, although both failed. ${NOT_DETERMINISTIC}`,
  ]
    .filter(Boolean)
    .join("\n\n");
}

/** Replays all faults. If the tasks have other IDs now, it selects their messages by count. */
async function reproduce({
  steps,
  error,
  replay,
}: FailedSeed): Promise<
  | { readonly steps: readonly Step[]; readonly outcome: Outcome; readonly signature: string }
  | undefined
> {
  const counted = steps.some((step) => step.counted) ? [steps.map((it) => it.counted ?? it)] : [];
  for (const tried of [steps, ...counted]) {
    const outcome = await replay(tried);
    if (outcome.failure === undefined) continue;
    const again = outcome.failure.error;
    const signature = signatureOf(again);
    // An error inside a fault has another stack when the fault is replayed.
    if (signature === signatureOf(error) || messageOf(again) === messageOf(error))
      return { steps: tried, outcome, signature };
  }
  return undefined;
}

function firstLine(text: string): string {
  return text.split("\n", 1)[0] ?? "";
}
