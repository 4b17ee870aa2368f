/** Events, newest first, each with a link to what it concerns. */

import type { EventFilter } from "../../protocol/records/event-filter.ts";
import { describeEvent } from "../../protocol/records/event-text.ts";
import { type ClusterEvent, type EventPage, newsTypes } from "../../protocol/records/events.ts";
import type { Mark } from "../../sdk/views/states.ts";
import { get } from "../client/api.ts";
import { eventLink } from "../client/event-link.ts";
import { useRead } from "../client/read.ts";
import { Loaded } from "./loaded.tsx";
import { Empty } from "./page.tsx";
import { type Column, Table } from "./table.tsx";
import { Time } from "./time.tsx";

function markOf({ type }: ClusterEvent): Mark {
  if (
    /\.(?:fail|error|dropped|crash|obstructed|impossible|missed|stuck|demand|down|degraded)/.test(
      type,
    )
  )
    return "failed";
  if (/\.(?:unreachable|lost|gone|stopped|disconnected)/.test(type)) return "away";
  if (/\.(?:preempted|rolled_back|paused|late|long|silent|disabled)/.test(type)) return "waiting";
  return /\.(?:running|deployed|recovered|returned|up$)/.test(type) ? "running" : "idle";
}

const columns: readonly Column<ClusterEvent>[] = [
  {
    head: "Time",
    cell: ({ time }) => (
      <span class="muted">
        <Time at={time} />
      </span>
    ),
  },
  {
    head: "Type",
    cell: (event) => (
      <a class={`mark ${markOf(event)}`} href={eventLink(event)}>
        {event.type}
      </a>
    ),
  },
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
