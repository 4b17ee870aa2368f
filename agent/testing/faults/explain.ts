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

export async function explain(failed: FailedSeed): Promise<string> {
  const { replay } = failed;
  const untilMs = realMs() + failed.shrinkMs;
  const reproduced = await reproduce(failed);
  if (reproduced === undefined)
    return notDeterministic("with the same seed and faults, it did not fail in the same way again");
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
    : await shrink((await lastAlone(reproduced.steps, fails)) ?? reproduced.steps, fails, mayGoOn);
  const verified = await replay(items);
  if (!isSame(verified))
    return notDeterministic("with the same seed and faults, it fails only sometimes");
  const message = firstLine(messageOf(verified.failure?.error));
  return [
    reproduction(failed, items),
    message !== firstLine(messageOf(failed.error)) && `It then fails with: ${message}`,
    !isMinimal && `Fewer faults may be enough: shrinking reached shrinkFor or ${RUNS_MAX} runs.`,
    verified.trace().join("\n") !== last.trace().join("\n") &&
      notDeterministic("two runs with these lines differed, although both failed"),
  ]
    .filter(Boolean)
    .join("\n\n");
}

/**
 * The fault that ends a run often hits a retry, which exists only because of earlier faults, so
 * none of those can be removed. Aimed at the first message of its name, it may be enough alone.
 */
async function lastAlone(
  steps: readonly Step[],
  fails: (steps: readonly Step[]) => Promise<boolean>,
): Promise<readonly Step[] | undefined> {
  const last = steps.at(-1);
  if (last?.first === undefined || (await fails([last]))) return undefined;
  return (await fails([last.first])) ? [last.first] : undefined;
}

function reproduction({ options, steps }: FailedSeed, needed: readonly Step[]): string {
  const enough = `${needed.length} ${needed.length === 1 ? "is" : "are"} enough`;
  const finding =
    needed.length === 0
      ? "The test fails with no fault at all."
      : `${formatCount(steps.length, "fault")} happened, and ${enough}.`;
  return [
    `${finding} To reproduce the failure, start a plain test with:`,
    "",
    `  const cluster = ${callText("new TestCluster", options)};`,
    ...needed.map(({ text }) => `  ${text};`),
  ].join("\n");
}

function notDeterministic(evidence: string): string {
  return (
    `The test is not deterministic: ${evidence}. Take all time and randomness from ` +
    "cluster.connection.clock and cluster.connection.random, and share no state between runs."
  );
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
