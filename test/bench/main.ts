/**
 * `npm run bench [-- NAME …] [--json]`: measures, prints figures with their budgets, exits 1 when
 * one is not kept.
 */

import { cpus, totalmem } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { err, ok } from "../../worker/std/result.ts";
import { endEverything, ROOT } from "../e2e/harness.ts";
import { agent } from "./agent.ts";
import { allocator } from "./allocator.ts";
import { allocatorSpare } from "./allocator-spare.ts";
import { measureApart, type Outcome, reportOutcome } from "./apart.ts";
import { auth } from "./auth.ts";
import { cli } from "./cli.ts";
import { clients } from "./clients.ts";
import { commits } from "./commits.ts";
import { costOfDeclines } from "./cost-declines.ts";
import { costOfDns } from "./cost-dns.ts";
import { distant } from "./distant.ts";
import { unpackCommit } from "./earlier-commit.ts";
import {
  type Benchmark,
  budgetText,
  keepsBudget,
  type Measured,
  median,
  numberText,
} from "./figure.ts";
import { fleetDays } from "./fleets/days.ts";
import { fleetPlanning } from "./fleets/planning.ts";
import { historyEvents } from "./history/events.ts";
import { historyOutbox } from "./history/outbox.ts";
import { historyReads } from "./history/reads.ts";
import { jobsAtRest } from "./jobs/at-rest.ts";
import { jobsDueTimes } from "./jobs/due-times.ts";
import { jobsSpeed } from "./jobs/speed.ts";
import { limitHeaps } from "./limits/heap.ts";
import { memory } from "./memory.ts";
import { networkParts } from "./network/parts.ts";
import { paperLocality } from "./paper/locality.ts";
import { paperOverhead } from "./paper/overhead.ts";
import { paperSharing } from "./paper/sharing.ts";
import { peers } from "./peers/peers.ts";
import { projectFiles } from "./project-files.ts";
import { pythonPool } from "./python-pool.ts";
import { reads } from "./reads.ts";
import { scaleParts } from "./scale/parts.ts";
import { servicesAtRest } from "./services/at-rest.ts";
import { servicesBesideQueue } from "./services/beside-queue.ts";
import { servicesGrowth, servicesPlans } from "./services/growth.ts";
import { servicesBehindProxy } from "./services/proxy.ts";
import { servicesSpeed } from "./services/speed.ts";
import { largeArray } from "./sharing/array.ts";
import { deepQueue } from "./sharing/deep-queue.ts";
import { planning } from "./sharing/planning.ts";
import { sharingPreemption } from "./sharing/preemption.ts";
import { sharingQueue } from "./sharing/queue.ts";
import { realGangs } from "./sharing/real-gangs.ts";
import { simulatedGangs } from "./sharing/simulated-gangs.ts";
import { spareCpus } from "./sharing/spare.ts";
import { slurm } from "./slurm/slurm.ts";
import { startLocal } from "./start/local.ts";
import { startWorker } from "./start/worker.ts";
import { strictRestarts } from "./strict-restarts.ts";
import { supervisor } from "./supervisor.ts";
import { supervisorMemory } from "./supervisor-memory.ts";
import { tasks } from "./tasks.ts";
import { testingBugs } from "./testing/bugs.ts";
import { testingSeeds, testingSpeed } from "./testing/kit.ts";
import { traces } from "./traces/traces.ts";
import { ui } from "./ui.ts";
import { operatorView } from "./unattended/operator.ts";
import { overload, powerCuts } from "./unattended/power-cuts.ts";
import { unattended } from "./unattended/unattended.ts";
import { why } from "./why.ts";

const benchmarks: readonly Benchmark[] = [
  allocator,
  allocatorSpare,
  memory,
  tasks,
  distant,
  clients,
  commits,
  cli,
  agent,
  projectFiles,
  startWorker,
  startLocal,
  supervisor,
  supervisorMemory,
  testingSpeed,
  testingSeeds,
  testingBugs,
  auth,
  reads,
  ui,
  why,
  servicesSpeed,
  servicesBehindProxy,
  servicesAtRest,
  servicesGrowth,
  servicesPlans,
  servicesBesideQueue,
  ...networkParts,
  jobsSpeed,
  jobsAtRest,
  jobsDueTimes,
  sharingQueue,
  sharingPreemption,
  largeArray,
  planning,
  simulatedGangs,
  realGangs,
  deepQueue,
  spareCpus,
  ...traces,
  fleetDays,
  fleetPlanning,
  paperSharing,
  paperLocality,
  paperOverhead,
  costOfDeclines,
  ...costOfDns,
  strictRestarts,
  historyEvents,
  historyOutbox,
  historyReads,
  ...limitHeaps,
  ...scaleParts,
  peers,
  pythonPool,
  slurm,
  unattended,
  operatorView,
  powerCuts,
  overload,
];

