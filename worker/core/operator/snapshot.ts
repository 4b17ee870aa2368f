/**
 * A consistent snapshot for long reads: references to the immutable rows, and a view of the cold
 * texts that the reader must close. Taking one copies only the lists that changed since the last.
 */

import type { Sight } from "../../api/rights/actions.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { add } from "../../resources/algebra.ts";
import { renderForDocuments } from "../../resources/render.ts";
import type { Resources } from "../../resources/resource.ts";
import { shareOf } from "../allocator/role-share.ts";
import { isRegistered } from "../facts/agent.ts";
import type { DominantShare } from "../facts/role.ts";
import { holdingSeen } from "../facts/seen.ts";
import { holdsResources } from "../facts/task.ts";
import { shareReportsOf, type TeamReport } from "../share/report.ts";
import type { ColdView } from "../state/cold.ts";
import type {
  AgentRow,
  CompletedFrameworkRow,
  ExecutorRow,
  FrameworkRow,
  OfferRow,
  RoleRow,
  TaskRow,
} from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Tables } from "../state/tables.ts";

export interface SnapshotRows {
  /** Includes unreachable agents. */
  readonly agents: readonly AgentRow[];
  readonly frameworks: readonly FrameworkRow[];
  readonly completedFrameworks: readonly CompletedFrameworkRow[];
  readonly tasks: readonly TaskRow[];
  readonly executors: readonly ExecutorRow[];
  readonly offers: readonly OfferRow[];
  /** Roles with operator settings. */
  readonly roles: readonly RoleRow[];
}

export interface Snapshot extends SnapshotRows {
  /** Includes the rows that the reader may not see, for sums. */
  readonly whole: SnapshotRows;
  readonly cold: ColdView;
  /** See `MasterState.sees`. */
  readonly sees?: Sight;
  /** Only the reads that list roles have these. */
  readonly fair?: {
    readonly shares: ReadonlyMap<string, TeamReport & { readonly share: DominantShare }>;
    readonly nowMs: number;
  };
}

/** Only between steps. */
export function takeSnapshot({ tables, cold, sees, whole }: MasterState): Snapshot {
  const rows = rowsOf(tables);
  return { ...rows, whole: whole ? rowsOf(whole) : rows, cold: cold.view(), ...(sees && { sees }) };
}

/** Adds what a list of roles needs. */
export function withFairShares(snapshot: Snapshot, state: MasterState, nowMs: number): Snapshot {
  const fairShares = shareReportsOf({ ...state, tables: state.whole ?? state.tables }, nowMs);
  const shares = new Map(
    Array.from(fairShares, ([role, it]) => [role, { ...it, share: shareOf(state, role) }]),
  );
  return { ...snapshot, fair: { shares, nowMs } };
}

function rowsOf(tables: Tables): SnapshotRows {
  return {
    agents: tables.agent.rows(),
    frameworks: tables.framework.rows(),
    completedFrameworks: tables.completedFramework.rows(),
    tasks: tables.task.rows(),
    executors: tables.executor.rows(),
    offers: tables.offer.rows(),
    roles: tables.role.rows(),
  };
}

/** The resources of an agent or framework, by allocation role. */
export interface Holdings {
  readonly used: Map<string, Resources>;
  readonly offered: Map<string, Resources>;
}

export interface FrameworkHoldings extends Holdings {
  readonly tasks: TaskRow[];
  readonly executors: ExecutorRow[];
  readonly offers: OfferRow[];
}

/** A snapshot grouped by agent and framework; those that hold nothing have no holdings entry. */
export interface Groups {
  readonly frameworks: ReadonlyMap<string, FrameworkRow>;
  readonly agents: ReadonlyMap<string, AgentRow>;
  readonly ofAgent: ReadonlyMap<string, Holdings>;
  readonly ofFramework: ReadonlyMap<string, FrameworkHoldings>;
}

