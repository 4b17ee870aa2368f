/** Agents whose disks are filling up, and roles that are filling the store of uploads. */
import { UPLOAD_METRICS } from "../../protocol/blobs.ts";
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

export function uploadConcerns(metrics: Readonly<Record<string, number>>): Concern[] {
  return Object.entries(metrics)
    .filter(([name]) => name.startsWith(UPLOAD_METRICS))
    .map(([name, percent]) => {
      const id = name.slice(UPLOAD_METRICS.length);
      return {
        severity: "waiting",
        what: `Role ${id} has used ${percent} % of its upload limit`,
        why: "At the limit, it cannot upload images or large files. Delete the services, jobs and runs that it no longer needs, or raise RIMROCK_UPLOAD_LIMIT",
        next: "List the services",
        command: ["service", "list"],
        about: { kind: "role", id },
      };
    });
}
