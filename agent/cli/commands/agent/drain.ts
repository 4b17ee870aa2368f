/** `rimrock agent drain`. The master runs the drain, so it goes on when the command has ended. */

import { shortId } from "../../../../worker/protocol/ids.ts";
import { DRAIN_DEADLINE_SECONDS, DRAIN_SECONDS_MAX } from "../../../../worker/protocol/limits.ts";
import { type ListedBudget, shortfallOf } from "../../../../worker/protocol/records/budgets.ts";
import { batchWorkOf } from "../../../../worker/protocol/runs/run-tasks.ts";
import type { DrainedService } from "../../../../worker/protocol/services/answers.ts";
import { withDeadline } from "../../../../worker/protocol/services/drain-deadline.ts";
import { serviceOf } from "../../../../worker/protocol/services/framework.ts";
import {
  awaitDrained,
  batchWorkOn,
  TASKS_LISTED,
} from "../../../../worker/sdk/agent-operations/drain.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { formatSpan } from "../../../../worker/std/readable.ts";
import { confirmOrFail, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  type FlagValues,
  failUsage,
  someOperands,
} from "../../toolkit/command.ts";
import { EXIT_TIMEOUT } from "../../toolkit/exit-code.ts";
import { AGENT_HELP, findAgent, namedAgent } from "../../toolkit/lookup/known-agents.ts";
import type { Named } from "../../toolkit/lookup/names.ts";
import { printing } from "../../toolkit/operation-callbacks.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { counted, printable, printJson, tableLines, warn } from "../../toolkit/terminal/print.ts";
import { warnOfData } from "./data.ts";

export const deadlineFlag = {
  deadline: {
    kind: "duration",
    placeholder: "TIME",
    help: `stop what has not moved or finished after this time (default: ${formatSpan(DRAIN_DEADLINE_SECONDS * 1_000)})`,
    minimum: 0,
    maximum: DRAIN_SECONDS_MAX * 1_000,
  },
} as const satisfies Flags;

const flags = {
  plan: {
    kind: "switch",
    help: "show what would happen to each service, task and budget; change nothing",
  },
  wait: { kind: "switch", help: "show progress until the agents are drained" },
  timeout: {
    kind: "duration",
    placeholder: "TIME",
    help: "like --wait, but stop waiting after this time; the drain continues",
    minimum: 1,
  },
  ...deadlineFlag,
  now: {
    kind: "switch",
    help: "kill all tasks at once, without waiting for services, jobs or runs",
  },
  "max-grace": {
    kind: "duration",
    placeholder: "TIME",
    help: "maximum shutdown time for the tasks that are not moved, such as 30s",
    minimum: 0,
  },
  "mark-gone": { kind: "switch", help: "permanently remove the agent after it is drained" },
  ...yesFlag,
} as const satisfies Flags;

type Values = FlagValues<typeof flags>;

export const agentDrain = defineCommand({
  name: "agent drain",
  summary: "Move services off agents, let jobs and runs finish, then stop the rest",
  description: `Each service instance is stopped after its replacement is healthy on another agent. Jobs and
runs have until the deadline to finish; those stopped then return to the queue without using a
retry, unless they have "requeue: false". Tasks of other frameworks are stopped last.
The agent is DRAINED when its last task has exited. "rimrock agent reactivate"
cancels the moves, or puts a drained agent back in service. Until the deadline, the drain waits
for disruption budgets, such as a service's "rimrock.keep".

In a terminal, the command asks for confirmation in two cases: if the drain would disrupt a
service or exceed a budget, and with --mark-gone. -y skips that prompt. --now does not check for
disruption. In a script, the command drains without asking.

With --wait or --timeout, exits with 0 when all agents are drained, 1 if a drain is canceled or
its agent is unreachable or removed, and ${EXIT_TIMEOUT} after the timeout or Ctrl-C. Ending the wait
does not end the drain.

${AGENT_HELP}`,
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
      failUsage(
        "--deadline cannot be used with --now, which moves no services; to limit the shutdown time, use --max-grace",
      );
    const found = new Map<string, Named>();
    for (const name of someOperands(context, "agent")) {
      const agent = await namedAgent(operator, name);
      found.set(agent.id, agent);
    }
    const [ids, agents] = [[...found.keys()], [...found.values()]];
    if (values.plan) return printPlan(context, ids, values);
    await confirm(context, agents, values);
    for (const { id, label } of agents) {
      await startDrain(context, id, values);
      if (!json) terminal.out(`${printable(label)} is being drained\n`);
      const batch = json || values.now ? "" : await batchWorkOn(operator, id);
      const span = formatSpan(values.deadline ?? DRAIN_DEADLINE_SECONDS * 1_000);
      if (batch)
        terminal.err(`  waiting up to ${span} for ${printable(batch)}; --now does not wait\n`);
    }
    if (json) terminal.out(`${JSON.stringify(ids)}\n`);
    if (!values.wait && values.timeout === undefined) return 0;
    const untilMs = context.operator.clock.now() + (values.timeout ?? Infinity);
    return untilInterrupted(context, async (signal) => {
      const waiting = { ...printing(context), operator, signal };
      for (const agent of agents) {
        const drain = { ...agent, marksGone: values["mark-gone"], untilMs };
        if (!(await awaitDrained(waiting, drain))) return EXIT_TIMEOUT;
        if (!json) terminal.out(`${printable(agent.label)} is drained\n`);
      }
      return 0;
    });
  },
});

