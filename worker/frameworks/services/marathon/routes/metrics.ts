/** Marathon's gauges, over the services that the caller may see. */

import { EXPOSITION_TYPE, Exposition } from "../../../../api/metrics/exposition.ts";
import type { PastTree } from "../../core/deploying/versions.ts";
import { listDeployments } from "../../core/selectors.ts";
import { json } from "../answers.ts";
import { type Exchange, type Routes, snapshotsOf } from "../exchange.ts";
import { countsOf } from "../shapes/task-stats.ts";
import { timeText } from "../shapes/time.ts";
import { visibleGroups, withGroup } from "../visible-groups.ts";

export const metricRoutes: Routes = {
  "/metrics": { GET: withGroup(asJson) },
  "/metrics/prometheus": { GET: withGroup(asText) },
};

function asJson(exchange: Exchange, root: PastTree): Response {
  const now = timeText(exchange.visit.nowMs());
  const gauges = Object.fromEntries(
    gaugesOf(exchange, root).map(({ name, value }) => [name, { value }]),
  );
  return json({
    start: now,
    end: now,
    gauges,
    counters: {},
    histograms: {},
    meters: {},
    timers: {},
  });
}

function asText(exchange: Exchange, root: PastTree): Response {
  const exposition = new Exposition();
  for (const { name, help, value } of gaugesOf(exchange, root))
    exposition.add({ name: name.replaceAll(".", "_"), type: "gauge", help }, value);
  return new Response(exposition.text(), { headers: { "Content-Type": EXPOSITION_TYPE } });
}

function gaugesOf(exchange: Exchange, root: PastTree) {
  const { state, caller } = exchange;
  const apps = snapshotsOf(exchange, "App");
  const pods = snapshotsOf(exchange, "Pod");
  const { running, staged } = countsOf([...apps, ...pods].flatMap(({ instances }) => instances));
  const gauge = (name: string, value: number, help: string) => ({
    name: `marathon.${name}.gauge`,
    value,
    help,
  });
  return [
    gauge("apps.active", apps.length, "Apps."),
    gauge("pods.active", pods.length, "Pods."),
    gauge("groups.active", visibleGroups(caller, root).length, "Groups below the root."),
    gauge("deployments.active", listDeployments(state, caller).length, "Running deployments."),
    gauge("instances.running", running, "Running instances."),
    gauge("instances.staged", staged, "Launched instances that are not running yet."),
  ];
}
