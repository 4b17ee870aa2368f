/** A drain under way: a list that empties, and the time left. */
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import type { DrainRecord, TaskRecord } from "../../../protocol/records/records.ts";
import { batchWorkOf } from "../../../protocol/runs/run-tasks.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { stuckDrainAdvice } from "../../../sdk/views/agent.ts";
import { search } from "../../client/api.ts";
import { frameworkLink, taskLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { TaskState } from "../../parts/state.tsx";
import { Table } from "../../parts/table.tsx";
import { Time, useNowMs } from "../../parts/time.tsx";
import { frameworkTitle, taskName } from "../../text/task-verdict.ts";

export function DrainProgress({
  agent,
  drain,
}: {
  readonly agent: ListedAgent;
  readonly drain: DrainRecord;
}) {
  const read = useRead(() => readAwaited(agent.id), { on: { types: ["task"], agent: agent.id } });
  const nowMs = useNowMs();
  const { started, deadline, moving_until } = drain;
  return (
    <Section title="Drain in progress">
      <p class="warning">
        The drain started <Time at={started} />.{" "}
        {moving_until ? (
          <strong>
            Waiting for services to move, and for jobs and runs to finish. The deadline is{" "}
            <Time at={moving_until} />.
          </strong>
        ) : deadline ? (
          <strong>
            The deadline {Date.parse(deadline) > nowMs ? "is" : "was"} <Time at={deadline} />.
          </strong>
        ) : (
          "There is no deadline: each task gets its full grace period."
        )}
        {agent.state === "STOPPED" && " The drain cannot finish until the agent reconnects."}
        {drain.mark_gone &&
          " After the drain, the machine will be marked gone (removed permanently)."}
      </p>
      <div>{agent.state === "UNREACHABLE" && <p class="problem">{stuckDrainAdvice(agent)}</p>}</div>
      <Loaded
        read={read}
        what="the remaining tasks"
        show={(tasks) =>
          tasks.length === 0 ? (
            <Empty>
              No tasks are left. Waiting for frameworks to acknowledge the last status updates.
            </Empty>
          ) : (
            <Table
              label="Remaining tasks"
              rows={tasks}
              keyOf={(task) => taskLink(task)}
              columns={[
                { head: "State", cell: (task) => <TaskState task={task} /> },
                {
                  head: "Task",
                  kind: "name",
                  cell: (task) => <a href={taskLink(task)}>{taskName(task)}</a>,
                },
                {
                  head: "Framework",
                  kind: "text",
                  cell: ({ framework }) => (
                    <a href={frameworkLink(framework.id)}>{frameworkTitle(framework)}</a>
                  ),
                },
                {
                  head: "Waiting for",
                  kind: "text",
                  cell: (task) => awaitedBy(task, drain),
                },
              ]}
            />
          )
        }
      />
    </Section>
  );
}

function awaitedBy(
  task: Pick<TaskRecord, "id" | "name" | "state" | "framework">,
  drain: DrainRecord,
): string {
  if (isTerminal(task.state)) return "its framework to acknowledge the final status";
  if (!drain.moving_until) return "its processes to stop";
  return batchWorkOf(task) ? "its command to finish" : "services to move";
}

/** A task that has ended holds up the drain until its framework knows. */
async function readAwaited(agent: string) {
  const fields = ["id", "run", "name", "state", "status", "framework", "completed"] as const;
  const pages = await Promise.all([
    search("tasks", { agent, fields, state: ["live"], sort: "name", limit: 1_000 }),
    search("tasks", { agent, fields, state: ["ended"], sort: "-since" }),
  ]);
  // A task that ends between the two reads is in both.
  const latest = new Map(pages.flatMap(({ tasks }) => tasks).map((task) => [taskLink(task), task]));
  return [...latest.values()].filter(({ completed }) => !completed);
}
