/** `rimrock runs`: the runs that the cluster looks after, from `run --detach` or the web UI. */

import type { ListedRun, Run, RunDefinition } from "../../../worker/protocol/runs/runs.ts";
import { sleep } from "../../../worker/sdk/clock.ts";
import { allPages } from "../../../worker/sdk/pages.ts";
import { runStateText, runSteps, runTable } from "../../../worker/sdk/views/run.ts";
import { stateCounts } from "../../../worker/sdk/views/states.ts";
import { firstLine } from "../../../worker/std/first-line.ts";
import { formatAge, formatCount, formatNumber } from "../../../worker/std/readable.ts";
import { repeatedKey } from "../../../worker/std/repeated-key.ts";
import type { PublishOptions } from "../../publish/build/publish.ts";
import { confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  oneOperand,
  someOperands,
} from "../toolkit/command.ts";
import { readDefinitions, registryFlag } from "../toolkit/definitions/definition-file.ts";
import { EXIT_INTERRUPTED } from "../toolkit/exit-code.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { untilInterrupted } from "../toolkit/tasks/log-view.ts";
import { printable, warn } from "../toolkit/terminal/print.ts";
import { runsGet } from "./runs/get.ts";
import { runsLogs } from "./runs/logs.ts";
import { runsQueue } from "./runs/queue.ts";
import {
  createRun,
  exitCodeOf,
  failureHints,
  hintLines,
  idOf,
  pollRun,
  runOperand,
  stateLine,
} from "./runs/status.ts";

/** The pauses while a new run gets the chance to start, so that its log can be read at once. */
const START_PAUSES_MS = [20, 50, 100, 200, 400, 700];
const PROGRESS_MS = 5_000;
const operands = { kind: "words", placeholder: "RUN" } as const;

/** Prints only the id on stdout, for scripts. */
export async function submitRun(
  context: CommandContext,
  definition: RunDefinition | string,
  key?: string,
): Promise<number> {
  const created = await createRun(context, definition, key);
  printDone(context, created.id, created);
  if (context.json) return 0;
  // The run exists, so a failure to look at it must not invite a second one.
  const run: Run = await onceStarted(context, created.id).catch(() => ({ ...created, tasks: [] }));
  const remark = run.why ?? run.message;
  if (remark) warn(context, printable(`${run.id} is ${runStateText(run)}. ${remark}`));
  context.terminal.err(hintLines([[`runs show ${run.id}`, "show its status"], ...runSteps(run)]));
  return 0;
}

async function onceStarted({ operator }: CommandContext, id: string): Promise<Run> {
  for (const ms of START_PAUSES_MS) {
    await sleep(operator.clock, ms);
    const { runs } = await operator.runs.list({ run: id });
    // Showing a waiting run makes the master explain it, so that is left to the end.
    if (runs.some(({ counts, instances }) => counts.WAITING === instances)) continue;
    const run = await operator.runs.get(id);
    if (run.tasks[0]?.state !== "TASK_STAGING") return run;
  }
  return operator.runs.get(id);
}

const submit = defineCommand({
  name: "runs submit",
  summary: "Start a detached run, such as a group of tasks, from a file",
  description: `DEFINITION is a YAML or JSON file, "-" for standard input, or inline JSON. "rimrock init run"
writes a file to start from. To run several tasks together on one agent, list them under
"tasks".`,
  flags: {
    plan: { kind: "switch", help: "validate the run and show where it would start; start nothing" },
    key: {
      kind: "text",
      placeholder: "KEY",
      help: "idempotency key: submitting it again returns the same run",
    },
    ...registryFlag,
  },
  operands: { kind: "words", placeholder: "DEFINITION" },
  examples: [
    "rimrock runs submit group.yaml --plan",
    "rimrock runs submit migrate.json --key release-42",
  ],
  run: async ({ plan, key, registry }, context) => {
    const definition = await readDefinition(context, { plan, registry });
    if (!plan) return submitRun(context, definition, key);
    const fit = await context.operator.runs.plan(definition);
    printDone(context, printable(fit.sentence), fit);
    return fit.starts === "NEVER" ? 1 : 0;
  },
});

async function readDefinition(context: CommandContext, options: PublishOptions): Promise<string> {
  const given = oneOperand(
    context,
    'specify one run definition: a file, "-" for standard input, or inline JSON',
  );
  if (!given.trimStart().startsWith("{"))
    return await readDefinitions(context, [given], "run", options);
  const repeated = repeatedKey(given);
  return repeated === undefined ? given : fail(repeated);
}

const list = defineList({
  name: "runs list",
  changedBy: ["run", "task"],
  summary: "List waiting and running detached runs",
  description: `A detached run is a one-off command that the cluster manages, so it keeps running after you
close the terminal. Start one with "rimrock run --detach" or "rimrock runs submit".`,
  flags: { all: { kind: "switch", short: "a", help: "include finished runs" } },
  examples: ["rimrock runs list", "rimrock runs list --all --json"],
  run: async ({ all }, context) => {
    const state = all ? undefined : "live";
    const items = await allPages<"runs", ListedRun>("runs", (page) =>
      context.operator.runs.list({ state, ...page }),
    );
    const isPending = !context.json && items.some(({ counts }) => counts.WAITING > 0);
    const queue = isPending ? await context.operator.runs.queue({ limit: 1_000 }) : undefined;
    const reasons = new Map(queue?.runs.map(({ id, reason }) => [id, firstLine(reason)]));
    return printListing(context, {
      items,
      columns: {
        ...runTable.columns,
        CREATED: ({ created }) => formatAge(Date.parse(created), context.operator.clock.now()),
        ...(isPending && { REASON: ({ id }: ListedRun) => reasons.get(id) ?? "" }),
      },
      wide: runTable.wide,
      empty: all
        ? "there are no runs; start one with: rimrock run --detach -- hostname"
        : "no runs are waiting or running; use --all to include finished runs",
    });
  },
});

