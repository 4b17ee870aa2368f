/** The latest changes that people care about. */
import {
  ArrowUpDown,
  CircleCheck,
  CircleX,
  type IconNode,
  Pause,
  Rocket,
  Scale,
  Server,
  ServerOff,
  Trash2,
  Undo2,
  Zap,
} from "lucide";
import type { EventPage } from "../../../protocol/records/events.ts";
import { get } from "../../client/api.ts";
import { eventLink } from "../../client/event-link.ts";
import { pageLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Icon } from "../../parts/icon.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { Time } from "../../parts/time.tsx";
import { type Change, changesOf, feedTypes, type Topic } from "../../text/feed.ts";

const SHOWN = 9;
/** Enough that a burst of like events, which is one change, seldom leaves no room for others. */
const EVENTS = 100;

const LOOKS: Readonly<Record<Topic, readonly [IconNode, color: string]>> = {
  deployment: [Rocket, "running"],
  rollback: [Undo2, "waiting"],
  scaling: [ArrowUpDown, "muted"],
  removal: [Trash2, "muted"],
  pause: [Pause, "waiting"],
  failure: [CircleX, "failed"],
  recovery: [CircleCheck, "running"],
  agent: [Server, "muted"],
  "agent lost": [ServerOff, "away"],
  sharing: [Scale, "muted"],
  preemption: [Zap, "waiting"],
};

export function Feed() {
  const on = { types: feedTypes };
  const read = useRead(() => get("GET /events/search", { ...on, limit: EVENTS }), { on });
  const show = (page: EventPage) =>
    page.events.length === 0 ? (
      <Empty>Deployments, failures and other changes will appear here.</Empty>
    ) : (
      <ol class="feed">
        {changesOf(page)
          .slice(0, SHOWN)
          .map((change) => (
            <Entry key={change.event.number} {...change} />
          ))}
      </ol>
    );
  return (
    <Section title="Recent changes" aside={<a href={pageLink("events")}>All events</a>}>
      <Loaded read={read} what="the recent changes" show={show} />
    </Section>
  );
}

function Entry({ event, count, topic, lead, subject, action, detail }: Change) {
  const [icon, color] = LOOKS[topic];
  const href = "agent" in event && count > 1 ? pageLink("agents") : eventLink(event);
  return (
    <li style={`--tone: var(--${color})`}>
      <Icon of={icon} />
      <span>
        {lead} <a href={href}>{subject}</a> {action}
      </span>
      <Time at={event.time} />
      <small title={detail}>{detail}</small>
    </li>
  );
}
