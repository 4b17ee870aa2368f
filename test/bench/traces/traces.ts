/** Public logs of real clusters, replayed beside two textbook schedulers. */
import type { Benchmark, Figure, Measured } from "../figure.ts";
import { bestFit, gpusOf } from "./best-fit.ts";
import { easy, mean, queueFigures } from "./easy.ts";
import { readJobs } from "./logs.ts";
import { replayGpus } from "./replay-gpus.ts";
import { OWNERS, replayQueue } from "./replay-queue.ts";
import {
  filling,
  MEASURED,
  QUEUE_MACHINES,
  type Sample,
  sliceOf,
  totalGpus,
  withEnds,
} from "./samples.ts";

const SAMPLES = [1, 2, 3, 4, 5, 6];
/** As published for EASY on the whole log. */
const KTH_SLOWDOWN = 92.6;

type Figures = Readonly<Record<string, number>>;

interface Comparison {
  readonly key: string;
  readonly figure: Figure;
  of(ours: number, theirs: number): number;
}

/** `replay` returns the figures of Rimrock and of the textbook. Their geometric means count. */
function compared(
  name: string,
  comparisons: readonly Comparison[],
  replay: (folder: string, sample: number) => Promise<readonly Figures[]>,
): Benchmark {
  return {
    name: `traces/${name}`,
    onlyByName: true,
    async measure({ folder, quick }) {
      const pairs = [];
      for (const sample of quick ? [1] : SAMPLES) pairs.push(await replay(folder, sample));
      return comparisons.flatMap(({ key, figure, of }): Measured[] => {
        // A slice may have no wide job.
        const known = pairs.filter((pair) => pair.every((it) => it[key] > 0));
        if (known.length === 0) return [];
        const [rimrock, textbook] = [0, 1].map((side) =>
          Math.exp(mean(known.map((pair) => Math.log(pair[side][key])))),
        );
        const worst = Math.max(...known.map(([ours, theirs]) => of(ours[key], theirs[key])));
        const named = { ...figure, name: `${name}: ${figure.name}` };
        const facts = { rimrock, textbook, worst, samples: known.length };
        return [{ figure: named, samples: [of(rimrock, textbook)], facts }];
      });
    },
  };
}

function ratio(key: string, name: string, atMost: number): Comparison {
  return { key, figure: { name, unit: "times", budget: { atMost } }, of: (a, b) => a / b };
}

function lostGpus(atMost: number): Comparison {
  const name = "GPUs that best fit allocates beyond Rimrock";
  return { key: "allocated", figure: { name, unit: "%", budget: { atMost } }, of: (a, b) => b - a };
}

function queueing(log: string, cpus: number): Benchmark[] {
  const comparisons = [
    ratio("wait", "mean wait, against EASY", 1.3),
    ratio("slowdown", "mean bounded slowdown, against EASY", 1.3),
    ratio("wideWait", "longest wait of a wide job, against EASY", 1.5),
  ];
  return Object.entries(OWNERS).map(([owners, ownerOf]) =>
    compared(
      `${log.toLowerCase()}/${owners.replace(" ", "-")}`,
      comparisons,
      async (folder, sample) => {
        const jobs = sliceOf(readJobs(folder, log), { part: sample / (SAMPLES.length + 1), cpus });
        const both = [await replayQueue(jobs, QUEUE_MACHINES, ownerOf), easy(jobs, QUEUE_MACHINES)];
        return both.map((starts) => queueFigures(jobs, starts, QUEUE_MACHINES));
      },
    ),
  );
}

function packing(
  name: string,
  atMost: number,
  { list = name, everySeconds = 3, fields = {} } = {},
): Benchmark {
  return compared(`gpus/${name}`, [lostGpus(atMost)], async (folder, seed) => {
    const { tasks, machines } = filling(folder, { list, everySeconds, seed });
    return [await replayGpus(tasks, machines, fields), bestFit(tasks, machines)].map((starts) => ({
      allocated: (100 * totalGpus(tasks.filter((_, at) => starts[at] >= 0))) / totalGpus(machines),
    }));
  });
}

function figuresWithEnds({ tasks, machines }: Sample, starts: readonly number[]): Figures {
  const { from, to } = MEASURED;
  const gpuSeconds = tasks.reduce((sum, it, at) => {
    const seconds = Math.min(to, starts[at] + it.seconds) - Math.max(from, starts[at]);
    return sum + gpusOf(it) * Math.max(0, seconds);
  }, 0);
  const waits = tasks.flatMap(({ gpus, submitted }, at) =>
    gpus === 8 && submitted >= from ? starts[at] - submitted : [],
  );
  const allocated = (100 * gpuSeconds) / (totalGpus(machines) * (to - from));
  return { allocated, wait: Math.max(1, mean(waits)) };
}

const largeWait: Comparison = {
  key: "wait",
  figure: {
    name: "wait for 8 GPUs beyond 1.5 times best fit's",
    unit: "s",
    budget: { atMost: 180 },
  },
  of: (ours, theirs) => ours - 1.5 * theirs,
};

const yardstick: Benchmark = {
  name: "traces/easy",
  onlyByName: true,
  measure({ folder }) {
    const jobs = readJobs(folder, "KTH");
    const { slowdown } = queueFigures(jobs, easy(jobs, 100), 100);
    const name = `difference of EASY's slowdown on the whole KTH log from ${KTH_SLOWDOWN}`;
    const figure = { name, unit: "%", budget: { atMost: 0.2 } } as const;
    const samples = [100 * Math.abs(slowdown / KTH_SLOWDOWN - 1)];
    return Promise.resolve([{ figure, samples, facts: { slowdown } }]);
  },
};

export const traces: readonly Benchmark[] = [
  yardstick,
  ...queueing("KTH", 100),
  ...queueing("HPC2N", 240),
  packing("multigpu50", 2),
  packing("cpu250", 1.5),
  packing("fast", 4, { list: "multigpu50", everySeconds: 0.1 }),
  packing("gpushare100", 1.5, { fields: { placement: "pack" } }),
  compared("gpus/ends", [lostGpus(2), largeWait], async (folder, seed) => {
    const sample = withEnds(folder, seed);
    const { tasks, machines } = sample;
    const both = [await replayGpus(tasks, machines), bestFit(tasks, machines)];
    return both.map((starts) => figuresWithEnds(sample, starts));
  }),
];