async function confirm(
  context: CommandContext,
  agents: readonly Named[],
  values: Values,
): Promise<void> {
  const ids = agents.map(({ id }) => id);
  const names = agents.map(({ label }) => label).join(", ");
  const disrupted = values.now ? [] : await disruptions(context, ids, values);
  for (const { id, message } of disrupted) warn(context, printable(`${id}: ${message}`));
  for (const id of values["mark-gone"] ? ids : []) await warnOfData(context, id);
  if (values.yes) return;
  if (values["mark-gone"]) await confirmOrFail(context, `Drain and permanently remove ${names}?`);
  else if (disrupted.length > 0) await confirmOrFail(context, `Drain ${names} anyway?`);
}

async function disruptions(
  context: CommandContext,
  ids: readonly string[],
  values: Values,
): Promise<readonly Pick<DrainedService, "id" | "message">[]> {
  const budgets = (await budgetsOn(context, ids)).filter((it) => shortfallOf(it) > 0);
  return [
    ...(await disruptedServices(context, ids, values)),
    ...budgets.map((it) => ({
      id: `budget '${it.key}' of ${it.framework.name}`,
      message: budgetVerdict(it, { now: false }),
    })),
  ];
}

async function budgetsOn(
  context: CommandContext,
  ids: readonly string[],
): Promise<readonly ListedBudget[]> {
  try {
    const { budgets, count } = await context.operator.allocation.budgets({ agent: ids });
    if (count > budgets.length)
      warn(context, `${counted(count - budgets.length, "more budget")} not listed`);
    return budgets;
  } catch (error) {
    if (!SchedulerError.is(error) || error.status === undefined || error.status === 401)
      throw error;
    // An earlier release has no budgets.
    if (error.status !== 404)
      warn(context, `could not check the disruption budgets: ${errorText(error)}`);
    return [];
  }
}

function budgetVerdict(budget: ListedBudget, { now }: Pick<Values, "now">): string {
  if (shortfallOf(budget) === 0) return "The budget allows this.";
  const left = budget.healthy - budget.healthy_on_agents;
  const rest = left === 0 ? "No healthy task" : `Only ${counted(left, "healthy task")}`;
  const outcome = now
    ? "but --now does not wait"
    : "so the drain waits for replacements until its deadline";
  return `${rest} would be left, and the budget keeps ${budget.keep}, ${outcome}.`;
}

/** The master can drain an agent while the services framework is unavailable. */
async function disruptedServices(
  context: CommandContext,
  ids: readonly string[],
  { deadline }: Values,
): Promise<readonly DrainedService[]> {
  try {
    const { services } = await context.operator.services.drainPlan(ids);
    return withDeadline(services, deadline).filter(({ disrupted }) => disrupted);
  } catch (error) {
    if (!SchedulerError.is(error) || error.status === undefined || error.status === 401)
      throw error;
    warn(context, `could not check whether the drain disrupts services: ${errorText(error)}`);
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
  { now, deadline }: Values,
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
  const plan = now ? { services: [] } : await operator.services.drainPlan(ids);
  const services = withDeadline(plan.services, deadline);
  const planned = new Set<string | undefined>(services.map(({ id }) => id));
  const tasks = live.filter((task) => !planned.has(serviceOf(task)));
  if (unlisted > 0) warn(context, `${counted(unlisted, "more task")} not listed`);
  const budgets = await budgetsOn(context, ids);
  if (context.json) return printJson(context, { agents: ids, services, tasks, budgets });
  const serviceRows = services.map((it) => [it.id, `${it.instances}`, it.action, it.message]);
  const taskRows = tasks.map((task) => {
    const fate = batchWorkOf(task)
      ? "let finish until the deadline"
      : "stop after services have moved";
    return [task.name || task.id, task.framework.name, now ? "kill immediately" : fate];
  });
  const budgetRows = budgets.map((it) => [
    it.key,
    it.framework.name,
    ...[it.keep, it.healthy, it.healthy_on_agents].map(String),
    budgetVerdict(it, { now }),
  ]);
  const tables = [
    { heads: ["SERVICE", "INSTANCES", "ACTION", "DETAILS"], rows: serviceRows },
    { heads: ["TASK", "FRAMEWORK", "ACTION"], rows: taskRows },
    { heads: ["BUDGET", "FRAMEWORK", "KEEP", "HEALTHY", "STOPPING", "DETAILS"], rows: budgetRows },
  ]
    .filter(({ rows }) => rows.length > 0)
    .map(({ heads, rows }) => tableLines(terminal, heads, rows).join("\n"));
  terminal.out(
    `${tables.join("\n\n") || `No tasks are running on ${ids.map(shortId).join(", ")}.`}\n`,
  );
  return 0;
}
