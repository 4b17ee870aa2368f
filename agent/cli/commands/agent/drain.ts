/** `rimrock agent drain`. The master runs the drain, so it goes on when the command has ended. */

import { setTimeout as sleep } from "node:timers/promises";
import { shortId } from "../../../../worker/protocol/ids.ts";
import { DRAIN_DEADLINE_SECONDS, DRAIN_SECONDS_MAX } from "../../../../worker/protocol/limits.ts";
import type { DrainedService } from "../../../../worker/protocol/services/answers.ts";
import { serviceOf } from "../../../../worker/protocol/services/framework.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { formatSpan } from "../../../../worker/std/readable.ts";
import { confirmOrFail, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  type FlagValues,
  fail,
  failUsage,
  someOperands,
} from "../../toolkit/command.ts";
import { EXIT_TIMEOUT } from "../../toolkit/exit-code.ts";
import { agentIdOf, findAgent } from "../../toolkit/known-agents.ts";
import { untilInterrupted } from "../../toolkit/log-view.ts";
import { counted, printable, printJson, tableLines, warn } from "../../toolkit/print.ts";

const POLL_MS = 500;
const TASKS_LISTED = 1_000;

const flags = {
  plan: { kind: "switch", help: "show what would happen to each service and task; change nothing" },
  wait: { kind: "switch", help: "show the progress until the agents are drained" },
  timeout: {
    kind: "duration",
    placeholder: "TIME",
    help: "wait, for at most this long; the drain goes on",
    minimum: 1,
  },
  deadline: {
    kind: "duration",
    placeholder: "TIME",
    help: `stop the instances that have not moved by then (default: ${formatSpan(DRAIN_DEADLINE_SECONDS * 1_000)})`,
    minimum: 0,
    maximum: DRAIN_SECONDS_MAX * 1_000,
  },
  now: { kind: "switch", help: "kill all tasks at once, without moving services first" },
  "max-grace": {
    kind: "duration",
    placeholder: "TIME",
    help: "upper limit on the grace period of the tasks that remain after the moves, such as 30s",
    minimum: 0,
  },
  "mark-gone": { kind: "switch", help: "mark the agent as gone once it is drained" },
  ...yesFlag,
} as const satisfies Flags;

type Values = FlagValues<typeof flags>;

export const agentDrain = defineCommand({
  name: "agent drain",
  summary: "Move services off agents, then stop their other tasks",
  description: `Each service instance stops after its replacement is healthy on another agent. Instances that
cannot move, jobs, runs and other frameworks' tasks are stopped afterwards. An agent is DRAINED when
its last task has ended. "rimrock agent reactivate" brings it back, or cancels the moves.

At a terminal, the command asks first if a service would be disrupted, or with --mark-gone.
Waiting exits with 0 once all agents are drained, 1 if a drain is cancelled, and ${EXIT_TIMEOUT} after
--timeout. Ctrl-C ends only the waiting.`,
  flags,
  operands: { kind: "words", placeholder: "AGENT..." },
  examples: [
    "rimrock agent drain S1 --plan",
    "rimrock agent drain S1 S2 --wait --deadline 30m",
    "rimrock agent drain S1 --now --max-grace 30s",
  ],
  run: async (values, context) => {
    const { operator, terminal, json } = context;
    if (values.now && values.deadline !== undefined)
      failUsage("--now moves nothing, so it takes no --deadline; --max-grace limits the kills");
    const found = new Set<string>();
    for (const name of someOperands(context, "agent")) found.add(await agentIdOf(operator, name));
    const ids = [...found];
    if (values.plan) return printPlan(context, ids, values);
    await confirm(context, ids, values);
    for (const id of ids) {
      await startDrain(context, id, values);
      if (!json) terminal.out(`${id} is being drained\n`);
    }
    if (json) terminal.out(`${JSON.stringify(ids)}\n`);
    if (!values.wait && values.timeout === undefined) return 0;
    const untilMs = Date.now() + (values.timeout ?? Infinity);
    return untilInterrupted(context, (signal) => awaitDrained(context, ids, { signal, untilMs }));
  },
});

async function confirm(
  context: CommandContext,
  ids: readonly string[],
  values: Values,
): Promise<void> {
  const disrupted = values.now ? [] : await disruptedServices(context, ids);
  for (const { id, message } of disrupted) warn(context, printable(`${id}: ${message}`));
  if (values.yes) return;
  if (values["mark-gone"])
    await confirmOrFail(context, `Drain ${ids.join(", ")}, which can never come back after that?`);
  else if (disrupted.length > 0) await confirmOrFail(context, `Drain ${ids.join(", ")} anyway?`);
}

