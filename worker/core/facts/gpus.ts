/** How GPUs count in shares and quotas: a share of a GPU is its part of `gpus`. */

import { GPU_SHARE, GPU_SHARED_ATTRIBUTE } from "../../protocol/agents/gpu-attributes.ts";
import { add } from "../../resources/algebra.ts";
import { addQuantities, quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Quantities, Resource, Resources } from "../../resources/resource.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { agentAttributes } from "./agent.ts";

export function isGpu({ name }: Pick<Resource, "name">): boolean {
  return name === "gpus" || name === GPU_SHARE;
}

/** Whether a claim's instances need GPUs, or shares of them. */
export function wantsGpus({ resources }: { readonly resources: Quantities }): boolean {
  return Object.hasOwn(resources, "gpus") || Object.hasOwn(resources, GPU_SHARE);
}

/** One instance of a claim as it counts in shares and quotas, at most. */
export function countedSizeOf(
  { allocation }: Pick<MasterState, "allocation">,
  { resources }: { readonly resources: Quantities },
): Quantities {
  const gpus = Math.floor(quantityOf(resources, GPU_SHARE) * allocation.mostGpusPerShare());
  return gpus > 0 ? addQuantities(resources, { gpus }) : resources;
}

/** 0 if the agent shares no GPU. One that does not say how many it shares counts as sharing one. */
export function gpusPerShare(agent: AgentRow | undefined): number {
  if (!agent?.total.some(({ name }) => name === GPU_SHARE)) return 0;
  const shares = quantityOf(quantitiesOf(agent.total), GPU_SHARE) / 1_000;
  const told = agentAttributes(agent)?.find(({ name }) => name === GPU_SHARED_ATTRIBUTE);
  const gpus = told?.scalar?.value ?? 1;
  return shares > 0 && gpus > 0 ? Math.min(1, gpus / shares) : 0;
}

/** Adds the `gpus` that the shares stand for. Returns the same array if there are none. */
export function withSharedGpus(resources: Resources, perShare: number): Resources {
  if (perShare === 0) return resources;
  const gpus = resources.flatMap((it): Resources => {
    const thousandths = it.kind === "SCALAR" ? Math.floor(it.thousandths * perShare) : 0;
    if (it.kind !== "SCALAR" || it.name !== GPU_SHARE || thousandths === 0) return [];
    return [{ ...it, name: "gpus", thousandths }];
  });
  return gpus.length > 0 ? add(resources, gpus) : resources;
}

/** What the agent adds to the total that shares are parts of. Its shares count only as `gpus`. */
export function sharedTotalOf(agent: AgentRow): Quantities {
  const perShare = gpusPerShare(agent);
  if (perShare === 0) return quantitiesOf(agent.total);
  return quantitiesOf(withSharedGpus(agent.total, perShare).filter((it) => it.name !== GPU_SHARE));
}
