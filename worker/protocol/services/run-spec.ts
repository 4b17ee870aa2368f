/**
 * An app or a pod, and accessors that hide which. Both have `id`, `role`, `user`, `labels`,
 * `secrets`, `networks` and `rimrock`.
 */

import { IMAGE_VOLUMES } from "../files/project-files.ts";
import type { App, AppFile } from "./app.ts";
import type { GroupFile } from "./group.ts";
import type { Pod, PodFile, Scheduling } from "./pod.ts";
import type {
  Constraint,
  Labels,
  PersistentDisk,
  SharedDisk,
  Sizes,
  Volume,
} from "./task-fields.ts";

export type RunSpec = App | Pod;

/** What `rimrock service deploy` reads. */
export type ServiceFile = AppFile | PodFile | GroupFile;

export function isPod(spec: RunSpec): spec is Pod {
  return "containers" in spec;
}

export function instancesOf(spec: RunSpec): number {
  return isPod(spec) ? spec.scaling.instances : spec.instances;
}

/** For people. A service that sets its own count stores only whether it is on, as 1 or 0. */
export function shownCountOf(spec: RunSpec): number | string {
  const { pool, everyAgent } = spec.rimrock;
  if (instancesOf(spec) === 0) return 0;
  if (pool) return `${pool.min} to ${pool.max}`;
  return everyAgent ? "one per agent" : instancesOf(spec);
}

export function withInstances(spec: RunSpec, instances: number): RunSpec {
  return isPod(spec) ? { ...spec, scaling: { kind: "fixed", instances } } : { ...spec, instances };
}

export function dependenciesOf(spec: RunSpec): readonly string[] {
  return isPod(spec) ? [] : spec.dependencies;
}

export function schedulingOf(spec: RunSpec): Omit<Scheduling, "placement"> {
  if (isPod(spec)) return spec.scheduling;
  const { backoffSeconds: backoff, backoffFactor, maxLaunchDelaySeconds: maxLaunchDelay } = spec;
  return {
    backoff: { backoff, backoffFactor, maxLaunchDelay },
    upgrade: spec.upgradeStrategy,
    killSelection: spec.killSelection,
    unreachableStrategy: spec.unreachableStrategy,
  };
}

export function acceptedRolesOf(spec: RunSpec): readonly string[] | undefined {
  return (isPod(spec) ? spec.scheduling.placement : spec).acceptedResourceRoles;
}

/** A pod always has an executor. An app has one only if it names a program. */
export function executorSizesOf(spec: RunSpec): Partial<Sizes> | undefined {
  if (!isPod(spec) && ["", "//cmd"].includes(spec.executor)) return undefined;
  return spec.executorResources ?? {};
}

export function constraintsOf(spec: RunSpec): readonly Constraint[] {
  if (!isPod(spec)) return spec.constraints;
  return spec.scheduling.placement.constraints.map(({ fieldName, operator, value }) =>
    value === undefined ? [fieldName, operator] : [fieldName, operator, value],
  );
}

/** What one instance takes, with its executor and without its persistent volumes. */
export function sizesOf(spec: RunSpec): Sizes {
  const tasks = isPod(spec) ? spec.containers.map(({ resources }) => resources) : [spec];
  const parts: readonly Partial<Sizes>[] = [...tasks, executorSizesOf(spec) ?? {}];
  const sum = (name: keyof Sizes) =>
    parts.reduce((total, part) => total + Math.round((part[name] ?? 0) * 1000), 0) / 1000;
  return { cpus: sum("cpus"), mem: sum("mem"), disk: sum("disk"), gpus: sum("gpus") };
}

/** As `sizesOf`, with the devices. */
export function scalarsOf(spec: RunSpec): Readonly<Record<string, number>> {
  return { ...sizesOf(spec), ...(!isPod(spec) && spec.devices) };
}

/** A port definition, a port mapping or a pod's endpoint. */
export interface Port {
  readonly name?: string | undefined;
  readonly protocols: readonly string[];
  /** 0 stands for any offered port. Undefined if the task takes no port of the agent. */
  readonly hostPort?: number | undefined;
  /** Undefined on the host's network. 0 stands for the number of the host port. */
  readonly containerPort?: number | undefined;
  /** Pods have none. */
  readonly servicePort?: number | undefined;
  readonly labels: Labels;
  readonly networkNames?: readonly string[] | undefined;
  /** The pod's container that listens on it. */
  readonly container?: string | undefined;
}

