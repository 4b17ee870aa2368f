/** `/v2/pods`. */

import { defined } from "../../../../std/assert.ts";
import { invalid } from "../../../task/refusal.ts";
import { listOf, text } from "../../../task/schema.ts";
import { versionsOf } from "../../core/deploying/versions.ts";
import { changePod } from "../../model/changes.ts";
import { parentOf, parseTaskId } from "../../model/ids.ts";
import { NO_CHANGE } from "../../model/tree.ts";
import { empty, failure, json, notFound, refusal } from "../answers.ts";
import { deploy, readingOf } from "../deploy.ts";
import {
  type Answered,
  type Exchange,
  idIn,
  type Routes,
  servicesOf,
  snapshotsOf,
  withBody,
  withDocument,
  withService,
} from "../exchange.ts";
import { KILLS_AT_ONCE, kill } from "../kill.ts";
import { lazyList } from "../lazy-json.ts";
import { showVersion } from "../old-versions.ts";
import { definitionJson, kindOf } from "../shapes/definition.ts";
import { podInstanceJson, podStatusJson } from "../shapes/pod.ts";
import { type InstanceSnapshot, snapshotOf } from "../shapes/snapshot.ts";

export const podRoutes: Routes = {
  "/v2/pods": {
    GET: (exchange) => json(lazyList(servicesOf(exchange, "Pod"), definitionJson)),
    POST: withDocument(create),
  },
  "/v2/pods/::status": { GET: listStatuses },
  "/v2/pods/{id}::status": {
    GET: withService("Pod", ({ state, visit }, pod) =>
      json(podStatusJson(snapshotOf(state, pod), visit.nowMs())),
    ),
  },
  "/v2/pods/{id}::versions": {
    GET: withService("Pod", ({ state }, pod) => json(versionsOf(state, pod))),
  },
  "/v2/pods/{id}::versions/{part}": { GET: withService("Pod", showVersion) },
  "/v2/pods/{id}::instances": {
    DELETE: withService("Pod", withBody(listOf(text, KILLS_AT_ONCE), killMany)),
  },
  "/v2/pods/{id}::instances/{part}": { DELETE: withService("Pod", killOne) },
  "/v2/pods/{id}": {
    GET: withService("Pod", (_, pod) => json(definitionJson(pod))),
    PUT: withDocument(update),
    DELETE: withService("Pod", remove),
  },
};

function listStatuses(exchange: Exchange): Response {
  const nowMs = exchange.visit.nowMs();
  return json(lazyList(snapshotsOf(exchange, "Pod"), (pod) => podStatusJson(pod, nowMs)));
}

function create(exchange: Exchange, document: unknown): Answered {
  const id = idIn(document) ?? "";
  const taken = exchange.state.services.get(id);
  if (taken && kindOf(taken) === "Pod")
    return failure(409, `A pod with id [${id}] already exists.`);
  const change = changePod({ document }, readingOf(exchange));
  if (!change.ok) return refusal(change.error);
  const answer = () => json(storedJson(exchange, id), 201, { Location: id });
  return deploy(
    exchange,
    { change: change.value, event: "pod_created_event", groupId: parentOf(id) },
    answer,
  );
}

function update(exchange: Exchange, document: unknown): Answered {
  const { id } = exchange;
  const change = changePod({ document, id }, readingOf(exchange));
  if (!change.ok) return refusal(change.error);
  const answer = () => json(storedJson(exchange, id));
  return deploy(exchange, { change: change.value, event: "pod_updated_event" }, answer);
}

function remove(exchange: Exchange): Answered {
  const change = { ...NO_CHANGE, removedSpecs: [exchange.id] };
  return deploy(exchange, { change }, ({ id }) => empty(202, { Location: id }));
}

function killOne(exchange: Exchange): Answered {
  return killNamed(exchange, [exchange.part], ([killed]) =>
    killed ? json(podInstanceJson(killed)) : notFound("Task", exchange.part),
  );
}

function killMany(exchange: Exchange, ids: readonly string[]): Answered {
  return killNamed(exchange, ids, (killed) => json(lazyList(killed, podInstanceJson)));
}

function killNamed(
  exchange: Exchange,
  ids: readonly string[],
  answer: (killed: readonly InstanceSnapshot[]) => Response,
): Answered {
  const malformed = ids.find((id) => parseTaskId(id)?.instanceId !== id);
  if (malformed !== undefined)
    return refusal(invalid([["", `'${malformed}' is not a valid instance ID`]]));
  const instances = [...new Set(ids)]
    .flatMap((id) => exchange.state.instances.get(id) ?? [])
    .filter(({ serviceId }) => serviceId === exchange.id);
  return kill(exchange, instances, answer);
}

function storedJson({ state }: Exchange, id: string) {
  return definitionJson(defined(state.services.get(id), "the pod is stored"));
}
