/**
 * History: the events that stay when the log has moved on. The database and the master object
 * answer the same queries in the same order, so a cursor of one is valid in the other.
 */
import { concernsOf, type EventFilter, matcherOf } from "./event-filter.ts";
import { type ClusterEvent, cursorText, eventTypes, parseCursor } from "./events.ts";
import {
  type AgentRecord,
  type AuditRecord,
  type FrameworkRecord,
  type OperationRecord,
  type TaskRecord,
  type Time,
  timeOf,
} from "./records.ts";

export const historyKinds = ["tasks", "frameworks", "agents", "operations", "audit"] as const;
export type HistoryKind = (typeof historyKinds)[number];

export type HistoryEvent = ClusterEvent<"task" | "framework" | "agent" | "operation" | "audit">;

/** A framework is `updated` with every SUPPRESS and REVIVE. `down` and `up` repeat other events. */
const changesOf = (subject: string): readonly string[] =>
  eventTypes.filter(
    (type) => type.startsWith(`${subject}.`) && !/\.(?:updated|down|up)$/.test(type),
  );

export const historyTypes: { readonly [K in HistoryKind]: readonly string[] } = {
  tasks: ["task.completed"],
  frameworks: changesOf("framework"),
  agents: changesOf("agent"),
  operations: ["operation.finished", "operation.failed"],
  audit: ["audit.recorded"],
};

const kindsByType = new Map(
  historyKinds.flatMap((kind) => historyTypes[kind].map((type) => [type, kind] as const)),
);

/** Undefined if events of this type are not history. */
export function historyKindOf(type: string): HistoryKind | undefined {
  return kindsByType.get(type);
}

export function isHistory(event: ClusterEvent): event is HistoryEvent {
  return kindsByType.has(event.type);
}

/** An entry must match every field that is given. */
export interface HistoryFilter extends EventFilter {
  /** Any of them, spelt as in the records: `TASK_FAILED`, `REMOVED`. */
  readonly states?: readonly string[] | undefined;
  /** All of them, as `key` or `key=value`: a task's labels, an agent's attributes. */
  readonly labels?: readonly string[] | undefined;
  /** Part of an id, a name, a reason or a message, in any case. */
  readonly text?: string | undefined;
  /** The framework's, or the caller's in the audit. */
  readonly principal?: string | undefined;
  /** Of an audit entry, or the type of an operation. */
  readonly call?: string | undefined;
}

/** The filters of `GET /history/KIND`. All kinds also take since, until, limit, cursor, source. */
export const historyParameters = {
  tasks: ["task", "state", "role", "framework", "agent", "principal", "label", "text"],
  frameworks: ["framework", "types", "state", "role", "principal", "text"],
  agents: ["agent", "types", "state", "role", "label", "text"],
  operations: ["call", "state", "role", "framework", "agent", "principal", "text"],
  audit: ["call", "principal", "text"],
} as const satisfies { readonly [K in HistoryKind]: readonly string[] };

/** Numbers repeat after a restore, so history is ordered by time first. */
export type HistoryPlace = Pick<ClusterEvent, "time" | "number" | "life">;

export interface HistoryQuery {
  readonly kind: HistoryKind;
  readonly filter: HistoryFilter;
  /** Of the event's time: from `sinceMs` on, and before `untilMs`. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  readonly limit: number;
  /** The page begins with the next older entry. */
  readonly cursor?: HistoryPlace | undefined;
}

interface HistoryRecords {
  tasks: TaskRecord;
  frameworks: FrameworkRecord;
  agents: AgentRecord;
  operations: OperationRecord;
  audit: AuditRecord;
}

/** A record, with the event that it comes from. */
export type HistoryEntry<K extends HistoryKind = HistoryKind> = HistoryRecords[K] & {
  readonly event: HistoryPlace & Pick<HistoryEvent, "type">;
};

export const historySources = ["database", "object"] as const;

export interface HistoryReach {
  readonly source: (typeof historySources)[number];
  /** The time of the source's oldest entry of this kind, whatever the filter. Absent if none. */
  readonly reaches_back_to?: Time | undefined;
}

interface HistoryRest extends HistoryReach {
  /** The `cursor` of the next page; absent on the last. Other pages may be short too. */
  readonly next?: string | undefined;
}

