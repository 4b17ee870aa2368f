/** Who made room for whom, and why. */
import type { EventPage } from "../../../protocol/records/events.ts";
import { formatCount } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { pageLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { workLink } from "../../client/work-link.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tag } from "../../parts/tag.tsx";
import { Time } from "../../parts/time.tsx";
import { groupPreemptions, type Preemption } from "../../text/sharing.ts";

const types = ["task.preempted"];
const EVENTS_MAX = 200;
const ROWS_MAX = 50;

const columns: readonly Column<Preemption>[] = [
  { head: "When", cell: ({ time }) => <Time at={time} /> },
  {
    head: "Preempted",
    kind: "text",
    cell: ({ count, work, task: { framework, role } }) => (
      <span>
        {formatCount(count, "task")} of <a href={workLink({ name: work, framework })}>{work}</a>{" "}
        <Tag>{role}</Tag>
      </span>
    ),
  },
  {
    head: "To make room",
    kind: "text",
    cell: ({ claim }) =>
      claim ? (
        <span>
          for <a href={workLink(claim)}>{claim.name}</a> <Tag>{claim.role}</Tag>
        </span>
      ) : (
        "for other work"
      ),
  },
  { head: "Cause", kind: "text", cell: causeOf },
];

function causeOf({ claim, ground, task }: Preemption): string {
  if (ground === "SPARE") return "It ran on spare CPUs";
  const role = claim?.role ?? "Its team";
  if (ground === "SHARE") return `${role} was below its fair share`;
  return ground === "GUARANTEE"
    ? `${role} was below its guarantee`
    : `${role} has a higher priority than ${task.role}`;
}

export function Preemptions() {
  const read = useRead(() => get("GET /events/search", { types, since: "1d", limit: EVENTS_MAX }), {
    on: { types },
  });
  const show = ({ events, next }: EventPage) => {
    const rows = groupPreemptions(events).slice(0, ROWS_MAX);
    return rows.length === 0 ? (
      <Empty>No task was preempted in the last 24 hours.</Empty>
    ) : (
      <div>
        <Table label="Preemptions" columns={columns} rows={rows} keyOf={({ key }) => key} />
        {next && <p class="muted">Only the latest {EVENTS_MAX} tasks are counted.</p>}
      </div>
    );
  };
  return (
    <Section title="Preemptions" aside={<a href={pageLink("events", { types })}>All events</a>}>
      <Loaded read={read} what="the preemptions" show={show} />
    </Section>
  );
}
