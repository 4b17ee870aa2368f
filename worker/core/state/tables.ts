/** The master's tables and their keys. */

import type { Table } from "../../std/table.ts";
import type { Client, Rows, TableName } from "./rows.ts";
import { pastUseKey } from "./share-rows.ts";

export type Tables = { readonly [T in TableName]: Table<Rows[T]> };

/** A row's key. Parts are joined by "/", which no id may contain. */
export const keyOf: { readonly [T in TableName]: (row: Rows[T]) => string } = {
  cluster: () => "cluster",
  counter: (row) => row.name,
  acl: () => "acl",
  role: (row) => row.name,
  audit: (row) => String(row.seq),
  secret: (row) => row.name,
  hook: (row) => row.name,
  builtIn: (row) => row.name,
  authorLimit: (row) => row.id,
  machine: (row) => machineKey(row.hostname, row.ip),
  credential: (row) => row.id,
  relay: (row) => row.id,
  relayWatch: (row) => row.relayId,
  agent: (row) => row.id,
  spare: (row) => row.agentId,
  spareLease: () => "spareLease",
  goneAgent: (row) => row.id,
  framework: (row) => row.id,
  completedFramework: (row) => row.id,
  stream: (row) => row.id,
  subscriber: (row) => row.id,
  executor: (row) => executorKey(row.agentId, row.frameworkId, row.id),
  task: (row) => taskKey(row.frameworkId, row.id),
  operation: (row) => row.uuid,
  update: (row) => String(row.seq),
  command: (row) => String(row.seq),
  claim: rememberedKey,
  budget: (row) => claimKey(row.frameworkId, row.key),
  everyAgent: (row) => claimKey(row.frameworkId, row.id),
  keep: (row) => claimKey(row.frameworkId, row.id),
  kept: (row) => String(row.seq),
  belowDue: (row) => row.role,
  pastUse: (row) => pastUseKey(row.measure, row.role),
  fleet: (row) => row.name,
  fleetMachine: (row) => row.name.toLowerCase(),
  demand: (row) => claimKey(row.frameworkId, row.id),
  plan: rememberedKey,
  hold: (row) => `${row.agentId}/${claimKey(row.frameworkId, row.claimId)}`,
  offer: (row) => row.id,
  inverseOffer: (row) => row.id,
  inverseAnswer: (row) => inverseKey(row.frameworkId, row.agentId),
};

/** The order of `keyOf` is the load order: a row comes after the rows that it refers to. */
export const tableNames = Object.keys(keyOf) as readonly TableName[];

/** V8 hashes and interns each new string that a map is asked for, and a turn asks a dozen times. */
const latestTask = { frameworkId: "", taskId: "", key: "/" };

export function taskKey(frameworkId: string, taskId: string): string {
  if (taskId !== latestTask.taskId || frameworkId !== latestTask.frameworkId) {
    latestTask.frameworkId = frameworkId;
    latestTask.taskId = taskId;
    // `join` makes a flat string; concatenation would keep the parts in memory.
    latestTask.key = [frameworkId, taskId].join("/");
  }
  return latestTask.key;
}

/** For a claim, its plan, and a budget. The last part may contain "/". */
export function claimKey(frameworkId: string, id: string): string {
  return `${frameworkId}/${id}`;
}

/** Ordering a long queue looks up each claim many times, and a new string must be hashed again. */
const claimKeys = new WeakMap<object, string>();

function rememberedKey(row: Rows["claim" | "plan"]): string {
  let key = claimKeys.get(row);
  if (key === undefined) {
    key = claimKey(row.frameworkId, row.id);
    claimKeys.set(row, key);
  }
  return key;
}

/** A framework in one role. */
export function clientKey({ frameworkId, role }: Client): string {
  return claimKey(frameworkId, role);
}

export function executorKey(agentId: string, frameworkId: string, executorId: string): string {
  return `${agentId}/${frameworkId}/${executorId}`;
}

/** Host names are case-insensitive. */
export function machineKey(hostname: string, ip: string): string {
  return `${hostname.toLowerCase()}/${ip}`;
}

export function inverseKey(frameworkId: string, agentId: string): string {
  return `${frameworkId}/${agentId}`;
}
