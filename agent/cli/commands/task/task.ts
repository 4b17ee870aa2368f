import { agentLabel, shortId } from "../../../../worker/protocol/ids.ts";
import { reasonText } from "../../../../worker/protocol/records/status-text.ts";
import type * as rimrock from "../../../../worker/protocol/rimrock/operator.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { sleep } from "../../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import type { Next } from "../../../../worker/sdk/views/view.ts";
import { shellQuoted } from "../../../../worker/std/shell-words.ts";
import { confirmOrFail, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  oneOperand,
  orFail,
  someOperands,
} from "../../toolkit/command.ts";
import { EXIT_INTERRUPTED } from "../../toolkit/exit-code.ts";
import { agentLabelOf, unavailableAgents } from "../../toolkit/lookup/known-agents.ts";
import {
  shownName,
  TASK_HELP,
  taskLabel,
  withoutMember,
} from "../../toolkit/lookup/task-aliases.ts";
import { findTask } from "../../toolkit/lookup/task-lookup.ts";
import { allTasks, isSame, longName, pickTask, sandboxOf } from "../../toolkit/tasks/task-place.ts";
import { failIfWaiting } from "../../toolkit/tasks/waiting-run.ts";
import {
  type Page,
  plainResources,
  printPage,
  resourcesText,
  scriptLines,
  span,
  timeOf,
} from "../../toolkit/terminal/print.ts";
import { taskList } from "./list.ts";

const taskShow = defineCommand({
  name: "task show",
  summary: "Show a task's state, agent, command and status history",
  description: `${TASK_HELP}

If several tasks match, the newest is shown. The command line is shown only for active tasks.`,
  operands: { kind: "words", placeholder: "TASK" },
  examples: ["rimrock task show web", "rimrock task show 0003/web --json"],
  run: async (_values, context) => {
    const { operator } = context;
    const task = await findTask(
      context,
      oneOperand(context, "specify one task, by name or ID; see: rimrock task list"),
    );
    const [command, all, agent, framework] = await Promise.all([
      commandOf(operator, task),
      allTasks(operator),
      agentLabelOf(operator, task.agent_id.value),
      frameworkLabelOf(operator, task.framework_id.value),
    ]);
    const namesakes = all.filter(({ task_id }) => task_id.value === task.task_id.value);
    const name = namesakes.length > 1 ? longName(task) : taskLabel(task);
    return printPage(
      pageOf(task, context.operator.clock.now(), { command, name, agent, framework }),
      context,
    );
  },
});

/** Undefined if the task has ended, or if the master (such as Mesos') lacks the call. */
async function commandOf(
  operator: Operator,
  { framework_id, task_id, state }: mesos.Task,
): Promise<string | undefined> {
  if (isTerminal(state)) return undefined;
  const ids = { framework: framework_id.value, task: task_id.value };
  try {
    return commandLine(await operator.taskCommand(ids));
  } catch (error) {
    if (SchedulerError.is(error) && error.status !== undefined) return undefined;
    throw error;
  }
}

function commandLine({
  shell,
  value,
  arguments: words = [],
}: rimrock.TaskCommand): string | undefined {
  if (shell || words.length === 0) return value;
  return words.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : shellQuoted(word))).join(" ");
}

function pageOf(
  task: mesos.Task,
  nowMs: number,
  {
    command,
    name,
    agent,
    framework,
  }: Record<"name" | "agent" | "framework", string> & { readonly command: string | undefined },
): Page {
  const { state, statuses = [], container, user } = task;
  const resources = plainResources(task.resources);
  const image = container?.docker?.image ?? container?.mesos?.image?.docker?.name;
  const healthy = statuses.at(-1)?.healthy;
  const role = task.resources?.[0]?.allocation_info?.role;
  const facts = { role, image, command, user, sandbox: sandboxOf(task) };
  return {
    title: `task ${name}`,
    facts: {
      state: `${state}${sinceText(task, nowMs)}`,
      healthy: healthy === undefined ? undefined : healthy ? "yes" : "no",
      name: shownName({ id: task.task_id.value, name: task.name }),
      id: task.task_id.value,
      framework,
      agent,
      resources: resourcesText(resources),
      ...facts,
      command: scriptLines(command),
    },
    tables: [
      {
        title: "history",
        rows: statuses.map(({ timestamp, state: was, reason = "", message = "" }) => [
          timeOf(timestamp) ?? "",
          was,
          [reasonText(reason), message].filter((text) => text !== "").join(": "),
        ]),
      },
    ],
    next: nextOf(task, name),
    json: {
      id: task.task_id.value,
      name: task.name,
      state,
      healthy,
      framework_id: task.framework_id.value,
      agent_id: task.agent_id.value,
      ...facts,
      resources,
      statuses: statuses.map(({ timestamp, state: was, reason, message }) => {
        return { state: was, time: timeOf(timestamp), reason, message };
      }),
    },
  };
}

/** " for 3 min", or " 3 min ago" for an ended task. */
function sinceText({ state, statuses = [] }: mesos.Task, nowMs: number): string {
  const since = statuses.findLast((status) => status.state === state)?.timestamp;
  if (since === undefined) return "";
  const age = span(Math.max(0, nowMs / 1_000 - since));
  return isTerminal(state) ? `, ${age} ago` : ` for ${age}`;
}

function nextOf({ state, agent_id }: mesos.Task, name: string): readonly Next[] {
  const agent = shortId(agent_id.value);
  if (isTerminal(state)) {
    return [
      [`logs --all ${name}`, "show its output"],
      [`files ls ${name}`, "list the files in its sandbox"],
    ];
  }
  if (state === "TASK_UNREACHABLE")
    return [[`agent show ${agent}`, "see how long its agent has been unreachable"]];
  if (state === "TASK_STAGING")
    return [[`agent show ${agent}`, "check that its agent is connected"]];
  return [
    [`logs -f ${name}`, "follow its output"],
    [`exec -it ${name} -- sh`, "open a shell in its container"],
    [`task kill ${name}`, "stop it"],
  ];
}

