/** Turns the objects' counts into a month's bill, and explains each cause. */

import type { Counts } from "../ports/meter.ts";
import {
  type Bill,
  type BilledUsage,
  billedUsage,
  listPrice,
  MONTH_MS,
  monthlyBill,
  toCents,
} from "../protocol/cloudflare/billing.ts";
import type { CostCause, CostReport } from "../protocol/records/cost.ts";
import { formatSpan } from "../std/readable.ts";

/** Agents renew their tokens and connections once an hour. */
const SHORT_PERIOD_MS = 3_600_000;
const CAUSES_MAX = 50;
const MASTER_AWAKE = "the master staying awake";

const NOT_COUNTED = [
  "other clusters and Workers of the account, which share the plan's included amounts",
  "Worker CPU time, stored data, rows read and logs",
  "the deployment's list of clusters (the directory object)",
  "the bucket for task output, and the history database",
];

export type ObjectCounts = { readonly name: string } & (
  | { readonly counts: Counts }
  | { readonly failure: string }
);

interface Circumstances {
  readonly fromMs: number;
  readonly nowMs: number;
  /** Names by id. */
  readonly frameworks: ReadonlyMap<string, string>;
}

type Explained = Pick<CostCause, "kind" | "description" | "remedy">;

export function costReport(
  objects: readonly ObjectCounts[],
  { fromMs, nowMs, frameworks }: Circumstances,
): CostReport {
  const counting = objects.filter((object) => "counts" in object);
  const sinceMs = Math.max(fromMs, Math.min(nowMs, ...counting.map((it) => it.counts.sinceMs)));
  const periodMs = Math.max(nowMs - sinceMs, 1_000);
  const monthOf = (usage: BilledUsage): BilledUsage =>
    billedUsage((item) => Math.round((usage[item] * MONTH_MS) / periodMs));
  const causes = new Map<string, Explained & { readonly counted: BilledUsage }>();
  for (const { name, counts } of counting)
    for (const [cause, usage] of counts.causes) {
      const explained = explain(cause, name, frameworks);
      const before = causes.get(explained.description)?.counted;
      causes.set(explained.description, { ...explained, counted: sum([usage, before ?? sum([])]) });
    }
  const total = sum([...causes.values()].map(({ counted }) => counted));
  const bill = monthlyBill(monthOf(total));
  const listed = [...causes.values()]
    .filter(({ counted }) => listPrice(counted) > 0)
    .sort((one, other) => listPrice(other.counted) - listPrice(one.counted));
  const shares = sharesOf(bill, listed);
  const warnings = objects.flatMap((object) =>
    "failure" in object ? `the projection omits ${object.name}, which ${object.failure}` : [],
  );
  if (periodMs < SHORT_PERIOD_MS)
    warnings.push(
      `the counts cover only ${formatSpan(periodMs)}, so the projection may be far off; ask again after an hour of typical use`,
    );
  return {
    since: new Date(sinceMs).toISOString(),
    until: new Date(nowMs).toISOString(),
    counted: rounded(total),
    bill,
    causes: listed
      .map(({ counted, ...explained }, at) => ({
        ...explained,
        billed_dollars: toCents(shares[at] ?? 0),
        dollars: toCents(listPrice(monthOf(counted))),
        counted: rounded(counted),
      }))
      .sort((one, other) => other.billed_dollars - one.billed_dollars)
      .slice(0, CAUSES_MAX),
    objects: counting.map(({ name, counts }) => ({
      name,
      counted: rounded(sum(counts.causes.map(([, usage]) => usage))),
    })),
    warnings,
    not_counted: NOT_COUNTED,
  };
}

/** The plan includes the master's time awake, so the other objects share what time is billed. */
function sharesOf(
  { lines }: Bill,
  causes: readonly (Explained & { readonly counted: BilledUsage })[],
): readonly number[] {
  const usages = causes.map(({ description, counted }) =>
    description === MASTER_AWAKE ? sum([]) : counted,
  );
  const total = sum(usages);
  return usages.map((usage) =>
    lines.reduce(
      (share, { item, dollars }) => share + (dollars * usage[item]) / (total[item] || 1),
      0,
    ),
  );
}

function sum(usages: readonly BilledUsage[]): BilledUsage {
  return billedUsage((item) => usages.reduce((total, usage) => total + usage[item], 0));
}

