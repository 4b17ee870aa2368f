/** How an agent describes its GPUs, and their failures. */

/** Text: the name that nvidia-smi prints, like "NVIDIA A100-SXM4-80GB". */
export const GPU_MODEL_ATTRIBUTE = "gpu.model";
/** Scalar: MiB per GPU. Absent if unknown. */
export const GPU_MEMORY_ATTRIBUTE = "gpu.memory";
/** Text: which GPUs the agent has withdrawn, and why. Absent while all are healthy. */
export const GPU_FAILURES_ATTRIBUTE = "gpu.failures";

/** Scalar: how many GPUs its shares stand for. Agents of 0.2.0 and earlier omit it. */
export const GPU_SHARED_ATTRIBUTE = "gpu.shared";

/** The resource for a share of a GPU. NVIDIA's plugin for Kubernetes uses the same name. */
export const GPU_SHARE = "nvidia.com/gpu.shared";

/** More than the CPUs of any machine. */
const CPUS_MAX = 2 ** 12;

/**
 * Work fills the agent with the lowest rank first: the fewest free GPUs and shares, and then the
 * fewest free CPUs. `freeOf` returns whole units of a resource.
 */
export function gpuFillRank(freeOf: (name: string) => number): number {
  return (1 + freeOf("gpus") + freeOf(GPU_SHARE)) * CPUS_MAX + freeOf("cpus");
}

/** Begins the message of a task that a failed GPU has stopped, or kept from starting. */
export const GPU_FAILURE = "GPU failure: ";

/** False for a launch that failed: its message has another prefix. */
export function isGpuFailure(message = ""): boolean {
  return message.startsWith(GPU_FAILURE);
}
