/** `rimrock runs`: the runs that the cluster looks after, from `run --detach` or the web UI. */

import { setTimeout as delay } from "node:timers/promises";
import { commandText, countsText } from "../../../worker/protocol/run-text.ts";
import type { ListedRun, Run, RunDefinition } from "../../../worker/protocol/runs.ts";
import { pause } from "../../../worker/sdk/back-off.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { nameOf, tasksOf } from "../../../worker/sdk/run-task.ts";
import { formatAge } from "../../../worker/std/readable.ts";
import { repeatedKey } from "../../../worker/std/repeated-key.ts";
import { confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  oneOperand,
  orFail,
  someOperands,
} from "../toolkit/command.ts";
import { readDefinitions } from "../toolkit/definition-file.ts";
import { errorText } from "../toolkit/error-line.ts";
import { EXIT_INTERRUPTED, EXIT_NO_STATUS, EXIT_TIMEOUT } from "../toolkit/exit-code.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { untilInterrupted } from "../toolkit/log-view.ts";
import { matching, type Noun, onlyOne } from "../toolkit/names.ts";
import {
  labeledRows,
  type Next,
  printable,
  printPage,
  scriptLines,
  warn,
} from "../toolkit/print.ts";

/** The pauses while a new run gets the chance to start, so that its log can be read at once. */
const START_PAUSES_MS = [20, 50, 100, 200, 400, 700];
const POLL_MS = { initial: 50, max: 2_000 };
const operands = { kind: "words", placeholder: "RUN" } as const;

/** Prints only the id on stdout, for scripts. */
export async function submitRun(
  context: CommandContext,
  definition: RunDefinition | string,
  key?: string,
): Promise<number> {
  const created = await context.operator.runs.create(definition, { key }).catch((error) => {
    if (!SchedulerError.is(error, "NOT_FOUND")) throw error;
    return fail(
      `this cluster does not support detached runs; it may run an older release (${errorText(error)})`,
    );
  });
  printDone(context, created.id, created);
  if (context.json) return 0;
  // The run exists, so a failure to look at it must not invite a second one.
  const run: Run = await onceStarted(context, created.id).catch(() => ({ ...created, tasks: [] }));
  const remark = run.why ?? run.message;
  if (remark) warn(context, printable(`${run.id} is ${run.state}. ${remark}`));
  for (const [command, purpose] of [[`runs show ${run.id}`, "show its status"], ...nextOf(run)]) {
    context.terminal.err(`  rimrock ${command}  # ${purpose}\n`);
  }
  return 0;
}

async function onceStarted({ operator }: CommandContext, id: string): Promise<Run> {
  for (const ms of START_PAUSES_MS) {
    await delay(ms);
    const { runs } = await operator.runs.list({ run: id });
    // Showing a waiting run makes the master explain it, so that is left to the end.
    if (runs.some(({ counts, instances }) => counts.WAITING === instances)) continue;
    const run = await operator.runs.get(id);
    if (run.tasks[0]?.state !== "TASK_STAGING") return run;
  }
  return operator.runs.get(id);
}

function nextOf({ id, ended, tasks }: Run): readonly Next[] {
  const task = tasks.find(({ state }) => state === "TASK_FAILED") ?? tasks[0];
  const logs: Next[] = task
    ? [[`logs ${ended ? "" : "-f "}--all ${task.id}`, "show its output"]]
    : [];
  return ended
    ? logs
    : [...logs, [`runs wait ${id}`, "wait for its exit code"], [`runs kill ${id}`, "stop it"]];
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
  },
  operands: { kind: "words", placeholder: "DEFINITION" },
  examples: [
    "rimrock runs submit group.yaml --plan",
    "rimrock runs submit migrate.json --key release-42",
  ],
  run: async ({ plan, key }, context) => {
    const definition = await readDefinition(context);
    if (!plan) return submitRun(context, definition, key);
    const fit = await context.operator.runs.plan(definition);
    printDone(context, printable(fit.sentence), fit);
    return fit.starts === "NEVER" ? 1 : 0;
  },
});

async function readDefinition(context: CommandContext): Promise<string> {
  const given = oneOperand(
    context,
    'specify one run definition: a file, "-" for standard input, or inline JSON',
  );
  if (!given.trimStart().startsWith("{")) return await readDefinitions(context, [given]);
  const repeated = repeatedKey(given);
  return repeated === undefined ? given : fail(repeated);
}

const list = defineList({
  name: "runs list",
  changedBy: ["run", "task"],
  summary: "List pending and running detached runs",
  description: `A detached run is a one-off command that the cluster manages, so it keeps running after you
close the terminal. Start one with "rimrock run --detach" or "rimrock runs submit".`,
  flags: { all: { kind: "switch", short: "a", help: "include finished runs" } },
  examples: ["rimrock runs list", "rimrock runs list --all --json"],
  run: async ({ all }, context) => {
    const items: ListedRun[] = [];
    let cursor: string | undefined;
    do {
      const page = await context.operator.runs.list({
        state: all ? undefined : "live",
        limit: 1_000,
        cursor,
      });
      items.push(...page.runs);
      cursor = page.next;
    } while (cursor !== undefined);
    return printListing(context, {
      items,
      columns: {
        ID: ({ id }) => id,
        STATE: ({ state }) => state,
        INSTANCES: countsText,
        ROLE: ({ role }) => role,
        CREATED: ({ created }) => formatAge(Date.parse(created), Date.now()),
      },
      wide: { OWNER: ({ owner = "-" }) => owner, MESSAGE: ({ message = "-" }) => message },
      empty: all
        ? "there are no runs; start one with: rimrock run --detach -- hostname"
        : "no runs are pending or running; use --all to include finished runs",
    });
  },
});

