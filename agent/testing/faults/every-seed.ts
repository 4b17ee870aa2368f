import { formatCount, formatSpan } from "../../../worker/std/readable.ts";
import { badArgument, checkFields, choices, type Duration, durationMs } from "../arguments.ts";
import { CLUSTER_OPTIONS, type TestCluster, type TestClusterOptions } from "../test-cluster.ts";
import { attempt } from "./attempt.ts";
import { explain } from "./explain.ts";
import { messageOf } from "./failure.ts";
import { type FaultKind, IS_DEFAULT, injectRandomFaults } from "./random.ts";
import type { Step } from "./steps.ts";

const SEED_VARIABLE = "RIMROCK_TEST_SEED";
/** A few seeds can miss every fault by chance. This many cannot. */
const SEEDS_THAT_MEET_FAULTS = 20;

/** The options of `everySeed`. Those of `TestCluster` apply to each seed's cluster. */
export interface EverySeedOptions extends Omit<TestClusterOptions, "seed"> {
  /**
   * The kinds of faults. A list such as `["cut", "restartMaster"]` allows only those kinds. An
   * object such as `{ failTask: true, kill: false }` changes the default, which is every kind
   * except `failTask` and `slowTask`.
   */
  readonly faults?: readonly FaultKind[] | { readonly [K in FaultKind]?: boolean };
  /** The first of the consecutive seeds. Default: 1. */
  readonly firstSeed?: number;
  /** The real time after which shrinking stops and reports what it has. Default: "30s". */
  readonly shrinkFor?: Duration;
}

/**
 * Runs `test` for `count` seeds, each time on a fresh cluster with other random faults, and closes
 * the cluster afterwards. Hand your scheduler's event loop to `cluster.background`, and give your
 * test runner a timeout that allows for all seeds and for `shrinkFor`.
 *
 * Faults happen from the start until the test calls `cluster.quiet()`, most of them in the first
 * three minutes. They can hold up work for many minutes, so check for progress after `quiet()`.
 *
 * At the first seed that fails, it reruns the test with fewer and fewer of that seed's faults. It
 * then rejects with an error whose `cause` is the test's own error, and whose message has verified
 * lines that reproduce the failure in a plain test. To run a single seed, set the environment
 * variable `RIMROCK_TEST_SEED`.
 *
 * @example
 * await everySeed(200, async (cluster) => {
 *   const queue = new Queue(cluster.connection, jobs);
 *   cluster.background((signal) => queue.run(signal));
 *   await cluster.advance("2min");
 *   await cluster.quiet();
 *   assert.equal(queue.finished, jobs.length);
 * }, { agents: { a1: "cpus:2;mem:1024", a2: "cpus:2;mem:1024" } });
 */
export async function everySeed(
  count: number,
  test: (cluster: TestCluster) => unknown,
  options: EverySeedOptions = {},
): Promise<void> {
  const { faults = {}, firstSeed = 1, shrinkFor = "30s", ...clusterOptions } = options;
  if (typeof test !== "function") throw badArgument("The test of everySeed()", "a function", test);
  if ("seed" in clusterOptions)
    throw new TypeError(`everySeed: instead of seed, set firstSeed or ${SEED_VARIABLE}.`);
  const fields = [...CLUSTER_OPTIONS, "faults", "firstSeed", "shrinkFor"];
  checkFields("The options of everySeed()", options, fields);
  const seeds = seedsOf(count, firstSeed);
  const kinds = kindsOf(faults);
  const shrinkMs = durationMs('"shrinkFor"', shrinkFor);
  let happened = 0;
  for (let seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
    const run = (prepare: (cluster: TestCluster) => void) =>
      attempt(test, { ...clusterOptions, seed }, prepare);
    let steps: readonly Step[] = [];
    const { failure, elapsedMs } = await run((cluster) => {
      steps = injectRandomFaults(cluster, { seed, kinds });
    });
    happened += steps.length;
    if (failure === undefined) continue;
    const { error } = failure;
    const replay = (some: readonly Step[]) =>
      run((cluster) => {
        for (const step of some) step.apply(cluster);
      });
    const paragraphs = [
      `Seed ${seed} fails after ${formatSpan(elapsedMs)} of virtual time: ${messageOf(error)}`,
      await explain({ options: { ...clusterOptions, seed }, error, steps, shrinkMs, replay }),
      `To run only this seed, set ${SEED_VARIABLE}=${seed}.`,
    ];
    throw new Error(paragraphs.join("\n\n"), { cause: error });
  }
  if (happened === 0 && kinds.length > 0 && seeds.count >= SEEDS_THAT_MEET_FAULTS) {
    throw new Error(
      `everySeed: no fault happened in ${formatCount(seeds.count, "seed")}. Faults need virtual ` +
        'time and stop at quiet(), so call `await cluster.advance("2min")` or `until` before it.',
    );
  }
}

function seedsOf(count: number, first: number): { readonly first: number; readonly count: number } {
  if (!(Number.isSafeInteger(count) && count >= 1))
    throw badArgument("The count of everySeed()", "a whole number from 1", count);
  if (!(Number.isSafeInteger(first) && first >= 0))
    throw badArgument('"firstSeed"', "a whole number from 0", first);
  const only = process.env[SEED_VARIABLE];
  if (only === undefined || only === "") return { first, count };
  if (!/^\d{1,15}$/.test(only)) throw badArgument(SEED_VARIABLE, "a whole number", only);
  return { first: Number(only), count: 1 };
}

function kindsOf(faults: NonNullable<EverySeedOptions["faults"]>): FaultKind[] {
  // `Object.keys` loses the key type.
  const all = Object.keys(IS_DEFAULT) as FaultKind[];
  if (typeof faults !== "object" || faults === null)
    throw badArgument('"faults"', 'like ["cut"] or { failTask: true }', faults);
  const isOn: Readonly<Record<string, boolean | undefined>> = Array.isArray(faults)
    ? Object.fromEntries(faults.map((kind) => [kind, true]))
    : { ...IS_DEFAULT, ...faults };
  for (const kind of Object.keys(isOn)) {
    if (!Object.hasOwn(IS_DEFAULT, kind))
      throw new TypeError(`There is no kind of fault "${kind}". ${choices(kind, all)}`);
  }
  return all.filter((kind) => isOn[kind]);
}