/** What a source finds: the events as the caller sees them, newest first. */
export interface FoundHistory extends HistoryRest {
  readonly events: readonly HistoryEvent[];
}

/** The answer of `GET /history/KIND`. */
export type HistoryPage<K extends HistoryKind> = HistoryRest & {
  readonly [P in K]: readonly HistoryEntry<K>[];
};

/** A page ends early at this many characters. */
export const HISTORY_PAGE_LENGTH = 2_000_000;

export function historyEntry(event: HistoryEvent): HistoryEntry {
  const { type, number, life, time } = event;
  return { ...recordIn(event), event: { type, number, life, time } };
}

function recordIn(event: HistoryEvent): HistoryRecords[HistoryKind] {
  if ("task" in event) return event.task;
  if ("framework" in event) return event.framework;
  if ("agent" in event) return event.agent;
  return "operation" in event ? event.operation : event.audit;
}

export function newestFirst(a: HistoryPlace, b: HistoryPlace): number {
  const descending = (x: string, y: string): number => Number(x < y) - Number(x > y);
  return descending(a.time, b.time) || b.number - a.number || descending(a.life, b.life);
}

export function placeText(place: HistoryPlace): string {
  return `${Date.parse(place.time)}.${cursorText(place)}`;
}

export function parsePlace(text: string): HistoryPlace | undefined {
  const [, ms, rest = ""] = /^(\d{1,15})\.(.+)$/.exec(text) ?? [];
  const { number = 0, life } = parseCursor(rest) ?? {};
  return life === undefined ? undefined : { time: timeOf(Number(ms)), number, life };
}

/** Checks all of the query but its limit. Give it the event as the caller sees it. */
export function historyMatcher(query: HistoryQuery): (event: ClusterEvent) => boolean {
  const { kind, filter, cursor, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = query;
  const { states, labels = [], text, principal, call } = filter;
  const [since, until] = [timeOf(sinceMs), timeOf(untilMs)];
  const matches = matcherOf(filter);
  return (event) => {
    if (!isHistory(event) || historyKindOf(event.type) !== kind || !matches(event)) return false;
    if (event.time < since || event.time >= until) return false;
    if (cursor !== undefined && newestFirst(cursor, event) >= 0) return false;
    const facts = factsOf(event);
    return (
      (states === undefined || states.some((state) => state === facts.state)) &&
      (principal === undefined || principal === facts.principal) &&
      (call === undefined || call === facts.call) &&
      labels.every((label) => labelsIn(event).includes(label)) &&
      (text === undefined || searchedText(event).includes(text.toLowerCase()))
    );
  };
}

type Facts = { readonly [F in "state" | "principal" | "call"]?: string | undefined };

export function factsOf(event: HistoryEvent): Facts {
  const record = recordIn(event);
  if ("call" in record) return { principal: record.principal, call: record.call };
  return {
    state: record.state,
    principal: concernsOf(event).framework?.principal,
    call: "type" in record ? record.type : undefined,
  };
}

/** Each label twice: as `key` and as `key=value`. */
export function labelsIn(event: HistoryEvent): readonly string[] {
  const pairs = "task" in event ? event.task.labels : "agent" in event && event.agent.attributes;
  return Object.entries(pairs || {}).flatMap(([key, value]) => [key, `${key}=${value}`]);
}

/** What the filter `text` looks at, in lower case. */
export function searchedText(event: HistoryEvent): string {
  return wordsOf(event).filter(Boolean).join("\n").toLowerCase();
}

function wordsOf(event: HistoryEvent): readonly (string | undefined)[] {
  if ("task" in event) {
    const { id, name, status } = event.task;
    return [id, name, status?.reason, status?.message];
  }
  if ("framework" in event) return [event.framework.id, event.framework.name];
  if ("agent" in event) {
    const { id, hostname, ip, obstacle } = event.agent;
    return [id, hostname, ip, obstacle];
  }
  if ("operation" in event) {
    const { uuid, id, type, message } = event.operation;
    return [uuid, id, type, message];
  }
  const { call, principal, source, refusal, changes } = event.audit;
  return [call, principal, source, refusal, ...changes.flatMap((change) => Object.values(change))];
}
