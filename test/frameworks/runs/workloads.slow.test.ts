/** Made-up workloads in the shape of the public logs that `npm run bench -- traces` replays. */
import { describe, expect, test } from "vitest";
import { prng } from "../../../worker/std/prng.ts";
import { VirtualCluster } from "../../bench/sharing/virtual.ts";
import { bestFit } from "../../bench/traces/best-fit.ts";
import { easy } from "../../bench/traces/easy.ts";
import { replayGpus } from "../../bench/traces/replay-gpus.ts";
import { OWNERS, replayQueue, runOf } from "../../bench/traces/replay-queue.ts";
import { seeds } from "../../support/search.ts";

const MACHINES = 8;

function jobsOf(seed: number) {
  const random = prng(seed);
  return Array.from({ length: 20 }, () => {
    const [seconds, user] = [30 * (1 + random.below(20)), random.below(5)];
    const size = [1, 1, 1, 2, 2, 3, 4, 6, 8][random.below(9)];
    const limit = seconds * [1, 1, 2][random.below(3)];
    return { submitted: 0, seconds, limit, size, user, group: user % 3 };
  });
}

describe.each(Object.entries(OWNERS))("with %s", (_, ownerOf) => {
  test.each(seeds(1))(
    "every expected start is kept while nothing arrives (seed %i)",
    async (seed) => {
      const site = await VirtualCluster.start(MACHINES, 1);
      for (const [at, job] of jobsOf(seed).entries())
        await site.submit({ ...runOf(job, at), ...ownerOf(job) });
      const shown = [];
      for (let runs: unknown[]; runs?.length !== 0;) {
        await site.cluster.advance(47_000);
        ({ runs } = await site.send("GET", "/runs/queue"));
        shown.push(...runs.filter((it) => it.expectedStart));
      }
      const late = shown.filter(
        (it) => site.named(it.id)[0].startMs > Date.parse(it.expectedStart),
      );
      expect(late.map(({ name, expectedStart }) => `${name} ${expectedStart}`)).toEqual([]);
      expect(shown.length).toBeGreaterThan(0);
    },
  );
});

test("jobs start when EASY starts them", async () => {
  const sizes = [5, 6, 3, 3, 2, 1];
  const jobs = [3_600, 600, 7_200, 600, 7_200, 7_200].map((seconds, at) => {
    return { submitted: 60 * at, seconds, limit: seconds, size: sizes[at], user: 0, group: 0 };
  });
  const minutes = [0, 60, 70, 3, 13, 70];
  for (const starts of [easy(jobs, MACHINES), await replayQueue(jobs, MACHINES, () => ({}))])
    expect(starts.map((it) => Math.floor(it / 60))).toEqual(minutes);
});

test.each(seeds(2))(
  "GPU runs start at once wherever best fit starts them (seed %i)",
  async (seed) => {
    const random = prng(seed);
    const sizeOf = (gpus: number, cpus: number) => ({ gpus, cpus, mem: 1_024 * cpus, shares: 0 });
    const machines = random.shuffle([2, 2, 2, 4, 8, 8, 8, 8].map((it) => sizeOf(it, 12 * it)));
    const tasks = Array.from({ length: 30 }, (_, at) => {
      const gpus = [0, 1, 1, 1, 1, 2, 8][random.below(7)];
      const size = sizeOf(gpus, Math.max(1, gpus) * (4 + random.below(9)));
      return { ...size, part: 1, seconds: Infinity, submitted: 3 * at };
    });
    expect(await replayGpus(tasks, machines)).toEqual(bestFit(tasks, machines));
  },
);
