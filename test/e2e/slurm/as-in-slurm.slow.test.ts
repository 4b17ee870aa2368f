/**
 * Random calls of sbatch and srun run under Slurm and under Rimrock, each with two idle nodes. What
 * their tasks see, their files and their exit codes must agree, unless Rimrock rejects an option by
 * name. The exceptions are marked "Guide:", and are differences that docs/reference/slurm.md lists.
 * A seed has ten calls. To repeat one seed, set RIMROCK_SEED to it, and RIMROCK_SEARCH=0.01.
 */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { PMI, startSlurm, TUNED } from "../../bench/slurm/real-slurm.ts";
import { requirement } from "../../support/require.ts";
import { demandsCoverage, seeds } from "../../support/search.ts";
import { endEverything } from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";
import { type Call, commandOf, randomCalls, sessionOf } from "./random-job.ts";
import { joinSlurmNodes, play, type Variables } from "./sessions.ts";

/** What one call did. */
interface Result {
  /** The probe's record of each task. */
  readonly tasks: readonly Variables[];
  /** Those records and all other files, in a form that both systems should share. */
  readonly facts: Variables;
  /** The commands' own lines, which each system words in its own way. */
  readonly messages: string;
}

const MESSAGE = /^(\s*\d+: )?(srun|sbatch|rimrock|slurm|slurmstepd[\w-]*): |^ {2}rimrock runs /;
/** What Slurm runs, and Rimrock rejects by name. */
const REJECTED = [
  /--array is not supported with several nodes/,
  /--nodelist must name all nodes of the job|excluded by the constraint hostname=/,
  /invalid --distribution 'plane/,
  /tasks do not fit on . nodes with --ntasks-per-node/,
];

/** They are the same, except for a step. */
type Calls = Readonly<Record<"job" | "call", Call>>;
interface Seen extends Calls {
  readonly slurm: string | undefined;
  readonly rimrock: string | undefined;
  readonly tasks: number;
}

const has = ({ options }: Call, pattern: RegExp): boolean => options.some((it) => pattern.test(it));
const hasBothCounts = (it: Call): boolean => has(it, /^--ntasks-per/) && has(it, /^-n|^--ntasks=/);
const CPUS = /^(-c|--cpus-per-task)/;

/** When a variable may have another value. See also `sameAllocation`. */
const DIFFERENCES: Readonly<Record<string, (seen: Seen) => boolean>> = {
  // Guide: a step that takes only what it needs inherits the job's -c. Outside a job, the step of
  // `srun --exclusive` has all CPUs.
  SLURM_CPUS_ON_NODE: ({ job, call, slurm, rimrock }) =>
    Number(rimrock) > Number(slurm) &&
    call.tool === "srun" &&
    has(call, /^--exact|^--exclusive/) &&
    !has(call, CPUS) &&
    (call === job || has(job, CPUS)),
  // Guide: with both -n and --ntasks-per-node, SLURM_TASKS_PER_NODE adds up to SLURM_NTASKS, and
  // SLURM_NTASKS_PER_NODE is always set.
  SLURM_TASKS_PER_NODE: ({ job, call }) =>
    (call.tool === "sbatch" || has(call, /^-E|^--preserve-env/)) && hasBothCounts(job),
  SLURM_NTASKS_PER_NODE: ({ job, slurm }) => slurm === "unset" && hasBothCounts(job),
  // Guide: a step with one task gets no PMI, which it does not need.
  PMI_RANK: ({ rimrock, tasks }) => rimrock === "unset" && tasks === 1,
  PMI_SIZE: ({ rimrock, tasks }) => rimrock === "unset" && tasks === 1,
  // This Slurm does not allocate memory, so it only passes on some of the requests.
  SLURM_MEM_PER_NODE: ({ job, slurm }) => slurm === "unset" && has(job, /^--mem=/),
  SLURM_MEM_PER_CPU: ({ job, slurm }) => slurm === "unset" && has(job, /^--mem-per-cpu/),
};

