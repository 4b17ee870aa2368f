/** Pending work as the built-in frameworks describe it, and the claim that stands for it. */

import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import {
  CLAIM_AMOUNT_MAX,
  CLAIM_COUNT_MAX,
  CLAIM_KINDS_MAX,
  CLAIM_LIMIT_SECONDS_MAX,
  CLAIM_NAME_LENGTH_MAX,
  CLAIM_PORTS_MAX,
} from "../../protocol/claim-limits.ts";
import { compileExpression } from "../../protocol/expression.ts";
import type * as sharing from "../../protocol/rimrock/sharing.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import type { Peers } from "../../sdk/placement/constraints.ts";
import { leastGpuMemory } from "../../sdk/placement/gpus.ts";
import { type Constraint, keepsData, type Needs, totalScalars } from "../../sdk/placement/needs.ts";
import { isHostname } from "../../sdk/placement/site.ts";
import type { Spread } from "../../sdk/placement/spread.ts";
import { least } from "../../std/least.ts";
import { withoutUndefined } from "../../std/plain-json.ts";
import type { Author } from "./contract.ts";

/** Instances of equal needs that are ready to launch. */
export interface Pending {
  /** The claim keeps its place for as long as this stays. */
  readonly id: string;
  /** As its user knows it: "run solver-1a2b", "job nightly". */
  readonly name: string;
  readonly needs: Needs;
  /** How many instances to hold resources for. */
  readonly count: number;
  /** Further instances, for which the master may preempt or catch up. */
  readonly backlog?: number;
  /** The instances of other work of the same size, which has no claim of its own. */
  readonly similar?: number;
  /** The claim is made with these rights. */
  readonly author: Author;
  readonly user?: string;
  /** When it became ready to launch. */
  readonly sinceMs: number;
  /** How long it waits for an offer before it is claimed. Default: `CLAIM_AFTER_MS`. */
  readonly claimAfterMs?: number;
  /** The master may be keeping resources under its id, so it needs a claim of its own. */
  readonly isKept?: boolean;
  /** Up to `count` instances may each borrow the CPUs of one of these tasks. Only for services. */
  readonly loans?: { readonly count: number; readonly lenders: readonly string[] } | undefined;
  /** It may preempt up to its role's fair share, whatever the policy says. Only for services. */
  readonly reclaims?: boolean;
  /** Its instances reserve their resources before they start. */
  readonly reserves?: boolean;
  /** All instances start at once, or none. Such work is claimed without delay. */
  readonly together?: boolean;
  readonly perAgent?: number;
  /** The time limit of its tasks, with the grace period. Only work that has one may backfill. */
  readonly limitSeconds?: number;
  /** The shortest such limit among it and the work in `similar`. */
  readonly shortestSeconds?: number;
  /**
   * FIRM: it stays first in its role, unless work with a higher priority arrives. OPEN: other work
   * that is waiting may yet go first. Without either, the order depends only on what arrives.
   */
  readonly place?: "FIRM" | "OPEN";
  /** When all of it is stopped, whether it has started or not. */
  readonly deadlineMs?: number;
  /** When a retry set that deadline. */
  readonly retriedMs?: number;
  /** The ids of the only agents that it can use. */
  readonly agents?: readonly string[];
  /** The ids of agents that it cannot use. Only for demand, which new machines must match. */
  readonly avoided?: ReadonlySet<string>;
  /** Where its other instances run. Called only for a constraint that counts them. */
  readonly spread?: () => Spread;
  /** Likewise, but only the instances that stay, and how many there should be. For demand. */
  readonly peers?: () => Peers;
}

/** What a claim depends on besides its work. */
export interface Cluster {
  readonly homeRegion: string | undefined;
  readonly hasFleets: boolean;
}

/** Less than the master takes. A claim that says less only has more deliveries declined. */
const LISTED_AGENTS_MAX = 1_000;
const CONSTRAINTS_LENGTH_MAX = 8_000;
/** A claim holds for no more instances at once. */
const BACKLOG_MAX = 1_000;

