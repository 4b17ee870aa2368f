/** An agent's resources: in all, by role and by task. */

import type { ListedAgent } from "../../../protocol/records/lists.ts";
import type { Amounts, TaskRecord } from "../../../protocol/records/records.ts";
import { teamLabel } from "../../../std/first-line.ts";
import { formatAmount, formatAmounts, formatCount } from "../../../std/readable.ts";
import { search } from "../../client/api.ts";
import { agentLink, taskLink, teamLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Bar } from "../../parts/bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { TaskState } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { resourceNames } from "../../text/agent-verdict.ts";
import { resourceTitle } from "../../text/chart.ts";
import { keptText, measuredOn } from "../../text/heat.ts";
import { taskName } from "../../text/task-verdict.ts";

export function Resources({ agent }: { readonly agent: ListedAgent }) {
  const { total, allocated, offered, free, reserved, measured, holds = [] } = agent;
  const kept = holds.filter((it) => it.kept);
  const sum = (head: string, ...parts: Amounts[]): Column<string> => ({
    head,
    kind: "number",
    cell: (name) =>
      formatAmount(
        name,
        parts.reduce((sum, part) => sum + (part[name] ?? 0), 0),
      ),
  });
  const columns: Column<string>[] = [
    { head: "Resource", kind: "name", cell: resourceTitle },
    {
      head: "Allocation",
      kind: "text",
      cell: (name) => (
        <div class="agent-bar">
          <Bar
            name={name}
            total={total[name]}
            allocated={allocated[name]}
            offered={offered[name]}
            measured={measuredOn(agent, name)}
          />
        </div>
      ),
    },
    sum("Allocated", allocated),
    sum("Offered", offered),
    sum("Unallocated", free),
    sum("Total", total),
    sum("Reserved", ...Object.values(reserved)),
    {
      head: "Used",
      kind: "number",
      cell: (name) =>
        measuredOn(agent, name) === undefined ? "–" : formatAmount(name, measuredOn(agent, name)),
    },
  ];
  return (
    <Section
      title="Resources"
      aside={
        measured && (
          <small>
            Usage measured <Time at={measured.time} />
          </small>
        )
      }
    >
      <Table
        label="Resources"
        columns={columns}
        rows={resourceNames([total])}
        keyOf={(name) => name}
      />
      {kept.map((it) => (
        <p>{keptText(it)}, to restart here.</p>
      ))}
    </Section>
  );
}

export function ByRole({ agent }: { readonly agent: ListedAgent }) {
  const allocated = new Map(Object.entries(agent.allocated_by_role));
  const reserved = new Map(Object.entries(agent.reserved));
  const roles = [...new Set([...allocated.keys(), ...reserved.keys()])].sort();
  const columns: Column<string>[] = [
    { head: "Team", kind: "name", cell: (role) => <a href={teamLink(role)}>{teamLabel(role)}</a> },
    ...resourceNames([...allocated.values()]).map(
      (name): Column<string> => ({
        head: resourceTitle(name),
        kind: "number",
        cell: (role) => formatAmount(name, allocated.get(role)?.[name]),
      }),
    ),
    {
      head: "Reserved",
      kind: "text",
      cell: (role) => reserved.has(role) && formatAmounts(reserved.get(role) ?? {}),
    },
  ];
  return (
    <Section title="Teams">
      {roles.length === 0 ? (
        <Empty>No resources are allocated or reserved on this machine.</Empty>
      ) : (
        <Table
          label="Resources by team"
          columns={reserved.size > 0 ? columns : columns.slice(0, -1)}
          rows={roles}
          keyOf={(role) => role}
        />
      )}
    </Section>
  );
}

const LARGEST = 12;

export function ByTask({
  agent: { id, tasks: count, allocated },
}: {
  readonly agent: ListedAgent;
}) {
  const read = useRead(
    () => search("tasks", { agent: id, state: ["live"], sort: "-resources.cpus", limit: LARGEST }),
    { on: { types: ["task"], agent: id } },
  );
  const amounts = resourceNames([allocated]).map(
    (name): Column<{ readonly resources: Amounts }> => ({
      head: resourceTitle(name),
      kind: "number",
      cell: ({ resources }) => formatAmount(name, resources[name]),
    }),
  );
  return (
    <Section
      title="Tasks"
      aside={
        count > LARGEST && (
          <span>
            The largest of{" "}
            <a href={agentLink(id, { tab: "tasks", state: "live" })}>
              {formatCount(count, "task")}
            </a>
          </span>
        )
      }
    >
      <Loaded
        read={read}
        what="the machine's tasks"
        show={({ tasks }) =>
          tasks.length === 0 ? (
            <Empty>No tasks are running on this machine.</Empty>
          ) : (
            <Table<TaskRecord>
              label="Resources by task"
              rows={tasks}
              keyOf={(task) => taskLink(task)}
              columns={[
                {
                  head: "Task",
                  kind: "name",
                  cell: (task) => <a href={taskLink(task)}>{taskName(task)}</a>,
                },
                { head: "State", cell: (task) => <TaskState task={task} /> },
                { head: "Team", cell: ({ role }) => role },
                ...amounts,
              ]}
            />
          )
        }
      />
    </Section>
  );
}