/** The master can drain an agent while the services framework is unavailable. */
async function disruptedServices(
  context: CommandContext,
  ids: readonly string[],
): Promise<readonly DrainedService[]> {
  try {
    const { services } = await context.operator.services.drainPlan(ids);
    return services.filter(({ disrupted }) => disrupted);
  } catch (error) {
    if (!SchedulerError.is(error) || error.status === undefined || error.status === 401)
      throw error;
    warn(context, `the effect on services was not checked: ${error.message}`);
    return [];
  }
}

function startDrain({ operator }: CommandContext, id: string, values: Values): Promise<unknown> {
  const { now, deadline, "max-grace": graceMs, "mark-gone": mark_gone } = values;
  if (!now) {
    return operator.drainAgent({
      agent_id: id,
      deadline_seconds: deadline === undefined ? undefined : deadline / 1_000,
      max_grace_seconds: graceMs === undefined ? undefined : graceMs / 1_000,
      mark_gone,
    });
  }
  const max_grace_period = graceMs === undefined ? undefined : durationMessage(graceMs);
  const drain_agent = { agent_id: { value: id }, max_grace_period, mark_gone };
  return operator.change({ type: "DRAIN_AGENT", drain_agent });
}

function durationMessage(ms: number): { seconds: bigint; nanos: number } {
  const nanoseconds = BigInt(Math.round(ms * 1e6));
  const second = 1_000_000_000n;
  return { seconds: nanoseconds / second, nanos: Number(nanoseconds % second) };
}

async function printPlan(
  context: CommandContext,
  ids: readonly string[],
  { now }: Values,
): Promise<number> {
  const { operator, terminal } = context;
  const fields = ["id", "name", "framework"] as const;
  const live = [];
  let unlisted = 0;
  for (const id of ids) {
    // An unknown id must not look like an empty agent.
    const { id: agent } = await findAgent(operator, id);
    const search = { agent, state: ["live"], fields, limit: TASKS_LISTED } as const;
    const page = await operator.records.search("tasks", search);
    live.push(...page.tasks);
    unlisted += page.count - page.tasks.length;
  }
  const { services } = now ? { services: [] } : await operator.services.drainPlan(ids);
  const planned = new Set<string | undefined>(services.map(({ id }) => id));
  const tasks = live.filter((task) => !planned.has(serviceOf(task)));
  if (unlisted > 0) warn(context, `${counted(unlisted, "more task")} not listed`);
  if (context.json) return printJson(context, { agents: ids, services, tasks });
  const serviceRows = services.map((it) => [it.id, `${it.instances}`, it.action, it.message]);
  const fate = now ? "kill at once" : "stop after the moves";
  const taskRows = tasks.map(({ id, name, framework }) => [name || id, framework.name, fate]);
  const tables = [
    { heads: ["SERVICE", "INSTANCES", "ACTION", "DETAILS"], rows: serviceRows },
    { heads: ["TASK", "FRAMEWORK", "ACTION"], rows: taskRows },
  ]
    .filter(({ rows }) => rows.length > 0)
    .map(({ heads, rows }) => tableLines(terminal, heads, rows).join("\n"));
  terminal.out(`${tables.join("\n\n") || `No task runs on ${ids.map(shortId).join(", ")}.`}\n`);
  return 0;
}

async function awaitDrained(
  context: CommandContext,
  ids: readonly string[],
  { signal, untilMs }: { readonly signal: AbortSignal; readonly untilMs: number },
): Promise<number> {
  for (const id of ids) {
    let said = "";
    for (let line = await progressOf(context, id); line; line = await progressOf(context, id)) {
      if (line !== said) context.terminal.err(`  ${printable(line)}\n`);
      said = line;
      if (signal.aborted || Date.now() >= untilMs) {
        warn(context, `the drain goes on; see: rimrock agent show ${shortId(id)}`);
        return EXIT_TIMEOUT;
      }
      await sleep(Math.min(POLL_MS, untilMs - Date.now()));
    }
    if (!context.json) context.terminal.out(`${id} is drained\n`);
  }
  return 0;
}

/** Undefined once the agent is drained. */
async function progressOf({ operator }: CommandContext, id: string): Promise<string | undefined> {
  const fields = ["hostname", "state", "service", "drain", "tasks"] as const;
  const page = await operator.records.search("agents", { id, fields }).catch((error: unknown) => {
    if (SchedulerError.is(error) && error.retryable) return undefined;
    throw error;
  });
  if (page === undefined) return "The cluster does not respond; trying again.";
  const [agent = fail(`agent ${id} was removed before it was drained`)] = page.agents;
  const { hostname, state, service, drain, tasks } = agent;
  if (service === "DRAINED" || state === "GONE") return undefined;
  if (service !== "DRAINING") fail(`the drain of ${id} was cancelled`);
  const moving = drain?.moving_until ? "moving services" : "stopping tasks";
  const phase = state === "UNREACHABLE" ? "unreachable" : moving;
  return `${hostname}: ${phase}, ${counted(tasks, "task")} left`;
}
