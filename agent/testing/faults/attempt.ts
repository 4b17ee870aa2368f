/** One run of a test on a fresh cluster. */
import { afterIo, realInterval } from "../real-work.ts";
import { TestCluster, type TestClusterOptions } from "../test-cluster.ts";
import { faultsOf } from "./injector.ts";

/** Counted in ticks, so that a pause in a debugger or on a busy machine counts as one. */
const STALL = { tickMs: 1_000, ticks: 10 };

export type SeedTest = (cluster: TestCluster) => unknown;

export interface Outcome {
  /** Undefined if the test has passed. */
  readonly failure: { readonly error: unknown } | undefined;
  readonly elapsedMs: number;
  readonly trace: () => readonly string[];
}

/** `prepare` injects the faults. Rejects only if the cluster cannot be created. */
export async function attempt(
  test: SeedTest,
  options: TestClusterOptions,
  prepare: (cluster: TestCluster) => void,
): Promise<Outcome> {
  // Lets the test runner's timers fire.
  await afterIo();
  const cluster = new TestCluster(options);
  const faults = faultsOf(cluster);
  prepare(cluster);
  let stall: Error | undefined;
  let stopWatching = (): void => {};
  let failure = await new Promise<Outcome["failure"]>((resolve) => {
    const fail = (error: unknown): void => resolve({ error });
    let [lastMs, ticks] = [0, 0];
    stopWatching = realInterval(STALL.tickMs, () => {
      ticks = faults.elapsedMs === lastMs ? ticks + 1 : 0;
      lastMs = faults.elapsedMs;
      if (ticks < STALL.ticks) return;
      stall = stalled();
      fail(stall);
    });
    // Awaiting the test would put our callers into the stack of its errors, which must not vary.
    (async () => await test(cluster))().then(() => resolve(undefined), fail);
  });
  stopWatching();
  const { elapsedMs } = faults;
  await cluster.close().catch((error: unknown) => {
    // A scheduler that has crashed is the reason why the test waits in vain.
    if (failure === undefined || stall !== undefined) failure = { error };
  });
  return { failure, elapsedMs, trace: () => cluster.trace() };
}

function stalled(): Error {
  return new Error(
    `The test has waited for ${(STALL.tickMs * STALL.ticks) / 1_000} s without letting virtual ` +
      "time pass. For a promise that needs time, write `await cluster.wait(promise)` " +
      "instead of `await promise`.",
  );
}
