/** Stores a batch of events with one parameter. */
import { type SQL, sql } from "drizzle-orm";
import { concernsOf } from "../protocol/records/event-filter.ts";
import {
  factsOf,
  type HistoryEvent,
  historyKindOf,
  labelsIn,
  searchedText,
} from "../protocol/records/history.ts";
import { defined } from "../std/assert.ts";
import { history } from "./schema.ts";
import { keyOf, storableJson } from "./values.ts";

/** Takes the results of `historyRow`. */
export function insertHistory(texts: readonly string[]): SQL {
  const rows = storableJson(`[${texts.join()}]`);
  return sql`
    insert into ${history} select * from json_populate_recordset(null::${history}, ${rows})
    on conflict do nothing`;
}

/** A row as JSON. `text` is the event's, which so need not be written again. */
export function historyRow(cluster: string, event: HistoryEvent, text: string): string {
  return `{"event":${text},${JSON.stringify(columnsOf(cluster, event)).slice(1)}`;
}

function columnsOf(
  cluster: string,
  event: HistoryEvent,
): Omit<typeof history.$inferInsert, "event"> {
  const { time, number, life, type } = event;
  const { roles = [], framework, agent } = concernsOf(event);
  const { state, principal, call } = factsOf(event);
  const task = "task" in event ? event.task : undefined;
  const key = (text: string | undefined): string | undefined => text && keyOf(text);
  return {
    time,
    number,
    cluster,
    life,
    kind: defined(historyKindOf(type), "the event is history"),
    type,
    state,
    roles: roles.map(keyOf),
    task_id: key(task?.id),
    task_name: key(task?.name),
    framework_id: key(framework?.id),
    framework_name: key(framework?.name),
    agent_id: key(agent?.id),
    hostname: key(agent?.hostname),
    principal: key(principal),
    call: key(call),
    labels: labelsIn(event).map(keyOf),
    words: searchedText(event),
  };
}
