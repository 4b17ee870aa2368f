/** The queue of claims, as `GET /claims` returns it. */

import type { Time } from "./records.ts";

/** Amounts by resource name, such as `{ cpus: 8, mem: 16384 }`. Memory and disk are in MB. */
export type ClaimAmounts = Readonly<Record<string, number>>;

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
export interface ListedClaim {
  readonly id: string;
  /** What is waiting, as its user knows it: "run 7f3a", "service /web" or "job backup". */
  readonly name: string;
  readonly framework: { readonly id: string; readonly name: string };
  readonly role: string;
  /** The place in the queue, from 1. Absent if the claim is not in the queue. */
  readonly place?: number | undefined;
  readonly status: ClaimStatus;
  /** Why it has not started, as a sentence. */
  readonly reason: string;
  /** The number of instances. */
  readonly count: number;
  /** What each instance needs. */
  readonly resources: ClaimAmounts;
  /** The most instances on one agent. */
  readonly per_agent?: number | undefined;
  /** All instances must start at the same time. */
  readonly together: boolean;
  readonly since: Time;
  /** What is free and kept for the claim, in total. */
  readonly held: ClaimAmounts;
  /** The latest start. Known only if every task that the claim waits for has a time limit. */
  readonly expected_start?: Time | undefined;
  readonly agent_count: number;
  /** The first of the agents that are chosen for the claim. */
  readonly agents: readonly { readonly id: string; readonly hostname: string }[];
  readonly blocker_count: number;
  /** The first of the tasks that the claim waits for, without those hidden from the caller. */
  readonly blockers: readonly ClaimTask[];
  readonly victim_count: number;
  /** The first of the tasks that the claim preempts, without those hidden from the caller. */
  readonly victims: readonly ClaimTask[];
}

export interface ClaimFilter {
  /** The ID of a framework. */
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
}
