/**
 * The master alone in a workerd, on one core and within a Durable Object's memory, while a feeder
 * on another core keeps every agent busy. The README of the benchmarks says what that leaves out.
 */
import { workerSettings } from "../../../../agent/dev/control-plane.ts";
import { STRICT_HEAP_MB } from "../../../../worker/protocol/cloudflare/strict.ts";
import { BUDGET_BYTES } from "../../../../worker/runtime/memory.ts";
import { endEverything, freePort, ROOT } from "../../../e2e/harness.ts";
import { type Benchmark, type Measured, median } from "../../figure.ts";
import { bundleWorker, heapMb, startWorkerd, type Workerd } from "../bare-workerd.ts";
import { TASK_KINDS, type TaskKind } from "../task-kinds.ts";
import type { Counts } from "./feeder.ts";

/** Per second, while the cost of a task is measured. */
const TASK_RATE = 200;
const ROUNDS = 3;
/** What an isolate has left for code, state and garbage when traffic takes all of its budget. */
const HEAP_MB = STRICT_HEAP_MB - BUDGET_BYTES / 2 ** 20;
/** The limit covers both generations, and V8 chooses their sizes: Cloudflare offers no tuning. */
const HEAP_FLAG = `--max-heap-size=${HEAP_MB}`;
const PROBES = 100;
const OVERHEAD_MS = 1_000;
/** The first mean would leave the master so busy, and each next one is shorter by this factor. */
const FIRST_LOAD = 0.42;
const SHORTER = 0.88;

interface Cluster {
  readonly master: Workerd;
  /** Calls a method of the feeder, and returns what it has counted meanwhile. */
  step<T>(name: "fill" | "run" | "probe", ...args: number[]): Promise<Step<T>>;
  heapMb(): Promise<number>;
}

type Step<T> = Counts & { readonly result: T; readonly cpuMs: number; readonly tookMs: number };

const kinds = Object.keys(TASK_KINDS) as TaskKind[];

export const busyMaster: readonly Benchmark[] = kinds.flatMap((kind) => [
  {
    name: `scale/busy/cost/${kind}`,
    comparable: true,
    async measure({ root = ROOT, agents: sizes = [5_000] }) {
      const measured: Measured[] = [];
      for (const agents of sizes)
        measured.push(...(await withCluster(root, kind, agents, (it) => cost(it, kind, agents))));
      return measured;
    },
  },
  {
    name: `scale/busy/promoted/${kind}`,
    comparable: true,
    onlyByName: true,
    measure: ({ root = ROOT, agents: [agents = 10_000] = [] }) =>
      withCluster(root, kind, agents, (it) => promoted(it, kind, agents), ["--trace-gc-nvp"]),
  },
  {
    name: `scale/busy/limit/${kind}`,
    comparable: true,
    onlyByName: true,
    measure: ({ root = ROOT, agents: [agents = 10_000] = [] }) =>
      withCluster(root, kind, agents, async (cluster) => {
        const costs = await cost(cluster, kind, agents);
        const cpuMs = median(costs[0].samples) / 1_000;
        return [...costs, ...(await limit(cluster, kind, { agents, cpuMs }))];
      }),
  },
]);

async function withCluster<T>(
  root: string,
  kind: TaskKind,
  agents: number,
  use: (cluster: Cluster) => Promise<T>,
  v8Flags: readonly string[] = [],
): Promise<T> {
  try {
    const script = await bundleWorker("busy/worker.mjs", root);
    const classes = Object.entries(workerSettings.durableObjects);
    const objects = Object.fromEntries(classes.map(([name, it]) => [name, it.className]));
    const [inspector, ...addresses] = [await address(), await address(), await address()];
    const options = (core: 0 | 1, flags: readonly string[] = []) => ({
      script,
      core,
      objects: { ...objects, FEEDER: "FeederObject" },
      variables: { RIMROCK_OPEN: "yes", PEER: addresses[1 - core], KIND: kind },
      flags: [`--debug-port=${addresses[core]}`, ...flags],
    });
    const master = await startWorkerd({
      ...options(0, [`--inspector-addr=${inspector}`]),
      v8Flags: ["--expose-gc", HEAP_FLAG, ...v8Flags],
    });
    const feeder = await startWorkerd(options(1));
    let before: Partial<Counts> = {};
    const cluster: Cluster = {
      master,
      heapMb: () => master.read("/gc").then(() => heapMb(inspector)),
      async step(name, ...args) {
        const [beganMs, beganCpuMs] = [performance.now(), master.threadCpuMs()];
        const { error, result, counts } = await feeder.read(`/${name}/${args.join("/")}`);
        if (error !== undefined) throw new Error(`the feeder failed: ${error}`);
        const grown = Object.entries(counts).map(([key, sum]) => [key, sum - (before[key] ?? 0)]);
        before = counts;
        const [tookMs, cpuMs] = [performance.now() - beganMs, master.threadCpuMs() - beganCpuMs];
        return { ...Object.fromEntries(grown), result, tookMs, cpuMs };
      },
    };
    await cluster.step("fill", agents);
    return await use(cluster);
  } finally {
    await endEverything();
  }
}

async function address(): Promise<string> {
  return `127.0.0.1:${await freePort()}`;
}

