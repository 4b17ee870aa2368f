/** The first line of a claim's reason: the one cause that decides, and what would help. */

import { builtInNamed } from "../../api/built-ins.ts";
import type { WaitsFor } from "../../protocol/records/claims.ts";
import { unreachable } from "../../std/assert.ts";
import { teamName } from "../../std/first-line.ts";
import { formatCount, formatNumber, formatSpan, percentOf } from "../../std/readable.ts";
import type { ClaimStanding } from "../claim/standing.ts";
import type { ClaimObstacle, ClaimRow } from "../state/claim-rows.ts";
import type { Waits } from "./claim-reason.ts";
import { quotaLine } from "./quota-reason.ts";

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
      if (waitsFor) return `${full}; ${rivalClause(waitsFor)}.`;
      return `${full}; it is number ${formatNumber(place)} in the queue.`;
    default:
      return unreachable(status);
  }
}

function fullClause({ together, count, agents, constraints, resources }: ClaimRow): string {
  if (together && count > 1) return `No room for the whole gang of ${formatNumber(count)}`;
  if (resources.gpus) return "No agent has room with enough free GPUs";
  return agents || constraints ? "The agents that it may use are full" : "The cluster is full";
}

function holdingClause({ expectedStartMs }: ClaimStanding, waits: Waits): string {
  const { victims, blockers, waitsFor, nowMs } = waits;
  if (victims > 0) return `preempting ${formatCount(victims, "task")} to make room`;
  if (waitsFor) return rivalClause(waitsFor);
  if (blockers === 0) return "it gets the resources that have just become free";
  return expectedStartMs === undefined
    ? `it waits for up to ${formatCount(blockers, "running task")} to end, or for a new agent`
    : `it starts within ${formatSpan(Math.max(1_000, expectedStartMs - nowMs))}`;
}

/** Only the shares of roles are quoted, because those are the ones that users can look up. */
function rivalClause(rival: WaitsFor): string {
  if (rival.cause === "HIDDEN") return "other work goes first";
  if (rival.framework !== undefined) {
    const kind = builtInNamed(rival.framework);
    return kind
      ? `the ${kind} of its own team go first`
      : `framework ${rival.framework} of its own team goes first`;
  }
  const first = `${teamName(rival.role)} goes first`;
  switch (rival.cause) {
    case "GUARANTEE":
      return `${first} (within its quota guarantee)`;
    case "PRIORITY":
      return `${first} (higher priority)`;
    case "POLICY":
      return `${first} (by the allocation policy)`;
    case "SMALLER_SHARE":
      return `${first} (share ${percentOf(rival.share)} % against ${percentOf(rival.own_share)} %)`;
    case "SMALLER_SHARE_AFTER_START":
      return `${first} (this work would take its team past that share)`;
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
      const { unavailable, isHeld } = waits.crowding ?? {};
      if (unavailable)
        return `${unavailable}, and no other has room; bring agents back, or add one.`;
      const full = fullClause(claim);
      if (isHeld)
        return `${full}; ${waits.waitsFor ? rivalClause(waits.waitsFor) : "earlier work in the queue goes first"}.`;
      return `${full}; the work in its way does not end by itself, so stop some or add agents.`;
    }
    case "QUOTA_LIMIT":
    case "QUOTA_HEADROOM":
      return quotaLine(obstacle, { role: claim.role, seesRole: waits.seesRole });
    default:
      return unreachable(obstacle);
  }
}