/** Only the id if the master cannot search its frameworks. */
async function frameworkLabelOf({ records }: Operator, id: string): Promise<string> {
  const page = await records.search("frameworks", { id, fields: ["name"] }).catch((error) => {
    if (!SchedulerError.is(error)) throw error;
  });
  const name = page?.frameworks[0]?.name;
  return name ? `${name} (${id})` : id;
}

/** How often to ask the master whether the tasks have ended. */
const POLL_MS = 500;

const taskKill = defineCommand({
  name: "task kill",
  summary: "Kill tasks",
  description: `Works on the tasks of any framework. The framework is notified and may start a replacement, as
services do. Killing one task of a pod or task group kills the whole group. A task on an
unreachable agent is killed when the agent reconnects. If TASK matches several active tasks, the
command lists them and kills nothing.

${TASK_HELP}`,
  flags: {
    grace: {
      kind: "duration",
      placeholder: "TIME",
      help: "time to shut down before SIGKILL, such as 30s (default: set by the task)",
      minimum: 0,
    },
    wait: { kind: "switch", help: "wait for the tasks to exit, and show their final states" },
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "TASK..." },
  examples: ["rimrock task kill web", "rimrock task kill web-1 web-2 --wait --yes"],
  run: async ({ grace, wait, yes }, context) => {
    const { terminal, operator } = context;
    const given = someOperands(context, "task");
    const all = await allTasks(operator);
    const words = await Promise.all(given.map((word) => withoutMember(operator, all, word)));
    for (const word of words)
      if (!pickTask(all, word, "REFUSED").ok) await failIfWaiting(context, word);
    const picked = words.map((word) => orFail(pickTask(all, word, "REFUSED")));
    const named = picked.filter((task, at) => picked.findIndex((it) => isSame(it, task)) === at);
    const alive = named.filter(({ state }) => !isTerminal(state));
    const names = alive.map(taskLabel).join(", ");
    const question = `Kill ${alive.length} tasks: ${names}?`;
    if (alive.length > 1 && !yes) await confirmOrFail(context, question);
    const nanoseconds = grace === undefined ? undefined : BigInt(Math.round(grace * 1e6));
    const kill_policy = nanoseconds === undefined ? undefined : { grace_period: { nanoseconds } };
    const { agents = [] } = await unavailableAgents(operator, () => {});
    const away = new Map(
      agents.flatMap(({ id, hostname, state }) =>
        state === "OBSTRUCTED" ? [] : [[id, hostname] as const],
      ),
    );
    for (const task of named) {
      if (!isTerminal(task.state)) await kill(operator, task, kill_policy);
      const outcome = killOutcome(task, away.get(task.agent_id.value));
      if (!context.json) terminal.out(`${taskLabel(task)} ${outcome}\n`);
    }
    return wait ? await waitForAll(named, context) : printKilled(named, context);
  },
});

async function kill(
  operator: Operator,
  task: mesos.Task,
  kill_policy: mesos.KillPolicy | undefined,
): Promise<void> {
  const message = {
    framework_id: task.framework_id.value,
    task_id: task.task_id.value,
    kill_policy,
  };
  await operator.killTask(message).catch(async (error: unknown) => {
    // The task may have ended since the look-up.
    const now = (await allTasks(operator)).findLast((other) => isSame(other, task));
    if (now === undefined || !isTerminal(now.state)) throw error;
  });
}

/** `awayHost`: the agent's host name, if the agent is unavailable. */
function killOutcome({ state, agent_id }: mesos.Task, awayHost: string | undefined): string {
  if (isTerminal(state)) return `has already exited (${state})`;
  if (awayHost !== undefined || state === "TASK_UNREACHABLE") {
    const agent = agentLabel({ id: agent_id.value, hostname: awayHost });
    return `will be killed when agent ${agent} reconnects; until then it may keep running`;
  }
  return state === "TASK_STAGING" ? "is being killed before it starts" : "is being killed";
}

async function waitForAll(named: readonly mesos.Task[], context: CommandContext): Promise<number> {
  const leave = new AbortController();
  const offInterrupt = context.onInterrupt(() => leave.abort());
  try {
    for (;;) {
      const all = await allTasks(context.operator);
      // A task that the master has forgotten has ended too.
      const now = named.map((task) => all.findLast((other) => isSame(other, task)) ?? task);
      const isOver = now.every((task) => isTerminal(task.state) || !all.includes(task));
      if (isOver) return printKilled(now, context, { ends: true });
      await sleep(context.operator.clock, POLL_MS, leave.signal);
      if (leave.signal.aborted) return EXIT_INTERRUPTED;
    }
  } finally {
    offInterrupt();
  }
}

function printKilled(
  tasks: readonly mesos.Task[],
  { terminal, json }: CommandContext,
  { ends }: { readonly ends: boolean } = { ends: false },
): number {
  if (json) {
    const plain = tasks.map((task) => ({
      id: task.task_id.value,
      framework_id: task.framework_id.value,
      agent_id: task.agent_id.value,
      state: task.state,
      message: task.statuses?.at(-1)?.message ?? null,
    }));
    terminal.out(`${JSON.stringify(plain, null, 2)}\n`);
  } else if (ends) {
    for (const task of tasks) {
      const message = task.statuses?.at(-1)?.message;
      const how = message === undefined ? "" : `: ${message}`;
      terminal.out(`${taskLabel(task)} ${task.state}${how}\n`);
    }
  }
  return 0;
}

export const taskCommands = [taskList, taskShow, taskKill];
