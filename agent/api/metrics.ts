/** The agent's metrics by their Mesos names. Those of missing features are 0, as in Mesos. */

import { statfsSync } from "node:fs";
import { availableParallelism, freemem, loadavg, totalmem } from "node:os";
import { addAgentSeries } from "../../worker/api/metrics/agent-series.ts";
import { Exposition } from "../../worker/api/metrics/exposition.ts";
import { quantitiesOf, quantityOf } from "../../worker/resources/quantities.ts";
import { gpuId } from "../containerizer/devices/spec.ts";
import { customExecutor, isEnding } from "../core/facts.ts";
import type { RunRow } from "../core/rows.ts";
import { decodeStored } from "../core/stored.ts";
import { ignoreErrors } from "../system/files.ts";
import { liveExecutors, type ShownExecutor } from "./executors.ts";
import { allocated, total } from "./resources.ts";
import type { AgentView } from "./view.ts";
import { agentId } from "./view.ts";

export type Metrics = readonly (readonly [name: string, value: number])[];

const STORE_PULLS = "containerizer/mesos/provisioner/docker_store/image_pull_ms";

/** Sorted by name. */
export async function metricsOf(view: AgentView, nowMs: number): Promise<Metrics> {
  const { state, counters, collector, fetchCache, startedMs } = view;
  const all: Record<string, number> = {
    "containerizer/fetcher/cache_size_total_bytes": fetchCache.bytesMax,
    "containerizer/fetcher/cache_size_used_bytes": fetchCache.bytesUsed,
    "containerizer/fetcher/task_fetches_failed": counters.fetchesFailed,
    "containerizer/fetcher/task_fetches_succeeded": counters.fetchesSucceeded,
    "containerizer/mesos/container_destroy_errors": 0,
    "containerizer/mesos/provisioner/bind/remove_rootfs_errors": 0,
    "containerizer/mesos/provisioner/remove_container_errors": 0,
    "gc/path_removals_failed": collector.failed,
    "gc/path_removals_pending": collector.pending,
    "gc/path_removals_succeeded": collector.succeeded,
    "resource_provider_manager/events/disconnect": 0,
    "resource_provider_manager/events/subscribe": 0,
    "resource_provider_manager/subscribed": 0,
    "slave/container_launch_errors": counters.launchErrors,
    "slave/executor_directory_max_allowed_age_secs": collector.ageAllowedMs / 1_000,
    "slave/frameworks_active": new Set(liveExecutors(view).map((each) => each.frameworkId)).size,
    "slave/invalid_framework_messages": state.executorTraffic.messagesDropped,
    "slave/invalid_status_updates": state.executorTraffic.updatesDropped,
    "slave/recovery_errors": 0,
    "slave/recovery_time_secs": counters.recoverySeconds ?? 0,
    "slave/registered": state.link.state === "UNREGISTERED" ? 0 : 1,
    "slave/uptime_secs": (nowMs - startedMs) / 1_000,
    "slave/valid_framework_messages": state.executorTraffic.messagesPassed,
    "slave/valid_status_updates": counters.statusUpdates,
    ...resourceMetrics(view),
    ...executorMetrics(view),
    ...taskMetrics(view),
    ...systemMetrics(),
    ...diskMetrics(view),
    ...gpuMetrics(view),
    ...(await view.router?.metrics()),
    ...counters.imagePulls.DOCKER.metrics("containerizer/docker/image_pull_ms", nowMs),
    ...counters.imagePulls.MESOS.metrics(STORE_PULLS, nowMs),
  };
  return Object.entries(all).sort(([a], [b]) => (a < b ? -1 : 1));
}

/** For Prometheus: the same series that a scrape through the link gets. */
export async function expositionOf(view: AgentView, nowMs: number): Promise<string> {
  const exposition = new Exposition();
  const { hostname } = view.state.facts.agentInfo;
  addAgentSeries(
    exposition,
    { id: agentId(view.state) ?? "", hostname },
    await metricsOf(view, nowMs),
  );
  return exposition.text();
}

