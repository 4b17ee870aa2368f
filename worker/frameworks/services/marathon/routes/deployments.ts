/** `/v2/deployments` and `/v2/queue`: the work that is under way. */

import { listQueue, offerStatisticsOf, queueEntryOf } from "../../core/facts/queue.ts";
import { findService, listDeployments, shownDefinition } from "../../core/selectors.ts";
import { commandFailure, empty, failure, json } from "../answers.ts";
import { DEPLOYMENT_HEADER, resultJson } from "../deploy.ts";
import { type Exchange, flag, type Routes } from "../exchange.ts";
import { lazyList, lazyRecord } from "../lazy-json.ts";
import { deploymentJson } from "../shapes/deployment.ts";
import { queueItemJson, unusedOffersJson } from "../shapes/queue.ts";

export const deploymentRoutes: Routes = {
  "/v2/deployments": { GET: list },
  "/v2/deployments/{part}": { DELETE: cancel },
  "/v2/queue": { GET: showQueue },
  "/v2/queue/{id}/delay": { DELETE: resetDelay },
};

function list({ state, caller }: Exchange): Response {
  return json(listDeployments(state, caller).map((each) => deploymentJson(state, each)));
}

function cancel(exchange: Exchange): Response {
  const rollBack = !flag(exchange, "force");
  const reply = exchange.visit.command({ type: "CANCEL", deploymentId: exchange.part, rollBack });
  if (!reply.ok) return commandFailure(reply.error);
  const { deployment } = reply.value;
  if (deployment === undefined) return empty(202);
  return json(resultJson(deployment), 200, { [DEPLOYMENT_HEADER]: deployment.id });
}

function showQueue({ state, caller, query, visit }: Exchange): Response {
  const embedsOffers = query.getAll("embed").includes("lastUnusedOffers");
  const queue = lazyList(listQueue(state, caller), (entry) => {
    // The verdicts of all services on all agents would not fit into a snapshot.
    const offers = offerStatisticsOf(visit.state(), entry.service.id);
    const service = shownDefinition(caller, entry.service);
    const item = queueItemJson({ ...entry, service }, offers, visit.nowMs());
    return embedsOffers ? { ...item, lastUnusedOffers: unusedOffersJson(offers.latest) } : item;
  });
  return json(lazyRecord({ queue }));
}

function resetDelay({ state, caller, id, visit }: Exchange): Response {
  const service = findService(state, caller, id);
  if (!service || !queueEntryOf(state, service))
    return failure(404, `Application ${id} not found in tasks queue.`);
  const reply = visit.command({ type: "RESET_DELAY", serviceId: id });
  return reply.ok ? empty(204) : commandFailure(reply.error);
}