/** Slurm 22.05 crashes on a few calls, and waits forever on others. */
class SlurmFailure extends Error {}

// Without the last setting, Slurm would queue a job that is larger than the cluster.
const newSlurm = () => startSlurm(2, { settings: [TUNED, PMI, "EnforcePartLimits=ALL"] });

const installed = requirement("slurm");

describe.skipIf(installed.missing)(installed.title("random calls of sbatch and srun"), () => {
  let systems: Readonly<Record<"slurm" | "rimrock", Variables>>;
  const outcomes: string[] = [];

  beforeAll(async () => {
    const rimrock = await joinSlurmNodes((await createCluster()).url, 2);
    systems = { slurm: await newSlurm(), rimrock };
  });
  afterAll(endEverything);

  async function compare(call: Call): Promise<readonly string[]> {
    const reports: string[] = [];
    const runs = [run(call, systems.slurm), run(call, systems.rimrock)] as const;
    await Promise.allSettled(runs);
    // A failure of Rimrock counts even if Slurm has failed too.
    let ours = await runs[1];
    let theirs = await runs[0];
    const added = sameAllocation(call, theirs[0], ours[0]);
    if (added) theirs = await run({ ...call, options: [...call.options, ...added] }, systems.slurm);
    const spare = spareCpus(call, theirs[0], ours[0]);
    if (spare) ours = await run({ ...call, options: [...call.options, spare] }, systems.rimrock);
    for (const [at, it] of [call, ...call.steps].entries()) {
      const [expected, actual] = [theirs[at], ours[at]];
      if (!expected || !actual) break;
      const story = [...new Set([call, it])].map(commandOf).join("\n  ");
      const said = `Slurm ${added?.join(" ") ?? ""}: ${expected.messages}\nRimrock: ${actual.messages}`;
      const outcome = overfillsNode(it, expected)
        ? "too large for Slurm"
        : outcomeOf(expected, actual);
      outcomes.push(added && at === 0 ? "another allocation" : outcome);
      const problems =
        outcome === "ran" ? disagreements({ job: call, call: it }, expected, actual) : [];
      if (problems.length > 0) reports.push([story, ...problems, said].join("\n"));
    }
    return reports;
  }

  test.for(seeds(40))("agree for seed %d", { timeout: 300_000 }, async (seed) => {
    const reports: string[] = [];
    for (const call of randomCalls(seed)) {
      try {
        reports.push(...(await compare(call)));
      } catch (error) {
        if (!(error instanceof SlurmFailure)) throw error;
        console.log(`Slurm failed on seed ${seed}, ${commandOf(call)}: ${error.message}`);
        outcomes.push("Slurm failed");
        systems = { ...systems, slurm: await newSlurm() };
      }
    }
    if (reports.length > 0) expect.fail(reports.join("\n\n"));
  });

  test.runIf(demandsCoverage)("mostly run under both", () => {
    const count = (outcome: string): number => outcomes.filter((it) => it === outcome).length;
    console.log([...new Set(outcomes)].map((it) => `${it}: ${count(it)}`).join("\n"));
    expect(count("ran")).toBeGreaterThan((outcomes.length * 2) / 3);
  });
});

