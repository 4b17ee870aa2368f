/** `/v2/apps`, apart from tasks. */

import * as v from "valibot";
import { isPod } from "../../../../protocol/services/run-spec.ts";
import { defined } from "../../../../std/assert.ts";
import { invalid, refusalBelow } from "../../../task/refusal.ts";
import { listOf } from "../../../task/schema.ts";
import { versionsOf } from "../../core/deploying/versions.ts";
import type { Deployment, ServiceRow } from "../../core/rows.ts";
import { findService, shownDefinition } from "../../core/selectors.ts";
import { withCurrentBackup } from "../../model/backup.ts";
import { askedVersion, changeApps, changeSpecs } from "../../model/changes.ts";
import { ENTRIES_MAX } from "../../model/draft.ts";
import { parentOf } from "../../model/ids.ts";
import type { UpdateMode } from "../../model/read-spec.ts";
import { NO_CHANGE } from "../../model/tree.ts";
import { failure, json, notFound, refusal } from "../answers.ts";
import { deploy, readingOf, resultJson } from "../deploy.ts";
import {
  type Answered,
  type Exchange,
  flag,
  idIn,
  type Routes,
  serviceOf,
  servicesOf,
  shownSnapshot,
  snapshotsOf,
  withBody,
  withDocument,
  withService,
} from "../exchange.ts";
import { parseLabelSelector } from "../label-selector.ts";
import { lazyList, lazyRecord } from "../lazy-json.ts";
import { oldDefinition, showVersion } from "../old-versions.ts";
import { type AppView, appJson, appView, countsJson } from "../shapes/app.ts";
import { definitionJson } from "../shapes/definition.ts";
import { snapshotOf } from "../shapes/snapshot.ts";
import { withGroup } from "../visible-groups.ts";

const LIST_EMBEDS = ["counts", "deployments"];
const APP_EMBEDS = ["counts", "tasks", "lastTaskFailure"];

const appList = listOf(v.unknown(), ENTRIES_MAX);

export const appRoutes: Routes = {
  "/v2/apps": {
    GET: list,
    POST: withDocument(create),
    PUT: withBody(appList, (exchange, apps) => updateMany(exchange, apps, modeOf(exchange))),
    PATCH: withBody(appList, patchMany),
  },
  "/v2/apps/{group}/*": { GET: withGroup(listGroup) },
  "/v2/apps/{id}/versions/{part}": { GET: withService("App", showVersion) },
  "/v2/apps/{id}/versions": {
    GET: withService("App", ({ state }, app) => json({ versions: versionsOf(state, app) })),
  },
  "/v2/apps/{id}/restart": { POST: withService("App", restart) },
  "/v2/apps/{id}": {
    GET: withService("App", show),
    PUT: withDocument((exchange, app) => update(exchange, app, modeOf(exchange))),
    PATCH: withService(
      "App",
      withDocument((exchange, app) => update(exchange, app, "MERGE")),
    ),
    DELETE: withService("App", remove),
  },
};

function list(exchange: Exchange): Response {
  const { query, caller } = exchange;
  const selector = parseLabelSelector(query.get("label") ?? "");
  if (!selector.ok) return failure(422, selector.error);
  const [cmd, id] = ["cmd", "id"].map((name) => query.get(name)?.toLowerCase());
  const apps = servicesOf(exchange, "App")
    .filter(({ spec }) => spec.id.includes(id ?? "") && selector.value(spec.labels))
    // The filter must not tell what a hidden command contains.
    .map((app) => shownDefinition(caller, app))
    .filter(({ spec }) => !cmd || (!isPod(spec) && spec.cmd?.toLowerCase().includes(cmd)))
    .map((app) => snapshotOf(exchange.state, app));
  const view = viewOf(exchange, LIST_EMBEDS);
  return json(lazyRecord({ apps: lazyList(apps, (app) => appJson(app, view)) }));
}

function listGroup(exchange: Exchange): Response {
  const view = viewOf(exchange, APP_EMBEDS);
  const apps = lazyList(snapshotsOf(exchange, "App"), (app) => appJson(app, view));
  return json(lazyRecord({ "*": apps }));
}

function show(exchange: Exchange, app: ServiceRow): Response {
  const view = viewOf(exchange, APP_EMBEDS);
  return json(lazyRecord({ app: appJson(shownSnapshot(exchange, app), view) }));
}

