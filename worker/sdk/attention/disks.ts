/** Agents whose disks are filling up. */
import { DISK_PRESSURE_ATTRIBUTE } from "../../protocol/records/agent-state.ts";
import { type Get, searchList } from "../get.ts";
import type { Concern } from "./concerns.ts";

export async function surveyDisks(get: Get): Promise<Concern[]> {
  const filter = { state: ["live"], attribute: [DISK_PRESSURE_ATTRIBUTE], limit: 20 } as const;
  const { agents } = await searchList(get, "agents", filter);
  return agents.map(({ id, hostname, attributes }) => ({
    severity: "waiting",
    what: `The disk of agent ${hostname} is filling up`,
    why:
      `It has reached ${attributes[DISK_PRESSURE_ATTRIBUTE]} % of its space or inodes. ` +
      "Free up space, or the agent will delete finished tasks' logs and results, and writes to volumes may fail",
    next: "List its volumes",
    command: ["volume", "list", "--agent", id],
    about: { kind: "agent", id },
  }));
}