/** The options with which Slurm allocates what Rimrock did, if a listed difference explains it. */
function sameAllocation(call: Call, theirs?: Result, ours?: Result): string[] | undefined {
  // Guide: an array's tasks run on one node each, so Slurm must reject it on one node too.
  if (ours?.messages.includes("With --array, a range of -N gives only one node")) return ["-N1"];
  const [expected, actual] = [theirs?.tasks[0], ours?.tasks[0]];
  if (!expected || !actual) return undefined;
  // Guide: a range of -N may give another count within it, such as one for an array.
  const counts = ["SLURM_JOB_NUM_NODES", "SLURM_NTASKS"];
  if (has(call, /^-N1-2/) && counts.some((name) => expected[name] !== actual[name]))
    return [`-N${actual.SLURM_JOB_NUM_NODES}`];
  // Guide: an array's tasks run on one node each. Slurm spreads a later task over the CPUs that
  // the earlier ones leave free.
  const isSpread = (task: Variables): boolean => task.SLURM_JOB_NUM_NODES !== "1";
  if (has(call, /^--array|^-a /) && !isSpread(expected) && theirs.tasks.some(isSpread))
    return ["-N1"];
  // Guide: all nodes of a job get the same CPUs, and the tasks are spread evenly.
  const isUneven = expected.SLURM_JOB_CPUS_PER_NODE?.includes(",");
  const taskCpus = Number(actual.SLURM_CPUS_PER_TASK) || 1;
  const tasks = Number(expected.SLURM_NTASKS);
  return isUneven ? [`--mincpus=${Math.ceil(tasks / 2) * taskCpus}`] : undefined;
}

/** Guide: beside -n, --ntasks-per-node reserves no CPUs. Returns the option that adds them. */
function spareCpus(call: Call, theirs?: Result, ours?: Result): string | undefined {
  const [expected, actual] = [theirs?.tasks[0], ours?.tasks[0]];
  if (!hasBothCounts(call) || !expected || !actual) return undefined;
  const cpusOf = (task: Variables) => Number.parseInt(task.SLURM_JOB_CPUS_PER_NODE ?? "", 10);
  const full = Number(actual.SLURM_NTASKS_PER_NODE) * (Number(actual.SLURM_CPUS_PER_TASK) || 1);
  return cpusOf(expected) === full && cpusOf(actual) < full ? `--mincpus=${full}` : undefined;
}

/** Guide: for -c without a number of tasks, Rimrock counts only the CPUs of the step's nodes. */
function overfillsNode(step: Call, theirs: Result): boolean {
  const hasOneNode = has(step, /^-N1$/) || (has(step, /^-N1-2/) && has(step, /^-x|^--exclude/));
  const isFilling = has(step, CPUS) && hasOneNode && !has(step, /^-n|^--ntasks/);
  return isFilling && theirs.messages.includes("More processors requested than permitted");
}

/** Guide: if the tasks do not fit with --ntasks-per-node, Slurm's srun ignores that option. */
function exceedsTasksPerNode({ messages }: Result): boolean {
  const [, perNode, tasks, nodes] =
    /can't honor --ntasks-per-node set to (\d+) .* tasks (\d+) .* nodes (\d+)/.exec(messages) ?? [];
  return Number(tasks) > Number(perNode) * Number(nodes);
}

function outcomeOf(theirs: Result, ours: Result): string {
  const isRejected = ({ tasks, facts, messages }: Result): boolean =>
    tasks.length === 0 && facts.code !== "0" && messages.includes(": error: ");
  if (!isRejected(ours)) return "ran";
  if (isRejected(theirs)) return "rejected by both";
  if (exceedsTasksPerNode(theirs) && ours.messages.includes("configuration is not available"))
    return "too few nodes for --ntasks-per-node";
  return REJECTED.find((it) => it.test(ours.messages))?.source ?? "ran";
}

function disagreements(calls: Calls, theirs: Result, ours: Result): readonly string[] {
  const summary = ({ tasks, facts }: Result): string =>
    `${tasks.length} (exit code ${facts.code} ${facts.end ?? ""})`;
  if (theirs.tasks.length !== ours.tasks.length)
    return [`tasks: Slurm has ${summary(theirs)}, Rimrock has ${summary(ours)}`];
  return Object.keys({ ...theirs.facts, ...ours.facts }).flatMap((name) => {
    const [slurm, rimrock] = [theirs.facts[name], ours.facts[name]];
    const differs = DIFFERENCES[name.split(" ")[1] ?? ""];
    if (slurm === rimrock || differs?.({ ...calls, slurm, rimrock, tasks: ours.tasks.length }))
      return [];
    return `${name}: Slurm has ${slurm}, Rimrock has ${rimrock}`;
  });
}

