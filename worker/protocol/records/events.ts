/** The numbered events of a cluster, and cursors into them. */

import type { ClaimRecord, PreemptionRecord } from "./claims.ts";
import type { ExpiringToken } from "./expiry.ts";
import type { HookRecord } from "./hooks.ts";
import type {
  AgentRecord,
  AgentRef,
  Amounts,
  AuditRecord,
  FrameworkRecord,
  FrameworkRef,
  OperationRecord,
  TaskRecord,
  Time,
} from "./records.ts";
import type { UsageBatch } from "./usage.ts";

/** An event's type is `subject.verb`. */
const verbs = {
  task: [
    "staging",
    "starting",
    "running",
    "killing",
    "finished",
    "failed",
    "killed",
    "error",
    "lost",
    "dropped",
    "unreachable",
    "gone",
    "gone_by_operator",
    "unknown",
    "updated",
    "preempted",
    "completed",
  ],
  agent: [
    "added",
    "reregistered",
    "unreachable",
    "stopped",
    "obstructed",
    "disk_filling",
    "disk_freed",
    "fault_found",
    "fault_cleared",
    "returned",
    "deactivated",
    "reactivated",
    "draining",
    "drained",
    "reserved",
    "unreserved",
    "updated",
    "gone",
    "removed",
    "down",
    "up",
  ],
  framework: [
    "added",
    "updated",
    "disconnected",
    "reconnected",
    "removed",
    "down",
    "up",
    "starved",
    "served",
  ],
  executor: ["added", "removed"],
  offer: ["made", "accepted", "declined", "rescinded"],
  inverse_offer: ["accepted", "declined"],
  claim: ["added", "holding", "impossible", "served", "withdrawn"],
  operation: ["pending", "finished", "failed"],
  quota: ["changed"],
  weight: ["changed"],
  priority: ["changed"],
  preemptible: ["changed"],
  role: ["below_share", "resolved"],
  policy: ["changed"],
  hook: ["added", "disabled", "enabled", "removed", "expiring", "failing", "resolved"],
  token: ["expiring", "resolved"],
  fleet: [
    "added",
    "updated",
    "paused",
    "resumed",
    "deleting",
    "removed",
    "machine_starting",
    "machine_joined",
    "machine_stopping",
    "machine_stopped",
    "failing",
    "resolved",
  ],
  maintenance: ["scheduled", "started", "ended"],
  service: [
    "saved",
    "deleted",
    "deploying",
    "paused",
    "deployed",
    "failed",
    "rolled_back",
    "cancelled",
    "crash_loop",
    "member_held",
    "member_replaced",
    "stray_found",
    "backed_up",
    "backup_failed",
    "backup_overdue",
    "backup_disabled",
    "backup_resolved",
    "failure_resolved",
    "scaled",
    "demand_failed",
    "stuck",
    "recovered",
    "down",
    "degraded",
    "up",
  ],
  run: ["created", "finished", "failed", "killed", "stuck", "resolved"],
  job: [
    "saved",
    "deleted",
    "paused",
    "resumed",
    "late",
    "long",
    "failing",
    "missed",
    "silent",
    "stuck",
    "recovered",
  ],
  audit: ["recorded"],
  usage: ["recorded"],
  master: ["started", "degraded", "recovered"],
} as const;

export type Subject = keyof typeof verbs;
export type TypeOf<S extends Subject> = `${S}.${(typeof verbs)[S][number]}`;

export const eventTypes: readonly string[] = Object.entries(verbs).flatMap(([subject, list]) =>
  list.map((verb) => `${subject}.${verb}`),
);

/** Without those that are frequent and seldom news, or that only sum up other events. */
export const newsTypes = eventTypes.filter(
  (type) => !/^(?:offer\.|usage\.|task\.completed|agent\.(?:down|up)$)/.test(type),
);

/** The filter for `problems.ts`. Webhooks store the word, so they get types added later too. */
export const ALERTS = "alerts";

export interface Quota {
  readonly guarantees: Amounts;
  readonly limits: Amounts;
  /** Preemptible roles may use the unused part of the guarantees. */
  readonly lends?: boolean;
}

export interface Preemptible {
  /** Absent if the role has no such setting. */
  readonly notice_seconds?: number;
}

interface Changed<T> {
  readonly before: T;
  readonly after: T;
}

export type Announcer = "service" | "run" | "job";

/** What a deployment has done to one service. */
export interface Deployed {
  readonly version_number?: number | undefined;
  readonly instances: number;
  /** Nothing but the number of instances has changed. */
  readonly scaled: boolean;
}

/** News of a built-in framework about one of its definitions. */
export interface Announcement {
  readonly type: { [S in Announcer]: TypeOf<S> }[Announcer];
  /** The id of the service or run, or the name of the job. */
  readonly id: string;
  readonly message: string;
  /** Only `service.deployed` has it, and not in events of earlier releases. */
  readonly deployed?: Deployed | undefined;
  /** Set if the event does not end its alert, because another member of the set still fails. */
  readonly ongoing?: boolean | undefined;
  readonly role: string;
  /** With `user`, decides who may see the event. */
  readonly owner?: string | undefined;
  readonly user?: string | undefined;
}

