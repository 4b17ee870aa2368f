/**
 * Deadlines count only the time in which the master answers. Nothing announces an outage, and
 * waking from one looks like waking from sleep. So while a deadline runs, we ask a silent master
 * for a sign of life, and give back the silence before a late answer.
 */

import { definitionAt, isInformed, pendingTargets } from "../selectors.ts";
import { CONTACT_KEY, type State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { deadlineOf } from "./deployments.ts";

/** Also the most that an outage gives back beyond its length. */
const SILENCE_MS = 15_000;
const LATE_MS = 5_000;
/** Saves a write in most steps of a busy deployment. */
const PRECISION_MS = 1_000;
/** The master answers at once about a task on an agent that it does not know. */
const PROBE = { task_id: { value: "sign-of-life" }, agent_id: { value: "none" } };

export function hasPassed({ contact }: State, deadlineMs: number = Infinity): boolean {
  return deadlineMs <= (contact.get(CONTACT_KEY)?.heardMs ?? 0);
}

/** Call this after each batch of events. */
export function hearMaster(turn: Turn): void {
  const { state, nowMs, wasInformed } = turn;
  const contact = state.contact.get(CONTACT_KEY);
  if (contact === undefined || !isInformed(state)) return;
  const { heardMs, isAsking } = contact;
  const lateMs = nowMs - expectedMs(state, heardMs);
  if (!wasInformed || lateMs > LATE_MS) postponeDeadlines(turn, nowMs - heardMs);
  else if (!isAsking && lateMs < 0 && nowMs < heardMs + PRECISION_MS) return;
  state.contact.put({ seq: 0, heardMs: nowMs, isAsking: false });
  const { deadlines } = state.index;
  for (let id = deadlines.takeDue(nowMs); id !== undefined; id = deadlines.takeDue(nowMs)) {
    turn.dirty.add(id);
  }
}

/** Call this at the end of each step. A lost question or answer ends the subscription. */
export function probeMaster({ state, nowMs, effects }: Turn): void {
  const contact = state.contact.get(CONTACT_KEY);
  if (state.index.deadlines.nextDueMs() === undefined) {
    if (contact !== undefined) state.contact.delete(CONTACT_KEY);
  } else if (contact === undefined) state.contact.put({ seq: 0, heardMs: nowMs, isAsking: false });
  else if ((nextProbeMs(state) ?? Infinity) <= nowMs) {
    state.contact.put({ ...contact, isAsking: true });
    effects.push({ type: "CALL", call: { type: "RECONCILE", reconcile: { tasks: [PROBE] } } });
  }
}

export function nextProbeMs(state: State): number | undefined {
  const contact = state.contact.get(CONTACT_KEY);
  if (contact === undefined || contact.isAsking || !isInformed(state)) return undefined;
  return expectedMs(state, contact.heardMs);
}

function expectedMs({ index }: State, heardMs: number): number {
  const deadlineMs = index.deadlines.nextDueMs() ?? Infinity;
  return Math.min(heardMs + SILENCE_MS, Math.max(heardMs + 1, deadlineMs));
}

function postponeDeadlines(turn: Turn, byMs: number): void {
  const { state } = turn;
  for (const target of state.deployments.rows().flatMap(({ id }) => pendingTargets(state, id))) {
    const { id, version, rollout } = target;
    if (rollout?.deadlineMs === undefined) continue;
    // The deployment may have begun during the outage.
    const definition =
      (target.awaits && state.services.get(id)) || definitionAt(state, id, version);
    const latestMs = deadlineOf(turn, definition, target) ?? Infinity;
    const deadlineMs = Math.min(rollout.deadlineMs + byMs, latestMs);
    // Nor does the outage count as a wait for room.
    const stall = rollout.stall?.state === "WAITING" ? undefined : rollout.stall;
    if (stall !== rollout.stall) turn.dirty.add(id);
    state.targets.put({ ...target, rollout: { ...rollout, deadlineMs, stall } });
  }
}
