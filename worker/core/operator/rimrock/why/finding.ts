/** What stands between a client and an agent: a reason, with the facts needed to act on it. */
import type { BuiltInName } from "../../../../api/built-ins.ts";
import type { FrameworkId } from "../../../../protocol/ids.ts";
import type { WaitsFor } from "../../../../protocol/records/claims.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import type { Because, Rejection } from "../../../allocator/rules.ts";

/** The id of the imaginary framework that stands in when a question names only resources. */
export const ANY_FRAMEWORK = "" as FrameworkId;

export type Finding = Cause & Contended & { readonly spare?: SpareStanding };

/** The agent's spare CPUs, for a framework that takes them and lacks others. Only in the text. */
export type SpareStanding = "ENOUGH" | "TOO_FEW" | "UNSUPPORTED";

/** Who gets the agent's freed resources first. The response has only its text and its shares. */
export type Contended = Pick<rimrock.WhyGroup, "share" | "other_share"> & {
  readonly waitsFor?: WaitsFor;
};

type Cause =
  | Problem
  | Exclude<Rejection, Because<"BELOW_MINIMUM">>
  /** The client holds an offer of the agent, or several that together suffice. */
  | Because<"OFFERED", "since_seconds">
  /** The offer will come with the next allocation. */
  | Because<"AVAILABLE">
  | Because<"AGENT_UNREACHABLE" | "AGENT_LEFT" | "AGENT_DRAINING", "since_seconds">
  | Because<"AGENT_OBSTRUCTED", "obstacle" | "since_seconds">
  | Because<"AGENT_DEACTIVATED" | "AGENT_OVERCOMMITTED">
  /** `fleet` is set if that fleet has switched the machine off. */
  | (Because<"AGENT_DRAINED"> & Pick<rimrock.WhyGroup, "fleet">)
  /** The client needs `amount`, but the whole agent has only `free` of `kind`. */
  | Because<"TOO_SMALL", "amount" | "kind" | "wanted" | "free">
  | Because<"RESERVED", "amount" | "role">
  | Because<"NOT_UNDERSTOOD", "amount" | "capability">
  /** As TOO_SMALL, but `free` is what tasks have left. */
  | (Because<"IN_USE", "amount" | "kind" | "wanted" | "free"> & Pick<rimrock.WhyGroup, "holder">)
  /** Enough is free, but kept for `claim`, which starts within `until_seconds` if that is known. */
  | (Because<"HELD_FOR_CLAIM", "claim" | "holder"> &
      Pick<rimrock.WhyGroup, "until_seconds" | "kept">)
  /** Another client has the offer. The shares are those of `Standings.compare`. */
  | Because<"LOWER_SHARE" | "EQUAL_SHARE", Lost | "share" | "other_share" | "difference">
  | Because<"HIGHER_PRIORITY", Lost | "priority" | "other_priority">
  /** The client subscribed after the offer; the policy drew lots; the cause is no longer known. */
  | Because<"CAME_LATER" | "DRAWN" | "OFFERED_TO_OTHER", Lost>;

/** `builtIn` is for the wording only; the response has no such field. */
export type NamedClient = rimrock.ClientName & { readonly builtIn?: BuiltInName };

type Lost = "holder" | "since_seconds";

/** What prevents all offers to a client. */
export type Problem =
  /** `until_seconds` counts down to its removal. `isSinceStart`: it may have left even earlier. */
  | (Because<"FRAMEWORK_AWAY", "since_seconds" | "until_seconds"> & {
      readonly isSinceStart: boolean;
    })
  | Because<"NOT_SUBSCRIBED_TO_ROLE" | "SUPPRESSED", "role">;

/** A finding with the agents and clients that it applies to. */
export type Explained = Finding &
  Pick<rimrock.WhyGroup, "agent_count" | "client_count" | "agents" | "clients">;

/** Findings with the same key form one group. */
export function keyOf(finding: Finding): string {
  const { reason } = finding;
  const role = "role" in finding ? finding.role : "";
  const holder = "holder" in finding ? finding.holder : undefined;
  const parts = [
    reason,
    role,
    "kind" in finding ? finding.kind : "",
    "call" in finding ? finding.call : "",
    "constraint" in finding ? finding.constraint : "",
    "capability" in finding ? finding.capability : "",
    "region" in finding ? finding.region : "",
    "obstacle" in finding ? finding.obstacle : "",
    "fleet" in finding ? finding.fleet : "",
    "claim" in finding ? finding.claim : "",
    "isSinceStart" in finding ? finding.isSinceStart : "",
    holder === undefined ? "" : `${holder.framework_id} ${holder.role}`,
    finding.spare ?? "",
    finding.waitsFor === undefined ? "" : JSON.stringify(finding.waitsFor),
  ];
  return parts.join("\n");
}

/** Merges findings with the same key: the longest wait, and the ranges of ends and shares. */
export function merged(a: Finding, b: Finding): Finding {
  return { ...a, ...mergedTimes(a, b), ...mergedShares(a, b) };
}

type Amounts = Pick<
  rimrock.WhyGroup,
  | Extract<keyof rimrock.WhyGroup, `${string}_${"seconds" | "most"}`>
  | "free"
  | "share"
  | "other_share"
  | "difference"
>;

type Facts = Pick<Finding, "reason"> & Amounts;

function mergedTimes(a: Facts, b: Facts): Amounts {
  const { since_seconds: since, until_seconds: until, free } = a;
  const last = a.until_last_seconds ?? until;
  return {
    ...(since !== undefined && { since_seconds: Math.max(since, b.since_seconds ?? 0) }),
    ...(until !== undefined && { until_seconds: Math.min(until, b.until_seconds ?? until) }),
    ...(last !== undefined && {
      until_last_seconds: Math.max(last, b.until_last_seconds ?? b.until_seconds ?? last),
    }),
    ...(free !== undefined && { free: Math.max(free, b.free ?? free) }),
  };
}

function mergedShares(a: Facts, b: Facts): Amounts {
  if (a.share === undefined || b.share === undefined) return {};
  const [other, otherB] = [a.other_share ?? 0, b.other_share ?? 0];
  const [difference, differenceB] = [a.difference ?? 0, b.difference ?? 0];
  return {
    share: Math.min(a.share, b.share),
    share_most: Math.max(a.share_most ?? a.share, b.share),
    other_share: Math.min(other, otherB),
    other_share_most: Math.max(a.other_share_most ?? other, otherB),
    difference: Math.min(difference, differenceB),
    difference_most: Math.max(a.difference_most ?? difference, differenceB),
  };
}
