/**
 * The allocator as one would explain it: plain rows, everything counted anew for every question,
 * nothing kept but whose turn it was. Slow on purpose, so that it is easy to see that it is right;
 * the allocator itself has to give the same offers (`same-as-reference.test.ts`).
 *
 * Follows allocator/rules.ts, policies/drf.ts. Takes from the project the algebra of
 * resources and the verdict on offer constraints, which have tests of their own, and nothing of the
 * allocator.
 */

import { admits, constraintsOf } from "../../../worker/core/facts/offer-constraints.ts";
import type * as rows from "../../../worker/core/state/rows.ts";
import type { SpareRow } from "../../../worker/core/state/spare-rows.ts";
import type { MasterState } from "../../../worker/core/state/state.ts";
import { add, contains, resourcesFor, subtract } from "../../../worker/resources/algebra.ts";
import type { Resources } from "../../../worker/resources/resource.ts";
import { covers, leftOf, pooled, shared } from "../../../worker/resources/shared.ts";
import { isEnough, mayBeOffered, withoutUnknown } from "./reference-gates.ts";
import { inOrder, type Turns } from "./reference-order.ts";
import { type Books, cutToQuota, lacksGuarantee, topOf } from "./reference-quota.ts";

/** An offer as a decision: who is given what of which agent. */
export interface Given {
  readonly frameworkId: string;
  readonly role: string;
  readonly agentId: string;
  readonly resources: Resources;
}

interface Refused extends Given {
  readonly blocksAll: boolean;
  readonly createdMs: number;
  readonly expiresAtMs: number;
}

/** The rows that decisions depend on, as they are at one moment. */
export interface Snapshot {
  readonly policy: string;
  readonly region: string | undefined;
  /** Offers that a framework may have at once. */
  readonly offersMost: number;
  /** Whose the outstanding offers are, once for each. */
  readonly offeredTo: readonly string[];
  readonly agents: readonly rows.AgentRow[];
  readonly frameworks: readonly rows.FrameworkRow[];
  readonly roles: readonly rows.RoleRow[];
  readonly refusals: readonly Refused[];
  /** Tasks, executors and offers that hold something of an agent. */
  readonly holds: readonly Given[];
  /** The agents' estimates of spare CPUs. */
  readonly estimates: readonly SpareRow[];
}

export function snapshotOf(state: MasterState): Snapshot {
  const { tables, settings } = state;
  const isThere = ({ state }: rows.TaskRow): boolean =>
    !ENDED.includes(state) && state !== "TASK_UNREACHABLE";
  return {
    policy: tables.cluster.get("cluster")?.policy ?? "",
    region: settings.domain?.fault_domain?.region.name,
    offersMost: settings.maxOffersPerFramework ?? Number.POSITIVE_INFINITY,
    offeredTo: [...tables.offer.values()].map(({ frameworkId }) => frameworkId),
    agents: [...tables.agent.values()],
    frameworks: [...tables.framework.values()],
    roles: [...tables.role.values()],
    refusals: filtersIn(state),
    estimates: [...tables.spare.values()],
    holds: [
      ...[...tables.task.values()].filter(isThere),
      ...tables.executor.values(),
      ...tables.offer.values(),
    ],
  };
}

/** Every filter of every client on every agent. */
export function filtersIn({ tables, filters, allocation }: MasterState): Refused[] {
  const clients = tables.framework
    .rows()
    .flatMap(({ id: frameworkId, roles }) => roles.map((role) => ({ frameworkId, role })));
  return clients.flatMap((client) =>
    tables.agent.rows().flatMap(({ id: agentId }) =>
      filters.of(client, allocation.slotOf(agentId)).map(({ terms, refused: resources }) => {
        const { blocksAll, createdMs, expiresAtMs } = terms;
        return { ...client, agentId, resources, blocksAll, createdMs, expiresAtMs };
      }),
    ),
  );
}