export const NO_HOLDINGS = noHoldings();

function noHoldings(): FrameworkHoldings {
  return { used: new Map(), offered: new Map(), tasks: [], executors: [], offers: [] };
}

/** Rows visited between pauses. */
const ROWS_AT_ONCE = 8;

const known = new WeakMap<Snapshot, Groups>();

/** Made once per snapshot. Yields where the reader may pause. */
export function* groupsOf(snapshot: Snapshot): Generator<undefined, Groups> {
  const before = known.get(snapshot);
  if (before !== undefined) return before;
  const ofAgent = new Map<string, Holdings>();
  const ofFramework = new Map<string, FrameworkHoldings>();
  const framework = (id: string): FrameworkHoldings => {
    const holdings = ofFramework.get(id) ?? noHoldings();
    ofFramework.set(id, holdings);
    return holdings;
  };
  const hold = (part: keyof Holdings, row: TaskRow | ExecutorRow | OfferRow): void => {
    const agent = ofAgent.get(row.agentId) ?? { used: new Map(), offered: new Map() };
    ofAgent.set(row.agentId, agent);
    addTo(agent[part], holdingSeen(snapshot.sees, row));
    addTo(framework(row.frameworkId)[part], row);
  };
  yield* inSteps(snapshot.tasks, (row) => framework(row.frameworkId).tasks.push(row));
  yield* inSteps(snapshot.executors, (row) => framework(row.frameworkId).executors.push(row));
  yield* inSteps(snapshot.offers, (row) => framework(row.frameworkId).offers.push(row));
  const { tasks, executors, offers } = snapshot.whole;
  yield* inSteps(tasks, (task) => holdsResources(task) && hold("used", task));
  yield* inSteps(executors, (executor) => hold("used", executor));
  yield* inSteps(offers, (offer) => hold("offered", offer));
  const frameworks = new Map(snapshot.frameworks.map((row) => [row.id, row]));
  const agents = new Map(snapshot.agents.map((row) => [row.id, row]));
  const groups = { frameworks, agents, ofAgent, ofFramework };
  known.set(snapshot, groups);
  return groups;
}

/** Resources per role they are allocated to, in the order of first appearance. */
export type AllocatedResources = ReadonlyMap<string, Resources>;

export function sumByRole(
  rows: Iterable<Pick<TaskRow, "role" | "resources">>,
): Map<string, Resources> {
  const byRole = new Map<string, Resources>();
  for (const row of rows) addTo(byRole, row);
  return byRole;
}

/** Renders each registered agent. Yields undefined where the reader may pause. */
export function* mapAgents<T>(
  snapshot: Snapshot,
  render: (agent: AgentRow, holdings: Holdings) => T,
): Generator<T | undefined> {
  const { ofAgent } = yield* groupsOf(snapshot);
  for (const agent of snapshot.agents) {
    yield isRegistered(agent) ? render(agent, ofAgent.get(agent.id) ?? NO_HOLDINGS) : undefined;
  }
}

/** The sum over all roles. */
export function sumOf(allocated: AllocatedResources): Resources {
  return [...allocated.values()].reduce<Resources>(add, []);
}

/** Resource messages with their allocation role. */
export function renderAllocated(allocated: AllocatedResources): readonly mesos.Resource[] {
  return [...allocated].flatMap(([role, resources]) =>
    renderForDocuments(resources).map((resource) => ({ ...resource, allocation_info: { role } })),
  );
}

export function addTo(
  byRole: Map<string, Resources>,
  { role, resources }: { readonly role: string; readonly resources: Resources },
): void {
  byRole.set(role, add(byRole.get(role) ?? [], resources));
}

export function* inSteps<R>(rows: readonly R[], visit: (row: R) => void): Generator<undefined> {
  let count = 0;
  for (const row of rows) {
    visit(row);
    if (++count % ROWS_AT_ONCE === 0) yield;
  }
}
