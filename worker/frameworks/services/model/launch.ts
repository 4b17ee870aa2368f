/** From an accepted definition and its placement to the operation that launches an instance. */

import { serviceClaimId } from "../../../protocol/claim-limits.ts";
import type { App } from "../../../protocol/services/app.ts";
import type { Pod, PodContainer } from "../../../protocol/services/pod.ts";
import {
  APP_TASK,
  executorSizesOf,
  isPod,
  portsOf,
  tasksOf,
} from "../../../protocol/services/run-spec.ts";
import { withSecretVersions } from "../../../protocol/services/secret-uses.ts";
import type { TaskFields } from "../../../protocol/services/task-fields.ts";
import type { Confinable } from "../../../protocol/tasks/isolation.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import { shellCommand } from "../../../std/shell-words.ts";
import { confinableOf, containerInfo, linuxInfoOf, volumeOf } from "../../task/container-info.ts";
import { TASK_DEFAULTS } from "../../task/long-fields.ts";
import { networkInfos } from "../../task/networks.ts";
import { type BoundPort, bindPorts } from "../../task/ports.ts";
import { labelsOf, taskBody } from "../../task/task-info.ts";
import { isConfidential } from "./confidential.ts";
import { segmentsOf, taskIdOf } from "./ids.ts";
import { hostPortsOf, type Launch } from "./launch-facts.ts";
import { hasClients } from "./lifecycle.ts";
import { isInProject } from "./project.ts";
import { appChecks, containerChecks, withHeaders } from "./task-checks.ts";
import { appVariables, containerVariables, instanceVariables } from "./variables.ts";

export function launchOperation(launch: Launch): mesos.OfferOperation {
  const tasks = [...taskInfos(launch)];
  if (!isPod(launch.spec)) return { type: "LAUNCH", launch: { task_infos: tasks } };
  const executor = podExecutor(launch.spec, launch);
  return { type: "LAUNCH_GROUP", launch_group: { executor, task_group: { tasks } } };
}

export function* taskInfos(launch: Launch): Iterable<mesos.TaskInfo> {
  const { spec, placement, restart } = launch;
  const ports = bindPorts(portsOf(spec), hostPortsOf(launch));
  // Every task names the budget, so that adding one restarts nothing.
  const rimrock_terms = {
    endless: true,
    budget: spec.id,
    ...(!spec.rimrock.step && { keep_for: serviceClaimId(spec.id) }),
    ...((launch.isUpdating || isServer(spec)) && { keep_if_finished: true }),
    ...(spec.rimrock.everyAgent && { every_agent: true }),
    ...(launch.isMovable && { movable: true }),
    ...(restart && { restart }),
    ...((spec.rimrock.confidential || spec.rimrock.plainEnvironment) && {
      confidential: isConfidential(spec),
    }),
    ...(launch.sharedVolumes?.length && { shared_volumes: launch.sharedVolumes }),
    ...(launch.volumeRecords?.length && { volume_records: launch.volumeRecords }),
  };
  if (!isPod(spec)) {
    yield { ...appTask(withSecretVersions(spec), launch, ports), rimrock_terms };
    return;
  }
  for (const [index, container] of spec.containers.entries()) {
    yield {
      ...podTask(spec, container, launch, ports),
      resources: placement.parts[index]?.resources,
      rimrock_terms,
    };
  }
}

/** A worker that exits with status 0 is done, but a server that does so has failed. */
function isServer(spec: App | Pod): boolean {
  return (
    hasClients(spec) ||
    portsOf(spec).some(({ name = "default" }) => name !== "default") ||
    isInProject(spec) ||
    tasksOf(spec).some(({ healthChecks }) => healthChecks > 0)
  );
}

function appTask(app: App, launch: Launch, ports: readonly BoundPort[]): mesos.TaskInfo {
  const { site, parts, volumes, limits } = launch.placement;
  const taskId = taskIdOf(launch.instanceId, APP_TASK, launch.incarnation);
  const variables = {
    MESOS_TASK_ID: taskId,
    ...instanceVariables(launch, app.labels),
    ...appVariables(app, ports),
  };
  const task = {
    name: taskName(app.id),
    agent_id: { value: site.agentId },
    resources: [...(parts[0]?.resources ?? []), ...volumes],
    discovery: discoveryOf(launch, ports),
    ...taskBody(app, { taskId, variables, ports, agent: limits }),
    ...withHeaders(appChecks(app, ports, launch), ports, launch),
  };
  return executorSizesOf(app) === undefined ? task : withCustomExecutor(task, app, launch);
}

/** The app's command becomes the arguments of its executor. */
function withCustomExecutor(
  { command, container, rimrock: _, ...task }: mesos.TaskInfo,
  app: App,
  launch: Launch,
): mesos.TaskInfo {
  const program = shellCommand([app.executor]);
  const value = `[ -x ${program} ] || chmod ug+rx ${program}; exec ${program} ${app.cmd ?? shellCommand(app.args)}`;
  const executor = withoutUndefined({
    executor_id: { value: `marathon-${task.task_id.value}` },
    framework_id: { value: launch.frameworkId },
    command: { ...command, shell: true, value, arguments: [] },
    container,
    resources: launch.placement.parts[1]?.resources,
  });
  return { ...task, executor };
}

