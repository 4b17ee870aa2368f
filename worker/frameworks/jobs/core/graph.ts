/** Walks along parents and children. */

import { maySee } from "../../core/rights.ts";
import { lastDueMs } from "../model/schedule.ts";
import { GRAPH_MAX } from "./limits.ts";
import { isLive, type JobRow } from "./rows.ts";
import type { State } from "./state.ts";

export type Edges = Pick<State, "parentsOf" | "childrenOf">;

/** All names connected to these, whether saved or only named. It stops beyond GRAPH_MAX. */
export function relativesOf(edges: Edges, names: readonly string[]): readonly string[] {
  const found = new Set(names);
  for (const name of found) {
    if (found.size > GRAPH_MAX) break;
    for (const next of [...edges.parentsOf(name), ...edges.childrenOf(name)]) found.add(next);
  }
  return [...found];
}

/** A cycle among the ancestors of these jobs, parents first. It ends with its first name. */
export function cycleAbove(edges: Edges, names: readonly string[]): readonly string[] | undefined {
  const cleared = new Set<string>();
  const search = (starts: readonly string[], path: readonly string[]): string[] | undefined => {
    for (const name of starts) {
      if (cleared.has(name)) continue;
      if (path.includes(name)) return [name, ...path.slice(0, path.indexOf(name) + 1)];
      const cycle = search(edges.parentsOf(name), [name, ...path]);
      if (cycle) return cycle;
      cleared.add(name);
    }
    return undefined;
  };
  return search(names, []);
}

/** A job follows only the parents that its author may see. */
export function parentOf(state: State, child: JobRow, name: string): JobRow | undefined {
  const parent = state.jobs.get(name);
  return parent && maySee(child.author, parent) ? parent : undefined;
}

export function followersOf(state: State, parent: JobRow): readonly JobRow[] {
  return state
    .childrenOf(parent.name)
    .map((name) => state.job(name))
    .filter(({ author }) => maySee(author, parent));
}

/**
 * Whether the job's entry of that due time is live, or will come from a schedule or an ancestor.
 */
export function isExpected(state: State, first: JobRow, dueMs: number): boolean {
  const jobs = new Map([[first.name, first]]);
  for (const [name, job] of jobs) {
    const entry = state.entry({ name, dueMs });
    if (entry ? isLive(entry) : willBeDue(job, dueMs)) return true;
    if (entry || job.rules.when === "each") continue;
    for (const next of job.rules.parents ?? []) {
      const parent = jobs.get(next) ?? parentOf(state, job, next);
      if (parent) jobs.set(next, parent);
    }
  }
  return false;
}

/** Another parent may have started it for that due time, on an entry that is forgotten by now. */
export function mayHaveFollowed({ rules, forgottenMs = -1 }: JobRow, dueMs: number): boolean {
  return rules.when === "any" && rules.parents?.length !== 1 && dueMs <= forgottenMs;
}

function willBeDue({ rules: { schedule }, nextDueMs = Infinity }: JobRow, dueMs: number): boolean {
  return schedule !== undefined && nextDueMs <= dueMs && lastDueMs(schedule, dueMs) === dueMs;
}
