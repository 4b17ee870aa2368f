/** The routes below `/services/deployments`. */

import { anyText, DEFAULT_PAGE_SIZE, pageSize, truth } from "../../../api/parameters.ts";
import { pathParameter } from "../../../api/router.ts";
import type { Deployment, Page, ServiceAction } from "../../../protocol/services/answers.ts";
import { instancesOf } from "../../../protocol/services/run-spec.ts";
import { cutText } from "../../../std/cut-text.ts";
import { Explainer } from "../../fit/explainer.ts";
import { parametersOf, refuse } from "../../route.ts";
import { findDeployment, pastDeployments } from "../core/deploying/history.ts";
import { entryBefore } from "../core/deploying/versions.ts";
import type { Notice } from "../core/notices.ts";
import { isServing } from "../core/rows/instance-facts.ts";
import type * as rows from "../core/rows.ts";
import {
  affectedIds,
  isOutdated,
  listDeployments,
  listServices,
  lockOf,
  pendingTargets,
} from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { type Asking, accepted, idOf, type ServicesVisit, serviceNamed } from "./asking.ts";
import { cancelWarnings } from "./data-warnings.ts";
import { engineWhy, explain } from "./explain.ts";
import { countsOf, shownFailure, timeOf } from "./shapes.ts";

const ENDINGS = {
  SUCCEEDED: "succeeded",
  FAILED: "failed",
  CANCELLED: "cancelled",
  SUPERSEDED: "superseded",
} as const;
const ACTIONS = { START: "create", STOP: "delete", RESTART: "restart", SCALE: "scale" } as const;
/** A stream reports progress less often by this much for each service and instance. */
const REPORT_MS = 0.5;
/** Up to this size, a deployment is reported at once and in full. */
const SMALL_SIZE = 100;

/** Newest first, of one service, of a group, or of all. */
export function history(
  asking: Asking<"GET /services/deployments">,
): Page<"deployments", Deployment> {
  const { env: visit } = asking;
  const {
    id,
    group,
    cursor,
    limit = DEFAULT_PAGE_SIZE,
  } = parametersOf(asking, { id: anyText, group: anyText, cursor: anyText, limit: pageSize });
  if (id !== undefined && group !== undefined) refuse(400, "Give either 'id' or 'group'.");
  const members = group ? listServices(visit.state(), visit.caller, idOf(group)) : undefined;
  const found = recentDeployments(visit, {
    serviceIds: id ? [idOf(id)] : members?.map((it) => it.id),
    before: cursor,
    limit: limit + 1,
  });
  // A deleted service keeps its history for a while.
  if (found.length === 0 && id !== undefined) serviceNamed(visit, id);
  return {
    deployments: found.slice(0, limit).map((it) => listedDeployment(visit, it, id && idOf(id))),
    next: found.length > limit ? found[limit - 1]?.version : undefined,
  };
}

export function recentDeployments(
  visit: ServicesVisit,
  request: Parameters<typeof pastDeployments>[2],
): readonly rows.Deployment[] {
  const [state, { serviceIds, before }] = [visit.state(), request];
  const locks = serviceIds && new Set(serviceIds.map((id) => lockOf(state, id)?.id));
  const running = listDeployments(state, visit.caller).filter(
    ({ id, version }) => (locks?.has(id) ?? true) && (!before || version < before),
  );
  return [...running, ...pastDeployments(state, visit.caller, request)].sort((a, b) =>
    a.version < b.version ? 1 : -1,
  );
}

export async function oneDeployment(
  asking: Asking<"GET /services/deployments/:deployment">,
): Promise<Deployment> {
  const { env: visit } = asking;
  const deployment = currentDeployment(visit, pathParameter(asking, "deployment"));
  const slowest = slowestOf(visit.state(), deployment.id);
  if (slowest === undefined) return deployment;
  const { why } = await explain(new Explainer(visit), slowest);
  const row = visit.state().deployments.get(deployment.id);
  const cancel_warnings = row && cancelWarnings(visit.state(), row);
  return { ...deployment, why: why && `${slowest}: ${why}`, cancel_warnings };
}

export function promote(
  asking: Asking<"POST /services/deployments/:deployment/promote">,
): Deployment {
  parametersOf(asking, {});
  const deploymentId = pathParameter(asking, "deployment");
  accepted(asking.env.command({ type: "PROMOTE", deploymentId }));
  return currentDeployment(asking.env, deploymentId);
}

export function cancel(
  asking: Asking<"POST /services/deployments/:deployment/cancel">,
): Deployment {
  const { keep } = parametersOf(asking, { keep: truth });
  const deploymentId = pathParameter(asking, "deployment");
  accepted(
    asking.env.command({ type: "CANCEL", deploymentId, rollBack: !keep, keepsVolumes: true }),
  );
  return currentDeployment(asking.env, deploymentId);
}

