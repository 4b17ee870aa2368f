/** `rimrock demo tasks`: runs 20 tasks on a cluster, then shows and checks the results. */

import { shortId } from "../../../../worker/protocol/ids.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import { commandExitCode } from "../../../../worker/protocol/tasks/exit-code.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { Operator } from "../../../../worker/sdk/operator.ts";
import { longLived } from "../../../../worker/sdk/scheduler/long-lived.ts";
import { followFile, outputPath } from "../../../../worker/sdk/task-io/sandbox.ts";
import { type CommandContext, defineCommand, fail } from "../../toolkit/command.ts";
import { EXIT_INTERRUPTED } from "../../toolkit/exit-code.ts";
import { textSink } from "../../toolkit/tasks/task-place.ts";
import { type Colour, paint, printJson, tableLines, warn } from "../../toolkit/terminal/print.ts";
import { RunFramework, type RunListener } from "../run/tasks.ts";
import { activeAgents, waitForAgents } from "../start/start.ts";
import { withTemporaryCluster } from "./temporary-cluster.ts";

const AGENTS = 2;
const TASKS = 20;
/** The demo takes a few seconds, so after this long it is stuck. */
const LIMIT_MS = 60_000;
const POLL_MS = { initial: 50, max: 500 };
/** How long to wait for an agent that stops answering after its task has ended. */
const GRACE_MS = 5_000;
const TAIL_LENGTH = 40;
const PROBLEMS_SHOWN = 3;

const FAILS = { id: "task-07-fails", command: "echo 'no such luck' >&2; exit 3" };
const KILLED = { id: "task-13-killed", command: "echo waiting; sleep 60" };
const PRINTS = {
  id: "task-20-prints",
  command: "for n in 5 4 3 2 1; do echo $n...; sleep 0.6; done; echo lift-off",
};

interface DemoEnd {
  readonly task: string;
  readonly status: mesos.TaskStatus;
  readonly agentId: string;
  /** The task's stdout, or its stderr if stdout is empty. */
  readonly output: string;
}

export const demoTasks = defineCommand({
  name: "demo tasks",
  summary: `Run ${TASKS} example tasks on a temporary cluster`,
  description: `Starts a temporary cluster, runs ${TASKS} example tasks across its agents, shows the result of
each, and deletes the cluster. By design, one task fails, one is killed, and one streams its
output. With --master, --context or --cluster, the tasks run on that existing cluster instead.
The current context is not used.`,
  examples: ["rimrock demo tasks", "rimrock demo tasks --master http://127.0.0.1:5050 --json"],
  run: (_values, context) => runExampleTasks(context),
});

export async function runExampleTasks(context: CommandContext): Promise<number> {
  const abort = new AbortController();
  const offInterrupt = context.onInterrupt(() => abort.abort("INTERRUPTED"));
  context.onReaderGone(() => abort.abort("INTERRUPTED"));
  const timer = setTimeout(() => abort.abort("TIME_UP"), LIMIT_MS);
  try {
    if (isClusterNamed(context)) {
      return await onCluster(context.master.url, context, abort.signal);
    }
    say(context, `starting a cluster with ${AGENTS} agents`);
    return await withTemporaryCluster({ agents: AGENTS }, (url) =>
      onCluster(url, context, abort.signal),
    );
  } catch (error) {
    // Ignore errors of calls that were in flight when the user interrupted.
    if (abort.signal.reason === "INTERRUPTED") return EXIT_INTERRUPTED;
    throw error;
  } finally {
    clearTimeout(timer);
    offInterrupt();
  }
}

/** The current context does not count: a demo must not reach production by surprise. */
export function isClusterNamed({ master }: CommandContext): boolean {
  return master.source === "flag" || master.source === "environment";
}

async function onCluster(
  url: string,
  context: CommandContext,
  signal: AbortSignal,
): Promise<number> {
  const { terminal, transport, json } = context;
  const startMs = Date.now();
  const wanted = isClusterNamed(context) ? 1 : AGENTS;
  if (signal.aborted) return stopped(signal);
  const operator = new Operator({ master: url, transport });
  const agents = await waitForAgents(wanted, () => activeAgents(operator, signal));
  if (signal.aborted) return stopped(signal);
  if (agents.length < wanted) {
    const hint = `see: rimrock agent list --master ${url}`;
    fail(`only ${agents.length} of ${wanted} agents joined ${url}: ${hint}`);
  }
  say(context, `${agents.length} agents are ready at ${url}`);
  const ends = await runTasks({ ...context, operator }, { url, agents: agents.length, signal });
  if (signal.aborted) return stopped(signal);
  if (json) printJson(context, ends.map(plainEnd));
  else terminal.out(`\n${table(ends, context).join("\n")}\n\n`);
  const problems = problemsOf(ends, agents.length);
  for (const problem of problems.slice(0, PROBLEMS_SHOWN)) {
    warn(context, `unexpected result: ${problem}`);
  }
  const hidden = problems.length - PROBLEMS_SHOWN;
  if (hidden > 0) warn(context, `and ${hidden} more unexpected results`);
  const seconds = ((Date.now() - startMs) / 1_000).toFixed(1);
  if (problems.length === 0)
    say(
      context,
      `all ${TASKS} tasks behaved as expected (one fails and one is killed by design), in ${seconds} s`,
    );
  return problems.length === 0 ? 0 : 1;
}

