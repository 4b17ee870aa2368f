/**
 * Roles for GET_ROLES and `/roles`. A role is listed while it has subscribers, allocations,
 * reservations, past use or operator settings. Amounts include its descendants, as quota does.
 */

import { isRoleSeen } from "../../api/rights/seen-roles.ts";
import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { type LongMessage, longMessage } from "../../protocol/wire/long-message.ts";
import { add } from "../../resources/algebra.ts";
import { compareText } from "../../resources/compare.ts";
import { addQuantities, isMetered, quantitiesOf } from "../../resources/quantities.ts";
import type { Quantities, Resource, Resources } from "../../resources/resource.ts";
import { ANY_ROLE, isStrictlyBelow } from "../../resources/roles.ts";
import { SPARE_NAME, shownName, shownQuantities, spareAsCpus } from "../../resources/spare.ts";
import { unreachable } from "../../std/assert.ts";
import { DEFAULT_ROLE_SETTINGS } from "../allocator/policy.ts";
import { type DominantShare, dominantShare, noticeOf } from "../facts/role.ts";
import { holdsResources } from "../facts/task.ts";
import { teamNumbersOf } from "../share/report.ts";
import { increment } from "../state/counters.ts";
import type { AgentRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import {
  type AllocatedResources,
  addTo,
  inSteps,
  type Snapshot,
  type SnapshotRows,
} from "./snapshot.ts";

/** Per resource: units of a scalar, or the size of ranges or a set. */
export type Amounts = Readonly<Record<string, number>>;

export interface RoleOverview {
  readonly name: string;
  readonly weight: number;
  readonly priority: number;
  /** Its own, or that of its nearest preemptible ancestor; undefined if it is not preemptible. */
  readonly noticeMs: number | undefined;
  readonly lends: boolean;
  /** See `shareOf`. */
  readonly share: DominantShare;
  /** In the order of `frameworkIds`: scalars of exactly this role, shares of the whole cluster. */
  readonly frameworks: readonly rimrock.FrameworkStanding[];
  /** Frameworks that subscribe to exactly this role, or hold resources for it. */
  readonly frameworkIds: readonly string[];
  readonly allocated: Amounts;
  readonly offered: Amounts;
  readonly reserved: Amounts;
  /** Counts against quota: reservations, plus allocations neither reserved nor revocable. */
  readonly consumed: Amounts;
  /** Its quota; a limit may be 0. */
  readonly guarantees: Amounts;
  readonly limits: Amounts;
  /** Its fair share, its past use, its spare work, and the limit for each of its people. */
  readonly sharing: Partial<rimrock.RoleStanding>;
}

/** Sorted by name. Yields where the reader may pause. */
export function* rolesOverview(snapshot: Snapshot): Generator<undefined, readonly RoleOverview[]> {
  const sums = yield* sumsOf(snapshot.whole);
  const seen = new Set<string>(snapshot.frameworks.map(({ id }) => id));
  const { used, offered, reserved, frameworks, total } = sums;
  const known = new Map(snapshot.roles.map((row) => [row.name, row]));
  const names = new Set([...frameworks.keys(), ...reserved.keys(), ...known.keys()]);
  for (const name of snapshot.fair?.shares.keys() ?? []) names.add(name);
  const overview: RoleOverview[] = [];
  for (const name of [...names].sort(compareText)) {
    if (!isRoleSeen(snapshot.sees, name)) continue;
    const allocated = subtree(used, name);
    const offers = subtree(offered, name);
    const own = subtree(reserved, name);
    const weight = known.get(name)?.weight ?? DEFAULT_ROLE_SETTINGS.weight;
    const priority = known.get(name)?.priority ?? DEFAULT_ROLE_SETTINGS.priority;
    const holders = [...(frameworks.get(name) ?? [])].filter(([id]) => seen.has(id));
    const unreserved = allocated.filter(({ reservations, revocable }) => {
      return reservations.length === 0 && !revocable;
    });
    const yielding = subtree(sums.spare, name).filter(isMetered);
    const personLimit = known.get(name)?.personLimit;
    overview.push({
      name,
      weight,
      priority,
      noticeMs: noticeOf(known, name),
      lends: known.get(name)?.lends === true,
      share: snapshot.fair?.shares.get(name)?.share ?? { share: 0 },
      frameworkIds: holders.map(([id]) => id),
      frameworks: holders.map(([id, holding]) => frameworkStanding(id, holding, total)),
      allocated: amountsOf(allocated),
      offered: amountsOf(offers),
      reserved: amountsOf(own),
      consumed: {
        ...amountsOf([...unreserved, ...own]),
        ...sharedGpusOf(snapshot, name, allocated),
      },
      guarantees: unitsOf(known.get(name)?.quota?.guarantees ?? {}),
      limits: unitsOf(known.get(name)?.quota?.limits ?? {}),
      sharing: {
        ...fairStanding(snapshot, name, total),
        ...(yielding.length > 0 && { yielding: amountsOf(yielding) }),
        ...(personLimit && { person_limit: unitsOf(personLimit) }),
      },
    });
    yield;
  }
  return overview;
}

/** Shares of GPUs count toward a quota of `gpus`. */
function sharedGpusOf({ fair }: Snapshot, role: string, allocated: Resources): Amounts {
  const gpus = fair?.shares.get(role)?.use.gpus;
  return gpus && allocated.some(({ name }) => name === GPU_SHARE) ? unitsOf({ gpus }) : {};
}

function fairStanding(
  { fair }: Snapshot,
  role: string,
  total: Quantities,
): Partial<rimrock.RoleStanding> {
  const share = fair?.shares.get(role);
  const team = teamNumbersOf(share);
  if (!fair || !share) return { team };
  const { use, fairShare, past, reclaimsMs } = share;
  return {
    team,
    used_share: dominantShare(use, total).share,
    due: unitsOf(fairShare),
    due_share: Math.min(1, dominantShare(fairShare, total).share),
    ...(past && {
      past_share: past.share,
      past_gpu_share: past.gpuShare,
      effective_weight: past.weight,
    }),
    ...(reclaimsMs && { reclaims_seconds: Math.max(0, reclaimsMs - fair.nowMs) / 1_000 }),
  };
}

function frameworkStanding(
  frameworkId: string,
  { used, offered, offers }: Holding,
  total: Quantities,
): rimrock.FrameworkStanding {
  const share = dominantShare(spareAsCpus(addQuantities(used, offered)), total);
  return {
    framework_id: frameworkId,
    ...share,
    allocated: unitsOf(used),
    offered: unitsOf(offered),
    offers,
  };
}

/** Adds in thousandths, so that the sum has no floating-point error. */
export function addAmounts(a: Amounts, b: Amounts): Amounts {
  const sums = new Map<string, number>();
  for (const [name, amount] of [a, b].flatMap(Object.entries<number>)) {
    increment(sums, name, Math.round(amount * 1_000));
  }
  return unitsOf(Object.fromEntries(sums));
}

/** Sorted by name. */
export function amountsOf(resources: Iterable<Resource>): Amounts {
  const sums = new Map<string, number>();
  for (const resource of resources) increment(sums, shownName(resource), thousandthsIn(resource));
  return unitsOf(Object.fromEntries(sums));
}

/** Sorted by name. */
function unitsOf(quantities: Quantities): Amounts {
  const entries = Object.entries(quantities).sort(([a], [b]) => compareText(a, b));
  return Object.fromEntries(entries.map(([name, thousandths]) => [name, thousandths / 1_000]));
}

function thousandthsIn(resource: Resource): number {
  switch (resource.kind) {
    case "SCALAR":
      return resource.thousandths;
    case "RANGES":
      return resource.ranges.reduce((sum, [begin, end]) => sum + (end - begin + 1) * 1_000, 0);
    case "SET":
      return resource.items.length * 1_000;
    default:
      return unreachable(resource);
  }
}

function subtree(byRole: AllocatedResources, role: string): Resources {
  let sum: Resources = [];
  for (const [name, resources] of byRole) {
    if (name === role || isStrictlyBelow(name, role)) sum = add(sum, resources);
  }
  return sum;
}

/** Sums by role, without descendants. */
interface RoleHoldings {
  readonly used: AllocatedResources;
  /** The part of `used` that spare work has. */
  readonly spare: AllocatedResources;
  readonly offered: AllocatedResources;
  /** On connected agents. */
  readonly reserved: AllocatedResources;
  readonly frameworks: ReadonlyMap<string, ReadonlyMap<string, Holding>>;
  /** On connected agents. */
  readonly total: Quantities;
}

/** One framework's resources in one role. */
interface Holding {
  used: Quantities;
  offered: Quantities;
  offers: number;
}

function* sumsOf(snapshot: SnapshotRows): Generator<undefined, RoleHoldings> {
  const used = new Map<string, Resources>();
  const spare = new Map<string, Resources>();
  const offered = new Map<string, Resources>();
  const reserved = new Map<string, Resources>();
  const frameworks = new Map<string, Map<string, Holding>>();
  let total: Quantities = {};
  const note = ({ role, frameworkId }: { role: string; frameworkId: string }): Holding => {
    const holders = frameworks.get(role) ?? new Map<string, Holding>();
    frameworks.set(role, holders);
    const holding = holders.get(frameworkId) ?? { used: {}, offered: {}, offers: 0 };
    holders.set(frameworkId, holding);
    return holding;
  };
  const use = (holding: Holding, resources: Resources): void => {
    holding.used = addQuantities(holding.used, shownQuantities(resources));
  };
  for (const { id, roles } of snapshot.frameworks) {
    for (const role of roles) note({ role, frameworkId: id });
  }
  yield* inSteps(snapshot.tasks, (task) => {
    const holding = note(task);
    if (!holdsResources(task)) return;
    addTo(used, task);
    if (isSpareWork(task)) addTo(spare, task);
    use(holding, task.resources);
  });
  yield* inSteps(snapshot.executors, (executor) => {
    addTo(used, executor);
    use(note(executor), executor.resources);
  });
  yield* inSteps(snapshot.offers, (offer) => {
    const holding = note(offer);
    addTo(offered, offer);
    holding.offered = addQuantities(holding.offered, shownQuantities(offer.resources));
    holding.offers++;
  });
  yield* inSteps(snapshot.agents, (agent) => {
    addReserved(reserved, agent);
    if (agent.connection.state !== "CONNECTED") return;
    total = addQuantities(total, quantitiesOf(agent.total));
  });
  return { used, spare, offered, reserved, frameworks, total };
}

function addReserved(byRole: Map<string, Resources>, { connection, total }: AgentRow): void {
  if (connection.state !== "CONNECTED") return;
  for (const resource of total) {
    const role = resource.reservations.at(-1)?.role;
    if (role === undefined || role === ANY_ROLE) continue;
    addTo(byRole, { role, resources: [resource] });
  }
}

/** A role's resources are what is allocated and offered to it, as plain amounts. */
export function getRoles(snapshot: Snapshot): LongMessage<"mesos.v1.master.Response.GetRoles"> {
  return longMessage("mesos.v1.master.Response.GetRoles", (of) => [
    of.listIfAny("roles", function* () {
      for (const role of yield* rolesOverview(snapshot)) {
        const { name, weight, frameworkIds, allocated, offered } = role;
        // Mesos' clients do not know the last field, and skip it.
        const frameworks = frameworkIds.map((value) => ({ value }));
        yield {
          name,
          weight,
          frameworks,
          resources: scalarMessages(addAmounts(allocated, offered)),
          rimrock: roleStanding(role),
        };
      }
    }),
  ]);
}

function scalarMessages(amounts: Amounts): readonly mesos.Resource[] {
  return Object.entries(amounts).map(([name, value]) => ({
    ...(name === SPARE_NAME ? { name: "cpus", revocable: {} } : { name }),
    type: "SCALAR",
    scalar: { value },
  }));
}

/** Rimrock's additions to a role: its share, quota, usage and frameworks. */
export function roleStanding(role: RoleOverview): rimrock.RoleStanding {
  const { priority, share, guarantees, limits, consumed, allocated, offered, reserved } = role;
  return {
    priority,
    ...share,
    guarantees,
    limits,
    consumed,
    allocated,
    offered,
    reserved,
    frameworks: role.frameworks,
    ...(role.noticeMs !== undefined && { notice_seconds: role.noticeMs / 1_000 }),
    ...(role.lends && { lends: true }),
    ...role.sharing,
  };
}
