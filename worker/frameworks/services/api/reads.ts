/** The routes that read services, their instances and their versions. */

import {
  anyText,
  DEFAULT_PAGE_SIZE,
  listOf,
  oneOf,
  pageSize,
  wholeNumber,
} from "../../../api/parameters.ts";
import { sentenceOf } from "../../../protocol/records/problems.ts";
import {
  type LaunchedVersion,
  type Page,
  type Service,
  type ServiceFilter,
  type ServiceInstance,
  type ServicePage,
  type ServiceState,
  type ServiceVersion,
  serviceStates,
} from "../../../protocol/services/answers.ts";
import { CLOSED_PORT } from "../../../protocol/services/endpoints.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import type { WrittenFile } from "../../../protocol/short-form.ts";
import { cutText } from "../../../std/cut-text.ts";
import { maySee } from "../../core/rights.ts";
import { Explainer, type Explanation } from "../../fit/explainer.ts";
import type { KnownSecrets } from "../../fit/secrets.ts";
import { parametersOf, refuse } from "../../route.ts";
import { backupSeriesOf, backupWarning } from "../core/backups/schedule.ts";
import { isHalfUpdated } from "../core/deploying/newer-data.ts";
import { numberOf, versionNumbers } from "../core/deploying/version-numbers.ts";
import { findVersion, versionsOf } from "../core/deploying/versions.ts";
import { diagnose, problemText } from "../core/diagnosis.ts";
import { brokenUrlText } from "../core/facts/signals.ts";
import { unprotectedServices } from "../core/instances/preemption.ts";
import { replicasOf } from "../core/lifecycle/replicas.ts";
import { shownProblemOf } from "../core/problems.ts";
import { isServing, isWaiting } from "../core/rows/instance-facts.ts";
import type { Definition, ServiceRow } from "../core/rows.ts";
import {
  instancesOfService,
  isOutdated,
  listServices,
  ownedOf,
  shownDefinition,
} from "../core/selectors.ts";
import { sharedCauses } from "../core/shared-causes.ts";
import type { State } from "../core/state.ts";
import { secondServerWarning } from "../core/volumes/database-writers.ts";
import { crashLine, whyInstancesWait } from "../core/why.ts";
import { allSecretsOf } from "../model/backup.ts";
import { differences } from "../model/difference.ts";
import { absoluteId, isBelow } from "../model/ids.ts";
import { shortFile } from "../model/short-file.ts";
import { readingOf } from "./apply.ts";
import { type Asking, type ServicesVisit, serviceNamed, texts } from "./asking.ts";
import { checkStatuses } from "./check-status.ts";
import { listedDeployment, recentDeployments } from "./deployments.ts";
import { explain } from "./explain.ts";
import { seenStrays } from "./kill.ts";
import { offlineStatus } from "./offline-status.ts";
import { listedService, shownFailure, shownInstance, stateOf } from "./shapes.ts";
import { readRouters, ServiceUrls } from "./urls.ts";
import { withRecovery } from "./volume-shapes.ts";
import { detachedCount, divergedVolumes, renameProblems, volumesBelow } from "./volumes.ts";
import { oldSecretsOf, readSecrets, reportedWarnings, serviceWarnings } from "./warnings.ts";

const LIST_PARAMETERS = {
  state: listOf(oneOf([...serviceStates, "pending"])),
  order: oneOf(["id", "state"]),
  group: anyText,
  text: anyText,
  role: anyText,
  label: texts,
  secret: anyText,
  cursor: anyText,
  limit: wholeNumber({ min: 0, max: 1_000 }),
};

/** A deployment is routine, so it does not move its service in the list. */
const STATE_RANKS: Readonly<Record<ServiceState, number>> = {
  stopped: 0,
  failing: 0,
  failed: 0,
  degraded: 1,
  waiting: 1,
  paused: 2,
  deploying: 3,
  running: 3,
  completed: 3,
  suspended: 4,
};

