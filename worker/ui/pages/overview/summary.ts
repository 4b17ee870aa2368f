/** What the overview reads in one go, so that a busy cluster slows all of it down together. */

import type { ListedJob } from "../../../protocol/jobs/answers.ts";
import { JOBS_FRAMEWORK } from "../../../protocol/jobs/framework.ts";
import type { Counts, ListedAgent } from "../../../protocol/records/lists.ts";
import type { ListedService } from "../../../protocol/services/answers.ts";
import { SERVICES_FRAMEWORK } from "../../../protocol/services/framework.ts";
import { hasBuiltIn } from "../../../sdk/attention/built-in.ts";
import { liveFrameworks, type Survey, survey } from "../../../sdk/attention/survey.ts";
import { systemClock } from "../../../sdk/clock.ts";
import { troubledStates } from "../../../sdk/views/service.ts";
import { get, search } from "../../client/api.ts";

const ROWS = 5;
const AGENT_FIELDS = ["id", "hostname", "state", "obstacle", "total", "allocated"] as const;

export type AgentRow = Pick<ListedAgent, (typeof AGENT_FIELDS)[number] | "off">;

/** Each list has a few rows, those in trouble first. */
export interface Summary extends Survey {
  readonly services: readonly ListedService[];
  readonly jobs: readonly ListedJob[];
  readonly agents: readonly AgentRow[];
}

export async function readSummary(): Promise<Summary> {
  const limit = ROWS;
  const services = async (state?: readonly string[]) =>
    (await get("GET /services", { state, limit })).services;
  const jobs = async (state?: readonly string[]) => (await get("GET /jobs", { state, limit })).jobs;
  const agents = async (state: readonly string[]) =>
    (await search("agents", { state, limit, sort: "name", fields: AGENT_FIELDS })).agents;
  const frameworks = liveFrameworks(get);
  // A read of services or jobs would start their framework in a cluster that has none.
  const ifUsed = async <Row>(name: string, read: () => Promise<readonly Row[]>) =>
    (await hasBuiltIn(get, name, await frameworks)) ? await read() : [];
  // These run beside the survey, but count, and may fail, only if it finds something to list.
  const usual = {
    services: ifUsed(SERVICES_FRAMEWORK, services),
    jobs: ifUsed(JOBS_FRAMEWORK, jobs),
    agents: agents(["live"]),
  };
  void Promise.allSettled(Object.values(usual));
  const found = await survey(get, systemClock, frameworks);
  const { counts, concerns } = found;
  const isTroubled = (kind: string): boolean =>
    concerns.some(({ about }) => about.kind.startsWith(kind));
  const [serviceRows, jobRows, agentRows] = await Promise.all([
    firstOf(
      ({ id }) => id,
      [
        totalOf(counts.services, troubledStates) > 0 && services(troubledStates),
        totalOf(counts.services) > 0 && usual.services,
      ],
    ),
    firstOf(
      ({ name }) => name,
      [isTroubled("job") && jobs(["troubled"]), totalOf(counts.jobs) > 0 && usual.jobs],
    ),
    firstOf(
      ({ id }) => id,
      [
        isTroubled("agent") && agents(["troubled"]),
        totalOf(counts.agents) > 0 && usual.agents,
        found.agents_off !== undefined && agents(["off"]),
      ],
    ),
  ]);
  return { ...found, services: serviceRows, jobs: jobRows, agents: agentRows };
}

async function firstOf<Row>(
  keyOf: (row: Row) => string,
  lists: readonly (false | Promise<readonly Row[]>)[],
): Promise<Row[]> {
  const rows = (await Promise.all(lists)).flatMap((list) => list || []);
  return [...new Map(rows.map((row) => [keyOf(row), row])).values()].slice(0, ROWS);
}

export function totalOf(
  counts: Counts = {},
  states: readonly string[] = Object.keys(counts),
): number {
  return states.reduce((sum, state) => sum + (counts[state] ?? 0), 0);
}