function create(exchange: Exchange, document: unknown): Answered {
  const { state } = exchange;
  const id = idIn(document) ?? "";
  const taken = state.services.get(id);
  if (taken && !isPod(taken.spec)) return failure(409, `An app with id [${id}] already exists.`);
  const change = changeApps([{ document }], readingOf(exchange), "REPLACE");
  if (!change.ok) return refusal(change.error);
  const answer = (deployment: Deployment) => {
    const stored = defined(state.services.get(id), "the app is stored");
    const { versionInfo: _, ...app } = definitionJson(stored);
    const deployments = [{ id: deployment.id }];
    return json({ ...app, ...countsJson([]), deployments }, 201, { Location: id });
  };
  return deploy(
    exchange,
    { change: change.value, event: "api_post_event", groupId: parentOf(id) },
    answer,
  );
}

function update(exchange: Exchange, document: unknown, mode: UpdateMode): Answered {
  const { id } = exchange;
  const hidden = refuseHidden(exchange, [id]);
  if (hidden) return hidden;
  const app = serviceOf(exchange, "App", id);
  const version = askedVersion(document, app?.version);
  if (!version.ok) return refusal(version.error);
  if (version.value !== undefined)
    return app ? rollBack(exchange, app, version.value) : notFound("App", id);
  const change = changeApps([{ document, id }], readingOf(exchange), mode);
  if (!change.ok) return refusal(change.error);
  return deploy(exchange, { change: change.value, event: "api_post_event" }, (deployment) =>
    app ? json(resultJson(deployment)) : json(resultJson(deployment), 201, { Location: id }),
  );
}

function rollBack(exchange: Exchange, app: ServiceRow, version: string): Answered {
  const old = oldDefinition(exchange, app, version);
  if (!old.ok) return old.error;
  const change = changeSpecs([withCurrentBackup(old.value.spec, app.spec)], readingOf(exchange));
  if (!change.ok) return refusal(change.error);
  return deploy(exchange, { change: change.value, event: "api_post_event", isRollBack: true });
}

function patchMany(exchange: Exchange, documents: readonly unknown[]): Answered {
  const unknown = documents.map(idIn).find((id) => id && !serviceOf(exchange, "App", id));
  return unknown ? notFound("App", unknown) : updateMany(exchange, documents, "MERGE");
}

function updateMany(exchange: Exchange, documents: readonly unknown[], mode: UpdateMode): Answered {
  const hidden = refuseHidden(
    exchange,
    documents.flatMap((document) => idIn(document) ?? []),
  );
  if (hidden) return hidden;
  for (const [index, document] of documents.entries()) {
    const app = serviceOf(exchange, "App", idIn(document) ?? "");
    const version = askedVersion(document, app?.version);
    if (!version.ok) return refusal(refusalBelow(`/(${index})`, version.error));
    if (version.value !== undefined)
      return refusal(
        invalid([[`/(${index})/version`, "roll each app back with PUT /v2/apps/{id}"]]),
      );
  }
  const change = changeApps(
    documents.map((document) => ({ document })),
    readingOf(exchange),
    mode,
  );
  if (!change.ok) return refusal(change.error);
  return deploy(exchange, { change: change.value, event: "api_post_event" });
}

/** Comes before the merge, whose errors could quote a definition that the caller may not see. */
function refuseHidden({ state, caller }: Exchange, ids: readonly string[]): Response | undefined {
  const hidden = ids.find((id) => state.services.get(id) && !findService(state, caller, id));
  return hidden === undefined ? undefined : failure(403, `Not authorized to change '${hidden}'.`);
}

function restart(exchange: Exchange, { id, spec }: ServiceRow): Answered {
  return deploy(exchange, { change: { ...NO_CHANGE, specs: [spec] }, restart: [id] });
}

function remove(exchange: Exchange, { id }: ServiceRow): Answered {
  const force = flag(exchange, "force") ?? true;
  return deploy(exchange, { change: { ...NO_CHANGE, removedSpecs: [id] }, force });
}

function modeOf(exchange: Exchange): UpdateMode {
  return flag(exchange, "partialUpdate") === false ? "REPLACE" : "MERGE";
}

function viewOf({ query, visit }: Exchange, always: readonly string[]): AppView {
  return appView([...always, ...query.getAll("embed")], visit.nowMs());
}