export async function list(asking: Asking<"GET /services">): Promise<ServicePage> {
  const { env: visit } = asking;
  const {
    cursor = "",
    order,
    limit = DEFAULT_PAGE_SIZE,
    ...filter
  } = parametersOf(asking, LIST_PARAMETERS);
  const state = visit.state();
  const states: { [S in ServiceState]?: number } = {};
  const wanted = filter.state?.map((name) => (name === "pending" ? "waiting" : name));
  const matches: { readonly key: string; readonly service: ServiceRow }[] = [];
  const seen = listServices(state, visit.caller).filter(matcher(filter));
  for (const service of seen) {
    const name = stateOf(state, service.id, visit.nowMs());
    states[name] = (states[name] ?? 0) + 1;
    const key = order === "state" ? STATE_RANKS[name] + service.id : service.id;
    if (wanted?.includes(name) ?? true) matches.push({ key, service });
  }
  const rest = matches.filter(({ key }) => key > cursor).sort((a, b) => (a.key < b.key ? -1 : 1));
  const strays = seenStrays(visit).length || undefined;
  const dropped = unprotectedServices(state);
  const ids = seen.flatMap(({ id }) => (dropped.has(id) ? id : []));
  const unprotected = ids.length > 0 ? { count: ids.length, ids: ids.slice(0, 3) } : undefined;
  const explainer = new Explainer(visit);
  const page = rest.slice(0, limit).map(({ service }) => service);
  const specs = page.map(({ spec }) => spec);
  const context = readContext(visit, specs);
  const services = await Promise.all(
    page.map(async (service) => {
      const listed = listedService(state, service, visit.nowMs());
      const explained = isSettled(listed.state) ? undefined : explain(explainer, service.id);
      const [explanation, { secrets, urls }] = await Promise.all([explained, context]);
      const warnings = serviceWarnings(visit, secrets, service.spec, dropped);
      return {
        ...listed,
        ...(filter.secret && { secrets: allSecretsOf(service.spec) }),
        why: explanation?.why ?? troubleLine(visit, service.id),
        ...withUrls(visit.state(), urls, service.spec, warnings),
      };
    }),
  );
  const next = rest.length > limit ? rest[limit - 1]?.key : undefined;
  const halfUpdated = seen
    .filter((it) => isHalfUpdated(state, it))
    .map(({ id }) => ({
      id,
      why: `Its deployment ended while instances still ran an older version. To update them, run: rimrock service restart ${id}`,
    }));
  const problems = {
    ...problemsOf(visit, seen),
    half_updated: halfUpdated.length > 0 ? halfUpdated.slice(0, 100) : undefined,
    backup_problems: warningsOf(seen, ({ id }) => backupWarning(state, id)),
    broken_urls: warningsOf(seen, ({ id }) => brokenUrlText(state, id)),
    closed_ports: warningsOf(seen, ({ id, spec }) =>
      spec.rimrock.publish
        ? reportedWarnings(state, id).find((text) => CLOSED_PORT.test(text))
        : undefined,
    ),
    second_servers: warningsOf(seen, ({ spec }) => secondServerWarning(state, spec)),
    diverged_volumes: divergedVolumes(visit),
    rename_problems: renameProblems(visit, seen),
    detached_volumes: detachedCount(visit) || undefined,
  };
  return { services, count: matches.length, states, strays, unprotected, ...problems, next };
}

/** For a service that waits for nothing. */
function troubleLine(visit: ServicesVisit, id: string): string | undefined {
  const [state, nowMs] = [visit.state(), visit.nowMs()];
  const problem = shownProblemOf(state, id, nowMs);
  return (
    crashLine(state, id, nowMs, stateOf(state, id, nowMs)) ??
    (problem && `${sentenceOf(`service.${problem.code}`, { id })}.`)
  );
}

/** Without those that were deleted while the request waited. */
function problemsOf(
  visit: ServicesVisit,
  seen: readonly ServiceRow[],
): Pick<ServicePage, "problems" | "shared_causes"> {
  const [state, nowMs] = [visit.state(), visit.nowMs()];
  const all = seen.flatMap(({ id }) => {
    const problem = shownProblemOf(state, id, nowMs);
    return problem ? { id, problem } : [];
  });
  const causes = sharedCauses(all);
  // Hundreds with one cause must not hide the one with another.
  const shared = new Set(causes.flatMap(({ ids }) => ids));
  const problems = all
    .sort((a, b) => Number(shared.has(a.id)) - Number(shared.has(b.id)))
    .slice(0, DEFAULT_PAGE_SIZE)
    .map(({ id, problem }) => diagnose(state, replicasOf(state, id, nowMs), problem));
  return {
    problems: problems.length > 0 ? problems : undefined,
    shared_causes: causes.length > 0 ? causes : undefined,
  };
}

function warningsOf(
  seen: readonly ServiceRow[],
  warningOf: (service: ServiceRow) => string | undefined,
): ServicePage["backup_problems"] {
  const problems = seen.flatMap((service) => {
    const why = warningOf(service);
    return why ? { id: service.id, why } : [];
  });
  return problems.length > 0 ? problems.slice(0, 100) : undefined;
}

async function readContext(visit: ServicesVisit, specs: readonly RunSpec[]) {
  const [secrets, routers] = await Promise.all([
    readSecrets(visit, specs),
    readRouters(visit, specs),
  ]);
  return { secrets, urls: new ServiceUrls(visit, routers) };
}

