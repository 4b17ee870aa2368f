/** One launch of a task. */
import "./task.css";
import { jobOf } from "../../../protocol/jobs/framework.ts";
import type { TaskRecord } from "../../../protocol/records/records.ts";
import { runOf } from "../../../protocol/runs/run-tasks.ts";
import { serviceOf } from "../../../protocol/services/framework.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { stemOf } from "../../../sdk/attention/concerns.ts";
import { RESERVING_ROLE } from "../../../std/first-line.ts";
import { formatAmounts } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { search } from "../../client/api.ts";
import {
  agentLink,
  frameworkLink,
  jobLink,
  pageLink,
  runLink,
  serviceLink,
  type TaskTab,
  taskLink,
  teamLink,
} from "../../client/links.ts";
import { navigate, useParameters } from "../../client/location.ts";
import { useTask } from "../../client/task.ts";
import { Id } from "../../parts/copy.tsx";
import { confirmKill, taskOperand } from "../../parts/kill.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { TaskLog } from "../../parts/log/task-log.tsx";
import { notify } from "../../parts/notice.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { TaskState } from "../../parts/state.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { Time } from "../../parts/time.tsx";
import { frameworkTitle, taskName } from "../../text/task-verdict.ts";
import { Definition } from "./definition.tsx";
import { Files } from "./files.tsx";
import { Summary } from "./summary.tsx";
import { Terminal } from "./terminal.tsx";

export function TaskPage({ ids: [framework = "", id = ""] }: { readonly ids: readonly string[] }) {
  const parameters = useParameters();
  const run = Number(parameters.get("run")) || undefined;
  const tab = parameters.get("tab") ?? "";
  const read = useTask({ framework, id, run });
  const task = read.data?.task;
  const operand = task ? taskOperand(task) : id;
  const commands = new Map([
    ["log", ["logs", "--all", "-f", operand]],
    ["files", ["files", "ls", operand]],
    ["terminal", ["exec", "-it", operand, "--", "sh"]],
  ]);
  const kill = task &&
    !isTerminal(task.state) && {
      label: "Kill…",
      title: `Kill ${taskName(task)}`,
      keys: ["x"],
      isDestructive: true,
      run: () => confirmKill([task]),
    };
  const unknown = (
    <Empty>
      Task not found, or you do not have permission to view it.{" "}
      <a href={pageLink("tasks")}>All tasks</a>
    </Empty>
  );
  return (
    <Page
      title={task ? taskName(task) : id}
      badge={task && <TaskState task={task} />}
      properties={task && propertiesOf(task)}
      command={commands.get(tab) ?? ["task", "show", operand]}
      actions={kill ? [kill] : []}
    >
      <Loaded
        read={read}
        what="the task"
        show={() => (task ? <Views key={task.run} task={task} tab={tab} /> : unknown)}
      />
    </Page>
  );
}

function propertiesOf(task: TaskRecord) {
  const { id, framework, agent, role, resources, launched } = task;
  const [service, job, run] = [serviceOf(task), jobOf(task), runOf(task)];
  const due = job && new Date(job.dueMs).toISOString();
  return {
    Service: service && <a href={serviceLink(service)}>{service}</a>,
    Job: job && <a href={jobLink(job.name, { due })}>{job.name}</a>,
    Run: run && <a href={runLink(run)}>{run}</a>,
    Framework: <a href={frameworkLink(framework.id)}>{frameworkTitle(framework)}</a>,
    Team: role !== RESERVING_ROLE && <a href={teamLink(role)}>{role}</a>,
    Machine: <a href={agentLink(agent.id)}>{agent.hostname || agent.id}</a>,
    Resources: formatAmounts(resources),
    Launched: launched && <Time at={launched} />,
    ID: <Id id={id} />,
  };
}

const views = new Map([
  ["log", TaskLog],
  ["files", Files],
  ["terminal", Terminal],
  ["definition", Definition],
]);

function Views({ task, tab }: { readonly task: TaskRecord; readonly tab: string }) {
  const View = views.get(tab) ?? Summary;
  const opening = (key: string, name?: TaskTab) => ({
    title: `Show the task's ${name ?? "summary"}`,
    keys: [key],
    run: () => navigate(taskLink(task, name)),
  });
  const earlier = {
    title: "Open the previous launch of this task",
    keys: ["p"],
    run: () => void openEarlier(task).catch(({ message }: Error) => notify(message)),
  };
  useActions([
    opening("d"),
    opening("l", "log"),
    opening("f", "files"),
    opening("s", "terminal"),
    opening("y", "definition"),
    earlier,
  ]);
  return (
    <div>
      <Tabs
        label="Task views"
        parameter="tab"
        tabs={{
          "": "Summary",
          log: "Log",
          files: "Files",
          terminal: "Terminal",
          definition: "Definition",
        }}
      />
      <View key={`${tab} ${task.container_id}`} task={task} />
    </div>
  );
}

async function openEarlier({ framework, name, run = 0 }: TaskRecord): Promise<void> {
  const { tasks } = await search("tasks", {
    framework: framework.id,
    text: stemOf(name),
    limit: 1_000,
    fields: ["id", "run", "framework"],
  });
  const before = tasks.find((other) => (other.run ?? run) < run);
  if (before) navigate(taskLink(before, "log"));
  else notify("No earlier launch of this task was found.");
}
