/**
 * Keeps what routers report. Counts are summed over all routers, in a fixed number of cold rows:
 * the totals, and two rings, whose rows are overwritten when their turn comes again.
 */

import { mergeTallies, type Tallies, type TrafficReport } from "../../../protocol/link/traffic.ts";
import { ok } from "../../../std/result.ts";
import type { Reply } from "./commands.ts";
import type { RouterFaultsRow } from "./rows/traffic.ts";
import type { State } from "./state.ts";
import type { Turn } from "./turn.ts";

export const RINGS = {
  minute: { stepMs: 60_000, length: 60 },
  hour: { stepMs: 3_600_000, length: 48 },
} as const;
export const TOTAL_KEY = "total";
/** A router repeats its faults each minute. One that stops has been lost, restarted or removed. */
const FAULTS_LAST_MS = 150_000;
/** Retries follow within seconds, unless the control plane is down and takes no other batch. */
const BATCH_IDS_MAX = 200;

export function reportTraffic(turn: Turn, agentId: string, report: TrafficReport): Reply {
  const { state, nowMs } = turn;
  const { hostname, batch } = report;
  if (batch) count(state, batch, nowMs - batch.ageMs);
  const known = state.routerFaults.get(agentId);
  const current = report.faults ? report : known;
  const faults = ofKnownServices(state, current?.faults ?? {});
  const extents = ofKnownServices(state, current?.extents ?? {});
  if (known) dropFaults(turn, known);
  if (Object.keys(faults).length === 0) return ok({});
  const seq = state.tables.newSeq();
  const dueMs = nowMs + FAULTS_LAST_MS;
  state.routerFaults.put({ agentId, hostname, faults, extents, dueMs, seq });
  for (const id of Object.keys(faults)) turn.dirty.add(id);
  return ok({});
}

export function expireFaults(turn: Turn): void {
  for (const row of turn.state.routerFaults.rows())
    if (row.dueMs <= turn.nowMs) dropFaults(turn, row);
}

function dropFaults({ state, dirty }: Turn, { agentId, faults }: RouterFaultsRow): void {
  state.routerFaults.delete(agentId);
  for (const id of Object.keys(ofKnownServices(state, faults))) dirty.add(id);
}

function count(state: State, batch: NonNullable<TrafficReport["batch"]>, atMs: number): void {
  const { traffic } = state.cold;
  const { tallies: total = {}, batchIds = [] } = traffic.get(TOTAL_KEY) ?? {};
  if (batchIds.includes(batch.id)) return;
  // Before the merge, in which unknown services would displace known ones.
  const added = ofKnownServices(state, batch.tallies);
  const plus = (before: Tallies) => mergeTallies(ofKnownServices(state, before), added);
  traffic.put(TOTAL_KEY, {
    tallies: plus(total),
    batchIds: [...batchIds, batch.id].slice(-BATCH_IDS_MAX),
  });
  for (const [name, { stepMs, length }] of Object.entries(RINGS)) {
    const step = Math.floor(atMs / stepMs);
    const key = `${name} ${step % length}`;
    const { step: stored = 0, tallies = {} } = traffic.get(key) ?? {};
    if (stored <= step) traffic.put(key, { step, tallies: plus(stored === step ? tallies : {}) });
  }
}

function ofKnownServices<T>({ services }: State, byId: Readonly<Record<string, T>>) {
  return Object.fromEntries(Object.entries(byId).filter(([id]) => services.has(id)));
}
