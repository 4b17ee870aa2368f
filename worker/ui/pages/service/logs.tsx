/** The log of one of a service's latest tasks, which may have ended. */

import { useRef } from "hono/jsx/dom";
import type { TaskRecord } from "../../../protocol/records/records.ts";
import type { Service } from "../../../protocol/services/answers.ts";
import { SERVICES_FRAMEWORK, serviceOf } from "../../../protocol/services/framework.ts";
import { stateWord } from "../../../sdk/views/states.ts";
import { search } from "../../client/api.ts";
import { pageLink, taskLink } from "../../client/links.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { fieldValue } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { TaskLog } from "../../parts/log/task-log.tsx";
import { Empty } from "../../parts/page.tsx";

/** It also finds the services whose ids end in this one. */
export function taskFilter({ id, framework_id = SERVICES_FRAMEWORK }: Service) {
  return { framework: framework_id, text: `${id.slice(1).replaceAll("/", "_")}.instance-` };
}

export function Logs({ service }: { readonly service: Service }) {
  const filter = taskFilter(service);
  const read = useRead(() => search("tasks", { ...filter, limit: 200 }), {
    on: { types: ["task"], framework: filter.framework },
  });
  const tasks = read.data?.tasks.filter((task) => serviceOf(task) === service.id) ?? [];
  // A newer task must not replace the log that is being read.
  const shownId = useRef<string>(null);
  const wanted = useParameters().get("task") ?? shownId.current;
  const task = tasks.find(({ id }) => id === wanted) ?? tasks[0];
  shownId.current = task?.id ?? null;
  const show = () =>
    task === undefined ? (
      <Empty>No logs: this service has no recent tasks.</Empty>
    ) : (
      <div>
        <div class="controls">
          <select
            aria-label="Task"
            onChange={(event) => setParameters({ task: fieldValue(event) })}
          >
            {tasks.map((each) => (
              <option key={each.id} value={each.id} selected={each === task}>
                {titleOf(each)}
              </option>
            ))}
          </select>
          <a href={taskLink(task)}>Open the task</a>
          <a href={pageLink("tasks", filter)}>All tasks</a>
        </div>
        <TaskLog key={`${task.id} ${task.container_id}`} task={task} />
      </div>
    );
  return <Loaded read={read} what="the tasks" show={show} />;
}

function titleOf({ id, agent, state }: TaskRecord): string {
  const name = id.replace(/^.*\.instance-(.{8}).{28}(?:\._app)?(.*)\.(\d+)$/, "$1$2, launch $3");
  return `${name} on ${agent.hostname ?? agent.id}: ${stateWord(state)}`;
}
