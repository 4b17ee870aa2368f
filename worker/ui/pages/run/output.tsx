/** The log of one instance or member. The parameters `instance` and `task` choose it. */
import { type Child, useRef } from "hono/jsx/dom";
import { hostText } from "../../../protocol/runs/run-text.ts";
import type { LaunchedTask, Run, RunInstance } from "../../../protocol/runs/runs.ts";
import { get } from "../../client/api.ts";
import { agentLink, taskLink } from "../../client/links.ts";
import { linkWith, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { NamedTaskLog } from "../../parts/log/task-log.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { causesFirst, isFailure } from "../../text/runs.ts";
import { Outcome } from "./states.tsx";

export interface Choice {
  readonly instance: number;
  readonly task: string | undefined;
}

export function useChoice({ tasks, instances }: Run): Choice {
  const parameters = useParameters();
  // Only the first failure may replace the log that is being read.
  const kept = useRef<LaunchedTask | undefined>(undefined);
  const [first] = causesFirst(tasks);
  if (first && (!kept.current || (isFailure(first) && !isFailure(kept.current))))
    kept.current = first;
  const asked = Number(parameters.get("instance"));
  const isValid = Number.isInteger(asked) && asked >= 1 && asked <= instances;
  const instance = isValid ? asked : (kept.current?.instance ?? 1);
  return { instance, task: parameters.get("task") ?? undefined };
}

interface OutputLinkProps {
  readonly instance: number | undefined;
  readonly task?: string;
  readonly isChosen?: boolean;
  readonly children?: Child;
}

export function OutputLink({ instance = 1, task, isChosen, children }: OutputLinkProps) {
  useParameters();
  return (
    <a
      href={linkWith({ instance: String(instance), task })}
      aria-current={isChosen ? "true" : "false"}
      onClick={() => document.getElementById("output")?.scrollIntoView({ block: "nearest" })}
    >
      {children}
    </a>
  );
}

export function Output({ run, choice }: { readonly run: Run; readonly choice: Choice }) {
  const { id, counts, tasks } = run;
  const number = choice.instance;
  const read = useRead(
    () => get("GET /runs/:id/instances", { id, cursor: String(number - 1), limit: 1 }),
    { keys: [id, number, counts, tasks.filter(({ instance }) => instance === number)] },
  );
  return (
    <div id="output">
      <Loaded
        read={read}
        what="the instance"
        show={({ instances: [instance], frameworkId = "" }) =>
          instance && <Attempts {...{ run, instance, frameworkId }} wanted={choice.task} />
        }
      />
    </div>
  );
}

interface AttemptsProps {
  readonly run: Run;
  readonly instance: RunInstance;
  readonly frameworkId: string;
  readonly wanted: string | undefined;
}

function Attempts({ run, instance, frameworkId, wanted }: AttemptsProps) {
  const { number, parameter, tasks, earlierTasks } = instance;
  const all = [...causesFirst(tasks), ...earlierTasks.toReversed()];
  const task = all.find(({ id }) => id === wanted) ?? all[0];
  const owner = run.gang ? `member ${number - 1}` : `instance ${number}`;
  const title = run.instances > 1 ? `Log of ${owner}` : "Log";
  if (task === undefined) {
    const hasStarted = run.tasks.length > 0 && run.instances > 1;
    return (
      <div>
        {hasStarted && (
          <Section title={title}>
            <Empty>This instance has not started a task.</Empty>
          </Section>
        )}
      </div>
    );
  }
  const named = { id: task.id, framework: { id: frameworkId } };
  const links = (
    <span class="controls">
      <a href={agentLink(task.agent.id)}>{hostText(task.agent.hostname, task)}</a>
      <a href={taskLink(named)}>Open the task</a>
      <a href={taskLink(named, "log")}>Full log</a>
    </span>
  );
  return (
    <div>
      <Section title={title} aside={links}>
        {parameter && <Facts facts={{ Parameter: <code>{parameter}</code> }} />}
        {all.length > 1 && (
          <div class="last-wide">
            <Table
              label="Tasks and earlier attempts"
              columns={taskColumns(task)}
              rows={all}
              keyOf={({ id }) => id}
            />
          </div>
        )}
        <div key="log" class="panel-log">
          <NamedTaskLog key={task.id} id={task.id} framework={frameworkId} isBrief />
        </div>
      </Section>
    </div>
  );
}

function taskColumns(chosen: LaunchedTask): readonly Column<LaunchedTask>[] {
  return [
    { head: "State", cell: (task) => <Outcome task={task} /> },
    {
      head: "Task",
      kind: "name",
      cell: ({ id, instance }) => (
        <OutputLink instance={instance} task={id} isChosen={id === chosen.id}>
          {id}
        </OutputLink>
      ),
    },
    {
      head: "Machine",
      cell: (task) => <a href={agentLink(task.agent.id)}>{hostText(task.agent.hostname, task)}</a>,
    },
    { head: "Message", kind: "text", cell: ({ message }) => message },
  ];
}