function resourceMetrics({ state, spareCpus }: AgentView): Record<string, number> {
  const both = [total(state), allocated(state)];
  const metrics: Record<string, number> = {};
  for (const isRevocable of [false, true]) {
    const [has, used] = both.map((all) =>
      quantitiesOf(all.filter(({ revocable }) => Boolean(revocable) === isRevocable)),
    );
    for (const kind of ["cpus", "disk", "gpus", "mem"]) {
      const name = `slave/${kind}${isRevocable ? "_revocable" : ""}`;
      const spare = isRevocable && kind === "cpus" ? (spareCpus?.() ?? 0) : 0;
      const most = quantityOf(has ?? {}, kind) / 1_000 + spare;
      const taken = quantityOf(used ?? {}, kind) / 1_000;
      metrics[`${name}_total`] = most;
      metrics[`${name}_used`] = taken;
      metrics[`${name}_percent`] = most ? taken / most : 0;
    }
  }
  return metrics;
}

function executorMetrics(view: AgentView): Record<string, number> {
  const counts = { registering: 0, running: 0, terminating: 0 };
  for (const executor of liveExecutors(view)) counts[executorStage(view, executor)]++;
  return {
    "slave/executors_preempted": 0,
    "slave/executors_registering": counts.registering,
    "slave/executors_running": counts.running,
    "slave/executors_terminated": view.counters.executorsTerminated,
    "slave/executors_terminating": counts.terminating,
  };
}

function executorStage(
  { state }: AgentView,
  { containerId, tasks }: ShownExecutor,
): "registering" | "running" | "terminating" {
  const custom = customExecutor(state, containerId);
  if (custom !== undefined) {
    if (isEnding(custom)) return "terminating";
    return custom.process.state === "SUBSCRIBED" ? "running" : "registering";
  }
  const hasEnded = tasks.length > 0 && tasks.every(({ stage }) => stage === "TERMINATED");
  return hasEnded ? "terminating" : "running";
}

function taskMetrics({ state, counters }: AgentView): Record<string, number> {
  const counts = { staging: 0, starting: 0, running: 0, killing: 0 };
  for (const run of state.run.values()) {
    const stage = activeStage(run);
    if (stage !== undefined) counts[stage]++;
  }
  const all = { ...counts, ...counters.taskEnds };
  return Object.fromEntries(
    Object.entries(all).map(([stage, count]) => [`slave/tasks_${stage}`, count]),
  );
}

function activeStage({
  stage,
  status,
}: RunRow): "staging" | "starting" | "running" | "killing" | undefined {
  if (stage.state === "ENDED") return undefined;
  if (status === undefined) return "staging";
  const { state } = decodeStored("mesos.v1.TaskStatus", status);
  if (state === "TASK_STARTING") return "starting";
  return state === "TASK_KILLING" ? "killing" : "running";
}

/** Leaves out what a GPU does not report. */
function gpuMetrics({ devices }: AgentView): Record<string, number> {
  const metrics: Record<string, number> = {};
  for (const gpu of devices?.pool.gpus ?? []) {
    const { model = "", failure, utilization, memory, memoryUsed } = gpu;
    const prefix = `rimrock/gpu/${gpuId(gpu)}/${model.replaceAll("/", " ")}`;
    metrics[`${prefix}/healthy`] = failure === undefined ? 1 : 0;
    if (utilization !== undefined) metrics[`${prefix}/utilization`] = utilization;
    if (memory !== undefined) metrics[`${prefix}/memory_bytes`] = memory * 2 ** 20;
    if (memoryUsed !== undefined) metrics[`${prefix}/memory_used_bytes`] = memoryUsed * 2 ** 20;
  }
  return metrics;
}

function systemMetrics(): Record<string, number> {
  const [one, five, fifteen] = loadavg();
  return {
    "system/cpus_total": availableParallelism(),
    "system/load_15min": fifteen ?? 0,
    "system/load_1min": one ?? 0,
    "system/load_5min": five ?? 0,
    "system/mem_free_bytes": freemem(),
    "system/mem_total_bytes": totalmem(),
  };
}

/** Empty if the disk cannot be read, which the agent reports as an obstacle. */
function diskMetrics({ config }: AgentView): Record<string, number> {
  const disk = ignoreErrors(() => statfsSync(config.workDirectory));
  if (disk === undefined) return {};
  return {
    "rimrock/disk/size_bytes": disk.blocks * disk.bsize,
    "rimrock/disk/available_bytes": disk.bavail * disk.bsize,
  };
}