function rounded(usage: BilledUsage): BilledUsage {
  return billedUsage((item) => Math.round(usage[item] * 100) / 100);
}

/** An object of a later release may have causes that this one does not know. */
function explain(
  cause: string,
  object: string,
  frameworks: Circumstances["frameworks"],
): Explained {
  const [kind, who = "", what = ""] = cause.split("|");
  switch (kind) {
    case "framework": {
      const name = frameworks.get(who);
      const caller = name === undefined ? "removed or hidden frameworks" : `framework '${name}'`;
      const remedy = CALL_REMEDIES.get(what) ?? BATCH_CALLS;
      return { kind, description: `${what} calls of ${caller}`, remedy };
    }
    case "client": {
      const client = who === "Mozilla" ? "browsers" : who ? `'${who}'` : "unnamed clients";
      return { kind, description: `${what} from ${client}`, remedy: clientRemedy(who, what) };
    }
    case "agents":
      return { kind, ...(AGENT_CAUSES.get(who) ?? AGENT_CONNECTIONS) };
    case "built_in":
      return {
        kind,
        description: `scheduling of ${who}`,
        remedy:
          who === "services"
            ? 'Each start of an instance costs requests and rows. Look for crashing services with "rimrock status".'
            : "Each task costs requests and rows. Run fewer, longer tasks, or start many at the same time.",
      };
    case "timers":
      return {
        kind,
        description: "timers of the master and relays",
        remedy: "None is needed: each checks its deadlines about once a minute.",
      };
    case "awake":
      return { kind, ...explainAwake(object) };
    default:
      return {
        kind: "other",
        description: "other requests",
        remedy: "These are password checks and many small causes. Use tokens instead of passwords.",
      };
  }
}

const BATCH_CALLS =
  "Each call is a request. Send calls in batches, as Rimrock's SDK and Java driver do.";

const CALL_REMEDIES = new Map([
  [
    "DECLINE",
    "Make the framework send SUPPRESS while it has no work, or decline with a long refuse_seconds.",
  ],
  ["REVIVE", "Make the framework send REVIVE only when it has new work: each brings new offers."],
  ["RECONCILE", "Make the framework reconcile its tasks less often, and all in one call."],
]);

function clientRemedy(client: string, route: string): string {
  if (client === "Mozilla") return "Close the tabs of the web UI that nobody is watching.";
  if (route.includes(" /metrics")) return "Scrape less often, such as once a minute.";
  if (route.endsWith(" /services/endpoints"))
    return "Upgrade agents that serve DNS, and make other clients watch the endpoints instead of polling.";
  if (route.endsWith(" /api/v1/scheduler"))
    return 'A framework subscribes again and again, or its calls are rejected. See "rimrock events".';
  return "Make this client send fewer requests. To wait for a change, follow /events instead of polling.";
}

const AGENT_CONNECTIONS = {
  description: "agents connecting and renewing their tokens",
  remedy:
    "Each agent does this once an hour. If it costs more, look for connection errors in the agents' logs.",
};
const AGENT_POLLS = {
  description: "agents that poll instead of using a WebSocket",
  remedy: "Upgrade old agents, and let WebSockets pass the proxies between agents and Cloudflare.",
};

const AGENT_CAUSES = new Map([
  ...["poll", "report", "call-reply", "call-input"].map((name) => [name, AGENT_POLLS] as const),
  ...["messages", "output", "secrets"].map(
    (name) =>
      [
        name,
        {
          description: "agents reporting on their tasks",
          remedy:
            'This grows with the number of tasks that start and end. Look for crashing tasks with "rimrock status".',
        },
      ] as const,
  ),
]);

function explainAwake(object: string): Omit<Explained, "kind"> {
  if (object === "master")
    return {
      description: MASTER_AWAKE,
      remedy:
        "The plan includes one object that never sleeps. " +
        "The master sleeps only while no framework or event stream is connected, and no request has come for about two minutes.",
    };
  if (object.startsWith("relay-"))
    return {
      description: "relays (which hold the agents' connections) staying awake",
      remedy:
        "A relay sleeps while all its agents use WebSockets and have nothing to report. " +
        "Upgrade agents that poll. With many busy agents, this cost cannot be avoided.",
    };
  return {
    description: `the scheduler of ${object} staying awake`,
    remedy:
      'It stays awake while it has work in progress or a client watches it, as "rimrock service proxy --watch" does. Stop the watchers that you do not need.',
  };
}