async function cost(
  { master, step }: Cluster,
  kind: TaskKind,
  agents: number,
): Promise<Measured[]> {
  const run = (tasks: number) => step("run", (agents * 1_000) / TASK_RATE, tasks);
  const flatOut = (tasks: number) => step<void>("run", agents, tasks);
  // A page is rewritten only after many of its tasks have ended.
  await flatOut(Math.max(agents / 3, 3_000));
  const saturated = await flatOut(Math.max(agents / 6, 4_000));
  // The master works off its queue.
  await run(3 * TASK_RATE);
  const rounds: Step<void>[] = [];
  const rowsBefore = await master.read<Record<string, number>>("/meter");
  while (rounds.length < ROUNDS) rounds.push(await run(Math.max(agents / 20, 1_500)));
  const tasks = rounds.reduce((sum, { ended }) => sum + ended, 0);
  const rows = Object.entries(await master.read<Record<string, number>>("/meter"))
    .map(([key, sum]) => [key, (sum - (rowsBefore[key] ?? 0)) / tasks] as const)
    .filter(([, perTask]) => perTask >= 0.01);
  const mean = (key: keyof Step<void>): number =>
    rounds.reduce((sum, round) => sum + round[key], 0) / tasks;
  const load = `${agents} busy agents, ${TASK_KINDS[kind]}`;
  const name = `CPU of the master's thread a task, ${load}`;
  return [
    {
      figure: { name: `${name}, at ${TASK_RATE} tasks/s`, unit: "us" },
      samples: rounds.map(({ cpuMs, ended }) => (1_000 * cpuMs) / ended),
      facts: {
        tasks_a_second: 1_000 / mean("tookMs"),
        calls_of_relays: mean("relayCalls"),
        calls_of_frameworks: mean("frameworkCalls"),
        calls_to_relays: mean("callsToRelays"),
        ...Object.fromEntries(rows),
      },
    },
    {
      figure: { name: `${name}, saturated`, unit: "us" },
      samples: [(1_000 * saturated.cpuMs) / saturated.ended],
      facts: { tasks_a_second: (1_000 * saturated.ended) / saturated.tookMs },
    },
  ];
}

/** What reaches V8's old generation decides how often a full collection stops the master. */
async function promoted(
  { master, step }: Cluster,
  kind: TaskKind,
  agents: number,
): Promise<Measured[]> {
  const run = (tasks: number) => step("run", (agents * 1_000) / TASK_RATE, tasks);
  await run(Math.max(agents / 3, 3_000));
  const [samples, facts] = [[] as number[], { full_collections: 0, us_a_task: 0 }];
  while (samples.length < ROUNDS) {
    const before = master.output().length;
    const { ended, cpuMs } = await run(2_500);
    const trace = master.output().slice(before);
    const bytes = [...trace.matchAll(/\bpromoted"?[=:] ?(\d+)/g)].map(([, it]) => Number(it));
    if (bytes.length === 0) throw new Error(`V8 reported no collection: ${trace.slice(0, 500)}`);
    samples.push(bytes.reduce((sum, it) => sum + it) / ended / 1_000);
    facts.full_collections += trace.match(/\bgc"?[=:] ?"?m[cs]\b/g)?.length ?? 0;
    facts.us_a_task += (1_000 * cpuMs) / ended / ROUNDS;
  }
  const name = `bytes promoted a task, ${agents} busy agents, ${TASK_KINDS[kind]}`;
  return [{ figure: { name, unit: "kB" }, samples, facts }];
}

/** Shortens the tasks until the probes are late, and then kills the master. */
async function limit(
  { master, step, heapMb }: Cluster,
  kind: TaskKind,
  { agents, cpuMs }: { readonly agents: number; readonly cpuMs: number },
): Promise<Measured[]> {
  const facts: Record<string, number> = {};
  let kept: (Step<number[]> & { readonly seconds: number }) | undefined;
  let hasFailed = false;
  for (let mean = (agents * cpuMs) / 1_000 / FIRST_LOAD; kept === undefined || !hasFailed;) {
    const seconds = Math.ceil(mean);
    // The master works off the queue of the previous round.
    await step("run", seconds * 1_000, (5 * agents) / seconds);
    const round = await step<number[]>("probe", seconds * 1_000, PROBES);
    const p99 = round.result.toSorted((a, b) => a - b)[Math.ceil(PROBES * 0.99) - 1];
    facts[`p50_ms_at_${seconds}_s`] = median(round.result);
    facts[`p99_ms_at_${seconds}_s`] = p99;
    const isKept = p99 < OVERHEAD_MS && round.stalledMs === 0;
    if (isKept) kept = { ...round, seconds };
    hasFailed ||= !isKept;
    // Until one is kept, the tasks get longer instead.
    mean *= kept ? SHORTER : 1 / SHORTER;
    if (mean > agents / 10) throw new Error(`no duration is long enough: ${JSON.stringify(facts)}`);
  }
  const heap = await heapMb();
  const killedMs = performance.now();
  await master.killAndRestart();
  const metrics = await master.read<Record<string, number>>("/metrics/snapshot");
  const restartMs = performance.now() - killedMs;
  const load = `${agents} busy agents, ${TASK_KINDS[kind]}`;
  return [
    {
      figure: { name: `shortest mean task with a p99 overhead under 1 s, ${load}`, unit: "s" },
      samples: [kept.seconds],
      facts: { tasks_a_second: (kept.ended * 1_000) / kept.tookMs, ...facts },
    },
    {
      figure: {
        name: "calls of relays a task at that rate",
        unit: "calls",
        budget: { atMost: 0.3 },
      },
      samples: [kept.relayCalls / kept.ended],
      facts: { a_second: (1_000 * kept.relayCalls) / kept.tookMs },
    },
    {
      figure: { name: `heap, ${load}`, unit: "MB", budget: { atMost: HEAP_MB } },
      samples: [heap],
    },
    {
      figure: { name: `from kill -9 until the master responds, ${load}`, unit: "ms" },
      samples: [restartMs],
      facts: { running_tasks: metrics["master/tasks_running"] },
    },
  ];
}
