/** What a plan says about an operation that needs more room than the cluster has free. */

import type { RoleDocument } from "../../../protocol/records/roles.ts";
import { instancesOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { topRole } from "../../../resources/roles.ts";
import { formatCount, formatSpan } from "../../../std/readable.ts";
import { BORROW_AFTER_MS, STOP_FIRST_AFTER_MS } from "../model/when-full.ts";
import { awaitsTimeLimits, type Preemption } from "./forecast.ts";

/** For instances that would not fit even if all other work were preempted. */
export const AGENT_ADVICE = "To make room, add an agent that the service can use.";

export const SURGE_TEXT =
  "To start all new instances at once, the update may preempt tasks of preemptible teams.";

/** `roles` are those that the caller sees. With `reclaims`, the work may take its fair share. */
export function roomAdvice(
  roles: readonly RoleDocument[],
  { role, reclaims }: { readonly role: string; readonly reclaims: boolean },
): string {
  const own = topRole(role);
  const priority = roles.find(({ name }) => name === own)?.rimrock.priority ?? 0;
  const others = roles.filter(
    ({ name, allocated }) =>
      name !== own && name === topRole(name) && Object.values(allocated).some(Boolean),
  );
  const hasNoMore = ({ rimrock, quota: { guarantee, consumed } }: RoleDocument): boolean =>
    (rimrock.notice_seconds !== undefined && rimrock.priority < priority) ||
    (Object.keys(guarantee).length > 0 &&
      Object.entries(guarantee).every(([kind, it]) => (consumed[kind] ?? 0) <= it));
  if (others.length > 0 && others.every(hasNoMore)) return AGENT_ADVICE;
  return (
    "To make room, add an agent, or let the service preempt another team's batch work: run `rimrock team set TEAM --preemptible 30s`" +
    `${reclaims ? ", and if the service's fair share is not enough, also" : " and"} \`rimrock team set TEAM --priority ${priority - 1}\`.`
  );
}

export function preemptionText(preemption: Preemption): string {
  const { noticeMs, waitMs } = preemption;
  if (awaitsTimeLimits(preemption)) return timeLimitsText(waitMs);
  const notice = noticeMs > 0 ? `, after a notice of ${formatSpan(noticeMs)}` : "";
  return `Too little room is free, so the service preempts tasks of preemptible roles${notice}.${waitText(waitMs)}`;
}

export function longNoticeText(preemption: Preemption): string {
  const { noticeMs, waitMs } = preemption;
  const wait = awaitsTimeLimits(preemption)
    ? timeLimitsText(waitMs)
    : `The tasks that it may preempt have a notice of ${formatSpan(noticeMs)}.${waitText(waitMs)}`;
  return `${wait} To wait for them, set rimrock.deadlineSeconds well above that.`;
}

function timeLimitsText(waitMs: number): string {
  return `The service waits for up to ${formatSpan(waitMs)} until other tasks reach their time limits.`;
}

function waitText(waitMs: number): string {
  return waitMs > 0 ? ` That may be delayed by up to ${formatSpan(waitMs)}.` : "";
}

/** A sentence of a plan's summary, without its period. */
export function loanNote({ isMigration }: { readonly isMigration: boolean }): string {
  const who = isMigration
    ? "it borrows the CPUs of a running service"
    : "new instances borrow the CPUs of old ones";
  return `Too few CPUs are free, so after ${formatSpan(BORROW_AFTER_MS)} ${who}`;
}

export function stopFirstText({ stops, kept }: Record<"stops" | "kept", number>): string {
  const who =
    stops === 1
      ? "1 instance stops before its successor starts"
      : `up to ${stops} instances stop before their successors start`;
  const risk = kept === 1 ? " Meanwhile only 1 instance serves, and a crash means an outage." : "";
  return `Too little room or quota is free, so after ${formatSpan(STOP_FIRST_AFTER_MS)}, ${who}.${risk} To prevent that, set 'rimrock.whenFull: borrow'.`;
}

/** For a rolling update whose instances fit only after the old ones have stopped. */
export function stallText(spec: RunSpec, advice: string, allowedMs: number): string {
  const { rollBack } = spec.rimrock;
  const [capacity, cost] =
    instancesOf(spec) === 1 ? [0, "the service is down"] : [0.5, "fewer instances serve"];
  const end = `, and it ${rollBack ? "is rolled back" : "fails"} after ${formatSpan(allowedMs)}`;
  return (
    "The rolling update would stall: there is no capacity to start a new instance before an old instance stops. " +
    `The old instances keep running${allowedMs > 0 ? end : ""}. ${advice} ` +
    `With 'upgradeStrategy.minimumHealthCapacity: ${capacity}'${spec.rimrock.canaries > 0 ? " and no canaries" : ""}, ` +
    `new instances take the old ones' resources, but ${cost} meanwhile.`
  );
}

/** For an update that stops instances whose successors do not fit. */
export function outageText({
  instances,
  allowedMs,
}: Record<"instances" | "allowedMs", number>): string {
  return (
    `The update stops old instances first, so up to ${formatCount(instances, "instance")} would be down ` +
    `until other work ends, or until the rollback after ${formatSpan(allowedMs)}.`
  );
}
