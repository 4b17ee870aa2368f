/** Look-ups by owner and by due time, derived from the tables and updated by their Changes. */

import { tokenWarningMs } from "../../protocol/records/expiry.ts";
import { isAway, isTerminal } from "../../protocol/task-state.ts";
import { isPersistentVolume } from "../../resources/conversion.ts";
import { defined } from "../../std/assert.ts";
import { least } from "../../std/least.ts";
import type { Change, Row } from "../../std/table.ts";
import { TimerQueue } from "../../std/timer-queue.ts";
import { AGENT_MEMORY_MS, OBSTACLE_RECHECK_MS } from "./constants.ts";
import { fleetDueMs } from "./fleet-rows.ts";
import { hookDueMs } from "./hook-rows.ts";
import type { AgentRow, Rows, TableName, TaskRow } from "./rows.ts";
import { isSpareWork } from "./spare-rows.ts";
import { claimKey, type Tables, taskKey } from "./tables.ts";
import { MasterUsage } from "./usage.ts";

export interface DueRow {
  readonly table: TableName;
  readonly key: string;
}

/** When a row is due; undefined = never. A row with a due time is a timer. */
const dueMs: { readonly [T in TableName]?: (row: Rows[T]) => number | undefined } = {
  framework: ({ connection }) =>
    connection.state === "CONNECTED" ? undefined : connection.removeAtMs,
  agent: (row) => {
    const { connection, wasObstructed, reregisteredMs = 0 } = row;
    if (wasObstructed && connection.state === "CONNECTED" && connection.standing === undefined)
      return movingUntilMs(row) ?? reregisteredMs + OBSTACLE_RECHECK_MS;
    // An agent that has data stays listed until an operator gives that up. So does one that its
    // fleet may switch on again.
    const expires =
      connection.state === "UNREACHABLE" &&
      !row.total.some(isPersistentVolume) &&
      row.fleet?.isTemporary !== false;
    return movingUntilMs(row) ?? (expires ? connection.sinceMs + AGENT_MEMORY_MS : undefined);
  },
  goneAgent: (row) => row.goneMs + AGENT_MEMORY_MS,
  stream: (row) => row.heartbeatDueMs ?? row.rescindDueMs,
  offer: (row) => row.timeoutAtMs,
  plan: (row) =>
    least([
      row.servedMs,
      row.pausedMs,
      row.stalledMs,
      row.nextPassMs,
      row.resumesMs,
      row.zoneWaitEndsMs,
      row.nextEvictionMs,
    ]),
  kept: (row) => row.dueMs,
  belowDue: (row) => row.dueMs,
  executor: (row) => row.preemption?.dueMs,
  operation: (row) => row.resend?.dueMs,
  inverseAnswer: (row) => row.askAgainMs,
  subscriber: (row) => row.heartbeatDueMs,
  relayWatch: (row) => row.dueMs,
  spareLease: (row) => row.dueMs,
  credential: (row) => (row.isExpiring ? undefined : tokenWarningMs(row)),
  hook: hookDueMs,
  fleet: fleetDueMs,
};

/** How long after its notice a task may live on before its executor is shut down. */
export const EXECUTOR_PATIENCE_MS = 5_000;

function noticeDueMs({ preemption }: TaskRow): number | undefined {
  if (preemption === undefined || preemption.stage === "KILLED") return undefined;
  return preemption.endsMs + (preemption.stage === "NOTIFIED" ? 0 : EXECUTOR_PATIENCE_MS);
}

/** The key of the claim for which the task is preempted, or "". */
export function preemptorOf({ preemption }: TaskRow): string {
  return preemption ? claimKey(preemption.frameworkId, preemption.claimId) : "";
}

/** The deadline of a safe drain, while it waits for services to leave the agent. */
export function movingUntilMs({ service }: AgentRow): number | undefined {
  return service.state === "DRAINING" ? service.movingUntilMs : undefined;
}

/** The row keys of one group. Most groups have a single row, which needs no set. */
type RowKeys = string | Set<string>;

interface LookUp {
  readonly groupOf: (row: Row) => string;
  readonly groups: Map<string, RowKeys>;
  /** The sorted rows of some groups, which the planner reads many times between two changes. */
  readonly cache: Map<string, readonly Row[]>;
}

const CACHED_GROUPS_MAX = 256;

