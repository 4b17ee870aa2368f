/** How people see GPUs: those of an agent, and those that a task asks for. */

import { GPU_MEMORY_ATTRIBUTE, GPU_MODEL_ATTRIBUTE } from "../../protocol/agents/gpu-attributes.ts";
import type { CommonFields } from "../../protocol/common-fields.ts";
import {
  LAUNCHER_DEFAULT_MEM,
  RUN_DEFAULTS,
  type RunSettings,
  type RunTask,
} from "../../protocol/runs/runs.ts";
import { formatAmount, formatAmounts } from "../../std/readable.ts";
import { gpuMemoryText } from "../placement/gpus.ts";

/** What a name says besides the model: the brand, the form factor and the memory. */
const NOT_MODEL = /^(?:NVIDIA |Tesla |GeForce )+|[- ](?:SXM\d*|PCIE|HBM\w+|\d+GB)\b/gi;

/** "2 × A100 80 GB", or "2" if the agent does not describe them. Empty if it has none. */
export function gpusText(
  count = 0,
  attributes: Readonly<Record<string, string>>,
  shares = 0,
): string {
  const { [GPU_MODEL_ATTRIBUTE]: model, [GPU_MEMORY_ATTRIBUTE]: memory } = attributes;
  const amounts = [count > 0 ? count : [], shares > 0 ? `${shares} shares` : []].flat().join(" + ");
  if (model === undefined) return amounts;
  const size = Number(memory) > 0 ? ` ${gpuMemoryText(Number(memory))}` : "";
  return `${amounts || 0} × ${model.replace(NOT_MODEL, "")}${size}`;
}

/** "1 cpu, 64 MB mem, 2 gpus (a100, at least 40 GB), 1 example.com/fuse" */
export function requestText(task: CommonFields): string {
  const { cpus, mem, disk, gpus, gpuModel, gpuMemory, devices } = task;
  const kind = [gpuModel, gpuMemory && `at least ${formatAmount("mem", gpuMemory)}`].filter(
    Boolean,
  );
  const amounts = Object.entries({ cpus, mem, disk, gpus, ...devices }).flatMap(([name, value]) => {
    const detail = name === "gpus" && kind.length > 0 ? ` (${kind.join(", ")})` : "";
    return value ? formatAmounts({ [name]: value }) + detail : [];
  });
  return amounts.join(", ") || "nothing";
}

export function runRequestText(task: RunTask, { gang }: RunSettings): string {
  const mem = gang?.launcher ? LAUNCHER_DEFAULT_MEM : RUN_DEFAULTS.mem;
  return requestText({ cpus: RUN_DEFAULTS.cpus, mem, ...task });
}