const wait = defineCommand({
  name: "runs wait",
  summary: "Wait for a detached run to finish, and exit with its exit code",
  description: `The exit codes are the same as for "rimrock run". Ctrl-C stops waiting; the run continues. For
a run with several instances, progress is printed to stderr.`,
  operands,
  examples: ["rimrock runs wait backup", "rimrock runs wait backup-5f3a9c1e --json"],
  run: async (_values, context) => {
    const id = await idOf(context, runOperand(context));
    return untilInterrupted(context, async (signal) => {
      await pollRun(context, id, signal, progressPrinter(context));
      if (signal.aborted) return EXIT_INTERRUPTED;
      const run = await context.operator.runs.get(id);
      printDone(context, stateLine(run), run);
      if (run.instances > 1 && !context.json) context.terminal.err(failureHints(run));
      return exitCodeOf(run);
    });
  },
});

function progressPrinter(context: CommandContext): (run: ListedRun) => void {
  const { terminal, json } = context;
  const { clock } = context.operator;
  let last = { line: "", atMs: 0 };
  return (run) => {
    const { instances, counts, ended } = run;
    const done = instances - counts.WAITING - counts.RUNNING;
    const share = `${formatNumber(done)} of ${formatNumber(instances)} done`;
    const line = `${share} (${Math.floor((100 * done) / instances)}%): ${stateCounts(run.counts)}\n`;
    const isDue = ended !== undefined || clock.now() - last.atMs >= PROGRESS_MS;
    if (json || instances === 1 || line === last.line || !isDue) return;
    last = { line, atMs: clock.now() };
    terminal.err(line);
  };
}

const retry = defineCommand({
  name: "runs retry",
  summary: "Run the failed and killed instances of a finished run again",
  description: `The run returns to the queue under the same ID. Instances that succeeded are not repeated; the
others keep their numbers and parameters. --retries and --timeout count from the start again.
For a run that is held after an import, this starts its waiting instances.`,
  operands,
  examples: ["rimrock runs retry align", "rimrock runs retry align-5f3a9c1e --json"],
  run: async (_values, context) => {
    const run = await context.operator.runs.retry(await idOf(context, runOperand(context)));
    const count = formatCount(run.counts.WAITING, "instance");
    printDone(context, `Queued ${count} of ${run.id} again`, run);
    if (!context.json) context.terminal.err(hintLines(runSteps({ ...run, tasks: [] })));
    return 0;
  },
});

const holdCommands = (["hold", "release"] as const).map((verb) =>
  defineCommand({
    name: `runs ${verb}`,
    summary:
      verb === "hold"
        ? "Keep the waiting instances of a run from starting; running ones continue"
        : "Let the waiting instances of a held run start",
    operands,
    examples: [`rimrock runs ${verb} align`],
    run: async (_values, context) => {
      const id = await idOf(context, runOperand(context));
      const run = await context.operator.runs.update(id, { hold: verb === "hold" });
      if (run.held && verb === "release") warn(context, run.held);
      return printDone(context, `${verb === "hold" ? "Held" : "Released"} ${id}`, run);
    },
  }),
);

const kill = defineCommand({
  name: "runs kill",
  summary: "Stop detached runs: cancel waiting tasks and kill running ones",
  flags: {
    instance: {
      kind: "integer",
      placeholder: "N",
      help: "kill only this instance; the others continue",
      minimum: 1,
    },
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "RUN..." },
  examples: [
    "rimrock runs kill backup",
    "rimrock runs kill backup-5f3a9c1e report --yes",
    "rimrock runs kill align --instance 17",
  ],
  run: async ({ instance, yes }, context) => {
    if (instance !== undefined) return killInstance(context, instance);
    const ids = new Set<string>();
    for (const word of someOperands(context, "run")) ids.add(await idOf(context, word));
    if (ids.size > 1 && !yes) await confirmOrFail(context, `Kill the runs ${[...ids].join(", ")}?`);
    const killed: ListedRun[] = [];
    for (const id of ids) killed.push(await context.operator.runs.kill(id));
    return printDone(context, killed.map(stateLine).join("\n"), killed);
  },
});

async function killInstance(context: CommandContext, number: number): Promise<number> {
  const { runs } = context.operator;
  const run = await runs.killInstance(await idOf(context, runOperand(context)), number);
  const { instances } = await runs.instances(run.id, { cursor: String(number - 1), limit: 1 });
  const state = instances[0]?.state === "RUNNING" ? "being killed" : instances[0]?.state;
  return printDone(context, `Instance ${number} of ${run.id} is ${state}`, run);
}

/** Without `runs show`, which needs too many modules for the script of the common commands. */
export const quickRunsCommands = [
  list,
  runsQueue,
  runsLogs,
  runsGet,
  wait,
  retry,
  ...holdCommands,
  kill,
  submit,
];
