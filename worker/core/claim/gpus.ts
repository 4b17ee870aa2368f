/**
 * What is special about claims for GPUs (docs/internals/claims.md#gpus). They go before other
 * claims, in the order of GPU shares, and hold CPUs and memory only for the GPUs that they have,
 * or that come free during a notice (`comingGpusOf`).
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { add, common, isEmpty, NO_RESOURCES, subtract } from "../../resources/algebra.ts";
import { isEmptyQuantities, quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { allocationOf } from "../allocator/allocation.ts";
import type { UseOrder } from "../allocator/use-order.ts";
import { hasCapability } from "../facts/framework.ts";
import { isGpu, wantsGpus } from "../facts/gpus.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { AgentRow, Client } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, clientKey, keyOf } from "../state/tables.ts";
import { UNKNOWN } from "./blockers.ts";

/** A team could add a GPU to each task, so GPU work goes first only up to this part of the CPUs. */
const FIRST_UP_TO = 0.5;

export function isGpuFirst(state: MasterState, claim: Pick<ClaimRow, "resources">): boolean {
  if (!wantsGpus(claim)) return false;
  const allocation = allocationOf(state);
  const used = allocation.roleUse().byGpuWork();
  return ["cpus", "mem"].every(
    (kind) =>
      quantityOf(used, kind) < FIRST_UP_TO * (quantityOf(allocation.total, kind) || Infinity),
  );
}

/** The order in which the policy compares the claim's client with others. */
export function orderFor(state: MasterState, claim: ClaimRow): UseOrder {
  return allocationOf(state).useOrder(isGpuFirst(state, claim) ? "gpus" : "all");
}

/** The keys of the clients that have a claim for GPUs in the queue. */
export function gpuClaimants({ tables, claims }: MasterState): ReadonlySet<string> {
  const inQueue = tables.claim
    .rows()
    .filter((it) => wantsGpus(it) && claims.ranks.has(keyOf.claim(it)));
  return new Set(inQueue.map(clientKey));
}

/** A framework that makes no claims may want GPUs if it can use them, unless it runs other work. */
export function mayWantGpus(state: MasterState, client: Client): boolean {
  const framework = state.tables.framework.get(client.frameworkId);
  if (!framework || builtInOfPrincipal(framework.principal)) return false;
  const use = allocationOf(state).useOrder().useOf(client);
  return hasCapability(framework, "GPU_RESOURCES") && (isEmptyQuantities(use) || "gpus" in use);
}

/**
 * The GPUs that come free on the agent before the notices of its GPU claims end. Victims may stop
 * before those GPUs are free. Unless the holds keep the victims' CPUs and memory, their successors
 * would get them, and be preempted in turn.
 */
export function comingGpusOf(
  { tables }: MasterState,
  holds: readonly HoldRow[],
  occupants: readonly { resources: Resources; endMs: number }[],
): Resources {
  const plans = holds.map((it) => tables.plan.get(claimKey(it.frameworkId, it.claimId)));
  const untilMs = Math.max(0, ...plans.map((it) => it?.gpuNoticeEndMs ?? 0));
  if (untilMs === 0) return NO_RESOURCES;
  return occupants
    .filter(({ endMs }) => endMs <= untilMs)
    .reduce((sum, { resources }) => add(sum, resources.filter(isGpu)), NO_RESOURCES);
}

/** Cuts the other amounts in `room` down to the part of the hold's GPUs in `room` and `coming`. */
export function inProportion(
  { wanted }: Pick<HoldRow, "wanted">,
  room: Resources,
  coming = NO_RESOURCES,
): Resources {
  if (!wanted.some(isGpu)) return room;
  const [all, has] = [quantitiesOf(wanted), quantitiesOf(add(room, coming))];
  const part = Math.min(
    ...wanted.filter(isGpu).map(({ name }) => quantityOf(has, name) / quantityOf(all, name)),
  );
  const left = new Map(Object.entries(all).map(([name, it]) => [name, Math.round(it * part)]));
  return room.flatMap((it): Resources => {
    if (it.kind !== "SCALAR" || isGpu(it)) return [it];
    const thousandths = Math.min(it.thousandths, left.get(it.name) ?? 0);
    left.set(it.name, (left.get(it.name) ?? 0) - thousandths);
    return thousandths > 0 ? [{ ...it, thousandths }] : [];
  });
}

/**
 * A hold takes no CPUs or memory for GPUs that have no known end, but later claims subtract all
 * that it wants. This function therefore takes that part off the occupants. Otherwise a later claim
 * would preempt tasks for the hold too, and their successors would get the room back.
 */
export function withoutAwaited<
  Occupant extends { resources: Resources; endMs: number; yields?: boolean },
>(agent: AgentRow, holds: readonly HoldRow[], occupants: readonly Occupant[]): readonly Occupant[] {
  const forGpus = holds.filter(({ wanted }) => wanted.some(isGpu));
  if (forGpus.length === 0) return occupants;
  let coming = occupants
    .filter(({ endMs }) => endMs >= UNKNOWN)
    .reduce((rest, it) => subtract(rest, common(rest, it.resources.filter(isGpu))), agent.total);
  let awaited = NO_RESOURCES;
  for (const hold of forGpus) {
    const room = common(hold.wanted, coming);
    awaited = add(awaited, subtract(hold.wanted, inProportion(hold, room)));
    coming = subtract(coming, room.filter(isGpu));
  }
  return occupants.map((it) => {
    if (it.endMs > UNKNOWN || it.yields || isEmpty(awaited)) return it;
    const part = common(awaited, it.resources);
    awaited = subtract(awaited, part);
    return { ...it, resources: subtract(it.resources, part) };
  });
}