const { values, positionals } = parseArgs({
  options: {
    folder: { type: "string" },
    beside: { type: "string" },
    pairs: { type: "string", default: "1" },
    agents: { type: "string" },
    chart: { type: "boolean", default: false },
    "job-seconds": { type: "string" },
    quick: { type: "boolean", default: false },
    // Only for the processes that this one starts: the checkout to measure.
    root: { type: "string" },
    json: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
  allowPositionals: true,
});
/** `history` also names `history/reads`. */
const isNamed = ({ name }: Benchmark, given: string): boolean => `${name}/`.startsWith(`${given}/`);
const unknown = positionals.find((name) => !benchmarks.some((each) => isNamed(each, name)));
if (values.help || unknown !== undefined) {
  const names = benchmarks.map(({ name }) => name).join(" | ");
  if (unknown !== undefined) console.error(`no benchmark is called '${unknown}'`);
  console.log(`npm run bench -- [${names}] [--json] [--folder PATH] [--beside COMMIT]`);
  console.log("With --beside: [--pairs N] measures both N times, in alternating order");
  console.log("For scale: [--agents N[,N…]]");
  console.log("For paper: [--chart] redraws docs/images/paper.svg; [--job-seconds N], default 60");
  console.log("For sharing/spare, only by name: [--chart] redraws its chart; [--quick] is a trial");
  console.log("For allocator and sharing: RIMROCK_SHARING=all adds GPUs, reclaiming and past use");
  console.log("For traces, only by name: --folder has the logs; [--quick] replays one sample");
  console.log("For cost/restarts: [--job-seconds N], default 600");
  console.log("For peers, which downloads Nomad and runs only by name: [--quick] is a short trial");
  console.log("For python-pool, which downloads Dask and runs only by name: [--quick] is a trial");
  console.log("For unattended, which runs only by name: [--quick] has one fault of each kind");
  console.log("For unattended/faults: RIMROCK_FULL=yes adds another team's endless queue");
  console.log("For services/beside-queue, which runs only by name: [--quick] has one round");
  process.exit(values.help ? 0 : 2);
}

if (!/^[1-9]\d*(,[1-9]\d*)*$/.test(values.agents ?? "1")) {
  console.error("--agents needs numbers from 1, such as 4000,8000");
  process.exit(2);
}
if (!/^[1-9]\d*$/.test(values.pairs)) {
  console.error("--pairs needs a number from 1");
  process.exit(2);
}
if (positionals.some((name) => name.startsWith("traces")) && values.folder === undefined) {
  console.error("traces needs --folder PATH; test/bench/README.md says where to get the logs");
  process.exit(2);
}
const jobSeconds = values["job-seconds"];
if (!/^[1-9]\d*$/.test(jobSeconds ?? "1")) {
  console.error("--job-seconds needs a number from 1");
  process.exit(2);
}
if (values.beside !== undefined && (values.chart || values.quick || jobSeconds !== undefined)) {
  console.error("--beside cannot be combined with --chart, --quick or --job-seconds");
  process.exit(2);
}
const options = {
  folder: values.folder,
  agents: values.agents?.split(",").map(Number),
  chart: values.chart,
  quick: values.quick,
  jobSeconds: jobSeconds === undefined ? undefined : Number(jobSeconds),
};
const root = values.beside && unpackCommit(values.beside);

const measured: Measured[] = [];
const failures: string[] = [];
const tables: string[] = [];

process.once("uncaughtException", (error) => {
  // The earlier benchmarks may have taken many minutes.
  if (values.root === undefined) (values.json ? printJson : print)(measured);
  console.error(error);
  // Ending the cluster fails the calls that are still in flight.
  process.on("uncaughtException", () => {});
  const failure = err(String(error).split("\n")[0] ?? "");
  void Promise.allSettled([reportOutcome(failure), endEverything()]).then(() => process.exit(1));
});

for (const benchmark of benchmarks) {
  const isWanted = positionals.some((name) => isNamed(benchmark, name));
  if (!isWanted && (positionals.length > 0 || benchmark.onlyByName)) continue;
  const from = measured.length;
  if (!values.json) console.error(`measuring ${benchmark.name} …`);
  if (root) await compare(benchmark, root);
  else measured.push(...(await benchmark.measure({ ...options, root: values.root })));
  if (benchmark.table) tables.push(benchmark.table(measured.slice(from)));
}
if (values.root !== undefined) await reportOutcome(ok(measured));
else if (values.json) printJson(measured);
else print(measured);
for (const failure of failures) console.error(failure);
process.exit(failures.length === 0 && measured.every(keepsBudget) ? 0 : 1);

async function compare({ name, comparable }: Benchmark, otherRoot: string): Promise<void> {
  const sizes = values.agents === undefined ? [] : [`--agents=${values.agents}`];
  const measureAt = (checkout: string): Promise<Outcome> => {
    const args = [name, "--json", `--root=${checkout}`, ...sizes];
    return comparable || checkout === ROOT
      ? measureApart(fileURLToPath(import.meta.url), args)
      : measureApart(join(checkout, "test/support/run.mjs"), ["bench", ...args]);
  };
  let own: Outcome = ok([]);
  let others: Outcome = ok([]);
  for (let pair = 0; pair < Number(values.pairs); pair++) {
    // The speed of a shared machine drifts, so neither side is always first.
    for (const checkout of pair % 2 === 0 ? [ROOT, otherRoot] : [otherRoot, ROOT]) {
      if (!values.json && checkout !== ROOT)
        console.error(`measuring ${name} at ${values.beside} …`);
      if (checkout === ROOT) own = pooled(own, await measureAt(checkout));
      else others = pooled(others, await measureAt(checkout));
      if (own.ok) continue;
      failures.push(`${name} failed in this checkout: ${own.error}`);
      return;
    }
  }
  for (const each of own.ok ? own.value : []) {
    const beside = others.ok
      ? others.value.find(({ figure }) => figure.name === each.figure.name)
      : { failure: others.error };
    measured.push({ ...each, beside });
  }
}

/** The samples of both outcomes, figure by figure, or the first failure. */
function pooled(earlier: Outcome, later: Outcome): Outcome {
  if (!earlier.ok) return earlier;
  if (!later.ok) return later;
  const samplesOf = (name: string): readonly number[] =>
    earlier.value.find(({ figure }) => figure.name === name)?.samples ?? [];
  return ok(
    later.value.map((it) => ({ ...it, samples: [...samplesOf(it.figure.name), ...it.samples] })),
  );
}

/** Figures of a workload one line each, the others as one list. */
function printJson(all: readonly Measured[]): void {
  for (const { workload, samples, facts } of all) {
    if (workload === undefined) continue;
    const times = { median_ms: median(samples), min_ms: Math.min(...samples) };
    console.log(JSON.stringify({ ...workload, ...times, runs: samples.length, ...facts }));
  }
  const others = all.filter(({ workload }) => workload === undefined);
  if (others.length > 0) console.log(JSON.stringify(others.map(summary), null, 2));
}

function summary(each: Measured): Record<string, unknown> {
  const { figure, samples, beside } = each;
  const [min, max] = [Math.min(...samples), Math.max(...samples)];
  return {
    ...figure,
    median: median(samples),
    min,
    max,
    runs: samples.length,
    kept: keepsBudget(each),
    facts: each.facts,
    beside: beside && ("failure" in beside ? beside : summary(beside)),
  };
}

function print(all: readonly Measured[]): void {
  const [first] = cpus();
  console.log(
    `${cpus().length} × ${first?.model ?? "?"}, ${Math.round(totalmem() / 2 ** 30)} GB, node ${process.version}`,
  );
  console.log("median [min … max], runs; budget; Mesos 1.12");
  for (const each of all) {
    const { figure, beside } = each;
    const scale = figure.mesos === undefined ? "" : `; Mesos ${figure.mesos}`;
    console.log(`${keepsBudget(each) ? "ok  " : "OVER"} ${figure.name}`);
    printSamples(each, `${budgetText(figure)}${scale}`);
    if (beside === undefined) continue;
    if ("failure" in beside) console.log(`       failed (${beside.failure}); at ${values.beside}`);
    else {
      const ratio = median(each.samples) / median(beside.samples);
      const compared = Number.isFinite(ratio) ? `; ours ÷ this: ${ratio.toFixed(2)}` : "";
      printSamples(beside, `at ${values.beside}${compared}`);
    }
  }
  for (const table of tables) console.log(`\n${table}`);
}

function printSamples({ figure, samples, facts = {} }: Measured, remark: string): void {
  const range = `[${numberText(Math.min(...samples))} … ${numberText(Math.max(...samples))}], ${samples.length}`;
  console.log(`       ${numberText(median(samples))} ${figure.unit} ${range}; ${remark}`);
  const named = Object.entries(facts).map(([name, fact]) => `${name} ${numberText(fact)}`);
  if (named.length > 0) console.log(`       ${named.join(", ")}`);
}
