/** Applies a deadline to the plan of a drain, which is made without one. */

import { formatSpan } from "../../std/readable.ts";
import { DRAIN_DEADLINE_SECONDS } from "../limits.ts";
import type { DrainedService } from "./answers.ts";

/** Marks the moves whose preempted tasks may outlast the deadline as disrupted. */
export function withDeadline(
  services: readonly DrainedService[],
  deadlineMs = DRAIN_DEADLINE_SECONDS * 1_000,
): readonly DrainedService[] {
  return services.map((it) => {
    const noticeMs = (it.notice_seconds ?? -1) * 1_000;
    if (it.action !== "move" || it.disrupted || noticeMs < deadlineMs) return it;
    const message =
      "Its instances would be stopped at the deadline, before the tasks that it preempts have ended. " +
      `To wait for them, set the deadline well above ${formatSpan(noticeMs)}.`;
    return { ...it, disrupted: true, message };
  });
}
