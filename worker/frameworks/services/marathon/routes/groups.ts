/** `/v2/groups`. */

import { err, ok, type Result } from "../../../../std/result.ts";
import { invalid } from "../../../task/refusal.ts";
import * as schema from "../../../task/schema.ts";
import type { ChangeRequest } from "../../core/commands.ts";
import { planChange } from "../../core/deploying/plan.ts";
import {
  groupAt,
  groupRollBack,
  groupVersionsOf,
  type PastTree,
} from "../../core/deploying/versions.ts";
import { groupOf, treeOf } from "../../core/selectors.ts";
import { askedVersion, changeGroup, changeSpecs, groupPathOf } from "../../model/changes.ts";
import { absoluteId, segmentsOf } from "../../model/ids.ts";
import { changedTree, removeGroup } from "../../model/tree.ts";
import { commandFailure, empty, failure, json, notFound, refusal } from "../answers.ts";
import { deploy, readingOf, resultJson } from "../deploy.ts";
import {
  type Answered,
  type Exchange,
  flag,
  type Routes,
  shownSnapshot,
  snapshotsOf,
  withBody,
  withDocument,
} from "../exchange.ts";
import { lazyList } from "../lazy-json.ts";
import { parseVersion } from "../old-versions.ts";
import { type AppView, appJson, appView } from "../shapes/app.ts";
import { stepJson } from "../shapes/deployment.ts";
import { groupJson } from "../shapes/group.ts";
import { visibleGroups, withGroup } from "../visible-groups.ts";

const DEFAULT_EMBEDS = ["group.groups", "group.apps", "group.pods"];

export const groupRoutes: Routes = {
  "/v2/groups/{group}/apps": { GET: withGroup(listApps) },
  "/v2/groups/{group}/versions": {
    GET: withGroup(({ state, id }) => json(groupVersionsOf(state, id))),
  },
  "/v2/groups/{group}/versions/{part}": {
    GET: withGroup(showVersion),
    // python-marathon rolls back this way.
    PUT: withGroup((exchange) => update(exchange, { version: exchange.part })),
  },
  "/v2/groups/{group}": {
    GET: withGroup(show),
    POST: withDocument(create),
    PUT: withDocument(update),
    PATCH: withGroup(withBody(schema.fields({ enforceRole: schema.flag }), patch)),
    DELETE: withGroup(remove),
  },
};

function show(exchange: Exchange, tree: PastTree): Response {
  const groups = visibleGroups(exchange.caller, tree);
  const services = tree.services.map((service) => shownSnapshot(exchange, service));
  return json(groupJson({ group: tree.group, groups, services }, viewOf(exchange)));
}

function showVersion(exchange: Exchange): Response {
  const { state, caller, id, part } = exchange;
  const version = parseVersion(part);
  if (!version.ok) return version.error;
  const tree = groupAt(state, caller, { id, version: version.value });
  return tree ? show(exchange, tree) : notFound("Group", id, version.value);
}

function listApps(exchange: Exchange): Response {
  const view = viewOf(exchange);
  return json(lazyList(snapshotsOf(exchange, "App"), (app) => appJson(app, view)));
}

function create(exchange: Exchange, document: unknown): Answered {
  const { state } = exchange;
  const id = targetOf(exchange, document);
  if (groupOf(state, id))
    return failure(409, `Group ${id} is already created. Use PUT to change this group.`);
  if (state.services.get(id)) return failure(409, `An app with the path ${id} already exists.`);
  const change = changeOf(exchange, document);
  if (!change.ok) return change.error;
  return deploy(exchange, { ...change.value, groupId: id }, (deployment) =>
    json(resultJson(deployment), 201, { Location: id }),
  );
}

function update(exchange: Exchange, document: unknown): Answered {
  const { state, caller } = exchange;
  const id = targetOf(exchange, document);
  const change = changeOf(exchange, document);
  if (!change.ok) return change.error;
  if (!flag(exchange, "dryRun")) return deploy(exchange, { ...change.value, groupId: id });
  const plan = planChange(state, caller, { ...change.value, force: false });
  return plan.ok ? json({ steps: plan.value.steps.map(stepJson) }) : commandFailure(plan.error);
}

function patch(exchange: Exchange, document: { enforceRole: boolean }): Response {
  if (segmentsOf(exchange.id).length !== 1)
    return refusal(invalid([["/enforceRole", "can only be set for top-level groups"]]));
  const change = changeOf(exchange, document);
  if (!change.ok) return change.error;
  const reply = exchange.visit.command({
    type: "CHANGE",
    ...change.value,
    force: false,
    isSilent: true,
  });
  return reply.ok ? empty(200) : commandFailure(reply.error);
}

function remove(exchange: Exchange): Answered {
  return deploy(exchange, { change: removeGroup(exchange.id, treeOf(exchange.state)) });
}

function targetOf({ id }: Exchange, document: unknown): string {
  return absoluteId(groupPathOf({ document, id }));
}

function changeOf(
  exchange: Exchange,
  document: unknown,
): Result<Omit<ChangeRequest, "force">, Response> {
  const id = targetOf(exchange, document);
  const asked = askedVersion(document, groupOf(exchange.state, id)?.version);
  if (!asked.ok) return err(refusal(asked.error));
  if (asked.value === undefined) {
    const change = changeGroup({ document, id: exchange.id }, readingOf(exchange));
    return change.ok ? ok({ change: change.value }) : err(refusal(change.error));
  }
  const version = parseVersion(asked.value);
  if (!version.ok) return version;
  const change = groupRollBack(exchange.state, id, version.value);
  if (change === undefined) return err(notFound("Group", id, version.value));
  // What was valid then may clash with what has come since.
  const tree = changedTree(treeOf(exchange.state), { ...change, specs: [] });
  const checked = changeSpecs(change.specs, { ...readingOf(exchange), tree });
  return checked.ok ? ok({ change, isRollBack: true }) : err(refusal(checked.error));
}

function viewOf({ query, visit }: Exchange): AppView {
  return appView(query.has("embed") ? query.getAll("embed") : DEFAULT_EMBEDS, visit.nowMs());
}