const shapes = new WeakMap<Needs, string>();

/** Equal for equal needs. */
export function shapeOf(needs: Needs): string {
  const shape = shapes.get(needs) ?? JSON.stringify(needs);
  shapes.set(needs, shape);
  return shape;
}

/** The CPUs that a task frees beside its GPU go to other work, unless a claim stands already. */
export function needsGpus({ parts }: Needs): boolean {
  return parts.some(({ scalars }) => Boolean(scalars.gpus || scalars[GPU_SHARE]));
}

/** The longest that it may run if it starts at `startMs`. Undefined without any limit. */
export function limitMsOf(
  { limitSeconds, deadlineMs }: Pending,
  startMs: number,
): number | undefined {
  return least([limitSeconds && limitSeconds * 1_000, deadlineMs && deadlineMs - startMs]);
}

/**
 * Undefined if nothing can be held for the work. The master rejects a whole REQUEST for one claim
 * beyond its limits, so what a definition may exceed is cut here.
 */
export function claimOf(
  pending: Pending,
  avoided: readonly string[],
  { homeRegion, hasFleets }: Cluster,
): sharing.Claim | undefined {
  const { id, needs, count, together, agents, retriedMs, sinceMs } = pending;
  // Not the time that is left, because a claim that changes loses its holds.
  const limitSeconds = (limitMsOf(pending, retriedMs ?? sinceMs) ?? Infinity) / 1_000;
  const resources = resourcesOf(needs);
  const amounts = Object.entries(resources);
  const isHoldable =
    amounts.length > 0 &&
    amounts.length <= CLAIM_KINDS_MAX &&
    amounts.every(([name, it]) => it <= CLAIM_AMOUNT_MAX && name.length <= CLAIM_NAME_LENGTH_MAX);
  if (!isHoldable || id.length > CLAIM_NAME_LENGTH_MAX) return undefined;
  const usable = agents?.filter((it) => !avoided.includes(it)).slice(0, LISTED_AGENTS_MAX);
  if (usable?.length === 0) return undefined;
  const perHost = perHostOf(needs);
  const perAgent = Math.min(pending.perAgent ?? needs.perAgent ?? Infinity, perHost);
  const crowded = perHost < Infinity ? (pending.spread?.().agentsWith(perHost) ?? []) : [];
  const avoidedAgents = usable ? [] : [...new Set([...avoided, ...crowded])];
  const constraints = constraintsOf(needs.constraints ?? [], homeRegion);
  const isShort = JSON.stringify(constraints ?? "").length <= CONSTRAINTS_LENGTH_MAX;
  return withoutUndefined({
    id,
    name: pending.name,
    author: pending.author.value,
    user: pending.user || undefined,
    role: needs.role,
    count: Math.min(count, usable?.length ?? CLAIM_COUNT_MAX),
    resources,
    ports: claimedPorts(needs),
    per_agent: perAgent <= CLAIM_COUNT_MAX ? perAgent : undefined,
    together: together || undefined,
    spread: needs.placement === "spread" || undefined,
    constraints: isShort ? constraints : undefined,
    agents: usable,
    avoided_agents:
      avoidedAgents.length > 0 ? avoidedAgents.slice(0, LISTED_AGENTS_MAX).sort() : undefined,
    abilities: abilitiesOf(needs, hasFleets),
    limit_seconds: validLimit(limitSeconds),
    backfill_seconds: validLimit(pending.shortestSeconds),
    may_yield: pending.place === "OPEN" || undefined,
    lenders: pending.loans?.lenders,
    loans: pending.loans?.count,
    reclaims: pending.reclaims || undefined,
    reserves: pending.reserves || undefined,
    backlog: Math.min(pending.backlog ?? 0, BACKLOG_MAX) || undefined,
    similar: Math.min(pending.similar ?? 0, BACKLOG_MAX) || undefined,
  });
}

function validLimit(seconds = Infinity): number | undefined {
  return seconds > 0 && seconds <= CLAIM_LIMIT_SECONDS_MAX ? seconds : undefined;
}

