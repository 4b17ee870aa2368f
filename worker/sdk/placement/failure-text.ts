/** Puts placement failures into sentences, such as "Insufficient CPU on all 3 agents: …". */

import { agentLabel, shortId } from "../../protocol/ids.ts";
import { agentStateWord } from "../../protocol/records/agent-state.ts";
import type { AgentRecord } from "../../protocol/records/records.ts";
import { formatAmount, formatNumber } from "../../std/readable.ts";

export const EXCLUDED = "excluded by the";
const HOSTS_NAMED = 5;
const RESOURCE_NOUNS = new Map([
  ["cpus", "CPU"],
  ["mem", "memory"],
  ["gpus", "GPUs"],
]);

/** Too little of one scalar resource. Memory and disk are in megabytes. */
export interface Shortage {
  readonly name: string;
  readonly needed: number;
  readonly free: number;
  /** `free` is all that the agent has, so waiting does not help. */
  readonly isTotal?: true | undefined;
  /** That total leaves out what other roles have reserved. */
  readonly hasReserved?: true | undefined;
}

/** Agents that cannot run a task for the same reason. */
export interface FailureGroup {
  /** Completes "3 agents are …" as well as "Agent node1 is …". */
  readonly phrase: string;
  /** A `RejectionReason`, or the master's reason for making no offer. */
  readonly code?: string;
  readonly agents: number;
  /** A few of them. */
  readonly hostnames: readonly string[];
  /** In the order of `hostnames`. */
  readonly agentIds?: readonly string[];
  /** With the most that one of them has free. */
  readonly shortage?: Shortage | undefined;
  /** A clause that explains the failure better than `phrase` does. */
  readonly cause?: string | undefined;
}

export function resourceNoun(name: string): string {
  return RESOURCE_NOUNS.get(name) ?? name;
}

export function shortagePhrase({ name, needed }: Shortage): string {
  return `short of ${resourceNoun(name)} (needs ${formatAmount(name, needed)})`;
}

/** Merges the groups with equal phrases. Agents that match come first, then larger groups. */
export function mergeFailures(groups: readonly FailureGroup[]): readonly FailureGroup[] {
  const byPhrase = new Map<string, FailureGroup>();
  for (const group of groups) {
    const known = byPhrase.get(group.phrase);
    const roomier = (known?.shortage?.free ?? 0) > (group.shortage?.free ?? 0) ? known : group;
    const isTotal = (known ?? group).shortage?.isTotal && group.shortage?.isTotal;
    byPhrase.set(group.phrase, {
      ...group,
      agents: (known?.agents ?? 0) + group.agents,
      hostnames: [...(known?.hostnames ?? []), ...group.hostnames].slice(0, HOSTS_NAMED),
      agentIds: [...(known?.agentIds ?? []), ...(group.agentIds ?? [])].slice(0, HOSTS_NAMED),
      shortage: roomier?.shortage && { ...roomier.shortage, isTotal },
    });
  }
  const rankOf = ({ phrase }: FailureGroup): number => Number(phrase.startsWith(EXCLUDED));
  return [...byPhrase.values()].sort((a, b) => rankOf(a) - rankOf(b) || b.agents - a.agents);
}

/** A sentence for each group. `total` counts the agents that were examined, if that is known. */
export function failuresText(groups: readonly FailureGroup[], total?: number): string {
  return groups.map((group) => failureText(group, total)).join(" ");
}

/** For agents that match the work, but take no tasks. Undefined if there are none. */
export function unavailableText(
  agents: readonly Pick<AgentRecord, "id" | "hostname" | "state" | "obstacle" | "off">[],
): string | undefined {
  const [first] = agents;
  if (first === undefined) return undefined;
  const more =
    agents.length > 1 ? ` (${formatNumber(agents.length)} matching agents are unavailable)` : "";
  const next =
    !first.off && /^DRAIN|^DEACTIVATED/.test(first.state)
      ? "To use it again, run `rimrock agent reactivate"
      : "See `rimrock agent show";
  return `Agent ${first.hostname} matches, but is ${agentStateWord(first)}${more}. ${next} ${shortId(first.id)}\`.`;
}

/** Names the agents of a group. An older master sends no ids. */
export function hostLabels(group: {
  hostnames: readonly string[];
  agent_ids?: readonly string[];
}): string[] {
  return group.hostnames.map((hostname, at) => {
    const id = group.agent_ids?.[at];
    return id === undefined ? hostname : agentLabel({ id, hostname });
  });
}

function failureText(group: FailureGroup, total: number | undefined): string {
  const { phrase, agents, shortage, cause } = group;
  const where = agentsText(group, total);
  if (shortage !== undefined) {
    const needs = `needs ${formatAmount(shortage.name, shortage.needed)}`;
    return `Insufficient ${resourceNoun(shortage.name)} on ${where}: ${needs}, ${freeText(shortage, agents)}.`;
  }
  if (cause !== undefined)
    return `Cannot start on ${where.replace(/^all/, "any of the").replace(/^both agents/, "either agent")}: ${cause}.`;
  return `${where.charAt(0).toUpperCase()}${where.slice(1)} ${agents === 1 ? "is" : "are"} ${phrase}.`;
}

function agentsText({ agents, hostnames: [first] }: FailureGroup, total = 0): string {
  if (agents === 1) return first === undefined ? "1 agent" : `agent ${first}`;
  if (agents === total) return agents === 2 ? "both agents" : `all ${formatNumber(agents)} agents`;
  return `${formatNumber(agents)}${total > agents ? ` of ${formatNumber(total)}` : ""} agents`;
}

function freeText({ name, free, isTotal, hasReserved }: Shortage, agents: number): string {
  const amount = formatAmount(name, free);
  const scope = hasReserved ? "excluding other teams' reservations" : "in total";
  if (isTotal) return `the ${agents === 1 ? "agent" : "largest agent"} has ${amount} ${scope}`;
  if (free === 0) return "none is free";
  return `${agents === 1 ? "only" : "at most"} ${amount} is free`;
}
