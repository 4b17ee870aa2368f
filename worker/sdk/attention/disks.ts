/** Agents whose disks are filling up, and roles that are filling the store of uploads. */

import { UPLOAD_METRICS } from "../../protocol/files/blobs.ts";
import { DISK_PRESSURE_ATTRIBUTE } from "../../protocol/records/agent-state.ts";
import { SERVICES_FRAMEWORK } from "../../protocol/services/framework.ts";
import { teamName } from "../../std/first-line.ts";
import { formatAmount } from "../../std/readable.ts";
import type { Clock } from "../clock.ts";
import { type Get, searchList } from "../get.ts";
import { usedText, withUsage } from "../volume-usage.ts";
import { hasBuiltIn } from "./built-in.ts";
import { type Concern, concern } from "./concerns.ts";

/** Each measurement is a request to the agent. */
const MEASURED_AGENTS = 3;

export async function surveyDisks(get: Get, clock: Clock): Promise<Concern[]> {
  const filter = { state: ["live"], attribute: [DISK_PRESSURE_ATTRIBUTE], limit: 20 } as const;
  const { agents } = await searchList(get, "agents", filter);
  const hasServices = agents.length > 0 && (await hasBuiltIn(get, SERVICES_FRAMEWORK));
  const measured = hasServices ? agents.slice(0, MEASURED_AGENTS) : [];
  // The warning matters even if its cause cannot be found.
  const causes = await Promise.all(
    measured.map(({ id }) => largestVolumeText(get, clock, id).catch(() => "")),
  );
  return agents.map(({ id, hostname, attributes }, at) =>
    concern(
      "agent.disk",
      { id, name: hostname },
      {
        why:
          `It has reached ${attributes[DISK_PRESSURE_ATTRIBUTE]} % of its space or inodes. ${causes[at] ?? ""}` +
          "Free up space, or the agent will delete finished tasks' logs and results, and writes to volumes may fail",
        about: { kind: "agent", id },
      },
    ),
  );
}

/** A sentence with a space after it, or nothing. */
async function largestVolumeText(get: Get, clock: Clock, agent: string): Promise<string> {
  const { volumes } = await get("GET /volumes", { agent });
  const usage = (id: string) => get("GET /volumes/usage", { id });
  const measured = await withUsage({ volumes: { usage }, clock }, volumes);
  const [largest] = measured.sort((a, b) => (b.used_mb ?? 0) - (a.used_mb ?? 0));
  if (!largest?.used_mb) return "";
  const { name, service, role, size_mb } = largest;
  return (
    `The largest measured volume, ${name} of service ${service} in ${teamName(role)}, uses ` +
    `${usedText(largest)}, and has reserved ${formatAmount("disk", size_mb)}. `
  );
}

export function uploadConcerns(metrics: Readonly<Record<string, number>>): Concern[] {
  return Object.entries(metrics)
    .filter(([name]) => name.startsWith(UPLOAD_METRICS))
    .map(([name, percent]) => {
      const id = name.slice(UPLOAD_METRICS.length);
      return concern(
        "role.uploads",
        { id, percent },
        {
          why:
            "At the limit, it cannot upload images or large files. " +
            "Delete the services, jobs and runs that it no longer needs, or raise RIMROCK_UPLOAD_LIMIT",
          about: { kind: "role", id },
        },
      );
    });
}