/** In the order of definition. */
export function portsOf(spec: RunSpec): readonly Port[] {
  if (isPod(spec)) {
    const isOnHost = spec.networks[0]?.mode === "host";
    return spec.containers.flatMap(({ name: container, endpoints }) =>
      endpoints.map(({ protocol, containerPort, ...rest }) => ({
        ...rest,
        containerPort: isOnHost ? undefined : containerPort,
        // An endpoint may name what it speaks over TCP, such as `http`.
        protocols: [...new Set(protocol.map((each) => (each === "udp" ? each : "tcp")))],
        container,
      })),
    );
  }
  const defined = spec.portDefinitions?.map(({ port, ...rest }) => ({
    ...rest,
    servicePort: port,
    hostPort: spec.requirePorts ? port : 0,
  }));
  const ports = defined ?? spec.container?.portMappings ?? [];
  return ports.map(({ protocol, ...rest }) => ({ ...rest, protocols: protocol.split(",") }));
}

export interface PersistentVolume extends PersistentDisk {
  /** Where it appears in the sandbox. A pod's volume appears under its name. */
  readonly containerPath: string;
}

export function persistentVolumesOf(spec: RunSpec): readonly PersistentVolume[] {
  const volumes = isPod(spec)
    ? spec.volumes.map(({ name, persistent }) => ({ containerPath: name, persistent }))
    : (spec.container?.volumes ?? []);
  return volumes.flatMap(({ containerPath, persistent }) =>
    persistent === undefined ? [] : [{ ...persistent, containerPath }],
  );
}

export function sharedVolumesOf(spec: RunSpec): readonly (Volume & SharedDisk)[] {
  const volumes = isPod(spec) ? [] : (spec.container?.volumes ?? []);
  return volumes.flatMap((it) => (it.shared ? { ...it, ...it.shared } : []));
}

/** The agent's own files that it may change. Sockets and the kernel's files hold no data. */
export function writtenHostPathsOf(spec: RunSpec): readonly string[] {
  const paths = isPod(spec)
    ? spec.volumes.map(({ name, host }) => isWritten(spec.containers, name) && host)
    : (spec.container?.volumes ?? []).map(({ hostPath, mode }) => mode === "RW" && hostPath);
  const isData = /^\/(?!(?:dev|proc|sys|run|var\/run)(?:\/|$))/;
  return paths.flatMap((path) => (path && isData.test(path) ? path : []));
}

function isWritten(containers: Pod["containers"], volume: string): boolean {
  const mounts = containers.flatMap(({ volumeMounts }) => volumeMounts);
  return mounts.some(({ name, readOnly }) => name === volume && !readOnly);
}

/** Whether the agent has more to do than to mount the whole volume. */
export function isPartial({ containerPath, shared }: Volume): boolean {
  if (shared === undefined) return false;
  return shared.subPath !== undefined || shared.noCopy === true || containerPath === IMAGE_VOLUMES;
}

/** Whether its instances keep reservations and volumes. */
export function isResident(spec: RunSpec): boolean {
  return persistentVolumesOf(spec).length > 0;
}

/** The name of an app's only task, within its instance. */
export const APP_TASK = "_app";

/** One task of each instance. */
export interface TaskOutline {
  /** APP_TASK, or the name of a pod's container. */
  readonly name: string;
  readonly user: string | undefined;
  readonly healthChecks: number;
  readonly readinessChecks: number;
}

export function tasksOf(spec: RunSpec): readonly TaskOutline[] {
  if (!isPod(spec)) {
    const [healthChecks, readinessChecks] = [spec.healthChecks.length, spec.readinessChecks.length];
    return [{ name: APP_TASK, user: spec.user, healthChecks, readinessChecks }];
  }
  return spec.containers.map(({ name, user, healthCheck }) => ({
    name,
    user: user ?? spec.user,
    healthChecks: healthCheck === undefined ? 0 : 1,
    readinessChecks: 0,
  }));
}
