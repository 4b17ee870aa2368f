/** Agents' states in sentences. */

import type { ListCounts, ListedAgent } from "../../protocol/records/lists.ts";
import { type AgentState, type Amounts, agentStates } from "../../protocol/records/records.ts";
import { stateCounts } from "../../sdk/views/states.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";

export function agentVerdict({
  hostname,
  id,
  state,
  tasks,
  off,
}: Pick<ListedAgent, "hostname" | "id" | "state" | "tasks" | "off">): string {
  const load = formatCount(tasks, "task");
  const phrases: { readonly [S in AgentState]: string } = {
    ACTIVE: tasks > 0 ? `is running ${load}` : "is idle",
    DEACTIVATED: tasks > 0 ? `is deactivated and still running ${load}` : "is deactivated",
    DRAINING: tasks > 0 ? `is draining: ${load} left` : "is draining",
    DRAINED: off ? "is off" : "is drained",
    OBSTRUCTED: "cannot start tasks",
    STOPPED: "was stopped",
    UNREACHABLE: "is unreachable",
    GONE: "is gone",
    REMOVED: "was removed",
  };
  return `${hostname || id} ${phrases[state]}`;
}

/** What the agent's state means, and what to do about it. */
export function adviceOn({
  state,
  off,
  fleet,
}: Pick<ListedAgent, "state" | "off" | "fleet">): string | undefined {
  if (off) return `This machine is off. Fleet ${fleet} switches it on when work waits for it.`;
  if (fleet && state === "GONE") return `This machine of fleet ${fleet} has been deleted.`;
  return ADVICE[state];
}

const ADVICE: { readonly [S in AgentState]?: string } = {
  DEACTIVATED: "No new tasks are scheduled on this machine until you reactivate it.",
  DRAINED: "All tasks on this machine have stopped. Reactivate it when it is ready again.",
  OBSTRUCTED:
    "Existing tasks keep running. New tasks are scheduled on this machine again as soon as the problem is fixed.",
  STOPPED:
    "The agent process has exited, but its tasks may still be running. Restart the agent on the machine, or it will be marked unreachable.",
  UNREACHABLE:
    "The master has lost contact with this machine, but its tasks may still be running. " +
    "Check the machine and its network. If it will never return, mark it gone.",
  GONE: "This machine was removed permanently and cannot reconnect with this ID. To use the machine again, start an agent with an empty work directory.",
};

/** "40 agents: 1 unreachable, 2 draining". Gone agents do not count. */
export function agentsVerdict(states: ListCounts["states"]): string {
  const present = ["OFF", ...agentStates]
    .filter((state) => state !== "GONE" && states[state])
    .reverse();
  const count = present.reduce((sum, state) => sum + (states[state] ?? 0), 0);
  const unusual = present.filter((state) => state !== "ACTIVE");
  if (count === 0) return "No machines";
  if (unusual.length > 0)
    return `${formatCount(count, "machine")}: ${stateCounts(states, unusual)}`;
  return count === 1 ? "1 machine, active" : `${formatNumber(count)} machines, all active`;
}

/** Whether calls can reach the agent. */
export function isConnected({ state, off }: Pick<ListedAgent, "state" | "off">): boolean {
  return !off && !["STOPPED", "UNREACHABLE", "GONE", "REMOVED"].includes(state);
}

/** The names that occur, with the usual ones first. */
export function resourceNames(amounts: readonly Amounts[]): readonly string[] {
  const names = new Set(amounts.flatMap(Object.keys));
  return [...new Set(["cpus", "mem", "disk", ...names])].filter((name) => names.has(name));
}
