/** Events as PagerDuty's Events API v2 takes them: each triggers an alert, or resolves one. */
import { ALERT_EVENTS, type Alert } from "../protocol/records/alerts.ts";
import { concernsOf, typesMatching } from "../protocol/records/event-filter.ts";
import { cutText } from "../std/cut-text.ts";
import { textHash } from "../std/text-hash.ts";
import type { Delivery, HookMessage } from "./message.ts";

type Types = readonly HookMessage["type"][];

/** A state that events begin and end. Each agent, job and so on has one alert for it. */
interface Condition {
  readonly begins: Types;
  readonly ends: Types;
  /** Keeps its alert apart from that of another condition of the same agent or service. */
  readonly kind?: string;
}

const ALERTS: readonly Alert[] = Object.values(ALERT_EVENTS);

const CONDITIONS: readonly Condition[] = [
  {
    begins: ["agent.unreachable", "agent.obstructed", "agent.stopped"],
    ends: ["agent.returned", "agent.gone", "agent.removed"],
  },
  { begins: ["framework.disconnected"], ends: ["framework.reconnected"] },
  {
    begins: ["service.crash_loop", "service.stuck"],
    ends: ["service.recovered", "service.deployed", "service.deleted"],
  },
  // The master knows nothing of an alert that began before its upgrade, so routine events count.
  ...ALERTS.map(({ scope, begins, ends, endedBy = [] }) => ({
    kind: scope,
    begins,
    ends: [ends, ...endedBy],
  })),
  { begins: ["maintenance.started"], ends: ["maintenance.ended"] },
];

/** By the verb of the event's type. The others are `info`. */
const SEVERITIES = [
  ["critical", /^service\.(crash_loop|down)$/],
  ["error", /\.(down|degraded|fault_found)$/],
  [
    "error",
    /\.(failed|failing|error|lost|dropped|gone|unreachable|obstructed|silent|stuck|disabled)$/,
  ],
  ["error", /\.backup_(failed|overdue)$/],
  ["warning", /\.(disconnected|stopped|starved|late|long|missed|impossible|rolled_back|gap)$/],
  ["warning", /\.(member_held|stray_found|demand_failed|expiring|disk_filling|below_share)$/],
] as const;

/** The API's limits in characters. A whole event may have 512 kB. */
const LENGTH_MAX = { summary: 1_024, name: 255, details: 100_000 };

/** Adds the event types that resolve the alerts which `types` trigger. */
export function withResolvingTypes(types: readonly string[]): readonly string[] {
  const chosen = types.flatMap(typesMatching);
  const ends = conditionsOf(types).flatMap((condition) => condition.ends);
  return [...types, ...new Set(ends.filter((type) => !chosen.includes(type)))];
}

export function pagerDutyEvent(delivery: Delivery): object {
  return eventFor(delivery, conditionsAt(delivery)[0]);
}

/** A request resolves only one alert, but a service or agent may have had several. */
export function furtherPagerDutyEvents(delivery: Delivery): readonly object[] {
  return conditionsAt(delivery)
    .slice(1)
    .map((condition) => eventFor(delivery, condition));
}

/** An event that could resolve none of this hook's alerts was chosen for its own sake. */
function conditionsAt({ message, types }: Delivery): readonly Condition[] {
  return conditionsOf(types).filter(({ begins, ends }) =>
    [...begins, ...ends].includes(message.type),
  );
}

function eventFor({ message, clusterId, routingKey }: Delivery, condition?: Condition): object {
  const { text, ...details } = message;
  const { type, time } = message;
  const subject = subjectOf(message, condition?.kind);
  const keys = {
    routing_key: routingKey,
    dedup_key: shortened(`rimrock/${clusterId}/${(condition && subject) ?? message.id}`),
  };
  if (condition?.ends.includes(type)) return { ...keys, event_action: "resolve" };
  const { agent, roles = [] } = "number" in message ? concernsOf(message) : {};
  const payload = {
    summary: cutText(text, LENGTH_MAX.summary),
    severity: SEVERITIES.find(([, verbs]) => verbs.test(type))?.[0] ?? "info",
    source: shortened(agent?.hostname || `rimrock/${clusterId}`),
    timestamp: time,
    class: type,
    component: subject && shortened(subject),
    group: roles[0] && shortened(roles[0]),
    custom_details: JSON.stringify(details).length <= LENGTH_MAX.details ? details : undefined,
  };
  return { ...keys, event_action: "trigger", client: "Rimrock", payload };
}

function conditionsOf(types: readonly string[]): readonly Condition[] {
  const chosen = types.flatMap(typesMatching);
  return CONDITIONS.filter(({ begins }) => begins.some((type) => chosen.includes(type)));
}

function subjectOf(message: HookMessage, kind = message.type.split(".")[0]): string | undefined {
  if ("definition" in message) return `${kind}:${message.definition.id}`;
  if ("task" in message) return `task:${message.task.id}`;
  if ("agent" in message) return `${message.problem ?? kind}:${message.agent.id}`;
  if ("framework" in message) return `${kind}:${message.framework.id}`;
  if ("hook" in message) return `hook:${message.hook.name}`;
  if ("token" in message) return `token:${message.token.id}`;
  if ("fleet" in message) return `${message.problem ?? kind}:${message.fleet.name}`;
  if ("role" in message && kind === "role") return `role:${message.role}`;
  if ("problem" in message) return message.problem;
  if ("machine" in message) return `machine:${message.machine.hostname}/${message.machine.ip}`;
  return undefined;
}

/** The hash keeps long names with a common beginning apart. */
function shortened(name: string): string {
  if (name.length <= LENGTH_MAX.name) return name;
  const hash = String(textHash(name));
  return cutText(name, LENGTH_MAX.name - hash.length) + hash;
}