const show = defineCommand({
  name: "runs show",
  summary: "Show a detached run's tasks, or why it is pending",
  description: `RUN is a run ID, ID prefix or name. A name selects the active run with that name, or else the
most recent one.`,
  operands,
  examples: ["rimrock runs show backup", "rimrock runs show backup-5f3a9c1e --json"],
  run: async (_values, context) => {
    const run = await context.operator.runs.get(
      await idOf(
        context,
        oneOperand(context, "specify one run, by name or ID; see: rimrock runs list"),
      ),
    );
    const { state, why, message, role, owner, created, deadline, ended, definition } = run;
    const commands = (definition ? tasksOf(definition) : []).flatMap((task) =>
      labeledRows(nameOf(task), scriptLines(commandText(task))),
    );
    const facts = {
      state,
      why,
      message,
      instances: countsText(run),
      role,
      owner,
      created,
      deadline,
      ended,
    };
    const rows = run.tasks.map((task) => [
      task.id,
      task.state,
      task.agent.hostname,
      task.message ?? "",
    ]);
    return printPage(
      {
        title: run.id,
        facts,
        tables: [
          { title: "commands", rows: commands },
          { title: "tasks", rows },
        ],
        next: nextOf(run),
        json: run,
      },
      context,
    );
  },
});

const wait = defineCommand({
  name: "runs wait",
  summary: "Wait for a detached run to finish, and exit with its exit code",
  description:
    'The exit codes are the same as for "rimrock run". Ctrl-C stops waiting; the run continues.',
  operands,
  examples: ["rimrock runs wait backup", "rimrock runs wait backup-5f3a9c1e --json"],
  run: async (_values, context) => {
    const id = await idOf(
      context,
      oneOperand(context, "specify one run, by name or ID; see: rimrock runs list"),
    );
    return untilInterrupted(context, async (signal) => {
      await untilEnded(context, id, signal);
      if (signal.aborted) return EXIT_INTERRUPTED;
      const run = await context.operator.runs.get(id);
      printDone(context, stateLine(run), run);
      return exitCodeOf(run);
    });
  },
});

async function untilEnded(context: CommandContext, id: string, signal: AbortSignal): Promise<void> {
  let isLost = false;
  for (let ms = POLL_MS.initial; !signal.aborted; ms = Math.min(2 * ms, POLL_MS.max)) {
    try {
      if ((await context.operator.runs.list({ run: id, state: "live", signal })).count === 0)
        return;
      isLost = false;
    } catch (error) {
      if (signal.aborted) return;
      if (!SchedulerError.is(error) || !error.retryable) throw error;
      if (!isLost) warn(context, `retrying: ${errorText(error)}`);
      isLost = true;
    }
    await pause(ms, signal);
  }
}

/** A failure counts before the kills that it caused in its group. */
function exitCodeOf({ state, tasks }: Run): number {
  if (state === "FINISHED") return 0;
  if (state === "TIMED_OUT") return EXIT_TIMEOUT;
  const bad = tasks.filter(({ exitCode }) => exitCode !== 0);
  return (bad.find((task) => task.state !== "TASK_KILLED") ?? bad[0])?.exitCode ?? EXIT_NO_STATUS;
}

const kill = defineCommand({
  name: "runs kill",
  summary: "Stop detached runs: cancel pending tasks and kill running ones",
  flags: yesFlag,
  operands: { kind: "words", placeholder: "RUN..." },
  examples: ["rimrock runs kill backup", "rimrock runs kill backup-5f3a9c1e report --yes"],
  run: async ({ yes }, context) => {
    const ids = new Set<string>();
    for (const word of someOperands(context, "run")) ids.add(await idOf(context, word));
    if (ids.size > 1 && !yes) await confirmOrFail(context, `Kill the runs ${[...ids].join(", ")}?`);
    const killed: ListedRun[] = [];
    for (const id of ids) killed.push(await context.operator.runs.kill(id));
    return printDone(context, killed.map(stateLine).join("\n"), killed);
  },
});

export const runsCommands = [list, show, wait, kill, submit];

function stateLine({ id, state, message }: ListedRun): string {
  return printable(message ? `${id} ${state}: ${message}` : `${id} ${state}`);
}

const runNoun: Noun<ListedRun> = {
  noun: "run",
  list: "rimrock runs list --all",
  idsOf: ({ id }) => [id],
  namesOf: ({ name }) => [name],
  textOf: ({ id }) => id,
};

async function idOf({ operator }: CommandContext, word: string): Promise<string> {
  // An empty filter would match every run.
  if (word === "") fail("the run name must not be empty");
  const { runs } = await operator.runs.list({ run: word, limit: 1_000 });
  if (runs.some(({ id }) => id === word)) return word;
  const live = runs.filter(({ ended }) => ended === undefined);
  if (live.length > 1)
    fail(`${live.length} active runs are named "${word}"; specify an ID from "rimrock runs list"`);
  const named = live[0] ?? runs[0];
  if (named !== undefined) return named.id;
  const { runs: latest } = await operator.runs.list({ limit: 1_000 });
  return orFail(onlyOne(word, orFail(matching(word, latest, runNoun)), runNoun)).id;
}