/** Only the machines of fleets lack "volumes", and an older master would reject that name. */
function abilitiesOf(needs: Needs, hasFleets: boolean): Needs["abilities"] {
  if (!keepsData(needs)) return needs.abilities;
  const others = needs.abilities?.filter((it) => it !== "volumes");
  return hasFleets ? [...(others ?? []), "volumes"] : others;
}

/** A new volume on the root disk takes its size from the same amount as the sandbox. */
function resourcesOf({ parts, volumes = [] }: Needs): Record<string, number> {
  const disks = volumes.filter(({ type }) => type === "root").map(({ sizeMb }) => sizeMb);
  const all = [...parts, ...disks.map((disk) => ({ scalars: { disk } }))];
  return Object.fromEntries(totalScalars({ parts: all }));
}

/** The fixed ones come first, in case there are too many. */
function claimedPorts({ parts }: Needs): readonly number[] | undefined {
  const all = parts.flatMap(({ ports = [] }) => ports);
  const ports = [...new Set(all.filter(Boolean)), ...all.filter((port) => port === 0)];
  return ports.length > 0 ? ports.slice(0, CLAIM_PORTS_MAX) : undefined;
}

/** A limit for any field is also one for each agent, and a fixed port can be used once. */
function perHostOf({ constraints = [], parts }: Needs): number {
  if (parts.some(({ ports = [] }) => ports.some((port) => port !== 0))) return 1;
  return Math.min(
    ...constraints.map(({ operator, value }) => {
      if (operator === "UNIQUE") return 1;
      return operator === "MAX_PER" ? Number(value) : Infinity;
    }),
  );
}

/** Admits every agent that the constraints admit, and as few others as the master can tell. */
function constraintsOf(
  constraints: readonly Constraint[],
  homeRegion: string | undefined,
): scheduler.OfferConstraintsRoleConstraints | undefined {
  const all = constraints.flatMap((constraint) => {
    const selector = selectorOf(constraint.field);
    const minimum = constraint.operator === "GPU_MEMORY" && {
      rimrock_minimum: leastGpuMemory(Number(constraint.value)),
    };
    return predicatesOf(constraint).map((predicate) => ({ selector, predicate, ...minimum }));
  });
  if (homeRegion === undefined || constraints.some(({ field }) => field === "@region"))
    return all.length > 0 ? { groups: [{ attribute_constraints: all }] } : undefined;
  const selector = selectorOf("@region");
  const atHome = [{ text_equals: { value: homeRegion } }, { not_exists: {} }];
  return {
    groups: atHome.map((predicate) => ({
      attribute_constraints: [...all, { selector, predicate }],
    })),
  };
}

function selectorOf(field: string): scheduler.AttributeConstraintSelector {
  if (isHostname(field)) return { pseudoattribute_type: "HOSTNAME" };
  if (field === "@region") return { pseudoattribute_type: "REGION" };
  return field === "@zone" ? { pseudoattribute_type: "ZONE" } : { attribute_name: field };
}

function predicatesOf(constraint: Constraint): readonly scheduler.AttributeConstraintPredicate[] {
  const { operator, value = "" } = constraint;
  if (operator === "GPU_MODEL")
    return [{ text_matches: { regex: `(?i).*${value.replace(/[!-/:-@[-^`{-~]/g, "\\$&")}.*` } }];
  const isExpression = operator === "LIKE" || operator === "UNLIKE";
  // The master takes only smaller expressions than a definition may have.
  if (isExpression && compileExpression(value).ok) {
    const test = { regex: value };
    return [operator === "LIKE" ? { text_matches: test } : { text_not_matches: test }];
  }
  if (operator === "UNLIKE") return [];
  const isEquality = operator === "IS" || operator === "HAS" || operator === "CLUSTER";
  // "2.50" also matches the text "2.5", and "" is a number too.
  return [isEquality && Number.isNaN(Number(value)) ? { text_equals: { value } } : { exists: {} }];
}
