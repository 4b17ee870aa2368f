/** The first lines of the reasons that a framework finds itself, chosen by codes. */

import type { ListedClaim } from "../../protocol/records/claims.ts";
import type { WhyAnswer, WhyGroup } from "../../protocol/rimrock/operator.ts";
import { type FailureGroup, failuresText, resourceNoun } from "../../sdk/placement/failure-text.ts";
import { firstLine, teamName } from "../../std/first-line.ts";
import { formatNumber, formatResource } from "../../std/readable.ts";

export interface Line {
  /**
   * FULL: other work has the room, and a claim knows who goes first. LACK: it has the ports or the
   * spare CPUs. UNAVAILABLE: an agent is out of service.
   * UNFIT: the work does not suit the agents.
   */
  readonly cause: "QUOTA" | "FULL" | "LACK" | "UNAVAILABLE" | "UNFIT";
  readonly text: string;
}

export interface Reason {
  /** Undefined if `details` begins with the cause. */
  readonly line?: Line;
  readonly details: string;
}

const MAKE_ROOM = "it starts when other work ends, or on a new agent";

export const FULL: Line = { cause: "FULL", text: `No agent has room; ${MAKE_ROOM}.` };

/** The master's reasons for agents that are out of service: their state, and what would help. */
const OUT_OF_SERVICE: Readonly<Record<string, readonly [state: string, step: string]>> = {
  AGENT_UNREACHABLE: ["unreachable", "restart"],
  AGENT_LEFT: ["stopped", "restart"],
  AGENT_OBSTRUCTED: ["unable to start tasks", "repair"],
  AGENT_DRAINING: ["draining", "reactivate"],
  AGENT_DRAINED: ["drained", "reactivate"],
  AGENT_DEACTIVATED: ["deactivated", "reactivate"],
};

/** The master's reasons for agents whose resources other work uses, or is about to. */
const TAKEN = /^IN_USE|^HELD_FOR_CLAIM|^OFFERED_TO|_SHARE$|^HIGHER_PRIORITY|^CAME_LATER|^DRAWN/;

/** Chooses between what the framework has found, and what the master says about the claim. */
export function decidingLine(claim: ListedClaim, line: Line | undefined): string | undefined {
  const { status, place, blocked_by, blocked_port, waits_for, victim_count } = claim;
  const own = firstLine(claim.reason);
  if (blocked_by || blocked_port) return own;
  if (line?.cause === "LACK" && !waits_for && victim_count === 0) return line.text;
  // A claim that holds agents can start on them, whatever is wrong with the others.
  if (status === "HOLDING") return own;
  const isTried = place !== undefined || status === "IMPOSSIBLE";
  return isTried && (line?.cause ?? "FULL") === "FULL" ? own : line?.text;
}

/** Undefined if the group's own text says it best. */
export function mastersLine({ reason, role, kind = "cpus", limit }: WhyGroup): Line | undefined {
  if (reason === "QUOTA_LIMIT") {
    const quota = `The quota of ${teamName(role ?? "*")} (${formatResource(kind, limit)})`;
    return { cause: "QUOTA", text: `${quota} leaves too little; stop other work, or raise it.` };
  }
  if (reason !== "QUOTA_HEADROOM") return TAKEN.test(reason) ? FULL : undefined;
  const text = `The free ${resourceNoun(kind)} capacity is guaranteed to other teams; lower a guarantee, or add agents.`;
  return { cause: "QUOTA", text };
}

/**
 * Agents that could run the work decide, however few they are: a quota first, since it applies to
 * all of them, then those out of service, then full ones.
 */
export function failuresLine(
  failures: readonly FailureGroup[],
  { groups = [], agents: total }: Partial<WhyAnswer> = {},
): Line | undefined {
  const quota = groups.map(mastersLine).find((it) => it?.cause === "QUOTA");
  if (quota && failures.some(({ code }) => code?.startsWith("QUOTA"))) return quota;
  for (const { code = "", agents, hostnames } of failures) {
    const [state, step] = OUT_OF_SERVICE[code] ?? [];
    if (state === undefined) continue;
    const who = agents === 1 ? `Agent ${hostnames[0]} is` : `${formatNumber(agents)} agents are`;
    // Nothing says whether the absent agent is large enough, so the size comes first.
    const others = failures.some(({ shortage }) => shortage?.isTotal)
      ? "no other is large enough; ask for less, "
      : "no other can take it; ";
    const text = `${who} ${state}, and ${others}${step} ${agents === 1 ? "that agent" : "them"}, or add one.`;
    return { cause: "UNAVAILABLE", text };
  }
  if (failures.some(({ code }) => code === "InsufficientPorts")) {
    const text =
      "No agent has its host ports free; use named ports, or stop the task that has them.";
    return { cause: "LACK", text };
  }
  const isFull = ({ code = "", shortage }: FailureGroup): boolean =>
    shortage ? !shortage.isTotal : TAKEN.test(code);
  const full = failures.find(isFull);
  if (full) {
    const isNarrowed = failures.some(({ code }) => code === "UnfulfilledConstraint");
    const where = isNarrowed ? "The agents that it may use are full" : "No agent has room";
    const needs = full.shortage && formatResource(full.shortage.name, full.shortage.needed);
    return { cause: "FULL", text: `${where}${needs ? ` (needs ${needs})` : ""}; ${MAKE_ROOM}.` };
  }
  const [first] = failures;
  return first && { cause: "UNFIT", text: firstLine(failuresText([first], total)) };
}