/** A plan does not use this, because it judges the services as they will be. */
function withUrls(state: State, urls: ServiceUrls, spec: RunSpec, others: readonly string[] = []) {
  const warnings = [secondServerWarning(state, spec) ?? [], others, urls.warnings(spec)].flat();
  return { urls: urls.of(spec), warnings: warnings.length > 0 ? warnings : undefined };
}

function isSettled(state: ServiceState): boolean {
  return state === "running" || state === "suspended";
}

function matcher({ group = "/", text = "", role, label = [], secret }: ServiceFilter) {
  const groupId = absoluteId(group);
  const words = text.toLowerCase().split(/\s+/);
  const pairs = label.map((pair) => pair.split(/=(.*)/s));
  return ({ id, spec }: ServiceRow): boolean =>
    (id === groupId || isBelow(id, groupId)) &&
    words.every((word) => id.includes(word)) &&
    (role === undefined || `${spec.role}/`.startsWith(`${role}/`)) &&
    (secret === undefined || allSecretsOf(spec).some((it) => [it, "*"].includes(secret))) &&
    pairs.every(
      ([key = "", value]) =>
        Object.hasOwn(spec.labels, key) && (value === undefined || spec.labels[key] === value),
    );
}

export async function oneService(asking: Asking<"GET /services/service">): Promise<Service> {
  const { env: visit } = asking;
  const { id } = parametersOf(asking, { id: anyText });
  const { secrets, urls } = await readContext(visit, [serviceNamed(visit, id).spec]);
  const service = serviceNamed(visit, id);
  const state = visit.state();
  const failure = state.targets.get(service.id)?.lastFailure;
  const [deployment] = recentDeployments(visit, { serviceIds: [service.id], limit: 1 });
  const volumes = volumesBelow(visit, service.id)
    .slice(0, DEFAULT_PAGE_SIZE)
    .map((it) => withRecovery(visit, it));
  const shown = shownDefinition(visit.caller, service);
  const known = {
    ...listedService(state, service, visit.nowMs()),
    ...withUrls(visit.state(), urls, service.spec, serviceWarnings(visit, secrets, service.spec)),
    definition: shown.spec,
    version_number: numberOf(state, service),
    author: savedBy(service),
    framework_id: visit.frameworkId(),
    last_deployment: deployment && listedDeployment(visit, deployment, service.id),
    last_failure: failure && shownFailure(failure),
    step_task_id: service.spec.rimrock.step
      ? state.targets.get(service.id)?.lastRun?.taskId
      : undefined,
    ...(volumes.length > 0 && { volumes }),
    backup_series: backupSeriesOf(state, service.id),
    checks: checkStatuses(state, shown),
    offline: offlineStatus(service.spec, instancesOfService(state, service.id)),
    launched_versions: launchedVersions(visit, service),
  };
  const { next, why, ...page } = await explainedInstances(visit, service.id, secrets, {});
  // All its instances may be ready while it keeps crashing, or its requests fail.
  const [problem] = problemsOf(visit, [service]).problems ?? [];
  const reason = isSettled(known.state)
    ? ((problem && problemText(problem)) ?? troubleLine(visit, service.id))
    : [problem?.cause, why].filter(Boolean).join(" ") || undefined;
  return { ...known, why: reason, ...page, next_instances: next };
}

function launchedVersions(visit: ServicesVisit, service: ServiceRow): readonly LaunchedVersion[] {
  const state = visit.state();
  const counts = new Map<string, { instances: number; ready: number }>();
  for (const instance of instancesOfService(state, service.id)) {
    if (instance.launch === undefined) continue;
    const version = isOutdated(state, instance) ? instance.version : service.version;
    const { instances, ready } = counts.get(version) ?? { instances: 0, ready: 0 };
    counts.set(version, { instances: instances + 1, ready: ready + Number(isServing(instance)) });
  }
  return [...counts]
    .sort(([a], [b]) => (a < b ? 1 : -1))
    .map(([version, count]) => {
      const outdated = version !== service.version;
      const saved = outdated ? seenVersion(visit, service, version) : service;
      return { version, number: saved && numberOf(state, saved), outdated, ...count };
    });
}

export async function instances(
  asking: Asking<"GET /services/instances">,
): Promise<Page<"instances", ServiceInstance>> {
  const cursor = wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER });
  const { id, ...request } = parametersOf(asking, { id: anyText, cursor, limit: pageSize });
  const service = serviceNamed(asking.env, id);
  const secrets = await readSecrets(asking.env, [service.spec]);
  const page = await explainedInstances(asking.env, service.id, secrets, request);
  return { instances: page.instances, next: page.next };
}

