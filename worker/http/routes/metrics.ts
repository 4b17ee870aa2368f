/** Metrics for Prometheus. A scrape calls the master, each relay and each workload once. */

import { answerOf } from "../../api/answer.ts";
import type { BuiltInName } from "../../api/built-ins.ts";
import { addAgentSeries } from "../../api/metrics/agent-series.ts";
import { EXPOSITION_TYPE, Exposition, gauge } from "../../api/metrics/exposition.ts";
import { single } from "../../api/parameters.ts";
import type { Shard } from "../../durable/metrics/scrape.ts";
import type { Visitor } from "../../ports/built-in.ts";
import { type AgentAnswers, ObjectUnreached } from "../../ports/ports.ts";
import type { AgentId, RelayId } from "../../protocol/ids.ts";
import type { RunPeople } from "../../protocol/runs/runs.ts";
import { decodeJson } from "../../protocol/wire/json.ts";
import { systemRuntime, within } from "../../runtime/runtime.ts";
import type { EdgeContext } from "../context.ts";
import { type ContextOf, type Handlers, type Reply, readQuery, reply } from "../handler.ts";
import { queryMaster } from "../query.ts";
import { logRequest } from "../request-log.ts";
import { targetOf } from "../target.ts";

export const metricsRoutes = {
  "GET /metrics": metrics,
  "GET /metrics/targets": targets,
} satisfies Partial<Handlers>;

const AGENT_WAIT_MS = 4_000;
/** A relay needs time beyond its agents' to answer. */
const RELAY_WAIT_FACTOR = 1.5;

const builtInUp = gauge(
  "built_in_up",
  "Whether this scrape includes the metrics of services, jobs or runs (1 or 0).",
);
const tasksWaiting = gauge(
  "tasks_waiting",
  "Tasks that wait for resources, by role: pending instances of runs, and what other claims ask for.",
);

const shard = single<Shard>("master, or a number from /metrics/targets", (text) => {
  if (text === "master") return text;
  return /^\d{1,6}$/.test(text) ? Number(text) : undefined;
});

async function metrics(context: ContextOf<"GET /metrics">): Promise<Reply<"GET /metrics">> {
  const given = readQuery(context, { shard });
  if (!given.ok) return given.error;
  const scraped = await queryMaster(context, "SCRAPE", given.value);
  if (!scraped.ok) return scraped.error;
  const { text, agents, builtIns, waiting } = scraped.value.found;
  const present = agents.filter(({ isAway }) => !isAway);
  const asked = [...new Set(present.map(({ relayId }) => relayId))].map((relayId) => {
    const agentIds = present.filter((agent) => agent.relayId === relayId).map(({ id }) => id);
    return askRelay(context, relayId, agentIds);
  });
  const exposition = new Exposition();
  const workloads = (builtIns?.names ?? []).map(async (name) => {
    if (builtIns === undefined) return "";
    const series = await askBuiltIn(context, name, builtIns.caller);
    exposition.add(builtInUp, Number(series !== undefined), { name });
    if (name !== "runs" || series === undefined) return series ?? "";
    const { people }: RunPeople = JSON.parse(series);
    for (const { role, waiting: count } of people) exposition.add(tasksWaiting, count, { role });
    return "";
  });
  // A sum over roles is 0 rather than absent while nothing waits.
  if (waiting) exposition.add(tasksWaiting, 0, { role: "*" });
  for (const [role, count] of waiting ?? []) exposition.add(tasksWaiting, count, { role });
  const [relayed, texts] = await Promise.all([Promise.all(asked), Promise.all(workloads)]);
  const answers = new Map(relayed.flat());
  for (const agent of agents) addAgentSeries(exposition, agent, metricsIn(answers.get(agent.id)));
  return answerOf(EXPOSITION_TYPE, text + texts.join("") + exposition.text());
}

function waitMsOf({ req }: EdgeContext): number {
  const timeoutMs = Number(req.header("X-Prometheus-Scrape-Timeout-Seconds")) * 1_000;
  return timeoutMs > 0 ? Math.min(timeoutMs / 2, AGENT_WAIT_MS) : AGENT_WAIT_MS;
}

/** For runs, their people. Undefined if the framework's object fails, or is of an older release. */
async function askBuiltIn(
  context: EdgeContext,
  name: BuiltInName,
  caller: Visitor,
): Promise<string | undefined> {
  const { url } = context.req;
  const clusterUrl = new URL(url).origin + targetOf(url).prefix;
  const path = name === "runs" ? "/runs/people" : `/${name}/metrics`;
  const read = async (): Promise<string | undefined> => {
    const response = await context.var.cluster
      .framework(name)
      .request({ type: "VISIT", caller, clusterUrl, method: "GET", path, headers: {} });
    const text = await response.text();
    return response.ok ? text : undefined;
  };
  try {
    const text = await within(systemRuntime, waitMsOf(context) * RELAY_WAIT_FACTOR, read());
    if (text !== undefined) return text;
    logRequest(context, "warn", `this metrics scrape omits ${path}, which failed or timed out`);
  } catch (error) {
    if (!(error instanceof ObjectUnreached)) throw error;
    logRequest(context, "warn", error.message);
  }
  return undefined;
}

/** The agents of a relay that fails count as down; the rest of the scrape stands. */
async function askRelay(
  context: EdgeContext,
  relayId: RelayId,
  agentIds: readonly AgentId[],
): Promise<AgentAnswers> {
  const waitMs = waitMsOf(context);
  try {
    const asked = context.get("cluster").relay(relayId).agentMetrics(relayId, agentIds, waitMs);
    const answers = await within(systemRuntime, waitMs * RELAY_WAIT_FACTOR, asked);
    if (answers !== undefined) return answers;
    logRequest(
      context,
      "warn",
      `this metrics scrape reports the agents connected to ${relayId} as down, because that relay did not respond in time`,
    );
  } catch (error) {
    if (!(error instanceof ObjectUnreached)) throw error;
    logRequest(context, "warn", error.message);
  }
  return [];
}

function metricsIn(answer = ""): readonly (readonly [string, number])[] | undefined {
  const response = decodeJson("mesos.v1.agent.Response", answer);
  const listed = response.ok ? response.value.get_metrics?.metrics : undefined;
  return listed?.flatMap(({ name, value }) =>
    value === undefined ? [] : [[name, value] as const],
  );
}

/** For Prometheus' `http_sd_configs`. The job sets the scheme, which a proxy may hide from us. */
async function targets(
  context: ContextOf<"GET /metrics/targets">,
): Promise<Reply<"GET /metrics/targets">> {
  const given = readQuery(context, {});
  if (!given.ok) return given.error;
  const shards = await queryMaster(context, "LIST_SHARDS", undefined);
  if (!shards.ok) return shards.error;
  const { url } = context.req;
  const path = `${targetOf(url).prefix}/metrics`;
  const groups = shards.value.found.map(String).map((name) => ({
    targets: url.split("/").slice(2, 3),
    labels: { __metrics_path__: path, __param_shard: name, shard: name },
  }));
  return reply(context, groups);
}
