/** Events, newest first, each with a link to what it concerns. */
import { concernsOf, type EventFilter } from "../../protocol/records/event-filter.ts";
import { describeEvent } from "../../protocol/records/event-text.ts";
import { type ClusterEvent, type EventPage, newsTypes } from "../../protocol/records/events.ts";
import { get } from "../client/api.ts";
import {
  agentLink,
  frameworkLink,
  jobLink,
  pageLink,
  roleLink,
  serviceLink,
  taskLink,
} from "../client/links.ts";
import { useRead } from "../client/read.ts";
import { Loaded } from "./loaded.tsx";
import { Empty } from "./page.tsx";
import { type Column, Table } from "./table.tsx";
import { Time } from "./time.tsx";

function linkOf(event: ClusterEvent): string {
  if ("task" in event) return taskLink(event.task);
  if ("definition" in event && event.type.startsWith("service."))
    return serviceLink(event.definition.id);
  if ("definition" in event && event.type.startsWith("job.")) return jobLink(event.definition.id);
  if ("role" in event) return roleLink(event.role);
  if ("hook" in event) return pageLink("events", { tab: "hooks" });
  if ("machine" in event) return pageLink("maintenance");
  const { agent, framework } = concernsOf(event);
  if (agent?.id) return agentLink(agent.id);
  return framework ? frameworkLink(framework.id) : pageLink("audit" in event ? "audit" : "");
}

const columns: readonly Column<ClusterEvent>[] = [
  { head: "Time", cell: ({ time }) => <Time at={time} /> },
  { head: "Type", cell: (event) => <a href={linkOf(event)}>{event.type}</a> },
  { head: "Message", kind: "text", cell: describeEvent },
];

export function EventTable({ events }: EventPage) {
  return (
    <div class="last-wide">
      {events.length === 0 ? (
        <Empty>No events found.</Empty>
      ) : (
        <Table
          label="Events"
          columns={columns}
          rows={events}
          keyOf={({ number }) => String(number)}
        />
      )}
    </div>
  );
}

/** The latest events of one thing, live. */
export function EventList({
  filter = {},
  limit = 10,
}: {
  readonly filter?: EventFilter;
  readonly limit?: number;
}) {
  const on = { types: newsTypes, ...filter };
  const read = useRead(() => get("GET /events/search", { ...on, limit }), { on });
  return <Loaded read={read} what="the events" show={(page) => <EventTable {...page} />} />;
}