const ENDED: readonly string[] = [
  "TASK_FINISHED",
  "TASK_FAILED",
  "TASK_KILLED",
  "TASK_ERROR",
  "TASK_LOST",
  "TASK_DROPPED",
  "TASK_GONE",
  "TASK_GONE_BY_OPERATOR",
];

/** Who is asked of an agent, the one with the best claim first. */
export type Order = (books: Snapshot, turns: Turns, agentId: string) => ReturnType<typeof inOrder>;

/**
 * One cycle over these agents, in this order. First everybody is offered what it is guaranteed and
 * lacks, then the rest is given away. `turns` is told of every offer.
 */
export function allocateByHand(
  snapshot: Snapshot,
  agentIds: readonly string[],
  turns: Turns,
  order: Order = inOrder,
): readonly Given[] {
  const given: Given[] = [];
  const books = (): Books => ({ ...snapshot, holds: [...snapshot.holds, ...given] });
  const isOwed = snapshot.roles.some(({ name }) => lacksGuarantee(books(), name));
  for (const stage of isOwed ? (["GUARANTEED", "REST"] as const) : (["REST"] as const)) {
    for (const agentId of agentIds) {
      const agent = snapshot.agents.find(({ id }) => id === agentId);
      if (agent?.connection.state !== "CONNECTED" || agent.service.state !== "ACTIVE") continue;
      let free = freeOf(books(), agent, given);
      for (const { framework, role } of order(books(), turns, agentId)) {
        if (stage === "GUARANTEED" && !lacksGuarantee(books(), topOf(role))) continue;
        if (!mayBeOffered(snapshot.region, framework, role, agent)) continue;
        const constraints = constraintsOf(framework);
        if (constraints !== undefined && !admits(constraints, role, agent)) continue;
        const wanted = withoutUnknown(framework, resourcesFor(free, role));
        const spare = withoutUnknown(framework, spareOf(books(), agent));
        if (!isEnough(framework, role, wanted, spare)) continue;
        const cut = cutToQuota(books(), role, wanted, stage);
        if (!isEnough(framework, role, cut, spare)) continue;
        const resources = add(cut, spare);
        const isRefused = ({ blocksAll, resources: refused, ...filter }: Refused): boolean =>
          filter.frameworkId === framework.id &&
          filter.agentId === agentId &&
          filter.role === role &&
          (blocksAll || contains(refused, resources));
        if (snapshot.refusals.some(isRefused)) continue;
        const inHand = [...snapshot.offeredTo, ...given.map(({ frameworkId }) => frameworkId)];
        const count = inHand.filter((id) => id === framework.id).length;
        if (count >= snapshot.offersMost) continue;
        given.push({ frameworkId: framework.id, role, agentId, resources });
        turns.took(role, framework.id);
        free = subtract(free, cut);
      }
    }
  }
  return given;
}

/**
 * What nobody has of it, without the shared volumes that are in an offer of this cycle; nothing at
 * all while more is held than there is.
 */
function freeOf(
  { holds }: Books,
  { id, total }: rows.AgentRow,
  given: readonly Given[],
): Resources {
  const declares = total.some(({ revocable }) => revocable);
  const held = holds
    .filter(({ agentId }) => agentId === id)
    .reduce<Resources>((sum, { resources }) => add(sum, resources), [])
    .filter(({ revocable }) => declares || !revocable);
  if (!covers(total, held)) return [];
  const ofAgent = given.filter(({ agentId }) => agentId === id);
  const volumes = pooled(ofAgent.map(({ resources }) => shared(resources)));
  return subtract(leftOf(total, held), volumes);
}

/** The part of the agent's estimate that nobody has. */
function spareOf({ holds, estimates }: Books, { id }: rows.AgentRow): Resources {
  let thousandths = estimates.find(({ agentId }) => agentId === id)?.thousandths ?? 0;
  for (const { agentId, resources } of holds) {
    for (const it of agentId === id ? resources : [])
      if (it.revocable && it.kind === "SCALAR") thousandths -= it.thousandths;
  }
  if (thousandths <= 0) return [];
  return [{ name: "cpus", reservations: [], revocable: true, kind: "SCALAR", thousandths }];
}
