/** Says why a claim has not started, without naming another framework or a hidden role. */

import { unreachable } from "../../std/assert.ts";
import { withFirstLine } from "../../std/first-line.ts";
import { formatCount, formatNumber, formatSpan } from "../../std/readable.ts";
import type { ClaimStanding } from "../claim/standing.ts";
import type { ClaimObstacle, ClaimRow } from "../state/claim-rows.ts";
import { claimLine, type Waits } from "./line-reason.ts";
import { quotaReason, type Reader, shortageReason } from "./quota-reason.ts";
import { waitsForText } from "./waits-for.ts";

const PAUSES = {
  DISCONNECTED: "Its framework is disconnected, so nothing is held for it.",
  SUPPRESSED: "Its framework has paused (suppressed) offers for the role, so nothing is held.",
  DECLINED:
    "Its framework declined or ignored the resources that were held for it, so it moved to the " +
    "back of the queue.",
} as const;

const PARTS = {
  TOO_LARGE:
    "Only some of its instances fit, even on idle agents. Request fewer resources, or add agents.",
  NO_ROOM: "There is room for only some of its instances. Free some resources, or add agents.",
} as const;

const DOUBTS = {
  NO_TIME_LIMIT: "not all of those tasks have a time limit",
  PARTIAL: "it holds resources for only some of its instances",
  CONTESTED: "other work that wants resources can still go first",
  QUOTA: "it may also have to wait for quota",
  MAINTENANCE: "it could run into the maintenance window of an agent",
} as const;

export function claimReason(standing: ClaimStanding, waits: Waits): string {
  const { partial, waitsFor, ownShare } = waits;
  const causes = [
    partial && PARTS[partial],
    !ownShare && waitsFor && waitsForText(waitsFor, waits.precedes),
  ];
  const details = [...causes, statusReason(standing, waits), waits.keptQuota, waits.share]
    .filter(Boolean)
    .join(" ");
  return waits.port ? waits.port + details : withFirstLine(claimLine(standing, waits), details);
}

function statusReason(standing: ClaimStanding, waits: Waits): string {
  const { claim, status, place } = standing;
  const { shortage, seesRole } = waits;
  switch (status.state) {
    case "DELIVERED":
      return "Enough resources are free, and are offered to its framework.";
    case "HOLDING":
      return shortage
        ? shortageReason(shortage, { role: claim.role, seesRole })
        : holdingReason(standing, waits);
    case "NEVER_FITS":
      return obstacleReason(claim, status.obstacle, seesRole);
    case "PAUSED":
      return status.cause === "STALLED"
        ? stalledReason(status.resumesMs - waits.nowMs)
        : PAUSES[status.cause];
    case "QUEUED":
      if (place === undefined) return "Earlier work of the same kind and team comes first.";
      if (status.obstacle !== undefined)
        return obstacleReason(claim, status.obstacle, seesRole, waits.crowding?.causes);
      return place === 1
        ? "First in the queue; the master is choosing agents for it."
        : `Waiting behind ${formatCount(place - 1, "other item")} in the queue.`;
    default:
      return unreachable(status);
  }
}

function stalledReason(leftMs: number): string {
  return (
    "It waited an hour for tasks that have no time limit or over 14 days left, so it released its " +
    "resources and moved to the back of the queue. It starts when there is room, and holds " +
    `resources again in ${formatSpan(Math.max(1_000, leftMs))}.`
  );
}

function holdingReason(standing: ClaimStanding, waits: Waits): string {
  const { holds, expectedStartMs, doubt = "NO_TIME_LIMIT" } = standing;
  const { nowMs, blockers, victims } = waits;
  const agents = formatCount(holds.length, "agent");
  if (blockers + victims === 0)
    return waits.waitsFor
      ? `It gets what is left of the resources on ${agents}.`
      : `Resources on ${agents} are about to be offered to it.`;
  const start =
    expectedStartMs === undefined
      ? `The start time is unknown, because ${DOUBTS[doubt]}.`
      : `Expected to start within ${formatSpan(Math.max(1_000, expectedStartMs - nowMs))}.`;
  // The first line has counted the tasks.
  if (victims === 0 && !waits.waitsFor && !waits.port && expectedStartMs === undefined)
    return `It gets what becomes free on ${agents}. ${start}`;
  const parts = [
    ...(victims > 0 ? [`preempting ${formatCount(victims, "task")}`] : []),
    ...(blockers > 0 ? [`waiting for up to ${formatCount(blockers, "task")} to finish`] : []),
  ];
  return `It gets what becomes free on ${agents}, and is ${parts.join(" and ")}. ${start}`;
}

export function obstacleReason(
  { count, role }: ClaimRow,
  obstacle: ClaimObstacle,
  seesRole: Reader["seesRole"],
  causes: readonly string[] = [],
): string {
  switch (obstacle.type) {
    case "TOO_LARGE": {
      const { agents, instances } = obstacle;
      if (agents === 0) return "No agent matches its requirements. Change them, or add an agent.";
      const room = `Even when idle, the ${agents === 1 ? "agent that it may use has" : `${formatNumber(agents)} agents that it may use have`}`;
      return `${room} ${roomFor(instances, count)}. Request fewer resources, or add agents.`;
    }
    case "NO_ROOM":
      return [
        `There is ${roomFor(obstacle.instances, count)}${obstacle.isInRegion ? " in one region" : ""}.`,
        ...causes,
        "Free some resources, or add agents.",
      ].join(" ");
    case "QUOTA_LIMIT":
    case "QUOTA_HEADROOM":
      return quotaReason(obstacle, { role, seesRole });
    default:
      return unreachable(obstacle);
  }
}

function roomFor(instances: number, count: number): string {
  if (instances === 0) return "no room for an instance of this size";
  return `room for only ${formatNumber(instances)} of its ${formatCount(count, "instance")}`;
}
