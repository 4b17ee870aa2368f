/** The CPUs that running services hold and do not use, by their latest samples. */

import { SPARE_FEATURE } from "../protocol/agents/spare.ts";
import type { Amounts } from "../protocol/records/records.ts";
import { SERVICES_FRAMEWORK, serviceOf } from "../protocol/services/framework.ts";
import { groupsOf } from "../std/groups.ts";
import { formatCount, formatNumber } from "../std/readable.ts";
import { SchedulerError } from "./error.ts";
import { type Get, searchList } from "./get.ts";

/** The largest tasks. Each of their agents costs the master a read from disk. */
const TASKS_READ = 200;
const AGENTS_READ = 1_000;
const NAMED_MAX = 3;
/** Even an idle service uses a small share of its request, which agents' estimates ignore too. */
const NOISE = 0.05;

export interface ServiceFilter {
  readonly role?: string;
  readonly agent?: string;
}

export interface Load {
  readonly service: string;
  /** In CPUs. */
  readonly requested: number;
  /** Undefined until a sample has reached the master. */
  readonly used: number | undefined;
}

export type TaskLoad = Load & { readonly agentId: string };

/** Advice is left out if the master is too old for it, or the caller may not see tasks. */
export function unlessUnavailable<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error: unknown) => {
    if (SchedulerError.is(error) && [400, 403, 404].includes(error.status ?? 0)) return undefined;
    throw error;
  });
}

async function taskLoads(get: Get, filter: ServiceFilter = {}): Promise<TaskLoad[]> {
  const page = await unlessUnavailable(
    searchList(get, "tasks", {
      ...filter,
      framework: SERVICES_FRAMEWORK,
      state: ["running"],
      sort: "-resources.cpus",
      limit: TASKS_READ,
      fields: ["id", "framework", "agent", "resources", "measured"],
    }),
  );
  return (page?.tasks ?? []).flatMap((task) => {
    const [service, requested] = [serviceOf(task), task.resources.cpus];
    const used = task.measured?.cpus;
    return service && requested ? { service, agentId: task.agent.id, requested, used } : [];
  });
}

/** Those on agents that can offer spare CPUs, and have the rest of `wanted` free. */
export async function spareLoads(get: Get, wanted: Amounts = {}): Promise<TaskLoad[]> {
  const tasks = await taskLoads(get);
  if (tasks.every((it) => idleOf(it) <= 0)) return [];
  const page = await unlessUnavailable(
    searchList(get, "agents", {
      state: ["ACTIVE"],
      sort: "-allocated.cpus",
      limit: AGENTS_READ,
      fields: ["id", "features", "free"],
    }),
  );
  const able = (page?.agents ?? []).filter(
    ({ features, free }) =>
      features?.includes(SPARE_FEATURE) &&
      Object.entries(wanted).every(
        ([name, amount]) => name === "cpus" || (free[name] ?? 0) >= amount,
      ),
  );
  const ids = new Set(able.map(({ id }) => id));
  return tasks.filter(({ agentId }) => ids.has(agentId));
}

/** The service with the most idle CPUs comes first. */
export async function serviceLoads(get: Get, filter: ServiceFilter): Promise<Load[]> {
  return byService(await taskLoads(get, filter));
}

/**
 * "Services hold idle CPUs: /web uses 0.02 of 4." It counts only the agents on which they leave at
 * least `cpus` idle, and is undefined if there is none.
 */
export function idleText(tasks: readonly TaskLoad[], cpus: number): string | undefined {
  const agents = groupsOf(tasks, ({ agentId }) => agentId);
  const roomy = agents.filter((some) => sumOf(some, idleOf) >= cpus * (1 - NOISE));
  const idle = byService(roomy.flat()).filter((it) => idleOf(it) > it.requested * NOISE);
  if (idle.length === 0) return undefined;
  const named = idle
    .slice(0, NAMED_MAX)
    .map(
      (it) => `${it.service} uses ${formatNumber(it.used ?? 0)} of ${formatNumber(it.requested)}`,
    );
  if (idle.length > NAMED_MAX) named.push(`and ${formatCount(idle.length - NAMED_MAX, "other")}`);
  return `Services hold idle CPUs: ${named.join(", ")}.`;
}

/** A task without a sample counts as busy. */
function idleOf({ requested, used = requested }: Load): number {
  return requested - used;
}

function byService(tasks: readonly TaskLoad[]): Load[] {
  return groupsOf(tasks, ({ service }) => service)
    .map((all) => {
      const measured = all.filter(({ used }) => used !== undefined);
      return {
        service: all[0]?.service ?? "",
        requested: sumOf(measured, ({ requested }) => requested),
        used: measured.length > 0 ? sumOf(measured, ({ used = 0 }) => used) : undefined,
      };
    })
    .sort((a, b) => idleOf(b) - idleOf(a));
}

function sumOf(loads: readonly Load[], amountOf: (load: Load) => number): number {
  return loads.reduce((sum, load) => sum + amountOf(load), 0);
}