async function explainedInstances(
  visit: ServicesVisit,
  id: string,
  secrets: KnownSecrets,
  { cursor = -1, limit = DEFAULT_PAGE_SIZE }: { cursor?: number; limit?: number },
): Promise<Page<"instances", ServiceInstance> & Explanation> {
  const state = visit.state();
  const rest = instancesOfService(state, id).filter(({ seq }) => seq > cursor);
  const page = rest.slice(0, limit).sort((a, b) => (a.member ?? 0) - (b.member ?? 0));
  const whys = whyInstancesWait(state, page, visit.nowMs());
  const shown = page.map((it, at) => {
    const old = oldSecretsOf(state, secrets, it);
    return {
      ...shownInstance(state, it),
      why: whys[at],
      ...(old.length > 0 && { old_secrets: old }),
    };
  });
  const explainer = new Explainer(visit);
  // Instances that are tied to different agents wait for different reasons.
  const pending = page.filter((it, at) => isWaiting(it) && whys[at] === undefined);
  const tied = pending.some(({ site }) => site) ? pending : [];
  const [explanation, own] = await Promise.all([
    explain(explainer, id),
    Promise.all(tied.map(async (it) => [it.id, await explain(explainer, id, it)] as const)),
  ]);
  const reasons = new Map(own);
  return {
    ...explanation,
    instances: shown.map((it) =>
      it.state === "waiting"
        ? { ...it, why: it.why ?? (reasons.get(it.id) ?? explanation).why }
        : it,
    ),
    next: rest.length > limit ? String(rest[limit - 1]?.seq) : undefined,
  };
}

export function versions(
  asking: Asking<"GET /services/versions">,
): Page<"versions", ServiceVersion> {
  const { env: visit } = asking;
  const {
    id,
    cursor,
    limit = DEFAULT_PAGE_SIZE,
  } = parametersOf(asking, { id: anyText, cursor: anyText, limit: pageSize });
  const service = serviceNamed(visit, id);
  const rest = versionsOf(visit.state(), service).filter((it) => !cursor || it < cursor);
  let numbers: ReadonlyMap<string, number> | undefined;
  const read = (it: string | undefined) => (it ? seenVersion(visit, service, it) : undefined);
  // With its files, a version can have a megabyte. Each is read once, and only two are held.
  let before = read(rest[0]);
  const shown = rest.slice(0, limit).map((version, at) => {
    const after = before;
    before = read(rest[at + 1]);
    const changed = before && after ? differences(before.spec, after.spec) : [];
    if (after?.number === undefined) numbers ??= versionNumbers(visit.state(), service);
    return {
      version,
      number: after?.number ?? numbers?.get(version),
      author: after && savedBy(after),
      changed: changed.map(({ field }) => field),
    };
  });
  return { versions: shown, next: rest.length > limit ? shown.at(-1)?.version : undefined };
}

function savedBy({ restoredBy, author }: Definition): string | undefined {
  return restoredBy ?? author.value;
}

export function definition(
  asking: Asking<"GET /services/definition" | "GET /services/file">,
): RunSpec {
  const { id, version } = parametersOf(asking, { id: anyText, version: anyText });
  const service = serviceNamed(asking.env, id);
  const named = versionNamed(asking.env, service, version ?? service.version);
  return shownDefinition(asking.env.caller, named, service).spec;
}

export function file(asking: Asking<"GET /services/file">): WrittenFile {
  return shortFile(definition(asking), readingOf(asking.env));
}

/** `name` is a version's number or its timestamp. */
export function versionNamed(visit: ServicesVisit, service: ServiceRow, name: string): Definition {
  const named = seenVersion(visit, service, name);
  if (named !== undefined) return named;
  const numbers = [...versionNumbers(visit.state(), service)];
  const [version] = numbers.find(([, number]) => String(number) === name) ?? [];
  return (
    (version === undefined ? undefined : seenVersion(visit, service, version)) ??
    refuse(
      404,
      `Service '${service.id}' has no version '${cutText(name, 100)}'. ` +
        `The oldest stored version is ${numbers[0]?.[1]} and the newest is ${numbers.at(-1)?.[1]}. ` +
        `List them with: rimrock service versions ${service.id}`,
    )
  );
}

/** An old version may have had another role or user. */
export function seenVersion(
  visit: ServicesVisit,
  service: ServiceRow,
  version: string,
): Definition | undefined {
  const found = findVersion(visit.state(), service, version);
  return found && maySee(visit.caller, ownedOf(found)) ? found : undefined;
}
