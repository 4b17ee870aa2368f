/** `/v2/events`. */

import type { Identity } from "../../../../api/identity.ts";
import { seesAll } from "../../../core/rights.ts";
import type { Notice } from "../../core/notices.ts";
import { seesScopes, shownDefinition } from "../../core/selectors.ts";
import { failure } from "../answers.ts";
import type { Exchange, Routes } from "../exchange.ts";
import { eventsOf, originOf } from "../shapes/events.ts";
import type { MarathonEvent } from "../shapes/task-events.ts";
import { timeText } from "../shapes/time.ts";

export const eventRoutes: Routes = { "/v2/events": { GET: follow } };

function follow({ visit, caller, accept, query }: Exchange): Response {
  if (!accept.toLowerCase().includes("text/event-stream"))
    return failure(405, "Send the header 'Accept: text/event-stream' to read events.");
  const types = new Set(query.getAll("event_type"));
  // python-marathon ends its loop at the scheduler's events, so a reader has to ask for them.
  const isWanted = ([type]: MarathonEvent) =>
    types.size > 0 ? types.has(type) : !type.startsWith("scheduler_");
  const textOf = (events: readonly MarathonEvent[], atMs: number) =>
    events
      .filter(isWanted)
      .map((event) => messageOf(event, atMs))
      .join("");
  const translate = (notices: readonly Notice[]) => {
    const origin = originOf(notices, visit.clusterUrl);
    return notices
      .filter((notice) => isSeen(caller, notice))
      .map((notice) => textOf(eventsOf(shownNotice(caller, notice), origin), notice.atMs))
      .join("");
  };
  const fields = { remoteAddress: visit.source };
  const announce = (event: string) => visit.command({ type: "REMARK", remark: { event, fields } });
  announce("event_stream_attached");
  const first = textOf([["event_stream_attached", fields]], visit.nowMs());
  return visit.stream(first || "\r\n", translate, () => announce("event_stream_detached"));
}

/** A notice about no service may name other readers, or other people's groups and tasks. */
function isSeen(caller: Identity, notice: Notice): boolean {
  if (notice.scopes.length > 0) return seesScopes(caller, notice);
  return (
    seesAll(caller) || ("deployment" in notice && notice.deployment.author.value === caller.value)
  );
}

function shownNotice(caller: Identity, notice: Notice): Notice {
  if (notice.type === "DEFINITION_CHANGED") {
    const [before, after] = [notice.before, notice.after].map(
      (it) => it && shownDefinition(caller, it),
    );
    return { ...notice, before, after };
  }
  if (!("definition" in notice) || notice.definition === undefined) return notice;
  return { ...notice, definition: shownDefinition(caller, notice.definition) };
}

function messageOf([eventType, fields]: MarathonEvent, atMs: number): string {
  const data = JSON.stringify({ ...fields, eventType, timestamp: timeText(atMs) });
  return `event: ${eventType}\r\ndata: ${data}\r\n\r\n`;
}
