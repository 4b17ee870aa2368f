/** Resources, attributes and tasks as the JSON documents of master and agent show them. */

import type * as mesos from "../protocol/v1/mesos.ts";
import {
  boolean,
  double,
  type JsonText,
  list,
  message,
  messages,
  object,
  string,
} from "../protocol/wire/json-document.ts";
import { assert } from "../std/assert.ts";
import { normalize, reservedRoles, reservedTo, unreserved } from "./algebra.ts";
import { parseResources } from "./parse.ts";
import { formatRanges } from "./ranges.ts";
import type { Resource, Resources } from "./resource.ts";
import { formatValue } from "./text.ts";

const ALWAYS_SHOWN = ["disk", "mem", "gpus", "cpus"];

/** `{"disk":0.0,"mem":32.0,"gpus":0.0,"cpus":0.1,"ports":"[31000-31000]"}` */
export function resourcesText(resources: Resources): JsonText {
  const scalars = new Map(ALWAYS_SHOWN.map((name) => [name, 0]));
  const others: Resource[] = [];
  for (const resource of resources) {
    const known = resource.revocable ? undefined : scalars.get(resource.name);
    if (known === undefined || resource.kind !== "SCALAR") others.push(resource);
    else scalars.set(resource.name, known + resource.thousandths);
  }
  const members: Record<string, JsonText> = {};
  for (const [name, thousandths] of scalars) members[name] = double(thousandths / 1_000);
  for (const resource of others.length > 0 ? normalize(others.map(bare)) : others) {
    const text = resource.kind === "SCALAR" ? scalar(resource) : string(formatValue(resource));
    members[resource.revocable ? `${resource.name}_revocable` : resource.name] = text;
  }
  return object(members);
}

/** Like `resourcesText`, for messages that were validated on arrival. */
export function resourceMessagesText(messages: readonly mesos.Resource[]): JsonText {
  const resources = parseResources(messages);
  assert(resources.ok, "resources that were stored parse");
  return resourcesText(resources.value);
}

/** Groups reservations by role: `{"web":{"disk":64.0,...}}`. */
export function reservedText(
  total: Resources,
  textOf: (resources: Resources) => JsonText,
): JsonText {
  const roles = reservedRoles(total);
  return object(Object.fromEntries(roles.map((role) => [role, textOf(reservedTo(total, role))])));
}

export function unreservedText(total: Resources): JsonText {
  return resourcesText(unreserved(total));
}

function scalar({ thousandths }: Resource & { kind: "SCALAR" }): JsonText {
  return double(thousandths / 1_000);
}

/** Strips metadata so that amounts merge by name; revocable resources stay separate. */
function bare(resource: Resource): Resource {
  const { disk: _disk, shared: _shared, providerId: _providerId, ...rest } = resource;
  return { ...rest, reservations: [] };
}

/** If a name occurs twice, the last value is shown. */
export function attributesText(attributes: readonly mesos.Attribute[]): JsonText {
  return object(Object.fromEntries(attributes.map((a) => [a.name, attributeText(a)])));
}

function attributeText({ scalar, ranges, set, text }: mesos.Attribute): JsonText {
  if (scalar !== undefined) return double(scalar.value);
  if (ranges !== undefined) {
    const bounds = (ranges.range ?? []).map(
      ({ begin, end }) => [Number(begin), Number(end)] as const,
    );
    return string(formatRanges(bounds));
  }
  if (set !== undefined) return string(`{${(set.item ?? []).join(", ")}}`);
  return string(text?.value ?? "");
}

export function taskText(task: mesos.Task): JsonText {
  const { executor_id, limits, user, labels, discovery, container, health_check } = task;
  return object({
    id: string(task.task_id.value),
    name: string(task.name),
    framework_id: string(task.framework_id.value),
    // Empty for a command task, whose executor is the agent's own.
    executor_id: string(executor_id?.value ?? ""),
    slave_id: string(task.agent_id.value),
    state: string(task.state),
    resources: resourceMessagesText(task.resources ?? []),
    limits: limits && limitsText(limits),
    role: string(task.resources?.[0]?.allocation_info?.role ?? ""),
    statuses: list((task.statuses ?? []).map(statusText)),
    user: user === undefined ? undefined : string(user),
    labels: labels && labelsText(labels),
    discovery: discovery && message("mesos.v1.DiscoveryInfo", discovery),
    container: container && message("mesos.v1.ContainerInfo", container),
    health_check: health_check && message("mesos.v1.HealthCheck", health_check),
  });
}

export function labelsText(labels: mesos.Labels): JsonText {
  return messages("mesos.v1.Label", labels.labels ?? []);
}

function limitsText(limits: Readonly<Record<string, mesos.ValueScalar>>): JsonText {
  const entries = Object.entries(limits).map(([name, { value }]) => [name, double(value)]);
  return object(Object.fromEntries(entries));
}

function statusText(status: mesos.TaskStatus): JsonText {
  const { labels, container_status, healthy } = status;
  return object({
    state: string(status.state),
    timestamp: double(status.timestamp ?? 0),
    labels: labels && labelsText(labels),
    container_status: container_status && containerStatusText(container_status),
    healthy: healthy === undefined ? undefined : boolean(healthy),
  });
}

/** Only the container and its addresses, which service discovery reads. */
function containerStatusText({ container_id, network_infos }: mesos.ContainerStatus): JsonText {
  return object({
    container_id: container_id && message("mesos.v1.ContainerID", container_id),
    network_infos: network_infos && messages("mesos.v1.NetworkInfo", network_infos),
  });
}
