/** The services that need an operator's attention. */

import type { ListPage } from "../../protocol/records/lists.ts";
import { PROBLEMS } from "../../protocol/records/problems.ts";
import { timeOf } from "../../protocol/records/records.ts";
import { statusText } from "../../protocol/records/status-text.ts";
import type { ListedService, ServicePage } from "../../protocol/services/answers.ts";
import { SERVICES_FRAMEWORK, serviceOf } from "../../protocol/services/framework.ts";
import { type ServiceProblem, someOf } from "../../protocol/services/problems.ts";
import { firstLine } from "../../std/first-line.ts";
import { formatCount } from "../../std/readable.ts";
import type { Get } from "../get.ts";
import { hasCrashed, isPartial, servicePhrase, troubledStates } from "../views/service.ts";
import { hasBuiltIn } from "./built-in.ts";
import {
  type Concern,
  concern,
  type FaultyTask,
  type Findings,
  isRunning,
  NO_MESSAGE,
  quietAtMs,
  tasksBy,
} from "./concerns.ts";

/** Without a deadline, a deployment that cannot succeed goes on for ever. */
const SLOW_DEPLOYMENT_MS = 300_000;
/** The largest page. The list is ordered by id, so a smaller one could hide an outage. */
const TROUBLED_MAX = 1_000;
const DEPLOYING_MAX = 100;
/** Each costs a request. */
const FAULTY_MAX = 20;

type Entry = readonly [serviceId: string, concern: Concern];

interface Known {
  readonly frameworks: ListPage<"frameworks">;
  /** The cluster's unhealthy tasks and recent failures, newest first. */
  readonly tasks: readonly FaultyTask[];
  readonly nowMs: number;
}

export async function surveyServices(
  get: Get,
  { frameworks, tasks, nowMs }: Known,
): Promise<Findings> {
  if (!(await hasBuiltIn(get, SERVICES_FRAMEWORK, frameworks))) return { concerns: [], states: {} };
  const [troubled, deploying] = await Promise.all([
    get("GET /services", { state: troubledStates, limit: TROUBLED_MAX }),
    get("GET /services", { state: ["deploying"], limit: DEPLOYING_MAX }),
  ]);
  const slow = deploying.services.filter(
    ({ version }) => nowMs - Date.parse(version) > SLOW_DEPLOYMENT_MS,
  );
  // Such a deployment will not end by itself, however recent it is.
  const stuck = deploying.services.filter((it) => it.needs_operator && !slow.includes(it));
  const named = new Set([...troubled.services, ...stuck, ...slow].map(({ id }) => id));
  const faulty = [...tasksBy(tasks, serviceOf)]
    .filter(([id, own]) => !named.has(id) && (own.length > 1 || own.some(isRunning)))
    .sort(([, a], [, b]) => b.length - a.length)
    .slice(0, FAULTY_MAX);
  const crashes = await Promise.all(
    faulty.map(async ([id, own]) =>
      (await faultConcerns(get, { id, tasks: own, nowMs })).map((it): Entry => [id, it]),
    ),
  );
  const { problems = [] } = troubled;
  const rank = ({ state }: ListedService): number => troubledStates.indexOf(state);
  const found = new Map([
    ...troubled.services
      .toSorted((a, b) => rank(a) - rank(b))
      .concat(stuck)
      .map((service): Entry => [service.id, concernOf(service, problems)]),
    ...slow.map((service): Entry => {
      const { severity, outage, why, about } = concernOf(service, problems);
      const details = { why, about, since: service.version };
      return [
        service.id,
        { ...concern("service.slow", { id: service.id }, details), severity, outage },
      ];
    }),
    ...crashes.flat(),
  ]);
  const concerns = [
    ...sharedConcerns(troubled),
    ...withProblems(found, problems, new Set(troubled.shared_causes?.flatMap(({ ids }) => ids))),
    ...unlistedConcerns(troubled),
    ...listed(
      "service.half_updated",
      troubled.half_updated?.filter(({ id }) => !named.has(id)),
    ),
    ...listed("service.url", troubled.broken_urls),
    ...listed("service.port", troubled.closed_ports),
    ...listed("service.two_servers", troubled.second_servers),
    ...listed("volume.diverged", troubled.diverged_volumes),
    ...listed("volume.renaming", troubled.rename_problems),
    ...budgetConcerns(troubled),
    ...listed("service.backup", troubled.backup_problems),
  ];
  const agentIds = problems.flatMap(({ agent_ids }) => agent_ids);
  return {
    concerns,
    agentIds,
    states: troubled.states,
    detachedVolumes: troubled.detached_volumes,
  };
}

/**
 * Adds the problems that the control plane sends alerts for.
 *
 * `found` has what the lists of services and tasks have shown, by service. Such a concern keeps its
 * wording, since only a read can ask the master why an instance is pending. The services in
 * `shared` are left out.
 */
function withProblems(
  found: ReadonlyMap<string, Concern>,
  problems: readonly ServiceProblem[],
  shared: ReadonlySet<string>,
): Concern[] {
  const concerns = new Map(found);
  const ofLink = new Map<string | undefined, string[]>();
  for (const problem of problems) {
    const { id, code, cause } = problem;
    concerns.set(id, problemConcern(problem, found.get(id)));
    if (code === "network") ofLink.set(cause, [...(ofLink.get(cause) ?? []), id]);
  }
  for (const [id = "", ...others] of ofLink.values()) {
    const first = concerns.get(id);
    if (first === undefined || others.length === 0) continue;
    const { why, since, about } = first;
    const ids = [id, ...others].join(", ");
    concerns.set(id, concern("services.network", { id, ids }, { why, since, about }));
    for (const other of others) concerns.delete(other);
  }
  const effects = new Set(problems.flatMap(({ id, cause_id }) => (cause_id ? id : [])));
  return [...concerns]
    .filter(([id]) => !shared.has(id))
    .sort(([a], [b]) => Number(effects.has(a)) - Number(effects.has(b)))
    .map(([, it]) => it);
}

