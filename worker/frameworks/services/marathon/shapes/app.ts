/** An app with the parts that the parameter `embed` asks for. */

import { servicePortsOf } from "../../model/service-ports.ts";
import { lazyList, lazyRecord } from "../lazy-json.ts";
import { definitionParts } from "./definition.ts";
import { isPlaced, type ServiceSnapshot } from "./snapshot.ts";
import { failureJson, readinessResultsJson, taskJson } from "./task.ts";
import { countsOf, taskStatsJson } from "./task-stats.ts";

export interface AppView {
  /** Without prefixes such as `apps.`. Unknown words have no effect. */
  readonly embeds: ReadonlySet<string>;
  readonly nowMs: number;
}

export function appView(words: readonly string[], nowMs: number): AppView {
  const embeds = new Set(words.map((word) => word.replace(/^(?:group\.apps|apps?)\./, "")));
  if (embeds.has("failures")) embeds.add("tasks").add("lastTaskFailure");
  if (embeds.has("tasks")) embeds.add("deployments");
  return { embeds, nowMs };
}

export function appJson(snapshot: ServiceSnapshot, { embeds, nowMs }: AppView): unknown {
  const { definition, instances, deploymentId, lastFailure } = snapshot;
  const app: Record<string, unknown> = embeds.has("counts") ? countsJson(instances) : {};
  if (embeds.has("deployments")) app.deployments = deploymentId ? [{ id: deploymentId }] : [];
  if (embeds.has("readiness")) app.readinessCheckResults = deployedReadinessJson(snapshot);
  if (embeds.has("taskStats")) app.taskStats = taskStatsJson(snapshot, nowMs);
  if (embeds.has("lastTaskFailure") && lastFailure)
    app.lastTaskFailure = failureJson(definition.id, lastFailure);
  const parts = [...definitionParts(definition), app];
  if (!embeds.has("tasks")) return lazyRecord({}, parts);
  const servicePorts = servicePortsOf(definition.spec);
  const tasks = lazyList(instances.filter(isPlaced), (each) => taskJson(each, servicePorts));
  return lazyRecord({ tasks }, parts);
}

export function countsJson(instances: ServiceSnapshot["instances"]) {
  const { staged, running, healthy, unhealthy } = countsOf(instances);
  return {
    tasksStaged: staged,
    tasksRunning: running,
    tasksHealthy: healthy,
    tasksUnhealthy: unhealthy,
  };
}

/** Marathon shows readiness only for the new instances of a running deployment. */
export function deployedReadinessJson({ definition, instances, deploymentId }: ServiceSnapshot) {
  if (deploymentId === undefined) return [];
  const current = instances.filter(({ instance }) => instance.revision === definition.revision);
  return readinessResultsJson(current);
}
