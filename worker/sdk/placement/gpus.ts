/** The GPUs and other devices that a task asks for, and the agents that have such GPUs. */

import {
  GPU_MEMORY_ATTRIBUTE,
  GPU_MODEL_ATTRIBUTE,
  GPU_SHARE,
  gpuFillRank,
} from "../../protocol/agents/gpu-attributes.ts";
import type { CommonFields } from "../../protocol/common-fields.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { formatAmount } from "../../std/readable.ts";
import { scalarOf } from "../resources.ts";
import { EXCLUDED } from "./failure-text.ts";
import type { Constraint } from "./needs.ts";
import type { Site } from "./site.ts";

export function gpuConstraints({ gpuModel, gpuMemory }: CommonFields): readonly Constraint[] {
  const all = [
    { field: GPU_MODEL_ATTRIBUTE, operator: "GPU_MODEL", value: gpuModel },
    { field: GPU_MEMORY_ATTRIBUTE, operator: "GPU_MEMORY", value: gpuMemory?.toString() },
  ] as const;
  return all.filter(({ value }) => value !== undefined);
}

/** `scalars`: what a task needs, by resource name. */
export function wantsGpus(scalars: ReadonlyMap<string, number>): boolean {
  return scalars.has("gpus") || scalars.has(GPU_SHARE);
}

/** An agent of an earlier release has no attribute, so only its free GPUs show. */
export function hasGpus(agent: {
  readonly site: Site;
  readonly resources: readonly mesos.Resource[];
}): boolean {
  return GPU_MODEL_ATTRIBUTE in agent.site.attributes || scalarOf(agent.resources, "gpus") > 0;
}

/** Undefined for an agent without GPUs. */
export function fillRankOf(agent: Parameters<typeof hasGpus>[0]): number | undefined {
  return hasGpus(agent) ? gpuFillRank((name) => scalarOf(agent.resources, name)) : undefined;
}

/**
 * The MiB that a GPU must report. Drivers leave out what they reserve, so an 80 GB H100 has
 * 81,559 MiB. A whole number of GB is therefore compared with the rounded size that lists show.
 */
export function leastGpuMemory(wanted: number): number {
  return wanted % 1_024 === 0 ? wanted - 512 : wanted;
}

/** For a constraint of `gpuConstraints`. Unlike `admits`, it loads no regular expression engine. */
export function gpuAdmits({ operator, value = "" }: Constraint, found: string): boolean {
  if (operator === "GPU_MODEL") return found.toLowerCase().includes(value.toLowerCase());
  return Number(found) >= leastGpuMemory(Number(value));
}

/** For an agent that fails a constraint of `gpuConstraints`. Undefined for any other constraint. */
export function gpuMismatch(
  { operator, value }: Constraint,
  found: string | undefined,
): string | undefined {
  if (operator === "GPU_MODEL")
    return `${EXCLUDED} requested GPU model '${value}' (found ${found ?? "none"})`;
  if (operator !== "GPU_MEMORY") return undefined;
  // Any other size than whole GB is compared exactly, so rounding would hide the difference.
  const text = (size = "") => (Number(value) % 1_024 ? `${size} MB` : gpuMemoryText(Number(size)));
  return `${EXCLUDED} requested GPU memory of ${text(value)} (found ${found ? text(found) : "none"})`;
}

export function gpuMemoryText(megabytes: number): string {
  return formatAmount("mem", Math.round(megabytes / 1_024) * 1_024 || megabytes);
}

/** Why a task cannot ask for this kind of device. Undefined if it can. */
export function deviceKindProblem(kind: string): string | undefined {
  if (/^(?:nvidia|amd)\.com\/gpu$/.test(kind)) return "is a GPU; ask for it with 'gpus' or --gpus";
  const isKind = kind.length <= 100 && /^[a-z][\w.-]*\/[a-z][\w.-]*$/i.test(kind);
  return isKind ? undefined : "is not a device kind; use VENDOR/CLASS, such as example.com/fuse";
}