interface Announced {
  readonly definition: Omit<Announcement, "type">;
}

/** Records show their subject after the change. */
interface Bodies {
  task: {
    readonly task: TaskRecord;
    /** On a change of state, unless the task is new to the master. */
    readonly previous_state?: TaskRecord["state"] | undefined;
    /** On `task.preempted`. */
    readonly preemption?: PreemptionRecord | undefined;
  };
  agent: {
    readonly agent: AgentRecord;
    /** On `agent.fault_found` and `agent.fault_cleared`: the kind of problem, and its text. */
    readonly problem?: string | undefined;
    readonly message?: string | undefined;
  };
  framework: {
    readonly framework: FrameworkRecord;
    /** On the events that begin and end an alert. */
    readonly message?: string | undefined;
  };
  executor: {
    readonly executor: {
      readonly id: string;
      readonly framework: FrameworkRef;
      readonly agent: AgentRef;
      readonly role: string;
      readonly user?: string | undefined;
      /** The principal for which a built-in framework has started it. */
      readonly author?: string | undefined;
      readonly resources: Amounts;
    };
  };
  offer: {
    /** The sum of one framework's offers in one turn. */
    readonly offers: {
      readonly framework: FrameworkRef;
      readonly roles: readonly string[];
      readonly count: number;
      readonly resources: Amounts;
    };
  };
  inverse_offer: {
    readonly inverse_offer: { readonly framework: FrameworkRef; readonly agent: AgentRef };
  };
  claim: {
    readonly claim: ClaimRecord;
    /** Why it is impossible. */
    readonly reason?: string | undefined;
  };
  operation: { readonly operation: OperationRecord };
  quota: { readonly role: string } & Changed<Quota>;
  weight: { readonly role: string } & Changed<number>;
  priority: { readonly role: string } & Changed<number>;
  preemptible: { readonly role: string } & Changed<Preemptible>;
  role: { readonly role: string; readonly message: string };
  policy: Changed<string>;
  hook: {
    readonly hook: HookRecord;
    /** On `hook.failing`. */
    readonly message?: string | undefined;
  };
  token: { readonly token: ExpiringToken };
  fleet: {
    readonly fleet: {
      readonly name: string;
      /** On the events of one machine. */
      readonly machine?: string | undefined;
    };
    /** On `fleet.failing` and `fleet.resolved`: the kind of problem. */
    readonly problem?: string | undefined;
    readonly message: string;
  };
  maintenance: {
    readonly machine: {
      readonly hostname: string;
      readonly ip: string;
      readonly start: Time;
      readonly end?: Time | undefined;
    };
  };
  service: Announced;
  run: Announced;
  job: Announced;
  audit: { readonly audit: AuditRecord };
  usage: { readonly usage: UsageBatch };
  master: {
    /** The kind of problem, except on `master.started`. */
    readonly problem?: string | undefined;
    readonly message?: string | undefined;
  };
}

/** An event before the log has numbered it. */
export type EventBody<S extends Subject = Subject> = {
  [T in S]: { readonly type: TypeOf<T> } & Bodies[T];
}[S];

/** For a `type` that is one of more than 25, which the compiler no longer tries one by one. */
export function eventBody<S extends Subject>(type: TypeOf<S>, body: Bodies[S]): EventBody<S> {
  return { type, ...body };
}

/** A place in the log: after the event `number`. Import and restore begin a new `life`. */
export interface EventCursor {
  readonly number: number;
  readonly life: string;
}

export type ClusterEvent<S extends Subject = Subject> = EventCursor & {
  readonly time: Time;
} & EventBody<S>;

/** On every read of the state: the cursor at which it was read. */
export const EVENT_HEADER = "Rimrock-Event";
export const LIFE_HEADER = "Rimrock-Life";

export function cursorHeaders({ number, life }: EventCursor): Readonly<Record<string, string>> {
  return { [EVENT_HEADER]: String(number), [LIFE_HEADER]: life };
}

export function cursorIn(headers: { get(name: string): string | null }): EventCursor | undefined {
  const life = headers.get(LIFE_HEADER);
  return life === null ? undefined : { number: Number(headers.get(EVENT_HEADER)), life };
}

export function cursorText({ number, life }: EventCursor): string {
  return `${number}@${life}`;
}

/** A cursor without a life means the present one. */
export type GivenCursor = Pick<EventCursor, "number"> & { readonly life?: string | undefined };

export function parseCursor(text: string): GivenCursor | undefined {
  const [, number, life] = /^(\d{1,15})(?:@([\w-]{1,64}))?$/.exec(text) ?? [];
  return number === undefined ? undefined : { number: Number(number), life };
}

export interface EventPage {
  /** Newest first. */
  readonly events: readonly ClusterEvent[];
  /** The `cursor` of the next page; absent on the last. */
  readonly next?: string;
}
