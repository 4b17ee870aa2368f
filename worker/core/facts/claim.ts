/** Facts about a claim, whose `count` the master may have changed (`request/size.ts`). */

import { add } from "../../resources/algebra.ts";
import {
  addQuantities,
  containsQuantities,
  quantitiesOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import type { ClaimRow, HoldRow, Preemption } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { Client, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import { countedSizeOf } from "./gpus.ts";

type Counts = Pick<ClaimRow, "count" | "asked" | "similar" | "together">;

/** What the framework sent. */
export function askedOf({ asked, count }: Counts): NonNullable<ClaimRow["asked"]> {
  return asked ?? { count, most: count };
}

/** How many instances of the claim's size its framework waits for in all. */
export function mostOf(claim: Counts): number {
  return askedOf(claim).most + (claim.similar ?? 0);
}

/** How many instances must start at once. A claim that preempts may stand for several gangs. */
export function unitOf(claim: Counts): number {
  return claim.together ? askedOf(claim).count : 1;
}

/** The most instances on one agent. Several gangs may share it, unless they have a fixed port. */
export function perAgentOf(claim: ClaimRow): number | undefined {
  const { perAgent, together, ports, count } = claim;
  if (perAgent === undefined || !together || ports?.some(Boolean)) return perAgent;
  return (perAgent * count) / unitOf(claim);
}

/** Whether the hold has some of each amount that it wants. */
export function hasBegun({ resources, wanted }: HoldRow): boolean {
  return wanted.every(
    (it) => it.kind !== "SCALAR" || resources.some(({ name }) => name === it.name),
  );
}

/**
 * Whether the claim is about to get what it has preempted. That outlasts its last victim, so it is
 * false if its next instance or gang may also wait indefinitely for other tasks.
 */
export function isOwed({ tables, index, claims }: MasterState, key: string): boolean {
  if (!tables.plan.get(key)?.isOwed) return false;
  if (claims.starts.get(key) !== undefined) return true;
  if (tables.claim.get(key)?.together) return false;
  // The queue is ordered between the last victim's end and the filling of its hold.
  const isVictim = (it: TaskRow): boolean => it.preemption !== undefined && preemptorOf(it) === key;
  const isDue = ({ agentId }: HoldRow): boolean =>
    index.hasVictims(key) ||
    (claims.toFillNow.has(agentId) && index.tasksOfAgent(agentId).some(isVictim));
  return index.holdsOfClaim(key).some((it) => it.readyMs === 0 || (it.readyMs && isDue(it)));
}

/** What the other claims of these roles will use once their victims have ended. */
export function awaitedBeside(
  state: MasterState,
  { frameworkId, id }: Partial<Pick<ClaimRow, "frameworkId" | "id">>,
  isMeant: (role: string, key: string) => boolean,
): Quantities {
  let sum: Quantities = {};
  for (const other of state.index.preemptingClaims()) {
    const key = keyOf.claim(other);
    if ((other.frameworkId === frameworkId && other.id === id) || !isMeant(other.role, key))
      continue;
    const count = other.count - (state.tables.plan.get(key)?.served ?? 0);
    if (count > 0) sum = addQuantities(sum, scaleQuantities(countedSizeOf(state, other), count));
  }
  return sum;
}

/**
 * What is held for the claims of the role that are catching up with this claim's person or client.
 * That room counts as used. Otherwise this claim could reclaim, pass those claims and take it.
 */
export function collectedBeside(state: MasterState, key: string): Quantities {
  const { claims, index, tables } = state;
  const [claim, plan] = [tables.claim.get(key), tables.plan.get(key)];
  if (claim === undefined || index.hasVictims(key) || isOwed(state, key)) return {};
  const holds = [...claims.precedences].flatMap(([otherKey, { ahead }]) => {
    const other = tables.claim.get(otherKey);
    if (other?.role !== claim.role || index.hasVictims(otherKey) || isOwed(state, otherKey))
      return [];
    const { catchUp } = tables.plan.get(otherKey) ?? {};
    const isCatchingUp =
      other.frameworkId === claim.frameworkId
        ? catchUp?.leader === personOf(claim) || isLargerAndEarlier(other, claim)
        : catchUp !== undefined && plan?.isRepeat && !ahead.has(clientKey(claim));
    return isCatchingUp ? index.holdsOfClaim(otherKey).filter(hasBegun) : [];
  });
  return quantitiesOf(holds.flatMap((it) => state.allocation.counted(it).resources));
}

/**
 * Whether `other` is a colleague's larger claim, whose turn comes first. Its plan's `leader` is not
 * enough, because that lapses once the collected room gives `other` the right to reclaim too.
 */
function isLargerAndEarlier(other: ClaimRow, claim: ClaimRow): boolean {
  return (
    personOf(other) !== personOf(claim) &&
    other.position < claim.position &&
    !containsQuantities(claim.resources, other.resources)
  );
}

/** What the planner holds for these roles or is offering them, except for this claim. */
export function arrivingBeside(
  state: MasterState,
  { frameworkId, id }: Partial<Pick<ClaimRow, "frameworkId" | "id">>,
  isMeant: (role: string) => boolean,
): Quantities {
  const { allocation, tables } = state;
  const isOther = (it: Client, claimId: string | undefined): boolean =>
    isMeant(it.role) && (it.frameworkId !== frameworkId || claimId !== id);
  const holds = tables.hold.rows().filter((it) => isOther(it, it.claimId) && hasBegun(it));
  const offers = tables.offer
    .rows()
    .filter((it) => (it.delivery || it.contest) && isOther(it, it.delivery?.claimId))
    .map((it) => ({ ...it, resources: it.contest?.likelyUse ?? it.resources }));
  return quantitiesOf([...holds, ...offers].flatMap((it) => allocation.counted(it).resources));
}

export function personOf({ author, user }: ClaimRow | TaskRow): string {
  return `${author}\n${user}`;
}

/**
 * How the task's notice names the claim. The ID may name a tenant's work, so others get an alias.
 */
export function claimantOf(
  { tables }: MasterState,
  claim: ClaimRow,
  task: TaskRow,
): Pick<Preemption, "frameworkId" | "claimId" | "alias"> {
  const [ours, theirs] = [claim, task].map(({ frameworkId }) => tables.framework.get(frameworkId));
  const isOwn = (claim.author ?? ours?.principal) === (task.author ?? theirs?.principal);
  const isHidden = !isOwn && (theirs?.isTenant === true || task.author !== undefined);
  return {
    frameworkId: claim.frameworkId,
    claimId: claim.id,
    ...(isHidden && { alias: `claim-${claim.seq}` }),
  };
}

export function isReclaimOnFor({ tables }: MasterState, { reclaims }: ClaimRow): boolean {
  return reclaims ?? tables.cluster.get("cluster")?.sharing?.reclaimAfterMs !== undefined;
}

/** The hold with `earlyRoom` added to its `resources`. Do not store the result. */
export function withEarlyRoom(hold: HoldRow): HoldRow {
  return hold.earlyRoom ? { ...hold, resources: add(hold.resources, hold.earlyRoom) } : hold;
}
