/**
 * How runs and jobs wait for an unreachable agent.
 *
 * 1. After `unreachableSeconds`, an attempt is overdue: it asks for offers like pending work.
 * 2. It is given up only when an offer fits. Until then it goes on if its agent returns.
 * 3. An offer of an agent that has itself just returned extends the wait, because the machines of a
 *    site come back one by one.
 * 4. A temporary machine has probably been taken back, so nobody is alerted until its fleet has had
 *    time to say so.
 */

import { shortId } from "../../protocol/ids.ts";
import { RETURN_WINDOW_MS, type UnreachableAttempt } from "../../protocol/runs/batch.ts";
import type { Placement } from "../../sdk/placement/placer.ts";
import type { Site } from "../../sdk/placement/site.ts";
import type { OpenBatch } from "./session.ts";

/** Long enough for a slow `list` of a fleet, or for a restart of its runner. */
export const FLEET_NEWS_MS = 300_000;

export interface Absence {
  readonly sinceMs: number;
  /** Set for `FLEET_NEWS_MS` on a temporary machine. */
  readonly awaitsFleet?: true;
  readonly extendedToMs?: number;
  readonly isOverdue?: true;
}

export function newAbsence({ fleetKind }: Site, nowMs: number): Absence {
  return { sinceMs: nowMs, ...(fleetKind === "TEMPORARY" && { awaitsFleet: true }) };
}

/** When `awaitsFleet` ends. */
export function fleetNewsMs(absence: Absence | undefined): number | undefined {
  return absence?.awaitsFleet && absence.sinceMs + FLEET_NEWS_MS;
}

/** Undefined without a limit. */
export function waitEndMs(
  absence: Absence | undefined,
  seconds: number | undefined,
): number | undefined {
  if (absence === undefined || seconds === undefined) return undefined;
  return Math.max(absence.sinceMs + Math.ceil(seconds * 1_000), absence.extendedToMs ?? 0);
}

/** When these placements may replace an unreachable attempt. */
export function usableFromMs({ offers }: OpenBatch, placements: readonly Placement[]): number {
  const agentIds = new Set(placements.map(({ site }) => site.agentId));
  const returns = offers.flatMap(({ agent_id, rimrock_terms }) =>
    agentIds.has(agent_id.value) ? (rimrock_terms?.returned_seconds ?? []) : [],
  );
  return Math.round(Math.max(...returns) * 1_000) + RETURN_WINDOW_MS;
}

export function unknownResultText({ hostname }: Site): string {
  return `Result unknown: agent ${hostname} is unreachable`;
}

/** What ends a wait without a person. */
export interface Outlook {
  readonly atMs: number;
  readonly outcome: "replaced" | "given up";
}

export function shownAbsence(
  { agentId: id, hostname }: Site,
  { sinceMs, isOverdue, awaitsFleet }: Absence,
  outlook: Outlook | undefined,
): UnreachableAttempt {
  const facts = { agent: { id, hostname }, since: new Date(sinceMs).toISOString() };
  const lead = `Agent ${hostname} is unreachable.`;
  if (outlook === undefined && awaitsFleet)
    return { ...facts, message: `${lead} The attempt ends if its fleet finds the machine gone.` };
  if (outlook === undefined) {
    const command = ["agent", "gone", shortId(id)];
    const message = `${lead} The run waits until the agent returns. If the machine is gone for good, run: rimrock ${command.join(" ")}`;
    return { ...facts, message, command };
  }
  const when = isOverdue
    ? "as soon as another agent has room"
    : `at ${new Date(outlook.atMs).toISOString()}`;
  return {
    ...facts,
    message: `${lead} Unless it returns, the attempt is ${outlook.outcome} ${when}.`,
  };
}
