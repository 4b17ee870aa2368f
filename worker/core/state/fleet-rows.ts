/** The rows of fleets (docs/internals/fleets.md). A cluster without fleets has none. */

import type { AgentFeature } from "../../protocol/agents/abilities.ts";
import { admitsNoRole, type FleetSpec } from "../../protocol/fleets/fleets.ts";
import type { AgentId } from "../../protocol/ids.ts";
import type { AgentNetwork } from "../../protocol/rimrock/checks.ts";
import type { FieldRule } from "../../protocol/rimrock/sharing.ts";
import type { Resources } from "../../resources/resource.ts";
import type { Row } from "../../std/table.ts";
import type { ClaimRow } from "./claim-rows.ts";

export interface FleetRow extends Row {
  readonly name: string;
  readonly spec: FleetSpec;
  /** Its place in its runner's file. */
  readonly position: number;
  /** Begins the names of the machines that it creates. An import drops it. */
  readonly prefix?: string;
  readonly mode: "ACTIVE" | "PAUSED" | "DELETING";
  /** Its runner's last call, rewritten once a minute. */
  readonly syncedMs: number;
  /** Since when its runner has had no list of machines. */
  readonly listFailingMs?: number;
  /** Its list has shown one of its machines. */
  readonly hasListed?: true;
  /** How long the machines that it no longer has were on. */
  readonly usedMs: number;
  /** Of a fleet that creates machines. Otherwise each machine has its own. */
  readonly failure?: StartFailure;
  /** How many starts in a row have lost their machines soon after they joined, and the last. */
  readonly losses?: { readonly count: number; readonly atMs: number } | undefined;
  /** From the latest agent that has registered. */
  readonly learned?: MachineFacts;
  /** When a machine last joined, and how long that takes on average. */
  readonly boot?: { readonly joinedMs: number; readonly durationMs: number } | undefined;
  /** The demands that have left machines of it unused, or wasted them. */
  readonly ignoredBy?: readonly Setback[];
  /** Its prefix before an import, and the listed machines that have that prefix but no row. */
  readonly imported?: { readonly prefix: string; readonly orphans: readonly string[] } | undefined;
}

export interface Setback {
  /** See `setbackKeyOf`. */
  readonly key: string;
  /** The demand gets no machine of the fleet until then. 0 if it has never been paused. */
  readonly untilMs: number;
  /** The attempts in a row that have wasted machines, the last one's time, and the most it had. */
  readonly wasted?: Readonly<Record<"attempts" | "atMs" | "machines", number>> | undefined;
}

/** Starts have failed `count` times in a row. */
export interface StartFailure {
  /** LOST: it disappeared soon after it had joined. */
  readonly cause: "FAILED" | "UNLISTED" | "NEVER_JOINED" | "LOST";
  readonly machine: string;
  readonly count: number;
  readonly atMs: number;
  /** When the next attempt may begin. */
  readonly untilMs: number;
  /** How many machines have joined since this one was started, or since its failure. */
  readonly joined?: number;
  /** The cause that opened the alert, if earlier starts have failed too. */
  readonly firstCause?: StartFailure["cause"];
}

/** The parts of an agent's row that decide which work it can run. */
export interface MachineFacts {
  readonly info: string;
  readonly attributes?: string;
  readonly total: Resources;
  readonly lacks: readonly AgentFeature[];
  readonly networks?: readonly AgentNetwork[];
  readonly allowedCapabilities?: string;
  readonly enforcesStrictIsolation?: boolean;
}

export type Phase =
  /** A temporary machine has no row instead. */
  | { readonly state: "OFF" }
  | {
      readonly state: "STARTING";
      readonly tokenId?: string;
      /** The key of the demand that needs it. */
      readonly startedFor?: string;
    }
  | {
      readonly state: "ON";
      /** As above, until it runs a task. */
      readonly startedFor?: string;
      /** Since when it has had nothing but tasks that may move, and nothing has needed it. */
      readonly idleSinceMs?: number;
      /** Since when it has been empty although this demand could start on it. */
      readonly awaited?: { readonly key: string; readonly sinceMs: number } | undefined;
      /** Its services did not move, and are left alone until then. */
      readonly staysUntilMs?: number;
    }
  /** The commands of this drain have numbers above `drainSeq`. */
  | { readonly state: "DRAINING"; readonly drainSeq: number }
  | { readonly state: "STOPPING"; readonly cause: StopCause };

export type StopCause =
  StartFailure["cause"] | "IDLE" | "TAKEN_BACK" | "UNREACHABLE" | "MARKED_GONE" | "STRAY";

export interface FleetMachineRow extends Row {
  readonly fleet: string;
  readonly name: string;
  readonly agentId?: AgentId;
  readonly phase: Phase;
  /** When it entered the phase. */
  readonly sinceMs: number;
  /** When it was last started, unless it is off. */
  readonly onSinceMs?: number;
  /** How long it was on before that. */
  readonly usedMs: number;
  /** Its runner has listed it since its start ended. Before, the runner only assumes that. */
  readonly wasListed?: true;
  /** Since when its runner's lists have lacked it, although it is not off. */
  readonly unlistedMs?: number;
  /** The lists have lacked it while it was on, so they cannot show that it has stopped. */
  readonly isHidden?: true;
  readonly failure?: StartFailure;
}

/** All the instances of one size that a built-in framework is waiting for. */
export interface DemandRow extends ClaimRow {
  /** How many of them have started lately, on machines that were on already. */
  readonly launches?: readonly (readonly [atMs: number, count: number])[] | undefined;
  readonly fieldRules?: readonly FieldRule[];
}

/** What an agent's fleet means for its offers. Only the master sets it. */
export interface FleetMembership {
  readonly name: string;
  /** Its machine is deleted when it stops, so it takes no volumes. */
  readonly isTemporary: boolean;
  /** It takes only work with GPUs, and what runs on every agent. */
  readonly isForGpus: boolean;
  /** It takes only work in these roles, and what runs on every agent. Absent: any role. */
  readonly roles?: readonly string[];
}

/** How often a framework reports a demand that changes. */
export const DEMAND_REPORT_MS = 5_000;
/** How long the launches of a demand count toward its pace. */
export const PACE_WINDOW_MS = 60_000;
/** A runner that is at work rewrites `syncedMs` sooner. */
export const RUNNER_SILENT_MS = 90_000;

/**
 * A runner that still reports a deleted fleet would define it again. That does no harm if no role
 * may use it, as after `rimrock fleet check`.
 */
export function fleetDueMs({ mode, spec, syncedMs }: FleetRow): number | undefined {
  if (mode !== "DELETING") return undefined;
  return admitsNoRole(spec) ? syncedMs : syncedMs + RUNNER_SILENT_MS;
}
