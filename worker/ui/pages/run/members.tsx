/** A gang's members. The one that ended the gang comes first. */

import { useState } from "hono/jsx/dom";
import type { LaunchedTask, Run } from "../../../protocol/runs/runs.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { agentLink } from "../../client/links.ts";
import { Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tag } from "../../parts/tag.tsx";
import { causesFirst } from "../../text/runs.ts";
import { OutputLink } from "./output.tsx";
import { Outcome } from "./states.tsx";

const MEMBERS_SHOWN = 8;

interface MembersProps {
  readonly run: Run;
  readonly chosen: number;
}

export function Members({ run: { tasks, gang, counts }, chosen }: MembersProps) {
  const [showsAll, setShowsAll] = useState(false);
  const columns: readonly Column<LaunchedTask>[] = [
    { head: "State", cell: (task) => <Outcome task={task} /> },
    {
      head: "Rank",
      kind: "name",
      cell: ({ instance = 1 }) => (
        <OutputLink instance={instance} isChosen={instance === chosen}>
          {`Member ${instance - 1}`}
        </OutputLink>
      ),
    },
    { head: "Machine", cell: ({ agent }) => <a href={agentLink(agent.id)}>{agent.hostname}</a> },
    {
      head: "Message",
      kind: "text",
      cell: ({ message, instance }) =>
        message ?? (gang?.launcher && instance === 1 && <Tag>launcher</Tag>),
    },
  ];
  const agents = formatCount(new Set(tasks.map(({ agent }) => agent.id)).size, "agent");
  const running = counts.RUNNING > 0 ? `${formatNumber(counts.RUNNING)} of ` : "";
  const total = `${running}${formatNumber(tasks.length)}${running && " running"} on ${agents}`;
  return (
    <Section title="Members" aside={<small>{total}</small>}>
      <div class="last-wide">
        <Table
          label="Members"
          columns={columns}
          rows={causesFirst(tasks).slice(0, showsAll ? undefined : MEMBERS_SHOWN)}
          keyOf={({ id }) => id}
        />
      </div>
      <p class="controls">
        {tasks.length > MEMBERS_SHOWN && (
          <button type="button" onClick={() => setShowsAll(!showsAll)}>
            {showsAll ? "Show fewer" : `Show all ${tasks.length} members`}
          </button>
        )}
      </p>
    </Section>
  );
}
