/** An agent's series. They come from its answer to GET_METRICS, which every release serves. */

import { counter, type Exposition, gauge, summary } from "./exposition.ts";
import {
  labelled,
  plain,
  quantiles,
  resourceUnit,
  type Series,
  translate,
  USUAL_RESOURCES,
} from "./translation.ts";

const up = gauge("agent_up", "Whether the agent responded to this scrape (1 or 0).");
const capacity = gauge(
  "agent_resource_capacity",
  "Total resources that the agent provides for tasks.",
);
const allocated = gauge(
  "agent_resource_allocated",
  "Resources allocated to the agent's tasks and executors.",
);
const pulls = summary(
  "agent_image_pull_duration_seconds",
  "Duration of image pulls in the last hour.",
);

const table = new Map<string, Series>([
  plain("slave/registered", gauge("agent_registered", "Whether the agent is registered.")),
  plain("slave/uptime_secs", gauge("agent_uptime_seconds", "Uptime of the agent process.")),
  ...USUAL_RESOURCES.flatMap((kind) => [
    [`slave/${kind}_total`, { family: capacity, ...resourceUnit(kind) }] as const,
    [`slave/${kind}_used`, { family: allocated, ...resourceUnit(kind) }] as const,
  ]),
  ...labelled(
    "slave/tasks_{state}",
    ["staging", "starting", "running", "killing"],
    gauge("agent_tasks", "Active tasks on the agent, by state."),
  ),
  ...labelled(
    "slave/tasks_{state}",
    ["finished", "failed", "killed", "lost", "gone"],
    counter("agent_tasks_ended_total", "Tasks that have terminated on the agent, by final state."),
  ),
  ...labelled(
    "slave/executors_{state}",
    ["registering", "running", "terminating"],
    gauge(
      "agent_executors",
      "Executors (processes that run tasks) on the agent; each command task counts as one.",
    ),
  ),
  plain(
    "slave/container_launch_errors",
    counter("agent_launch_errors_total", "Tasks whose container did not start."),
  ),
  ...labelled(
    "containerizer/fetcher/task_fetches_{result}",
    ["succeeded", "failed"],
    counter("agent_fetches_total", "Tasks whose files the agent has downloaded, by result."),
  ),
  plain(
    "containerizer/fetcher/cache_size_used_bytes",
    gauge("agent_fetch_cache_bytes", "Size of the agent's download cache."),
  ),
  ...quantiles("containerizer/docker/image_pull_ms", pulls, { containerizer: "docker" }),
  ...quantiles("containerizer/mesos/provisioner/docker_store/image_pull_ms", pulls, {
    containerizer: "mesos",
  }),
  plain(
    "gc/path_removals_pending",
    gauge(
      "agent_old_sandboxes",
      "Working directories (sandboxes) of terminated tasks that are waiting to be deleted.",
    ),
  ),
  ...labelled(
    "gc/path_removals_{result}",
    ["succeeded", "failed"],
    counter(
      "agent_sandbox_removals_total",
      "Attempts to delete a terminated task's sandbox directory, by result.",
    ),
  ),
  ...labelled(
    "rimrock/router/responses_{code}",
    ["1xx", "2xx", "3xx", "4xx", "5xx"],
    counter("agent_router_responses_total", "Responses of the agent's router, by status class."),
  ),
  plain(
    "rimrock/router/retries",
    counter("agent_router_retries_total", "Attempts of the router to pass on a request again."),
  ),
  plain(
    "rimrock/router/connections",
    gauge("agent_router_connections", "Open connections from clients to the router."),
  ),
  plain(
    "rimrock/router/connections_max",
    gauge("agent_router_connections_limit", "The most connections that the router keeps open."),
  ),
  plain(
    "rimrock/router/connections_dropped",
    counter(
      "agent_router_connections_dropped_total",
      "Connections that the router closed to stay within its limits.",
    ),
  ),
  plain("system/cpus_total", gauge("agent_machine_cpus", "Number of CPUs on the machine.")),
  plain("system/load_1min", gauge("agent_machine_load1", "Load average over 1 minute.")),
  plain("system/load_5min", gauge("agent_machine_load5", "Load average over 5 minutes.")),
  plain(
    "system/mem_total_bytes",
    gauge("agent_machine_memory_bytes", "Total memory of the machine."),
  ),
  plain(
    "system/mem_free_bytes",
    gauge("agent_machine_memory_available_bytes", "Memory left for new processes."),
  ),
  plain(
    "rimrock/disk/size_bytes",
    gauge("agent_disk_bytes", "Size of the work directory's file system."),
  ),
  plain(
    "rimrock/disk/available_bytes",
    gauge("agent_disk_available_bytes", "Space left on the work directory's file system."),
  ),
]);

/** By the last part of `rimrock/gpu/UUID/MODEL/FIGURE`. */
const gpuTable = new Map([
  [
    "healthy",
    gauge("gpu_healthy", "Whether the agent offers the GPU (1) or has withdrawn it (0)."),
  ],
  ["utilization", gauge("gpu_utilization_ratio", "Share of time in which the GPU computes.")],
  ["memory_used_bytes", gauge("gpu_memory_used_bytes", "Memory in use on the GPU.")],
  ["memory_bytes", gauge("gpu_memory_bytes", "Total memory of the GPU.")],
]);
const GPU_SERIES_MAX = 256;

/** Without `metrics`, the agent is reported as down. */
export function addAgentSeries(
  into: Exposition,
  agent: { readonly id: string; readonly hostname: string },
  metrics: Iterable<readonly [name: string, value: number]> | undefined,
): void {
  const labels = { agent_id: agent.id, hostname: agent.hostname };
  into.add(up, metrics ? 1 : 0, labels);
  const all = [...(metrics ?? [])];
  translate(into, table, all, labels);
  const ofGpus = all.filter(([name]) => name.startsWith("rimrock/gpu/"));
  for (const [name, value] of ofGpus.slice(0, GPU_SERIES_MAX)) {
    const [, , uuid = "", model = "", figure = ""] = name.split("/");
    const family = gpuTable.get(figure);
    if (family) into.add(family, value, { ...labels, uuid, model });
  }
}