/** Sends the deployment now, and again whenever a step has changed it. */
export function deploymentEvents(
  asking: Asking<"GET /services/deployments/:deployment/events">,
): Response {
  const { env: visit } = asking;
  const first = currentDeployment(visit, pathParameter(asking, "deployment"));
  const ids = new Set(first.services.map(({ id }) => id));
  const size = first.services.reduce((sum, { counts }) => sum + 1 + (counts?.wanted ?? 0), 0);
  const messageOf = (deployment: Deployment) => `data: ${JSON.stringify(deployment)}\n\n`;
  const isOwn = (notice: Notice) => "deployment" in notice && notice.deployment.id === first.id;
  const isProgress = (notice: Notice) => "instance" in notice && ids.has(notice.instance.serviceId);
  let [sent, sentMs] = [messageOf(first), visit.nowMs()];
  return visit.stream(`event: ready\ndata:\n\n${sent}`, (notices) => {
    const isDue = size <= SMALL_SIZE || visit.nowMs() - sentMs >= size * REPORT_MS;
    if (!notices.some((notice) => isOwn(notice) || (isDue && isProgress(notice)))) return "";
    const found = findDeployment(visit.state(), visit.caller, first.id);
    const message = found ? messageOf(shownDeployment(visit, found)) : sent;
    if (message === sent) return "";
    [sent, sentMs] = [message, visit.nowMs()];
    return message;
  });
}

export function currentDeployment(visit: ServicesVisit, id: string): Deployment {
  const found = findDeployment(visit.state(), visit.caller, id);
  return shownDeployment(
    visit,
    found ?? refuse(404, `There is no deployment '${cutText(id, 100)}'.`),
  );
}

/** Names only some services of a large deployment, and `serviceId` among them. */
export function listedDeployment(
  visit: ServicesVisit,
  deployment: rows.Deployment,
  serviceId: string | undefined,
): Deployment {
  const ids = affectedIds(deployment);
  if (ids.length <= SMALL_SIZE) return shownDeployment(visit, deployment);
  const named = new Set(ids.filter((id, at) => at < SMALL_SIZE - 1 || id === serviceId));
  const steps = deployment.steps.map((step) => step.filter(({ id }) => named.has(id)));
  return {
    ...shownDeployment(visit, { ...deployment, steps }),
    services_left_out: ids.length - named.size,
  };
}

function shownDeployment(
  visit: ServicesVisit,
  deployment: rows.Deployment | rows.PastDeployment,
): Deployment {
  const state = visit.state();
  const { id, version, startedMs, author, rollBackOf } = deployment;
  const common = {
    id,
    version,
    started: timeOf(startedMs),
    author: author.value,
    rolls_back: rollBackOf,
    last_failure: lastFailureOf(state, deployment),
  };
  const services = servicesOf(state, deployment);
  if ("outcome" in deployment) {
    const { outcome, endedMs, reason, rolledBackBy } = deployment;
    return {
      ...common,
      state: ENDINGS[outcome],
      ended: timeOf(endedMs),
      services,
      why: reason,
      rolled_back_by: rolledBackBy,
    };
  }
  const pending = pendingTargets(state, id);
  const deadlines = pending.flatMap(({ rollout }) => rollout?.deadlineMs ?? []);
  const slowest = slowestOf(state, id);
  const why = slowest && engineWhy(visit, slowest);
  const isReady = (it: rows.InstanceRow) => isServing(it) && !isOutdated(state, it);
  return {
    ...common,
    state:
      pending.length > 0 && pending.every(({ rollout }) => rollout?.isPaused)
        ? "paused"
        : "running",
    deadline: deadlines.length > 0 ? timeOf(Math.min(...deadlines)) : undefined,
    services: services.map((it) => ({ ...it, counts: countsOf(state, it.id, isReady) })),
    why: why && `${slowest}: ${why}`,
  };
}

function lastFailureOf(
  state: State,
  deployment: rows.Deployment | rows.PastDeployment,
): Deployment["last_failure"] {
  const endedMs = "outcome" in deployment ? deployment.endedMs : Number.POSITIVE_INFINITY;
  const [latest] = affectedIds(deployment)
    .flatMap((service) => {
      const failure = state.targets.get(service)?.lastFailure;
      const isOwn = failure?.version === deployment.version && failure.atMs <= endedMs;
      return isOwn ? [{ service, failure }] : [];
    })
    .sort((a, b) => b.failure.atMs - a.failure.atMs);
  return latest && { ...shownFailure(latest.failure), service: latest.service };
}

/** A new service is started and then scaled, so its first action counts. */
function servicesOf(state: State, deployment: rows.Deployment): Deployment["services"] {
  const types = new Map(
    deployment.steps
      .flat()
      .toReversed()
      .map(({ id, type }) => [id, type]),
  );
  const actionOf = (id: string): ServiceAction => {
    const action = ACTIONS[types.get(id) ?? "SCALE"];
    return action === "scale" &&
      types.size <= SMALL_SIZE &&
      keepsCount(state, id, deployment.version)
      ? "update"
      : action;
  };
  return affectedIds(deployment).map((id) => ({ id, action: actionOf(id) }));
}

function keepsCount({ cold }: State, id: string, version: rows.Version): boolean {
  const before = entryBefore<rows.Definition>(cold.definitions, id, version);
  const after = cold.definitions.get(`${id} ${version}`);
  return (
    before !== undefined &&
    typeof after === "object" &&
    instancesOf(before.spec) === instancesOf(after.spec)
  );
}

/** The id of the service that best explains what the deployment waits for. */
function slowestOf(state: State, deploymentId: string): string | undefined {
  const pending = pendingTargets(state, deploymentId);
  const moving = pending.filter(({ rollout }) => !rollout?.isPaused);
  return (moving.find(({ queuedMs }) => queuedMs !== undefined) ?? moving[0] ?? pending[0])?.id;
}
