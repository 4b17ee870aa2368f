/** The order in which plans take agents, which is the frameworks' order too (`gpuFillRank`). */

import { gpuFillRank } from "../../protocol/agents/gpu-attributes.ts";
import { amountIn } from "../allocator/minimum.ts";
import { isGpu, wantsGpus } from "../facts/gpus.ts";
import { isOrdinary } from "../offer/offer.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";

/** The rank of an agent that cannot take an instance now. */
const NO_ROOM = Number.MAX_SAFE_INTEGER;

/** Thousandths of a resource. */
type AmountOf = (kind: string) => number;

/** Agents without GPUs come first, and then the fullest of the others. */
export function inFillOrder(state: MasterState, claim: ClaimRow): readonly AgentRow[] {
  const { tables, allocation, claims } = state;
  if (claim.spread || !wantsGpus({ resources: allocation.total })) return tables.agent.rows();
  const withGpus = tables.agent.rows().filter(({ total }) => total.some(isGpu));
  const others = tables.agent.rows().filter(({ total }) => !total.some(isGpu));
  claims.work -= withGpus.length;
  const sorted = withGpus
    .map((agent) => {
      const open = openAmounts(state, agent);
      return {
        agent,
        rank: hasRoomFor(claim, open) ? gpuFillRank((it) => open(it) / 1_000) : NO_ROOM,
      };
    })
    .sort((a, b) => a.rank - b.rank)
    .map(({ agent }) => agent);
  return wantsGpus(claim) ? sorted : others.concat(sorted);
}

/** What is free or in ordinary offers. Unlike `Fitter`, it is cheap and ignores reservations. */
export function openAmounts({ allocation, index }: MasterState, { id, total }: AgentRow): AmountOf {
  const held = allocation.held(id);
  const offered = index.offersOfAgent(id).flatMap((it) => (isOrdinary(it) ? it.resources : []));
  return (kind) => amountIn(total, kind) - amountIn(held, kind) + amountIn(offered, kind);
}

export function hasRoomFor({ resources }: ClaimRow, amountOf: AmountOf): boolean {
  return Object.entries(resources).every(([kind, each]) => each <= amountOf(kind));
}
