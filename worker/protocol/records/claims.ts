/** The queue of claims, as `GET /claims` returns it. */

import { formatAmounts } from "../../std/readable.ts";
import { shortId } from "../ids.ts";
import type { Amounts, FrameworkRef, Time } from "./records.ts";

/**
 * - OFFERED: the resources are free and offered to the framework.
 * - HOLDING: agents are chosen, and what becomes free on them is kept for the claim.
 * - PENDING: nothing is held yet.
 * - IMPOSSIBLE: it cannot fit on the current agents, or within its quota. It blocks nobody.
 */
export type ClaimStatus = "OFFERED" | "HOLDING" | "PENDING" | "IMPOSSIBLE";

/** A running task that a claim waits for or preempts. */
export interface ClaimTask {
  readonly id: string;
  readonly name: string;
  readonly framework_id: string;
  readonly role: string;
  readonly hostname: string;
  /** When its time limit or its notice ends. */
  readonly ends?: Time | undefined;
}

/** A framework's request for resources that are not free yet. */
export interface ClaimRecord {
  readonly id: string;
  /** What is waiting, as its user knows it: "run solver", "service /web" or "job backup". */
  readonly name: string;
  readonly framework: FrameworkRef;
  readonly role: string;
  /** The principal that saved the service, job or run, and the user that its tasks run as. */
  readonly author?: string | undefined;
  readonly user?: string | undefined;
  /** The number of instances. */
  readonly count: number;
  /** What each instance needs. Memory and disk are in MB. */
  readonly resources: Amounts;
  /** The most instances on one agent. */
  readonly per_agent?: number | undefined;
  /** All instances must start at the same time. */
  readonly together: boolean;
  readonly since: Time;
}

/** Who gets freed resources before a claim, and wants more as far as the master knows. */
export type WaitsFor =
  /** The caller may not see the other role or framework. */
  | { readonly cause: "HIDDEN" }
  /** POLICY: the allocation policy has decided by something other than shares. */
  | (Competitor & { readonly cause: "GUARANTEE" | "PRIORITY" | "POLICY" })
  | (Competitor & {
      /**
       * SMALLER_SHARE_AFTER_START: it would have the smaller share once the claim has started.
       * TURN: its share is not smaller, but it is the turn of one of its claims.
       */
      readonly cause: "SMALLER_SHARE" | "SMALLER_SHARE_AFTER_START" | "TURN";
      /** Its dominant share of the cluster, divided by its weight. */
      readonly share: number;
      /** The same for the claim's framework, its role, or the parent role that competes. */
      readonly own_share: number;
    });

export interface Competitor {
  /** Of nested roles, the one that the policy compares with the claim's role or its parent. */
  readonly role: string;
  /** The name of another framework in the claim's own role. */
  readonly framework?: string | undefined;
}

/** A claim and where it stands in the queue. */
export interface ListedClaim extends ClaimRecord {
  /** The place in the queue, from 1. Absent if the claim is not in the queue. */
  readonly place?: number | undefined;
  readonly status: ClaimStatus;
  /** Why it has not started. The first sentence names the deciding cause. */
  readonly reason: string;
  /** Set if its role's quota limit, or the quota guarantee of another role, keeps it waiting. */
  readonly blocked_by?: "QUOTA_LIMIT" | "QUOTA_GUARANTEE" | undefined;
  /** A fixed host port that it needs, and that a task uses or no agent offers. */
  readonly blocked_port?: number | undefined;
  /** The role or framework that gets freed resources first. */
  readonly waits_for?: WaitsFor | undefined;
  /** Not all instances can ever fit, but it waits for some while its role is below its share. */
  readonly too_large?: true | undefined;
  /** What is free and kept for the claim, in total. */
  readonly held: Amounts;
  /** The latest start. Known only if its blockers have time limits, and nobody can go first. */
  readonly expected_start?: Time | undefined;
  readonly agent_count: number;
  /** The first of the agents that are chosen for the claim. */
  readonly agents: readonly { readonly id: string; readonly hostname: string }[];
  readonly blocker_count: number;
  /** The first of the tasks that it waits for, latest end first, without hidden ones. */
  readonly blockers: readonly ClaimTask[];
  readonly victim_count: number;
  /** The first of the tasks that the claim preempts, without those hidden from the caller. */
  readonly victims: readonly ClaimTask[];
}

/** A claim's part of one agent. */
export interface AgentHold {
  /** Absent if the claim is hidden from the caller. */
  readonly claim?: Pick<ClaimRecord, "id" | "name" | "framework" | "role"> | undefined;
  /** What the claim's instances need on this agent. */
  readonly wanted: Amounts;
  /** The part of `wanted` that is already free, and is kept for the claim. */
  readonly held: Amounts;
  /** A task has left these resources, and they are kept for its successor. */
  readonly kept?: true | undefined;
}

/** For what a task was preempted, and why. */
export interface PreemptionRecord {
  /** Absent if the claim is hidden from the caller, or has left the queue. */
  readonly claim?: ClaimRecord | undefined;
  /**
   * The claim was within its guarantee, had the higher priority, or reclaimed its role's share; or
   * the task had spare CPUs.
   */
  readonly ground: "GUARANTEE" | "PRIORITY" | "SHARE" | "SPARE";
}

export interface ClaimFilter {
  /** The ID or name of a framework. */
  readonly framework?: string | undefined;
  /** A role; its subroles match too. */
  readonly role?: string | undefined;
  /** The ID of a claim. */
  readonly id?: string | undefined;
  /** The most claims to return. Default: 1,000. */
  readonly limit?: number | undefined;
}

export interface ClaimList {
  /** In the order of the queue, followed by the claims that have no place in it. */
  readonly claims: readonly ListedClaim[];
  /** The number of matching claims, including those beyond `limit`. */
  readonly count: number;
  /** The roles with an open alert `role.below_share`, whatever the filter. Absent if none. */
  readonly below_share?: readonly RoleBelowShare[] | undefined;
}

/** A role whose work waits while a sibling uses its part of the cluster. */
export interface RoleBelowShare {
  readonly role: string;
  readonly since: Time;
  readonly message: string;
}

/** Names one claim in a command: "0003/job-7". */
export function claimRef({ framework, id }: Pick<ListedClaim, "framework" | "id">): string {
  return `${shortId(framework.id)}/${id}`;
}

/** "4 x (8 cpus, 16 GB mem)" */
export function claimSize({ count, resources }: Pick<ListedClaim, "count" | "resources">): string {
  return count === 1 ? formatAmounts(resources) : `${count} x (${formatAmounts(resources)})`;
}

/** Starts a sentence. Built-in frameworks name claims like "run solver"; others use any text. */
export function claimSubject({ name, framework }: ClaimRecord): string {
  if (/^(?:service|job|run) /.test(name)) return name.replace(/^./, (it) => it.toUpperCase());
  return `Queued work "${name}" of framework ${framework.name}`;
}
