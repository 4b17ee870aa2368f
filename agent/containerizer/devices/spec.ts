/** GPUs and other devices, and what a container needs to use them. It has no Node types. */

export const NVIDIA_KIND = "nvidia.com/gpu";
export const AMD_KIND = "amd.com/gpu";

export interface GpuDevice {
  /** The number in its device file's name. */
  readonly minor: number;
  /** Like "GPU-5c2a…", if the driver reports one. */
  readonly uuid?: string;
  readonly model?: string;
  /** MiB. */
  readonly memory?: number;
  /** The device files needed to use it; `name` is relative to /dev. */
  readonly files: readonly { readonly name: string; readonly path: string }[];
}

export function gpuId({ uuid, minor }: GpuDevice): string {
  return uuid ?? String(minor);
}

/** An entry of `--devices`: a CDI kind, and how many containers may have each device at once. */
export interface DeviceKind {
  readonly kind: string;
  readonly shares: number;
}

export interface DeviceNode {
  readonly path: string;
  readonly hostPath?: string;
  readonly type?: string;
  readonly major?: number;
  readonly minor?: number;
  readonly fileMode?: number;
  /** Some of the letters "rwm". */
  readonly permissions?: string;
  readonly uid?: number;
  readonly gid?: number;
}

export interface DeviceMount {
  readonly hostPath: string;
  readonly containerPath: string;
  readonly type?: string;
  readonly options: readonly string[];
}

export interface DeviceHook {
  readonly hookName: string;
  readonly path: string;
  /** With argv[0]. */
  readonly args: readonly string[];
  readonly env: readonly string[];
  /** Seconds. */
  readonly timeout?: number;
}

/** CDI's `containerEdits`. */
export interface ContainerEdits {
  readonly env: readonly string[];
  readonly deviceNodes: readonly DeviceNode[];
  readonly mounts: readonly DeviceMount[];
  readonly hooks: readonly DeviceHook[];
  readonly additionalGids: readonly number[];
  /** The names of its other edits. */
  readonly unknown: readonly string[];
}

/** The devices of one container. */
export interface AssignedDevices {
  /** Its NVIDIA GPUs. */
  readonly gpus: readonly GpuDevice[];
  /** Like "example.com/fuse=0". Includes the GPUs if they have a CDI spec. */
  readonly cdiNames: readonly string[];
  /** Those of all `cdiNames`. */
  readonly edits: ContainerEdits;
}

export function hasCdiGpus({ cdiNames }: AssignedDevices): boolean {
  return cdiNames.some((name) => name.startsWith(`${NVIDIA_KIND}=`));
}

/** RDMA pins the memory that it transfers, far more than the usual limit of 8 MB. */
export function needsLockedMemory(devices: AssignedDevices | undefined): boolean {
  return (
    devices?.edits.deviceNodes.some(({ path }) => path.startsWith("/dev/infiniband/")) === true
  );
}

export interface GpuUse {
  /** Utilization times seconds, summed over the container's GPUs, since the last call. */
  readonly seconds: number;
  /** How many of them have computed nothing for an hour. */
  readonly idle: number;
}