/** The results of the call, and of its steps if it started. */
async function run(call: Call, system: Variables): Promise<readonly Result[]> {
  const [top = "", ...problems] = (await play({ commands: sessionOf(call) }, system)).split("\n");
  if (problems.length > 0 && system.SLURM_CONF) throw new SlurmFailure(problems.join("\n"));
  expect(problems, commandOf(call)).toEqual([]);
  const result = resultOf(top, call);
  return [result, ...(result.tasks.length > 0 ? call.steps.map((it) => resultOf(top, it)) : [])];
}

function resultOf(top: string, { folder, options }: Call): Result {
  const paths = readdirSync(join(top, folder), { recursive: true, encoding: "utf8" }).sort();
  const files = paths
    .filter((path) => statSync(join(top, folder, path)).isFile())
    .map((path) => {
      const text = readFileSync(join(top, folder, path), "utf8").replaceAll(top, "TOP");
      return { path, lines: text.split("\n").filter(Boolean) };
    });
  const records = files.filter(({ path }) => path.startsWith("task."));
  const tasks = records.map(({ lines }) =>
    Object.fromEntries(lines.map((it) => it.split(/=(.*)/))),
  );
  const [first = {}] = tasks;
  const base = Number(first.SLURM_ARRAY_JOB_ID) || Number(first.SLURM_JOB_ID);
  const relative = (id: string): string => `ID+${Number(id) - base}`;
  const facts: Record<string, string> = {};
  for (const [at, task] of tasks.entries()) {
    const nameNodes = nodeNamer(task, options, folder.startsWith("step"));
    for (const [name, value] of Object.entries<string>(task)) {
      const isId = /JOB_?ID$/.test(name) && value !== "unset";
      // Which rejected steps use up a number is not documented.
      const isLater = name === "SLURM_STEP_ID" && /^step[1-9]/.test(folder);
      const fact = isId ? relative(value) : isLater ? value.replace(/\d+/, "N") : nameNodes(value);
      facts[`${records[at]?.path} ${name}`] = fact;
    }
    facts[`${records[at]?.path} lines`] = `${records[at]?.lines.length}`;
  }
  for (const { path, lines } of files.filter((it) => !records.includes(it))) {
    const name = path
      .replace(/(?<=\.j|slurm-)\d+/, relative)
      .replace(`.s${first.SLURM_STEP_ID}.`, ".STEP.");
    const own = lines.filter((line) => !MESSAGE.test(line));
    // The tasks write at the same time, so the order of their lines is arbitrary.
    facts[name] = own
      .sort()
      .join("|")
      .replace(/(?<=^Submitted batch job )\d+/, relative);
  }
  const messages = files.flatMap(({ lines }) => lines.filter((line) => MESSAGE.test(line)));
  return { tasks, facts, messages: messages.join("\n") };
}

/** Where the options leave the choice of a node open, it is named by its place in the job. */
function nodeNamer(task: Variables, options: readonly string[], isStep: boolean) {
  const expand = (text: string): string =>
    text.replace(/^n\[(\d)[-,](\d)\]$/, (_, one, other) => `n${one},n${other}`);
  const nodes = expand(task.SLURM_JOB_NODELIST ?? "").split(",");
  const isChosen = options.some((it) => /^(-[wxr]|--exclude)/.test(it));
  const nameOf = (node: string): string => {
    if (isStep && !isChosen && task.SLURM_STEP_NUM_NODES === "1") return "any";
    return !isStep && isChosen && nodes.length === 1 ? node : `node ${nodes.indexOf(node)}`;
  };
  return (text: string): string => expand(text).replace(/\bn\d\b/g, nameOf);
}
