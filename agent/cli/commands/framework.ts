import { isBuiltIn } from "../../../worker/protocol/access/built-in-principal.ts";
import { idPrefix, shortId } from "../../../worker/protocol/ids.ts";
import { JOBS_FRAMEWORK } from "../../../worker/protocol/jobs/framework.ts";
import { SERVICES_FRAMEWORK } from "../../../worker/protocol/services/framework.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import type { Next } from "../../../worker/sdk/views/view.ts";
import { confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import { defineCommand, fail, oneOperand } from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { searchAll, searchFlags, searchIn } from "../toolkit/list/search.ts";
import {
  findFramework,
  frameworkId,
  type KnownFramework,
  knownFrameworks,
  shortIdOf,
} from "../toolkit/lookup/known-frameworks.ts";
import { shownName } from "../toolkit/lookup/task-aliases.ts";
import { allTasks, uniqueName } from "../toolkit/tasks/task-place.ts";
import {
  cpusText,
  firstRows,
  type Page,
  plainResources,
  plainTime,
  printable,
  printPage,
  resourcesText,
  scalarIn,
  span,
} from "../toolkit/terminal/print.ts";

const BUILT_IN_FOR = new Map([
  [SERVICES_FRAMEWORK, "for services"],
  [JOBS_FRAMEWORK, "for jobs"],
  ["runs", "for detached runs"],
]);

const frameworkList = defineList({
  name: "framework list",
  changedBy: ["framework", "task"],
  summary: "List the frameworks (schedulers) and their resources",
  description: `A framework is a scheduler that runs tasks on the cluster. The built-in frameworks are
marathon (services), chronos (jobs) and runs (detached runs); your own programs can
register as frameworks too. Besides a framework state, --state accepts live, away (disconnected)
and ended.`,
  flags: {
    all: { kind: "switch", short: "a", help: "include completed frameworks" },
    ...searchFlags.frameworks,
  },
  examples: ["rimrock framework list", "rimrock framework list --all --json"],
  run: async (values, context) => {
    const { all } = values;
    const search = searchIn("frameworks", values);
    const known = (await knownFrameworks(context.operator)).filter(
      ({ isCompleted }) => all || search?.state || !isCompleted,
    );
    const byId = new Map(known.map((each) => [frameworkId(each), each]));
    const found =
      search &&
      (await searchAll(context.operator, "frameworks", {
        state: all ? undefined : "live",
        ...search,
        fields: ["id"],
      }));
    return printListing(context, {
      items: (found?.flatMap(({ id }) => byId.get(id) ?? []) ?? known).map(plainFramework),
      columns: {
        ID: ({ id }) => id,
        NAME: ({ name }) => name,
        STATE: ({ state }) => state,
        ROLES: ({ roles }) => roles.join(","),
        CPUS: ({ allocated }) => cpusText(allocated),
        "MEM MB": ({ allocated }) => String(scalarIn(allocated, "mem")),
        "BUILT-IN": (framework) =>
          (isBuiltIn(framework) && BUILT_IN_FOR.get(framework.name)) || "-",
      },
      short: { ID: (framework) => (isBuiltIn(framework) ? idPrefix(framework.id) : framework.id) },
      wide: {
        USER: ({ user }) => user || "-",
        PRINCIPAL: ({ principal }) => principal ?? "-",
        OFFERED: ({ offered }) => resourcesText(offered),
        REGISTERED: ({ registered_at }) => registered_at ?? "-",
      },
      empty: search
        ? "no frameworks match the filters"
        : all
          ? "no framework has registered yet; start a task with: rimrock run -- echo hello"
          : "no frameworks are registered; use --all to include completed frameworks",
    });
  },
});

function stateOf({ framework, isCompleted }: KnownFramework): string {
  if (isCompleted) return "COMPLETED";
  if (framework.recovered) return "RECOVERED";
  if (!framework.connected) return "DISCONNECTED";
  return framework.active ? "ACTIVE" : "INACTIVE";
}

function plainFramework(known: KnownFramework) {
  const { framework } = known;
  const { framework_info: info } = framework;
  return {
    id: info.id?.value ?? "",
    name: info.name,
    state: stateOf(known),
    roles: info.roles ?? [info.role ?? "*"],
    user: info.user,
    principal: info.principal ?? null,
    failover_timeout: info.failover_timeout ?? 0,
    allocated: plainResources(framework.allocated_resources),
    offered: plainResources(framework.offered_resources),
    registered_at: plainTime(framework.registered_time),
  };
}

const frameworkTeardown = defineCommand({
  name: "framework teardown",
  summary: "Permanently remove a framework and kill all its tasks",
  description: `Kills the framework's tasks and executors (its helper processes on the agents). This cannot be
undone: the framework ID is rejected from then on, so the scheduler must register as a new
framework.

FRAMEWORK is a framework name, ID, short ID (0003) or ID prefix.`,
  flags: yesFlag,
  operands: { kind: "words", placeholder: "FRAMEWORK" },
  examples: ["rimrock framework teardown my-scheduler", "rimrock framework teardown 0003 --yes"],
  run: async ({ yes }, context) => {
    const word = oneOperand(
      context,
      "specify one framework, by name or ID; see: rimrock framework list",
    );
    const { operator } = context;
    const found = await findFramework(operator, word);
    const value = frameworkId(found);
    const { name } = found.framework.framework_info;
    if (found.isCompleted) fail(`framework ${name} (${shortIdOf(found)}) has already been removed`);
    const tasks = (await allTasks(operator)).filter(
      ({ framework_id, state }) => framework_id.value === value && !isTerminal(state),
    );
    const killed = tasks.length === 1 ? "its task" : `its ${tasks.length} tasks`;
    const question = `Permanently remove framework ${name} (${shortIdOf(found)}) and kill ${killed}?`;
    if (!yes) await confirmOrFail(context, question);
    await operator.change({ type: "TEARDOWN", teardown: { framework_id: { value } } });
    return printDone(context, `removed framework ${printable(name)} (${shortIdOf(found)})`, [
      value,
    ]);
  },
});

const frameworkShow = defineCommand({
  name: "framework show",
  summary: "Show a framework's state, resources and tasks",
  description: "FRAMEWORK is a framework name, ID, short ID (0003) or ID prefix.",
  operands: { kind: "words", placeholder: "FRAMEWORK" },
  examples: ["rimrock framework show marathon", "rimrock framework show 0003 --json"],
  run: async (_values, context) => {
    const word = oneOperand(
      context,
      "specify one framework, by name or ID; see: rimrock framework list",
    );
    const { operator } = context;
    const found = await findFramework(operator, word);
    const id = frameworkId(found);
    const tasks = (await allTasks(operator)).filter((task) => task.framework_id.value === id);
    return printPage(pageOf(found, tasks), context);
  },
});

function pageOf(known: KnownFramework, tasks: readonly mesos.Task[]): Page {
  const { framework } = known;
  const { framework_info: info, reregistered_time, unregistered_time } = framework;
  const plain = plainFramework(known);
  const alive = tasks.filter(({ state }) => !isTerminal(state));
  const ended = tasks.length - alive.length;
  const capabilities = (info.capabilities ?? []).map(({ type }) => type);
  const times = {
    reregistered_at: timeAfter(reregistered_time),
    unregistered_at: timeAfter(unregistered_time),
  };
  return {
    title: `framework ${plain.name} (${shortIdOf(known)})`,
    facts: {
      state: plain.state,
      id: plain.id,
      roles: plain.roles.join(", "),
      allocated: resourcesText(plain.allocated),
      offered: resourcesText(plain.offered),
      "failover timeout": span(plain.failover_timeout),
      user: plain.user,
      principal: plain.principal ?? undefined,
      capabilities: capabilities.join(", "),
      "web UI": info.webui_url,
      registered: plain.registered_at ?? undefined,
      reconnected:
        times.reregistered_at === plain.registered_at ? undefined : times.reregistered_at,
      removed: times.unregistered_at,
    },
    tables: [
      {
        title: ended === 0 ? "tasks" : `tasks (${ended} completed, not shown)`,
        rows: firstRows(
          alive.map((task) => [
            uniqueName(task),
            shownName({ id: task.task_id.value, name: task.name }),
            task.state,
            shortId(task.agent_id.value),
          ]),
        ),
      },
    ],
    next: nextOf(known),
    json: {
      ...plain,
      ...times,
      capabilities,
      webui_url: info.webui_url,
      tasks: tasks.map(({ task_id, agent_id, name, state }) => {
        return { id: task_id.value, agent_id: agent_id.value, name, state };
      }),
    },
  };
}

/** Mesos writes 0 for never. */
function timeAfter(time: mesos.TimeInfo | undefined): string | undefined {
  return time === undefined || time.nanoseconds === 0n ? undefined : (plainTime(time) ?? undefined);
}

function nextOf(known: KnownFramework): readonly Next[] {
  const id = shortIdOf(known);
  const list: Next = [
    `task list --all --framework ${id}`,
    "list its tasks, including completed ones",
  ];
  if (known.isCompleted) return [list];
  return [
    [`why framework ${id}`, "see which agents it can use, and why not the others"],
    list,
    [`framework teardown ${id}`, "remove it and kill all its tasks"],
  ];
}

export const frameworkCommands = [frameworkList, frameworkShow, frameworkTeardown];