function sharedConcerns({ shared_causes = [], problems = [] }: ServicePage): Concern[] {
  return shared_causes.map(({ ids, why }) => {
    const own = problems.filter(({ id }) => ids.includes(id));
    const facts = { id: ids[0] ?? "/", count: ids.length, ids: someOf(ids) };
    const [since] = own.map((it) => it.since).sort();
    const found = concern("services.cause", facts, { why, since, about: { kind: "services" } });
    const isDegraded = own.length === ids.length && own.every(({ code }) => isPartial(code));
    return isDegraded ? { ...found, outage: undefined } : found;
  });
}

function problemConcern(problem: ServiceProblem, found: Concern | undefined): Concern {
  const { id, code, since, cause, cause_id } = problem;
  const isSignal = code === "network" || code.startsWith("requests_");
  const kind = `service.${code}` as const;
  // A later release may report a code that this one does not know.
  const known = kind in PROBLEMS ? kind : "service.down";
  const own =
    (isSignal ? undefined : found) ??
    concern(known, { id }, { why: problem.why, about: { kind: "service", id } });
  // The cause has an entry of its own, with the details.
  const lead = cause_id ? `The likely cause is ${cause_id}.` : cause;
  return {
    ...own,
    kind: known,
    ...(!isPartial(code) && { severity: "failed", outage: true }),
    why: [lead, own.why].filter(Boolean).join(" "),
    since: own.since ?? since,
  };
}

function listed(
  kind:
    | `service.${"half_updated" | "url" | "port" | "two_servers" | "backup"}`
    | `volume.${"diverged" | "renaming"}`,
  problems: ServicePage["backup_problems"] = [],
): Concern[] {
  return problems.map(({ id, why }) => {
    // The ID of a shared volume is its group's.
    const about: Concern["about"] = kind.startsWith("volume.")
      ? { kind: "services" }
      : { kind: "service", id };
    return concern(kind, { id }, { why, about });
  });
}

function budgetConcerns({ unprotected }: ServicePage): Concern[] {
  if (unprotected === undefined) return [];
  const { count, ids } = unprotected;
  const named = `${ids.join(", ")}${count > ids.length ? " and others" : ""}`;
  const why = `The cluster has too many budgets, so preemption may stop all instances of ${named}`;
  const facts = { id: ids[0] ?? "/", services: formatCount(count, "service") };
  return [concern("services.budgets", facts, { why, about: { kind: "services" } })];
}

function concernOf(service: ListedService, problems: readonly ServiceProblem[]): Concern {
  const { id, state, counts } = service;
  // The command that frees a stuck instance may lose data, so it comes with all its conditions.
  // A control plane of 0.2.0 shows that only by the problem's code.
  const isStuck =
    service.needs_operator ??
    problems.some((it) => it.id === id && (it.code === "lost" || it.code === "stuck"));
  const why = isStuck ? (service.why ?? "") : firstLine(service.why);
  const isDown = counts.ready === 0 && counts.wanted > 0;
  const [phrase, details] = [
    servicePhrase(service),
    { why, about: { kind: "service", id } } as const,
  ];
  if (hasCrashed(state))
    return {
      ...concern("service.failing", { id, failure: phrase }, details),
      outage: isDown || undefined,
    };
  return isDown
    ? concern("service.down", { id }, details)
    : concern("service.waiting", { id, waits: phrase }, details);
}

/** Takes the first page of the troubled services. */
function unlistedConcerns({ services, count }: ServicePage): Concern[] {
  if (count <= services.length) return [];
  const more = formatCount(count - services.length, "more service needs", "more services need");
  const why = `Only the first ${services.length} are listed here`;
  const facts = { services: more, states: troubledStates.join() };
  return [concern("services.more", facts, { why, about: { kind: "services" } })];
}

/** For a service whose state looks fine right now. Failures count only since its last change. */
async function faultConcerns(
  get: Get,
  { id, tasks, nowMs }: Omit<Known, "frameworks"> & { readonly id: string },
): Promise<Concern[]> {
  // The list, unlike the service's own route, has no error for a deleted service.
  const [service] = (await get("GET /services", { group: id, limit: 1 })).services;
  if (service?.id !== id || service.counts.wanted === 0) return [];
  const failures = tasks.filter(
    (task) =>
      !isRunning(task) && Date.parse(task.status?.time ?? "") >= Date.parse(service.version),
  );
  const isReady = service.counts.ready >= service.counts.wanted;
  const untilMs = isReady ? quietAtMs(failures) : undefined;
  const isCrashing = failures.length > 1 && (untilMs === undefined || untilMs > nowMs);
  const counted = isCrashing ? failures : tasks.filter(isRunning);
  const [latest] = counted;
  if (latest === undefined) return [];
  // Then the machine has failed, and not the program.
  const place = latest.state === "TASK_GONE" ? ` on ${latest.agent.hostname}` : "";
  const facts = {
    id,
    how: `${failures.length} times${place}`,
    tasks: formatCount(counted.length, "unhealthy task"),
  };
  const found = concern(isCrashing ? "service.crashed" : "service.checks", facts, {
    why: statusText(latest.status) ?? NO_MESSAGE,
    isTaskMessage: true,
    since: counted.at(-1)?.status?.time,
    until: isCrashing && untilMs ? timeOf(untilMs) : undefined,
    about: { kind: "task", task: latest },
  });
  return [{ ...found, outage: service.counts.ready === 0 || undefined }];
}
