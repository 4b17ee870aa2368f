/** Defaults for a framework whose tasks should outlive its scheduler. */
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { PlainIds } from "../plain-ids.ts";
import { wireFramework } from "./scheduler-calls.ts";

const WEEK_SECONDS = 7 * 86_400;

/** Safe for any scheduler that uses this SDK and `isTerminal(state)`. */
const CAPABILITIES = [
  { type: "MULTI_ROLE" },
  { type: "PARTITION_AWARE" },
  { type: "RESERVATION_REFINEMENT" },
  { type: "TASK_KILLING_STATE" },
] as const;

/**
 * Returns `framework` with defaults for long-running tasks. Tasks keep running for a week while
 * their scheduler is disconnected, and a task on an unreachable agent is reported as UNREACHABLE
 * instead of LOST, because it may return. Without these settings, tasks are killed when their
 * scheduler disconnects. Fields that you set are kept.
 */
export function longLived(framework: PlainIds<mesos.FrameworkInfo>): mesos.FrameworkInfo {
  const { failover_timeout = WEEK_SECONDS, capabilities = CAPABILITIES } = framework;
  const info = { ...wireFramework(framework), failover_timeout, capabilities };
  if (!capabilities.some(({ type }) => type === "MULTI_ROLE")) return info;
  // With MULTI_ROLE the master has no default role, and a framework without roles gets no offers.
  const { role = "*", roles = [role], ...rest } = info;
  return { ...rest, roles };
}
