/** The alerts that the kinds in `problems.ts` send. An agent, job and so on has one of each. */

import { formatCount, formatSpan } from "../../std/readable.ts";
import type { Subject, TypeOf } from "./events.ts";

export type EventType = { [S in Subject]: TypeOf<S> }[Subject];

export interface Alert {
  readonly begins: readonly [EventType, ...EventType[]];
  readonly ends: EventType;
  /**
   * Routine events, such as each successful backup, which the filter `alerts` leaves out. After one
   * of them, the master sends `ends` if the alert is open.
   */
  readonly endedBy?: readonly EventType[];
  /** Keeps it apart from the subject's other alerts. It is a part of PagerDuty's keys. */
  readonly scope?: string;
}

export const ALERT_EVENTS = {
  outage: { scope: "outage", begins: ["service.down", "service.degraded"], ends: "service.up" },
  // A rollback lets the service recover, but its new version still needs a fix.
  deployment: {
    scope: "deployment",
    begins: ["service.failed"],
    ends: "service.failure_resolved",
    endedBy: ["service.deployed", "service.deleted"],
  },
  backup: {
    scope: "backup",
    begins: ["service.backup_failed", "service.backup_overdue"],
    ends: "service.backup_resolved",
    endedBy: ["service.backed_up", "service.backup_disabled", "service.deleted"],
  },
  machine: { begins: ["agent.down"], ends: "agent.up" },
  disk: {
    scope: "disk",
    begins: ["agent.disk_filling"],
    ends: "agent.disk_freed",
    endedBy: ["agent.gone", "agent.removed"],
  },
  // Each kind of fault has its own alert, which `problem` names.
  fault: { scope: "fault", begins: ["agent.fault_found"], ends: "agent.fault_cleared" },
  job: {
    begins: ["job.failing", "job.silent", "job.missed", "job.late", "job.long", "job.stuck"],
    ends: "job.recovered",
    endedBy: ["job.deleted"],
  },
  run: { begins: ["run.stuck"], ends: "run.resolved" },
  framework: { scope: "scheduler", begins: ["framework.down"], ends: "framework.up" },
  offers: { scope: "offers", begins: ["framework.starved"], ends: "framework.served" },
  share: { begins: ["role.below_share"], ends: "role.resolved" },
  master: { begins: ["master.degraded"], ends: "master.recovered" },
  hook: {
    begins: ["hook.disabled", "hook.failing", "hook.expiring"],
    ends: "hook.resolved",
    endedBy: ["hook.enabled", "hook.removed"],
  },
  // Each kind of problem has its own alert, which `problem` names.
  fleet: { begins: ["fleet.failing"], ends: "fleet.resolved" },
  token: { begins: ["token.expiring"], ends: "token.resolved" },
} as const satisfies Readonly<Record<string, Alert>>;

export type AlertName = keyof typeof ALERT_EVENTS;

/** A framework that wants offers counts as starved after so long without one. */
export const STARVED_MS = 30_000;
/** How many frameworks the filter `lost` finds. */
export const LOST_FRAMEWORKS_METRIC = "rimrock/frameworks/lost";
/** How many objects of the control plane cannot write. Absent while all can. */
export const FULL_DISKS_METRIC = "rimrock/objects/disk_full";

// The reasons that `status` and an alert have in common.
export const DISK_FULL_TEXT =
  "Its disk is full or broken. Tasks keep running, but changes, restarts and other alerts may fail. Free some disk space; it then recovers by itself";
export const REVOKED_TEXT =
  "Its key was revoked. To bring it back with its tasks and data, give the machine a new join token";
export const POLICY_MISSING =
  "The master uses drf until you deploy the policy again, or choose another";

export function deadlineText(leftMs: number, tasks: number): string {
  return `Unless it reconnects within ${formatSpan(leftMs)}, the master removes it and kills its ${formatCount(tasks, "task")}`;
}

export function starvedText(roles: readonly string[]): string {
  return `It is waiting for resources in the team ${roles.join(", ")}`;
}