/** Spreads the tasks evenly over the agents, kills one, and prints the progress. */
async function runTasks(
  context: CommandContext,
  { url, agents, signal }: { url: string; agents: number; signal: AbortSignal },
): Promise<readonly DemoEnd[]> {
  const { terminal, transport, operator } = context;
  const outputs = { stdout: new Map<string, string>(), stderr: new Map<string, string>() };
  let done = 0;
  const listener: RunListener = {
    launched: (count, agentId) =>
      say(context, `launched ${count} tasks on agent ${shortId(agentId)}`),
    status: (task, { state, task_id, agent_id }) => {
      const isDue = task === KILLED.id && state === "TASK_RUNNING";
      if (isDue) framework.kill(task_id.value, agent_id?.value);
      if (!isTerminal(state)) return;
      done += 1;
      const place = `[${String(done).padStart(2)}/${TASKS}]`;
      say(context, `${place} ${task} ${paint(terminal, colourOf(state), state)}`);
    },
    output: async ({ instance, agentId, frameworkId, executorId }, stream, until) => {
      const isShown = instance === PRINTS.id && stream === "stdout" && !context.json;
      if (!isShown) await until.ended;
      const sink = textSink(terminal, stream, instance);
      const path = outputPath(frameworkId, executorId, stream);
      const follow = { agentId, path, pollMs: POLL_MS, graceMs: GRACE_MS, ...until };
      const pieces: Uint8Array[] = [];
      for await (const bytes of followFile(operator, follow)) {
        pieces.push(bytes);
        if (isShown) sink.write(bytes);
      }
      outputs[stream].set(instance, Buffer.concat(pieces).toString());
    },
  };
  const framework = new RunFramework({
    master: url,
    transport,
    framework: longLived({ user: "", name: "rimrock demo", roles: ["*"], failover_timeout: 30 }),
    instances: exampleTasks().map(({ id, command }) => ({ name: id, command: { value: command } })),
    idSuffix: "",
    skipsStarting: true,
    tasksPerAgentMax: Math.ceil(TASKS / agents),
    demand: { wanted: { cpus: 0.04, mem: 16 }, attributes: new Map() },
    listener,
  });
  signal.addEventListener("abort", () => void framework.leaveNow(), { once: true });
  return (await framework.run()).flatMap(({ instance: task, status }) => {
    const output = outputs.stdout.get(task) || outputs.stderr.get(task) || "";
    return status ? [{ task, status, agentId: status.agent_id?.value ?? "", output }] : [];
  });
}

function exampleTasks() {
  return Array.from({ length: TASKS }, (_, at) => {
    const number = at + 1;
    const special = [FAILS, KILLED, PRINTS].find(({ id }) => Number(id.slice(5, 7)) === number);
    const id = `task-${String(number).padStart(2, "0")}`;
    return special ?? { id, command: `echo hello from ${id}; sleep 0.${number % 5}` };
  });
}

function stopped({ reason }: AbortSignal): number {
  if (reason === "INTERRUPTED") return EXIT_INTERRUPTED;
  fail(`timed out: the ${TASKS} demo tasks did not all finish within ${LIMIT_MS / 1_000} s`);
}

/** One sentence for each task that did not end as expected. */
function problemsOf(ends: readonly DemoEnd[], agentCount: number): readonly string[] {
  const problems: string[] = [];
  for (const { task, status, output } of ends) {
    const is = (state: string, code: number | undefined, text: string): void => {
      const exitCode = commandExitCode(status.message ?? "");
      const isRight = status.state === state && (code === undefined || exitCode === code);
      if (isRight && output.includes(text)) return;
      const found = `${status.state} (${status.message ?? ""}), output "${output.trim()}"`;
      problems.push(`${task} should be ${state} and print "${text}", but it is ${found}`);
    };
    if (task === FAILS.id) is("TASK_FAILED", 3, "no such luck");
    else if (task === KILLED.id) is("TASK_KILLED", undefined, "");
    else if (task === PRINTS.id) is("TASK_FINISHED", undefined, "lift-off");
    else is("TASK_FINISHED", undefined, `hello from ${task}`);
  }
  const used = new Set(ends.map(({ agentId }) => agentId)).size;
  if (ends.length !== TASKS) problems.push(`${ends.length} tasks finished instead of ${TASKS}`);
  if (agentCount >= AGENTS && used < AGENTS) problems.push("all tasks ran on one agent");
  return problems;
}

function plainEnd({ task, status, agentId, output }: DemoEnd) {
  return {
    task,
    state: status.state,
    agent: agentId,
    exit_code: exitCode(status.message),
    message: status.message ?? null,
    output,
  };
}

function table(ends: readonly DemoEnd[], { terminal }: CommandContext): string[] {
  const heads = ["TASK", "STATE", "AGENT", "EXIT CODE", "OUTPUT"];
  const rows = ends.map(({ task, status, agentId, output }) => {
    const state = paint(terminal, colourOf(status.state), status.state);
    return [task, state, shortId(agentId), String(exitCode(status.message) ?? "-"), tail(output)];
  });
  return tableLines(terminal, heads, rows);
}

function colourOf(state: string): Colour {
  return state === "TASK_FINISHED" ? "green" : "yellow";
}

/** Null when the cluster does not say. */
function exitCode(message: string | undefined): number | null {
  return commandExitCode(message ?? "") ?? null;
}

/** The end of the last line. */
function tail(output: string): string {
  const last = output.trimEnd().split("\n").at(-1) ?? "";
  return last.length > TAIL_LENGTH ? `…${last.slice(-TAIL_LENGTH)}` : last;
}

/** Prints progress, except with `--json`. */
function say({ terminal, json }: CommandContext, line: string): void {
  if (!json) terminal.out(`${line}\n`);
}
