/**
 * Launches pending work on a batch of offers, in order and within a budget of bytes. Work that does
 * not fit holds up no other, until the master holds resources for its claim (`claims.ts`).
 * Spare work comes last, because the other work would evict it. It takes ordinary CPUs first.
 */

import { usesSpareCpus } from "../../protocol/agents/spare.ts";
import { REQUEST_BYTES } from "../../protocol/limits.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { Peers } from "../../sdk/placement/constraints.ts";
import type { Failures } from "../../sdk/placement/failures.ts";
import { maintenanceConflict } from "../../sdk/placement/maintenance.ts";
import type { OfferPool } from "../../sdk/placement/offer-pool.ts";
import type { Placement, Placer } from "../../sdk/placement/placer.ts";
import type { Verdict } from "../../sdk/placement/reasons.ts";
import { Spread } from "../../sdk/placement/spread.ts";
import { defined } from "../../std/assert.ts";
import type { Author } from "./contract.ts";
import { placeGang } from "./gang-placement.ts";
import { limitMsOf, type Pending, shapeOf } from "./pending.ts";
import type { OpenBatch, Session } from "./session.ts";
import { withAuthor } from "./tenants.ts";

/** What one step launches: each task carries its own copy of its files. */
export const STEP_BYTES = REQUEST_BYTES / 2;
/** A task's ids and resources, roughly. This also keeps a step below TASKS_PER_CALL. */
const TASK_BYTES = 1_000;

/** For a launch on a backfill offer to reach the master. */
const BACKFILL_MARGIN_MS = 1_000;

/** A framework's pending work. */
export interface Queue<Item> {
  /** In launch order. */
  readonly items: Iterable<Item>;
  /** `items` begins with delivered work and depends on what has launched, so it is not sorted. */
  readonly isLazy?: boolean;
  /** Orders the items of spare work. Without it, they keep their order. */
  orderForSpare?(items: readonly Item[]): Iterable<Item>;
  /** No item with the same size and at least the same time limit can use this batch any more. */
  skipSimilar?(item: Item): void;
  /** As the hook `wishes` states it. */
  pendingOf(item: Item): Pending;
  /** Called only if the item may fit. Undefined: it is no longer pending. */
  request(item: Item): LaunchRequest | undefined;
  /** The item stays pending, for a reason that the master's list of agents does not show. */
  recordReason(item: Item, reason: string): void;
}

export interface LaunchRequest {
  /** How many instances are pending. */
  readonly count: number;
  /** The item's own instances, to spread over. Without it, items of equal needs spread together. */
  readonly peers?: Peers;
  readonly failures?: Omit<Failures, "agents"> | undefined;
  /**
   * Stores the launch of the next instance. `gang`: all placements, if they start together.
   * Undefined: the item has dealt with an unreachable attempt instead, and is done with this batch.
   */
  launch(
    placement: Placement,
    frameworkId: string,
    gang?: readonly Placement[],
  ): PreparedLaunch | undefined;
}

export interface PreparedLaunch {
  readonly operation: mesos.OfferOperation;
  readonly author: Author;
  readonly tasks: number;
  /** Of the definition and the input that the operation carries. */
  readonly bytes: number;
}

type CpuKind = "ORDINARY" | "SPARE";
type ShortRoles = Map<string | undefined, "OWED" | "BELOW_SHARE">;

/** One for each size and kind of CPU. The pool only shrinks, so a size that is unmet stays so. */
interface Search {
  readonly placer: Placer;
  readonly isShared: boolean;
  isUnmet: boolean;
  /** It has passed over an agent that other items may use. */
  hasPostponed: boolean;
  reason: string | undefined;
}

export function launchQueue<Item>(
  session: Session,
  pool: OfferPool<Author>,
  queue: Queue<Item>,
): void {
  const searches = new Map<string, Search>();
  const { batch } = session;
  let bytesLeft = STEP_BYTES;
  const shortRoles = shortRolesIn(batch);
  const sizeOf = sizesIn(batch);
  const hasWindows = batch.offers.some(({ unavailability }) => unavailability);
  const unplacedSpare: Item[] = [];

  /** False if the budget was spent or a placement went unused, so the offers must come again. */
  function serve(item: Item, pending: Pending, cpus: CpuKind): boolean {
    const { needs } = pending;
    if (bytesLeft <= 0) return false;
    const size = `${cpus} ${sizeOf(pending)}`;
    let search = searches.get(size);
    if (!search?.isUnmet) {
      const request = queue.request(item);
      if (request === undefined) return true;
      if (request.peers || request.failures || !search?.isShared)
        search = newSearch(session, pool, pending, request, cpus);
      searches.set(size, search);
      const frameworkId = defined(session.frameworkId, "offers come with a subscription");
      const gang = pending.together
        ? placeGang(session, search.placer, { pending, count: request.count })
        : undefined;
      for (let at = 0; at < request.count && !search.isUnmet; at++) {
        if (bytesLeft <= 0 && !gang) return false;
        const placement = gang ? gang[at] : search.placer.next();
        if (placement) {
          const prepared = request.launch(placement, frameworkId, gang);
          if (prepared === undefined) return false;
          const { operation, author, tasks, bytes } = prepared;
          pool.launch(placement, withAuthor(operation, author, needs), author);
          noteLaunch(session, pending, shortRoles);
          bytesLeft -= bytes + tasks * TASK_BYTES;
        } else search.isUnmet = true;
      }
      if (search.hasPostponed) searches.delete(size);
    }
    if (search.isUnmet && search.reason !== undefined) queue.recordReason(item, search.reason);
    // Maintenance may rule out only the longer items.
    if (search.isUnmet && !search.hasPostponed && !hasWindows) queue.skipSimilar?.(item);
    if (search.isUnmet && needs.spare && cpus === "ORDINARY") unplacedSpare.push(item);
    return true;
  }

  /** With `deferred`, spare work is added to that list instead. */
  function serveAll(items: Iterable<Item>, cpus: CpuKind, deferred?: Item[]): void {
    for (const item of items) {
      const pending = queue.pendingOf(item);
      if (deferred && pending.needs.spare) {
        deferred.push(item);
        queue.skipSimilar?.(item);
        continue;
      }
      const isLate = !endsInTime(pending, batch);
      if (!isLate && serve(item, pending, cpus)) continue;
      batch.unused.delete(pending.id);
      if (!isLate) session.revive(pending.needs.role);
      if (isLate || bytesLeft <= 0) queue.skipSimilar?.(item);
    }
  }

  const spare: Item[] = [];
  serveAll(deliveredFirst(queue, batch), "ORDINARY", spare);
  serveAll(queue.orderForSpare?.(spare) ?? spare, "ORDINARY");
  if (unplacedSpare.length > 0 && batch.offers.some((it) => usesSpareCpus(it.resources)))
    serveAll(queue.orderForSpare?.(unplacedSpare) ?? unplacedSpare, "SPARE");
}