/** Every look-up returns its rows in creation order. */
export class Index {
  readonly #tables: Tables;
  readonly #lookUps = new Map<TableName, readonly LookUp[]>();
  readonly #agentsByRelay = new Map<string, RowKeys>();
  readonly #victimsByClaim = new Map<string, RowKeys>();
  readonly due = new TimerQueue<string>();
  readonly usage = new MasterUsage();
  /** The ids of the agents that have a `movingUntilMs`. */
  readonly movingAgents = new Set<string>();
  /** The keys of the tasks that have a notice of preemption and have not ended. */
  readonly victimKeys = new Set<string>();
  /** The keys of the tasks that asked for spare CPUs. */
  readonly spareKeys = new Set<string>();

  readonly tasksOfAgent = this.#by("task", (row) => row.agentId);
  readonly tasksOfFramework = this.#by("task", (row) => row.frameworkId);
  readonly offersOfAgent = this.#by("offer", (row) => row.agentId);
  readonly offersOfFramework = this.#by("offer", (row) => row.frameworkId);
  readonly executorsOfAgent = this.#by("executor", (row) => row.agentId);
  readonly executorsOfFramework = this.#by("executor", (row) => row.frameworkId);
  readonly operationsOfAgent = this.#by("operation", (row) => row.agentId);
  readonly operationsOfFramework = this.#by("operation", (row) => row.frameworkId ?? "");
  readonly inverseOffersOfAgent = this.#by("inverseOffer", (row) => row.agentId);
  readonly inverseOffersOfFramework = this.#by("inverseOffer", (row) => row.frameworkId);
  readonly inverseAnswersOfAgent = this.#by("inverseAnswer", (row) => row.agentId);
  readonly inverseAnswersOfFramework = this.#by("inverseAnswer", (row) => row.frameworkId);
  readonly claimsOfFramework = this.#by("claim", (row) => row.frameworkId);
  readonly budgetsOfFramework = this.#by("budget", (row) => row.frameworkId);
  readonly everyAgentOfFramework = this.#by("everyAgent", (row) => row.frameworkId);
  readonly demandOfFramework = this.#by("demand", (row) => row.frameworkId);
  readonly machinesOfFleet = this.#by("fleetMachine", (row) => row.fleet);
  readonly keepsOfFramework = this.#by("keep", (row) => row.frameworkId);
  readonly keptOfAgent = this.#by("kept", (row) => row.agentId);
  readonly keptOfClaim = this.#by("kept", (row) => claimKey(row.frameworkId, row.claimId));
  readonly keptOfFramework = this.#by("kept", (row) => row.frameworkId);
  readonly holdsOfAgent = this.#by("hold", (row) => row.agentId);
  readonly holdsOfClaim = this.#by("hold", (row) => claimKey(row.frameworkId, row.claimId));
  readonly updatesOfTask = this.#by("update", (row) => taskKey(row.frameworkId, row.taskId));
  readonly commandsOfAgent = this.#by("command", (row) => row.agentId);
  readonly streamsOfFramework = this.#by("stream", (row) => row.frameworkId);
  readonly streamsOfKind = this.#by("stream", (row) =>
    row.heartbeatDueMs === undefined ? "BUILT_IN" : "CLIENT",
  );
  readonly agentsOfRelay = this.#by("agent", (row) => row.relayId, this.#agentsByRelay);
  readonly agentsOfSession = this.#by("agent", (row) => row.sessionId);
  readonly keysOfAgent = this.#by("credential", (row) => row.machine?.agentId ?? "");

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  follow(change: Change): void {
    const table = change.table as TableName;
    this.usage.follow(change);
    for (const { groupOf, groups, cache } of this.#lookUps.get(table) ?? []) {
      const from = change.before && groupOf(change.before);
      const to = change.after && groupOf(change.after);
      if (cache.size > 0 && from !== undefined) cache.delete(from);
      if (from === to) continue;
      if (cache.size > 0 && to !== undefined) cache.delete(to);
      if (from !== undefined) removeKey(groups, from, change.key);
      if (to !== undefined) addKey(groups, to, change.key);
    }
    if (table === "agent") {
      const isMoving = change.after && movingUntilMs(change.after as AgentRow) !== undefined;
      if (isMoving) this.movingAgents.add(change.key);
      else this.movingAgents.delete(change.key);
    }
    if (table === "task") this.#followVictim(change);
    const due = dueMs[table] as ((row: Row) => number | undefined) | undefined;
    if (due === undefined) return;
    const at = change.after === undefined ? undefined : due(change.after);
    // `join` makes a flat string; concatenation would keep both halves in memory.
    if (at !== undefined) this.due.set([table, change.key].join("|"), at);
    else if (change.before && due(change.before) !== undefined)
      this.due.delete(`${table}|${change.key}`);
  }

  /** All of them, or those of the claim with this key. */
  victims(claim?: string): TaskRow[] {
    const keys = claim === undefined ? this.victimKeys : (this.#victimsByClaim.get(claim) ?? []);
    const rowOf = (key: string) => defined(this.#tables.task.get(key), "a victim exists");
    return (typeof keys === "string" ? [keys] : [...keys]).map(rowOf).sort((a, b) => a.seq - b.seq);
  }

  /** The claims that have victims, in no particular order. */
  preemptingClaims(): Rows["claim"][] {
    return [...this.#victimsByClaim.keys()]
      .filter((key) => this.hasVictims(key))
      .flatMap((key) => this.#tables.claim.get(key) ?? []);
  }

  /** A victim on a lost agent frees nothing, and may never be heard of again. */
  hasVictims(claim: string): boolean {
    const keys = this.#victimsByClaim.get(claim) ?? [];
    for (const key of typeof keys === "string" ? [keys] : keys)
      if (!isAway(defined(this.#tables.task.get(key), "a victim exists").state)) return true;
    return false;
  }

  /** Not part of `dueMs`, which would cost every change of every task a look-up. */
  #followVictim({ key, before, after }: Change): void {
    const [old, task] = [before as TaskRow | undefined, after as TaskRow | undefined];
    if (task === undefined) this.spareKeys.delete(key);
    else if (old === undefined && isSpareWork(task)) this.spareKeys.add(key);
    if (old?.preemption === undefined && task?.preemption === undefined) return;
    const isVictim = task?.preemption !== undefined && !isTerminal(task.state);
    if (isVictim) this.victimKeys.add(key);
    else this.victimKeys.delete(key);
    if (old?.preemption) removeKey(this.#victimsByClaim, preemptorOf(old), key);
    if (isVictim) addKey(this.#victimsByClaim, preemptorOf(task), key);
    const at = isVictim ? noticeDueMs(task) : undefined;
    if (at === undefined) this.due.delete(`task|${key}`);
    else this.due.set(`task|${key}`, at);
  }

  /** Takes the first due row. It is scheduled again when it is put with a due time. */
  takeDue(nowMs: number): DueRow | undefined {
    const name = this.due.takeDue(nowMs);
    if (name === undefined) return undefined;
    const bar = name.indexOf("|");
    return { table: name.slice(0, bar) as TableName, key: name.slice(bar + 1) };
  }

  /** Like `agentsOfRelay(id).length`, without copying the rows. */
  agentCountOfRelay(id: string): number {
    const keys = this.#agentsByRelay.get(id);
    return typeof keys === "string" ? 1 : (keys?.size ?? 0);
  }

  #by<T extends TableName>(
    table: T,
    groupOf: (row: Rows[T]) => string,
    groups = new Map<string, RowKeys>(),
  ): (group: string) => Rows[T][] {
    const cache = new Map<string, readonly Rows[T][]>();
    // `follow` passes it only rows of this table.
    const lookUp = { groupOf: groupOf as (row: Row) => string, groups, cache };
    this.#lookUps.set(table, [...(this.#lookUps.get(table) ?? []), lookUp]);
    const rowOf = (key: string) => defined(this.#tables[table].get(key), "an indexed row exists");
    return (group) => {
      const keys = groups.get(group);
      if (keys === undefined) return [];
      if (typeof keys === "string") return [rowOf(keys)];
      const known = cache.get(group);
      if (known) return known.slice();
      if (cache.size >= CACHED_GROUPS_MAX) cache.clear();
      const rows = [...keys].map(rowOf).sort((a, b) => a.seq - b.seq);
      cache.set(group, rows);
      return rows.slice();
    };
  }
}

function addKey(groups: Map<string, RowKeys>, group: string, key: string): void {
  const keys = groups.get(group);
  if (keys === undefined) groups.set(group, key);
  else if (typeof keys !== "string") keys.add(key);
  else if (keys !== key) groups.set(group, new Set([keys, key]));
}

function removeKey(groups: Map<string, RowKeys>, group: string, key: string): void {
  const keys = groups.get(group);
  if (keys === key) groups.delete(group);
  if (keys === undefined || typeof keys === "string") return;
  keys.delete(key);
  if (keys.size === 0) groups.delete(group);
}
