/** The logs of a service's or its project's latest tasks merged, or the log of one task. */

import type { TaskRecord } from "../../../protocol/records/records.ts";
import type { Service } from "../../../protocol/services/answers.ts";
import {
  SERVICES_FRAMEWORK,
  serviceOf,
  taskIdPrefixOf,
} from "../../../protocol/services/framework.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { stateWord } from "../../../sdk/views/states.ts";
import { search } from "../../client/api.ts";
import { pageLink, taskLink } from "../../client/links.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { fieldValue } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { MergedLogView } from "../../parts/log/log-view.tsx";
import type { Source } from "../../parts/log/merged.ts";
import { TaskLog } from "../../parts/log/task-log.tsx";
import { Empty } from "../../parts/page.tsx";

/** Each that runs is polled. */
const MERGED_MAX = 20;
/** In the parameter `task`. */
const PROJECT = "project";

/** It also finds the services whose ids end in this one. */
export function taskFilter({ id, framework_id = SERVICES_FRAMEWORK }: Service) {
  return { framework: framework_id, text: taskIdPrefixOf(id) };
}

/** Newest first. A service that keeps crashing must not displace the tasks that run. */
async function recentTasks(filter: ReturnType<typeof taskFilter>): Promise<readonly TaskRecord[]> {
  const { tasks, next } = await search("tasks", { ...filter, limit: 200 });
  if (next === undefined) return tasks;
  const running = await search("tasks", { ...filter, state: ["TASK_RUNNING"], limit: 200 });
  return [...tasks, ...running.tasks.filter(({ id }) => !tasks.some((it) => it.id === id))];
}

export function Logs({ service }: { readonly service: Service }) {
  const wanted = useParameters().get("task");
  const group = service.id.slice(0, service.id.lastIndexOf("/"));
  const isProject = wanted === PROJECT && group !== "";
  const own = taskFilter(service);
  const filter = isProject ? { ...own, text: `${group.slice(1).replaceAll("/", "_")}_` } : own;
  const read = useRead(() => recentTasks(filter), {
    keys: [filter],
    on: { types: ["task"], framework: filter.framework },
  });
  const found = read.data ?? [];
  const tasks = found.filter((task) => serviceOf(task) === service.id);
  const task = tasks.find(({ id }) => id === wanted);
  const all = isProject ? found.filter((it) => serviceOf(it)?.startsWith(`${group}/`)) : tasks;
  const show = () =>
    all.length === 0 && !isProject ? (
      <Empty>No logs: this service has no recent tasks.</Empty>
    ) : (
      <div>
        <div class="controls">
          <select
            aria-label="Task"
            onChange={(event) => setParameters({ task: fieldValue(event) })}
          >
            <option value="" selected={!task && !isProject}>{`All tasks of ${service.id}`}</option>
            {group && (
              <option value={PROJECT} selected={isProject}>{`All services of ${group}`}</option>
            )}
            {tasks.map((each) => (
              <option key={each.id} value={each.id} selected={each === task}>
                {titleOf(each)}
              </option>
            ))}
          </select>
          {task ? (
            <a href={taskLink(task)}>Open the task</a>
          ) : (
            <span class="muted">
              {`Merged by time${all.length > MERGED_MAX ? `, for ${MERGED_MAX} of ${all.length} tasks` : ""}`}
            </span>
          )}
          <a href={pageLink("tasks", filter)}>All tasks</a>
        </div>
        {task ? (
          <TaskLog key={`${task.id} ${task.container_id}`} task={task} />
        ) : (
          <MergedLogView key={filter.text} sources={sourcesOf(all, group)} />
        )}
      </div>
    );
  return <Loaded read={read} what="the tasks" show={show} />;
}

export function ProjectLogs({ group }: { readonly group: string }) {
  const filter = { framework: SERVICES_FRAMEWORK, text: `${group.slice(1).replaceAll("/", "_")}_` };
  const read = useRead(() => recentTasks(filter), {
    on: { types: ["task"], framework: filter.framework },
  });
  const show = (found: readonly TaskRecord[]) => {
    const all = found.filter((it) => serviceOf(it)?.startsWith(`${group}/`));
    return (
      <div>
        <p class="muted" hidden={all.length <= MERGED_MAX}>
          {`The logs of ${MERGED_MAX} of ${all.length} tasks, running ones first. Each service's page has its own.`}
        </p>
        <MergedLogView sources={sourcesOf(all, group)} />
      </div>
    );
  };
  return <Loaded read={read} what="the tasks" show={show} />;
}

/** `tasks` are newest first. Those that run count before those that have ended. */
function sourcesOf(tasks: readonly TaskRecord[], group: string): readonly Source[] {
  return tasks
    .filter(({ state }) => state !== "TASK_STAGING" && state !== "TASK_ERROR")
    .sort((a, b) => Number(isTerminal(a.state)) - Number(isTerminal(b.state)))
    .slice(0, MERGED_MAX)
    .map((task) => ({
      task,
      label: `${serviceOf(task)?.slice(group.length + 1)}/${task.id.replace(TASK_ID, "$1$2")}`,
    }));
}

/** The instance, a pod's container, and the number of the launch. */
const TASK_ID = /^.*\.instance-(.{8}).{28}(?:\._app)?(.*)\.(\d+)$/;

function titleOf({ id, agent, state }: TaskRecord): string {
  const name = id.replace(TASK_ID, "$1$2, launch $3");
  return `${name} on ${agent.hostname ?? agent.id}: ${stateWord(state)}`;
}
