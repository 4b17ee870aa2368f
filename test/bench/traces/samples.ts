/** Cuts the logs down to workloads that replay in seconds. */
import { type Prng, prng } from "../../../worker/std/prng.ts";
import { type Arrival, fitsInto, gpusOf } from "./best-fit.ts";
import { mean } from "./easy.ts";
import { type Job, type Pod, readMachines, readPods, type Size } from "./logs.ts";

export const QUEUE_MACHINES = 24;
const SLICE_JOBS = 500;
const GPU_MACHINES = 100;
const LONGEST_SECONDS = 7_200;
/** Of the GPUs, the part that tasks with ends ask for on average. */
const LOAD = 0.9;
/** The cluster fills up before this period, in which a workload with ends is measured. */
export const MEASURED = { from: LONGEST_SECONDS, to: 2 * LONGEST_SECONDS };

/** Begins after `part` of the log, and scales the jobs from a cluster of `cpus`. */
export function sliceOf(
  log: readonly Job[],
  { part, cpus }: { part: number; cpus: number },
): Job[] {
  const from = Math.floor(part * log.length);
  return log
    .slice(from, from + SLICE_JOBS)
    .map((job) => ({ ...job, size: Math.max(1, Math.round((job.size * QUEUE_MACHINES) / cpus)) }));
}

export interface Sample {
  readonly machines: readonly Size[];
  readonly tasks: readonly Arrival[];
}

export function totalGpus(sizes: readonly Size[]): number {
  return sizes.reduce((sum, it) => sum + gpusOf(it), 0);
}

/** Each kind of machine keeps its proportion. */
function machinesOf(folder: string, random: Prng): Size[] {
  const all = readMachines(folder).sort((a, b) => a.gpus - b.gpus || a.cpus - b.cpus);
  const [offset, step] = [random.next(), all.length / GPU_MACHINES];
  return random.shuffle(
    Array.from({ length: GPU_MACHINES }, (_, at) => all[Math.floor((at + offset) * step)]),
  );
}

function possible(pods: readonly Pod[], machines: readonly Size[]): Pod[] {
  return pods.filter((pod) => machines.some((it) => fitsInto(it, pod)));
}

/** Tasks arrive and never end, until they ask for all GPUs. */
export function filling(
  folder: string,
  { list, everySeconds, seed }: { list: string; everySeconds: number; seed: number },
): Sample {
  const random = prng(seed);
  let machines = machinesOf(folder, random);
  let pods = possible(readPods(folder, list), machines);
  if (list.startsWith("gpushare")) {
    pods = pods.map((it) => (it.gpus && it.part <= 0.5 ? { ...it, gpus: 0, shares: 1 } : it));
    const part = totalGpus(pods.filter((it) => it.shares)) / totalGpus(pods);
    machines = machines.map((it) => {
      const shared = Math.floor(part * it.gpus + random.next());
      return { ...it, gpus: it.gpus - shared, shares: 2 * shared };
    });
  }
  const tasks: Arrival[] = [];
  while (totalGpus(tasks) < totalGpus(machines)) {
    const submitted = tasks.length * everySeconds;
    tasks.push({ ...pods[random.below(pods.length)], seconds: Infinity, submitted });
  }
  return { machines, tasks };
}

/** Random arrivals with the sizes of multigpu50, which has no times, and the trace's run times. */
export function withEnds(folder: string, seed: number): Sample {
  const random = prng(seed);
  const machines = machinesOf(folder, random);
  const pods = possible(readPods(folder, "multigpu50"), machines);
  const times = readPods(folder, "default").flatMap(({ seconds }) =>
    seconds > 0 ? Math.min(seconds, LONGEST_SECONDS) : [],
  );
  const gap = (mean(times) * mean(pods.map(gpusOf))) / (LOAD * totalGpus(machines));
  const tasks: Arrival[] = [];
  for (let at = 0; at < MEASURED.to; at += -gap * Math.log(1 - random.next())) {
    const seconds = times[random.below(times.length)];
    tasks.push({ ...pods[random.below(pods.length)], seconds, submitted: at });
  }
  return { machines, tasks };
}
