/**
 * The rules of allocation: what a client may be offered of an agent, or why nothing. Each rule
 * decides and explains, so `why` cannot drift from the allocator. Asking changes nothing.
 *
 * The engine is a shortcut through these rules for the common case. A new rule must be taught to
 * it, or the agents or clients concerned must be marked `BY_RULES` or `needsRules`.
 *
 * Mesos' rules: For each agent in service, the allocator walks the roles in the sorter's order, and
 * within a role its active, unsuppressed frameworks. Each one that passes capabilities, constraints
 * and filters takes all that it may of what is left: unreserved resources, and those reserved for
 * its role or an ancestor. A shared volume is handed out once per cycle.
 *
 * A first pass serves roles below their guarantee; a second serves all. Unreserved, non-revocable
 * scalars are cut so that the role stays within its limit and enough remains for all unmet
 * guarantees (the *headroom*). A MOUNT disk is never split. An offer needs 0.01 cpus or 32 MB,
 * unless the framework's `offer_filters` set another minimum for the role.
 *
 * Spare CPUs are never offered alone: they go along with other resources, as ports do.
 */

import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { add, isEmpty, resourcesFor } from "../../resources/algebra.ts";
import { isMetered } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { hasSpare } from "../../resources/spare.ts";
import { defined } from "../../std/assert.ts";
import { agentDomain } from "../facts/agent.ts";
import { strictIsolation } from "../facts/isolation.ts";
import { admits, constraintsOf, failingText } from "../facts/offer-constraints.ts";
import type { Filter } from "../state/filters.ts";
import { refuses } from "../state/filters.ts";
import type { AgentRow, FrameworkRow, OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { allocationOf } from "./allocation.ts";
import { type MismatchReason, mismatchOf, strip, withSpare } from "./capabilities.ts";
import { amountIn, DEFAULT_MINIMUM, isAllocatable, minimumOf } from "./minimum.ts";
import type { QuotaLedger, QuotaStage } from "./quota.ts";

/** An offer under consideration. */
export interface Candidate {
  readonly state: MasterState;
  readonly nowMs: number;
  readonly framework: FrameworkRow;
  readonly role: string;
  readonly agent: AgentRow;
  readonly stage: QuotaStage;
  /** For an offer that cannot repeat by itself, so the rate limits of decision 6 are not needed. */
  readonly skipsBrakes?: boolean;
  /** The deadline of a backfill offer. */
  readonly untilMs?: number;
  /** Thousandths of spare CPUs that go along. The planner of claims offers none. */
  readonly spare?: number;
}

interface Rule {
  /** The part of `resources` that the client may have; undefined rejects the offer. */
  allow(candidate: Candidate, resources: Resources): Resources | undefined;
  /** Why `allow` rejects the same arguments. */
  explain(candidate: Candidate, resources: Resources): Rejection;
}

/** A reason, with its facts under the names and in the units of the wire. */
export type Because<Reason, Facts extends keyof rimrock.WhyGroup = never> = Reason extends string
  ? { readonly reason: Reason } & { readonly [F in Facts]: NonNullable<rimrock.WhyGroup[F]> }
  : never;

export type Rejection =
  | Because<Exclude<MismatchReason, "FRAMEWORK_NOT_REGION_AWARE">>
  | Because<"FRAMEWORK_NOT_REGION_AWARE", "region" | "home_region">
  | Because<"CONSTRAINED", "role" | "constraint">
  | Because<"BELOW_MINIMUM">
  /** `role` is the top-level role, which has the limit. */
  | Because<"QUOTA_LIMIT", "role" | "kind" | "wanted" | "limit" | "consumed">
  /** What is free is held back for the unmet guarantees of other roles. */
  | Because<"QUOTA_HEADROOM", "kind" | "wanted" | "free" | "guaranteed">
  | (Because<"REFUSED" | "BRAKED", "until_seconds"> & { readonly call: RefusingCall })
  | Because<"AT_OFFER_CAP", "outstanding_offers">;

const CALLS = {
  DECLINED: "DECLINE",
  DECLINED_REPEATEDLY: "REPEATED_DECLINE",
  LEFT_OVER: "ACCEPT",
  INVALID_ACCEPT: "INVALID_ACCEPT",
  TIMED_OUT: "TIMEOUT",
} as const;
export type RefusingCall = (typeof CALLS)[keyof typeof CALLS];

const capabilityRule: Rule = {
  allow: (candidate, resources) => (mismatchIn(candidate) ? undefined : resources),
  explain(candidate) {
    const { agent, state } = candidate;
    const reason = defined(mismatchIn(candidate), "there is a mismatch");
    if (reason !== "FRAMEWORK_NOT_REGION_AWARE") return { reason };
    const region = agentDomain(agent)?.fault_domain?.region.name ?? "";
    return { reason, region, home_region: state.settings.domain?.fault_domain?.region.name ?? "" };
  },
};

function mismatchIn({ state, framework, role, agent }: Candidate): MismatchReason | undefined {
  const isStrict = strictIsolation(state.tables) !== undefined;
  return mismatchOf({ domain: state.settings.domain, isStrict }, framework, role, agent);
}

const constraintRule: Rule = {
  allow({ framework, role, agent }, resources) {
    const constraints = constraintsOf(framework);
    return constraints === undefined || admits(constraints, role, agent) ? resources : undefined;
  },
  explain({ framework, role, agent }) {
    return { reason: "CONSTRAINED", role, constraint: failingText(framework, role, agent) };
  },
};

/** Keeps what the role may use and the framework understands, if that is worth an offer. */
const minimumRule: Rule = {
  allow(candidate, resources) {
    const usable = strip(candidate.framework, resourcesFor(resources, candidate.role));
    return isWorthOffer(candidate, usable) ? usable : undefined;
  },
  explain: () => ({ reason: "BELOW_MINIMUM" }),
};

/** Spare CPUs count only toward a framework's own minimum: the default asks for CPUs or memory. */
function isWorthOffer({ framework, role, spare }: Candidate, resources: Resources): boolean {
  if (isAllocatable(framework, role, resources)) return true;
  if (!spare || isEmpty(resources) || minimumOf(framework, role) === DEFAULT_MINIMUM) return false;
  return isAllocatable(framework, role, withSpare(framework, resources, spare));
}

const quotaRule: Rule = {
  allow(candidate, resources) {
    const { state, role, stage, agent } = candidate;
    const allocation = allocationOf(state);
    const within = allocation.quota()?.within(role, resources, stage) ?? resources;
    const cut = allocation.withinGpuLimit({ role, agentId: agent.id, resources: within });
    return cut === resources || isWorthOffer(candidate, cut) ? cut : undefined;
  },
  explain({ state, framework, role, spare }, resources) {
    const quota = defined(allocationOf(state).quota(), "a role has a quota");
    // Quota does not withhold reserved or revocable resources.
    const exempt = withSpare(framework, resources, spare).filter(
      (resource) => !isMetered(resource),
    );
    for (const [kind, least] of minimumOf(framework, role).flatMap((set) => Object.entries(set))) {
      const wanted = least - amountIn(exempt, kind);
      const shortage = wanted > 0 && quotaShortage(quota, role, kind, wanted);
      if (shortage) return shortage;
    }
    return { reason: "BELOW_MINIMUM" };
  },
};

const filterRule: Rule = {
  allow: (candidate, resources) => (filterOf(candidate, resources) ? undefined : resources),
  explain(candidate, resources) {
    const { terms } = defined(filterOf(candidate, resources), "a filter matches");
    const reason = terms.blocksAll ? "BRAKED" : "REFUSED";
    const until_seconds = Math.max(0, terms.expiresAtMs - candidate.nowMs) / 1_000;
    return { reason, call: CALLS[terms.cause], until_seconds };
  },
};

export const offerCapRule: Rule = {
  allow: ({ state, framework }, resources) =>
    allocationOf(state).queue.isAtCap(framework.id) ? undefined : resources,
  explain: ({ state, framework }) => ({
    reason: "AT_OFFER_CAP",
    outstanding_offers: allocationOf(state).queue.offersOf(framework.id),
  }),
};

/** Each rule gets what the rules before it have left. */
const rules = [capabilityRule, constraintRule, minimumRule, quotaRule, filterRule, offerCapRule];

interface Verdict {
  readonly rejectedBy: Rule | undefined;
  /** What to offer, or else what `rejectedBy` rejected. */
  readonly resources: Resources;
  readonly isCutByQuota: boolean;
}

export function applyRules(candidate: Candidate, free: Resources): Verdict {
  let resources = free;
  let isCutByQuota = false;
  for (const rule of rules) {
    const allowed = rule.allow(candidate, resources);
    if (rule === quotaRule) isCutByQuota = allowed !== resources;
    if (allowed === undefined) return { rejectedBy: rule, resources, isCutByQuota };
    // After quota, which they are exempt from, and before the filters, which must see them.
    resources =
      rule === quotaRule ? withSpare(candidate.framework, allowed, candidate.spare) : allowed;
  }
  return { rejectedBy: undefined, resources, isCutByQuota };
}

/**
 * Whether the client could be offered another's offer once that is rescinded. Not if it has
 * declined those resources, or if its limit is used up and the offer does not count towards it.
 */
export function couldUse(
  candidate: Candidate,
  offer: Pick<OfferRow, "role" | "resources">,
): boolean {
  const { state, role, agent } = candidate;
  const general = [capabilityRule, constraintRule];
  if (general.some((rule) => rule.allow(candidate, offer.resources) === undefined)) return false;
  if (isEmpty(resourcesFor(offer.resources, role))) return false;
  const allocation = allocationOf(state);
  const [quota, top] = [allocation.quota(), topRole(role)];
  const isAtLimit = (kind: string) => quota && quota.leftOf(top, quota.kinds.numberOf(kind)) <= 0;
  const usable = minimumRule.allow(candidate, add(allocation.free(agent) ?? [], offer.resources));
  if (usable === undefined) return false;
  const all = withSpare(candidate.framework, usable, candidate.spare);
  const needed = hasSpare(all) ? ["mem"] : ["cpus", "mem"];
  if (top !== topRole(offer.role) && needed.some(isAtLimit)) return false;
  return filterOf(candidate, all) === undefined;
}

function filterOf(
  { state, framework, role, agent, skipsBrakes, untilMs }: Candidate,
  resources: Resources,
): Filter | undefined {
  const [client, slot] = [{ frameworkId: framework.id, role }, state.allocation.slotOf(agent.id)];
  if (!skipsBrakes) return state.filters.matching(client, slot, resources, untilMs);
  return state.filters.of(client, slot).find((it) => refuses(it, resources));
}

const GUARANTEES_NAMED = 5;

/** Why the role cannot have `wanted` more thousandths of the kind, if it cannot. */
function quotaShortage(
  quota: QuotaLedger,
  asker: string,
  kind: string,
  wanted: number,
): Rejection | undefined {
  const top = topRole(asker);
  const number = quota.kinds.numberOf(kind);
  const facts = { kind, wanted: wanted / 1_000 };
  const left = quota.leftOf(top, number);
  if (left < wanted) {
    const consumed = quota.consumedBy(top, number);
    const limit = (left + consumed) / 1_000;
    return { reason: "QUOTA_LIMIT", role: top, ...facts, limit, consumed: consumed / 1_000 };
  }
  const surplus = quota.surplusOf(number, asker);
  if (Math.max(surplus, quota.unmetOf(top, number)) >= wanted) return undefined;
  const guaranteed = [...quota.names()]
    .map((role) => ({ role, kind, lacking: quota.unmetOf(role, number) / 1_000 }))
    .filter(({ role, lacking }) => lacking > 0 && role !== top && !quota.lendsTo(role, asker))
    .slice(0, GUARANTEES_NAMED);
  const free = quota.freeOf(number) / 1_000;
  return { reason: "QUOTA_HEADROOM", ...facts, free, guaranteed };
}
