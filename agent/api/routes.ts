/**
 * Routes the paths of the agent's server as libprocess does: the longest registered prefix wins,
 * and the routes of the agent's actor also exist below `/slave(1)`.
 */

import type { Readable } from "node:stream";
import { type AgentPath, agentCalls } from "../../worker/api/agent-calls.ts";
import { agentErrors } from "../../worker/api/agent-errors.ts";
import {
  type Answer,
  answerOf,
  DONE,
  type ErrorAnswer,
  PLAIN_TEXT,
} from "../../worker/api/answer.ts";
import { EXPOSITION_TYPE } from "../../worker/api/metrics/exposition.ts";
import {
  decodePath,
  documentAnswer,
  type Query,
  readLoggingToggle,
} from "../../worker/api/request.ts";
import { requestErrors } from "../../worker/api/request-errors.ts";
import { authorize } from "./access.ts";
import { answerCall } from "./call-request.ts";
import * as documents from "./documents.ts";
import type { AgentAnswer, AgentRequest } from "./exchange.ts";
import { answerExecutor, type ExecutorApiPorts } from "./executor-request.ts";
import { answerTransfer } from "./executor-transfers.ts";
import * as files from "./files.ts";
import { expositionOf } from "./metrics.ts";
import type { AgentView } from "./view.ts";

export interface HttpRequest extends AgentRequest {
  readonly query: Query;
  /** The body again, for a route that pipes it. */
  readonly incoming: Readable;
  readonly executors: ExecutorApiPorts;
}

export type HttpAnswer = AgentAnswer | files.Download;

type Route = (view: AgentView, request: HttpRequest) => HttpAnswer | Promise<HttpAnswer>;

const actorRoutes = {
  "/api/v1": answerCall,
  "/api/v1/executor": (_view, request) => answerExecutor(request.executors, request),
  "/api/v1/executor/transfers": (_view, request) => answerTransfer(request.executors, request),
  "/api/v1/resource_provider": () =>
    agentErrors.NOT_SERVED("the resource provider API (for CSI storage plugins)"),
  // The containerizer has no queue.
  "/containerizer/debug": document(() => '{"pending":[]}'),
  "/containers": document(documents.containersDocument),
  "/flags": document(documents.flagsDocument),
  "/health": () => DONE,
  "/monitor/statistics": document(documents.statisticsDocument),
  "/state": document(documents.stateDocument),
} satisfies { readonly [P in AgentPath]?: Route };

export const routes: { readonly [P in AgentPath]: Route } = {
  ...actorRoutes,
  "/files/browse": withPath(document(files.browse)),
  "/files/debug": document(files.virtualPaths),
  "/files/download": withPath((view, { query }) => files.download(view, query)),
  "/files/read": withPath(document(files.read)),
  "/logging/toggle": toggleLogging,
  "/metrics": async (view) => answerOf(EXPOSITION_TYPE, await expositionOf(view, Date.now())),
  "/metrics/snapshot": document(documents.metricsDocument),
  "/system/stats.json": document(documents.systemDocument),
  "/version": document(documents.versionDocument),
};

export function routedPath(pathname: string): AgentPath | undefined {
  const full = decodePath(pathname);
  if (full === undefined || full.split("/").includes("..")) return undefined;
  const path = full.replace(/^\/slave\(1\)(?=\/|$)/, "");
  const served = path === full ? routes : actorRoutes;
  for (let at = path; at !== ""; at = at.slice(0, at.lastIndexOf("/"))) {
    // The keys of both tables are paths.
    if (Object.hasOwn(served, at)) return at as AgentPath;
  }
  return undefined;
}

/** JSON as text or as bytes, or an error. */
type Rendered = Answer["body"] | ErrorAnswer;

function document(render: (view: AgentView, query: Query) => Rendered | Promise<Rendered>): Route {
  return async (view, { query }) => {
    const json = await render(view, query);
    return typeof json === "object" && "status" in json ? json : documentAnswer(json, query);
  };
}

function withPath(route: Route): Route {
  const missing = requestErrors.PARAMETER_MISSING("path", "specify a file or directory");
  return (view, request) => (request.query.path ? route(view, request) : missing);
}

async function toggleLogging(view: AgentView, { query, caller }: HttpRequest): Promise<Answer> {
  const toggle = readLoggingToggle(query);
  if (!toggle.ok) return toggle.error;
  if (toggle.value === undefined) return answerOf(PLAIN_TEXT, `${view.verbosity.level}\n`);
  const allowed = await authorize(view, caller, agentCalls.SET_LOGGING_LEVEL.permission);
  if (!allowed.ok) return allowed.error;
  view.verbosity.raise(toggle.value);
  return DONE;
}
