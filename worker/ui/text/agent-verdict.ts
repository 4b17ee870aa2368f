/** Agents' states in sentences. */
import type { ListCounts, ListedAgent } from "../../protocol/records/lists.ts";
import { type AgentState, type Amounts, agentStates } from "../../protocol/records/records.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";

export function agentVerdict({
  hostname,
  id,
  state,
  tasks,
}: Pick<ListedAgent, "hostname" | "id" | "state" | "tasks">): string {
  const load = formatCount(tasks, "task");
  const phrases: { readonly [S in AgentState]: string } = {
    ACTIVE: tasks > 0 ? `runs ${load}` : "is idle",
    DEACTIVATED: tasks > 0 ? `is deactivated and still runs ${load}` : "is deactivated",
    DRAINING: tasks > 0 ? `is draining: ${load} left` : "is draining",
    DRAINED: "is drained",
    OBSTRUCTED: "cannot start tasks",
    STOPPED: "was stopped",
    UNREACHABLE: "is unreachable",
    GONE: "is gone",
    REMOVED: "was removed",
  };
  return `${hostname || id} ${phrases[state]}`;
}

/** What a state means, and what to do about it. */
export const agentAdvice: { readonly [S in AgentState]?: string } = {
  DEACTIVATED: "It is not offered to frameworks until you reactivate it.",
  DRAINED:
    "Its last task has ended, and the frameworks know. Reactivate it when the machine is ready again.",
  OBSTRUCTED: "Its tasks keep running. It is offered again as soon as the obstacle is gone.",
  STOPPED:
    "The agent's process has ended; its tasks may still run. Start it again on the machine, or it becomes unreachable.",
  UNREACHABLE:
    "The master hears nothing from it; its tasks may still run. Check the machine and its network. If it will never return, mark it gone.",
  GONE: "It cannot return under this id. To use the machine again, add it with an empty work directory.",
};

/** "40 agents: 1 unreachable, 2 draining". Gone agents do not count. */
export function agentsVerdict(states: ListCounts["states"]): string {
  const present = agentStates.filter((state) => state !== "GONE" && states[state]).reverse();
  const count = present.reduce((sum, state) => sum + (states[state] ?? 0), 0);
  const unusual = present
    .filter((state) => state !== "ACTIVE")
    .map((state) => `${formatNumber(states[state] ?? 0)} ${state.toLowerCase()}`);
  if (count === 0) return "No agents";
  if (unusual.length > 0) return `${formatCount(count, "agent")}: ${unusual.join(", ")}`;
  return count === 1 ? "1 agent, active" : `${formatNumber(count)} agents, all active`;
}

/** Whether calls can reach the agent. */
export function isConnected({ state }: Pick<ListedAgent, "state">): boolean {
  return !["STOPPED", "UNREACHABLE", "GONE", "REMOVED"].includes(state);
}

/** The names that occur, with the usual ones first. */
export function resourceNames(amounts: readonly Amounts[]): readonly string[] {
  const names = new Set(amounts.flatMap(Object.keys));
  return [...new Set(["cpus", "mem", "disk", ...names])].filter((name) => names.has(name));
}