function podExecutor(pod: Pod, launch: Launch): mesos.ExecutorInfo {
  const { instanceId, incarnation, frameworkId, placement } = launch;
  const container = sharedContainerInfo(pod, bindPorts(portsOf(pod), hostPortsOf(launch)));
  return {
    type: "DEFAULT",
    // The executor of the launch before may still be ending on the same agent.
    executor_id: { value: `${instanceId}.${incarnation}` },
    framework_id: { value: frameworkId },
    resources: [...(placement.parts.at(-1)?.resources ?? []), ...placement.volumes],
    ...(container && { container }),
  };
}

/** The container of a pod's executor, whose namespaces the pod's containers share. */
export function sharedContainerInfo(
  { linuxInfo, networks }: Pod,
  ports: readonly BoundPort[],
): mesos.ContainerInfo | undefined {
  const network_infos = networkInfos(networks, ports);
  if (linuxInfo === undefined && network_infos === undefined) return undefined;
  const linux_info = linuxInfo && linuxInfoOf(linuxInfo);
  return withoutUndefined<mesos.ContainerInfo>({ type: "MESOS", linux_info, network_infos });
}

function podTask(
  pod: Pod,
  container: PodContainer,
  launch: Launch,
  allPorts: readonly BoundPort[],
): mesos.TaskInfo {
  const { name, exec } = container;
  const taskId = taskIdOf(launch.instanceId, name, launch.incarnation);
  const ports = allPorts.filter((port) => port.container === name);
  const fields = fieldsOf(pod, container);
  const variables = {
    MESOS_TASK_ID: taskId,
    ...instanceVariables(launch, fields.labels),
    ...containerVariables(container, allPorts),
  };
  const body = taskBody(fields, { taskId, variables, ports });
  const program = exec?.overrideEntrypoint ? exec.command.argv?.[0] : undefined;
  return {
    name,
    agent_id: { value: launch.placement.site.agentId },
    discovery: discoveryOf(launch, ports),
    ...body,
    command: { ...body.command, ...(program && { value: program }) },
    container: podContainerInfo(pod, container),
    ...withHeaders(containerChecks(container, ports), allPorts, launch),
  };
}

/** What strict isolation checks of its tasks. */
export function confinablesOf(spec: App | Pod): readonly Confinable[] {
  if (!isPod(spec)) return [confinableOf(spec)];
  const network_infos = networkInfos(spec.networks, []);
  return spec.containers.map((container) => ({
    command: { user: container.user ?? spec.user },
    container: { ...podContainerInfo(spec, container), network_infos },
  }));
}

export function podContainerInfo(pod: Pod, container: PodContainer): mesos.ContainerInfo {
  return {
    ...containerInfo(fieldsOf(pod, container), "", []),
    type: "MESOS",
    volumes: container.volumeMounts.map((mount) => podVolume(pod, mount)),
  };
}

function fieldsOf(pod: Pod, container: PodContainer): TaskFields {
  const { exec, image, linuxInfo } = container;
  const docker = image && {
    image: image.id,
    forcePullImage: image.forcePull ?? false,
    pullConfig: image.pullConfig,
    privileged: false,
    parameters: [],
  };
  return {
    ...TASK_DEFAULTS,
    cmd: exec?.command.shell,
    args: exec?.command.argv ?? [],
    user: container.user ?? pod.user,
    env: { ...pod.environment, ...container.environment },
    secrets: pod.secrets,
    labels: { ...pod.labels, ...container.labels },
    fetch: container.artifacts,
    container: { type: "MESOS", docker, linuxInfo, volumes: [] },
    taskKillGracePeriodSeconds: container.lifecycle?.killGracePeriodSeconds,
    tty: container.tty,
  };
}

/** Shared and persistent volumes lie in the executor's sandbox. */
function podVolume(
  pod: Pod,
  { name, mountPath, readOnly }: PodContainer["volumeMounts"][number],
): mesos.Volume {
  const { host, secret, persistent } = pod.volumes.find((volume) => volume.name === name) ?? {};
  const mode = readOnly ? "RO" : "RW";
  const path = persistent === undefined ? `volumes/${name}` : name;
  return (
    volumeOf({ containerPath: mountPath, mode, hostPath: host, secret }, pod.secrets) ?? {
      container_path: mountPath,
      mode,
      source: { type: "SANDBOX_PATH", sandbox_path: { type: "PARENT", path } },
    }
  );
}

/** `/shop/web` is `web.shop`. */
export function taskName(id: string): string {
  return segmentsOf(id).reverse().join(".");
}

function discoveryOf({ spec }: Launch, bound: readonly BoundPort[]): mesos.DiscoveryInfo {
  const ports = bound.flatMap(({ name, protocols, hostPort, containerPort, listening, labels }) => {
    const scope = containerPort !== undefined && {
      "network-scope": hostPort === undefined ? "container" : "host",
    };
    const port = { name, number: hostPort ?? listening, labels: labelsOf({ ...labels, ...scope }) };
    return protocols.map((protocol) => withoutUndefined({ ...port, protocol }));
  });
  return { visibility: "FRAMEWORK", name: taskName(spec.id), ports: { ports } };
}