function noteLaunch({ batch, claims }: Session, pending: Pending, shortRoles: ShortRoles): void {
  batch.unused.delete(pending.id);
  claims.demand.countLaunch(pending);
  const { role } = pending.needs;
  const shortage = shortRoles.get(role);
  if (shortage === undefined) claims.launched(pending, batch.nowMs);
  else if (shortage === "BELOW_SHARE") claims.launchedBelowShare(role, batch.nowMs);
}

/**
 * A queue that moves must still claim in these roles, or others keep what the role is due. After a
 * delivery, the master may still be freeing room for other work that the claim stood for.
 */
function shortRolesIn({ offers, deliveries }: OpenBatch): ShortRoles {
  const lent = offers.filter(({ rimrock_terms: it }) => it?.guarantee_lent);
  const roles: ShortRoles = new Map();
  for (const it of [lent, ...deliveries.values()].flat())
    roles.set(it.allocation_info?.role, "OWED");
  for (const it of offers)
    if (it.rimrock_terms?.below_share) roles.set(it.allocation_info?.role, "BELOW_SHARE");
  return roles;
}

/** Work of one size can use the same offers of the batch. */
function sizesIn({ offers, nowMs }: OpenBatch): (pending: Pending) => string {
  const windows = new Map<string, mesos.Unavailability>();
  for (const { unavailability: it } of offers)
    if (it) windows.set(`${it.start.nanoseconds} ${it.duration?.nanoseconds}`, it);
  return (pending) => {
    // A gang that does not fit says nothing about smaller ones, nor long work about shorter work.
    const shape = shapeOf(pending.needs);
    const size = pending.together ? `${pending.count} ${shape}` : shape;
    if (windows.size === 0) return size;
    const run = { nowMs, limitMs: limitMsOf(pending, nowMs) };
    return `${[...windows.values()].filter((it) => maintenanceConflict(it, run)).length} ${size}`;
  };
}

function deliveredFirst<Item>(queue: Queue<Item>, { deliveries }: OpenBatch): Iterable<Item> {
  if (deliveries.size === 0 || queue.isLazy) return queue.items;
  const first: Item[] = [];
  const rest: Item[] = [];
  for (const item of queue.items)
    (deliveries.has(queue.pendingOf(item).id) ? first : rest).push(item);
  return first.concat(rest);
}

function endsInTime({ limitSeconds = Infinity }: Pending, { nowMs, untilMs }: OpenBatch): boolean {
  return untilMs === undefined || nowMs + BACKFILL_MARGIN_MS + limitSeconds * 1_000 <= untilMs;
}

function newSearch(
  session: Session,
  pool: OfferPool<Author>,
  pending: Pending,
  request: LaunchRequest,
  cpus: CpuKind,
): Search {
  const { id, needs, sinceMs } = pending;
  const limitMs = limitMsOf(pending, session.batch.nowMs);
  const { peers } = request;
  const failures = request.failures && { ...request.failures, agents: session.recentAgents() };
  const record = ({ site, misfit }: Verdict) => {
    if (misfit === undefined) session.batch.unused.get(id)?.add(site.agentId);
    if (misfit?.isMomentary) session.batch.unused.delete(id);
    if (misfit?.isMomentary) search.hasPostponed = true;
    if (misfit?.isOnlyInOffers)
      search.reason = `No suitable agent yet: the last agent checked is ${misfit.phrase}.`;
  };
  const { instances, spread } = peers ?? { instances: 1, spread: new Spread() };
  const rejections = { record };
  const wish = { needs, instances, spread, failures, sinceMs, limitMs, rejections };
  const placer = pool.placer({ ...wish, fillsGpuAgents: true, onSpareCpus: cpus === "SPARE" });
  const search: Search = {
    placer,
    isShared: !peers && !failures,
    isUnmet: false,
    hasPostponed: false,
    reason: undefined,
  };
  return search;
}
