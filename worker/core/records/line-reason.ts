/** The first line of a claim's reason: the one cause that decides, and what would help. */

import { type BuiltInName, builtInNamed } from "../../api/built-ins.ts";
import type { WaitsFor } from "../../protocol/records/claims.ts";
import { quantityOf } from "../../resources/quantities.ts";
import { unreachable } from "../../std/assert.ts";
import { teamName } from "../../std/first-line.ts";
import { formatCount, formatNumber, formatResource, formatSpan } from "../../std/readable.ts";
import type { HoldShortage } from "../claim/shortage.ts";
import type { ClaimStanding } from "../claim/standing.ts";
import type { ClaimObstacle, ClaimRow } from "../state/claim-rows.ts";
import { quotaLine, type Reader } from "./quota-reason.ts";
import type { Crowding } from "./room-reason.ts";

export interface Waits {
  readonly nowMs: number;
  readonly waitsFor: WaitsFor | undefined;
  /** See `precedesText`. */
  readonly precedes: string;
  /** See `ownShareClause`. It is said instead of `waitsFor`. */
  readonly ownShare: string | undefined;
  /** See `shareReason`. */
  readonly share: string | undefined;
  /** The sentence about quota that is kept for a lost instance, or set aside for earlier work. */
  readonly keptQuota: string | undefined;
  /** Why it waits for only some of its instances. */
  readonly partial: "TOO_LARGE" | "NO_ROOM" | undefined;
  /** The numbers of tasks that must end by themselves, and that are being preempted. */
  readonly blockers: number;
  readonly victims: number;
  /** What takes the room that it lacks. */
  readonly crowding: Crowding | undefined;
  readonly kind: BuiltInName | undefined;
  /** The sentence about a task that has its fixed port, which is then the cause. */
  readonly port: string | undefined;
  readonly shortage: HoldShortage | undefined;
  readonly seesRole: Reader["seesRole"];
}

const NOUNS: Readonly<Record<string, string>> = { cpus: "CPUs", mem: "memory", gpus: "GPUs" };
const SHRINK = "ask for less, or add agents";

/** Undefined if the details already begin with the cause. */
export function claimLine(standing: ClaimStanding, waits: Waits): string | undefined {
  const { claim, status, place } = standing;
  const { partial, shortage, waitsFor, seesRole } = waits;
  if (partial === "TOO_LARGE")
    return `Only some of its instances fit, even on idle agents; ${SHRINK}.`;
  const full = fullClause(claim);
  switch (status.state) {
    case "DELIVERED":
      return "There is room now, so it is about to start.";
    case "HOLDING":
      if (shortage) return quotaLine(shortage, { role: claim.role, seesRole });
      return `${full}; ${holdingClause(standing, waits)}.`;
    case "NEVER_FITS":
      return obstacleLine(claim, status.obstacle, waits);
    case "PAUSED":
      return status.cause === "STALLED"
        ? `${full}; the tasks in its way do not end soon, so stop some or add agents.`
        : undefined;
    case "QUEUED":
      if (place === undefined) return `Queued behind earlier ${waits.kind ?? "work"} of its team.`;
      if (status.obstacle) return obstacleLine(claim, status.obstacle, waits);
      if (waitsFor) return `${full}; ${waits.ownShare ?? rivalClause(waitsFor, waits)}.`;
      return `${full}; it is number ${formatNumber(place)} in the queue.`;
    default:
      return unreachable(status);
  }
}

function fullClause({ together, count, agents, constraints, resources }: ClaimRow): string {
  if (together && count > 1) return `No room for the whole gang of ${formatNumber(count)}`;
  if (resources.gpus) return "No agent has room with enough free GPUs";
  return agents || constraints ? "The agents that it may use are full" : "No agent has room";
}

function holdingClause({ expectedStartMs }: ClaimStanding, waits: Waits): string {
  const { victims, blockers, waitsFor, nowMs } = waits;
  if (victims > 0) return `preempting ${formatCount(victims, "task")} to make room`;
  if (waitsFor) return waits.ownShare ?? rivalClause(waitsFor, waits);
  if (blockers === 0) return "it gets the resources that have just become free";
  return expectedStartMs === undefined
    ? `it waits for up to ${formatCount(blockers, "running task")} to end, or for a new agent`
    : `it starts within ${formatSpan(Math.max(1_000, expectedStartMs - nowMs))}`;
}

function rivalClause(rival: WaitsFor, { precedes }: Waits): string {
  if (rival.cause === "HIDDEN") return "other work goes first";
  if (rival.framework !== undefined) {
    const kind = builtInNamed(rival.framework);
    return kind
      ? `the ${kind} of its own team go first`
      : `framework ${rival.framework} of its own team goes first`;
  }
  const first = `${teamName(rival.role)} ${precedes}`;
  switch (rival.cause) {
    case "GUARANTEE":
      return `${first} (within its quota guarantee)`;
    case "PRIORITY":
      return `${first} (higher priority)`;
    case "POLICY":
      return `${first} (by the allocation policy)`;
    case "SMALLER_SHARE":
      return `${first} (it uses less for its weight)`;
    case "SMALLER_SHARE_AFTER_START":
      return `${first} (it would use less once this work starts)`;
    case "TURN":
      return `${first} (it is that team's turn)`;
    default:
      return unreachable(rival);
  }
}

function obstacleLine(claim: ClaimRow, obstacle: ClaimObstacle, waits: Waits): string {
  switch (obstacle.type) {
    case "TOO_LARGE": {
      const { agents, instances } = obstacle;
      if (agents === 0) return "No agent matches its requirements; change them, or add an agent.";
      if (instances === 0)
        return "It is too large for every agent that it may use; ask for less, or add a larger agent.";
      const part = `${formatNumber(instances)} of its ${formatCount(claim.count, "instance")}`;
      return `Only ${part} fit, even on idle agents; ${SHRINK}.`;
    }
    case "NO_ROOM": {
      const { unavailable, isHeld, lacking = "room" } = waits.crowding ?? {};
      if (unavailable)
        return `${unavailable}, and no other has room; bring agents back, or add one.`;
      const full = fullClause(claim);
      const rival = waits.ownShare ?? (waits.waitsFor && rivalClause(waits.waitsFor, waits));
      if (isHeld) return `${full}; ${rival ?? "earlier work in the queue goes first"}.`;
      const each = quantityOf(claim.resources, lacking) / 1_000;
      const needs = each > 0 && !claim.together ? ` (needs ${formatResource(lacking, each)})` : "";
      return `${full}${needs}; stop other work that has the ${NOUNS[lacking] ?? lacking}, or add agents.`;
    }
    case "QUOTA_LIMIT":
    case "QUOTA_HEADROOM":
      return quotaLine(obstacle, { role: claim.role, seesRole: waits.seesRole });
    default:
      return unreachable(obstacle);
  }
}
