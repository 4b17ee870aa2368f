/** The attributes in which an agent describes its GPUs. */

/** Text: the name that nvidia-smi prints, like "NVIDIA A100-SXM4-80GB". */
export const GPU_MODEL_ATTRIBUTE = "gpu.model";
/** Scalar: MiB per GPU. Absent if unknown. */
export const GPU_MEMORY_ATTRIBUTE = "gpu.memory";
