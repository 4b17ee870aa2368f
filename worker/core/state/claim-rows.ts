/** The rows of claims (docs/internals/claims.md). A cluster without claims has none. */

import type { Ability } from "../../protocol/agents/abilities.ts";
import type { AgentId, FrameworkId } from "../../protocol/ids.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import type { Row } from "../../std/table.ts";

/** What a framework is waiting for. */
export interface ClaimRow extends Row {
  readonly frameworkId: FrameworkId;
  readonly id: string;
  readonly role: string;
  /** What is waiting, as its user knows it. */
  readonly name?: string;
  /** Of a built-in framework's definition. They decide who may see the claim. */
  readonly author?: string;
  readonly user?: string;
  /** Ascends in the order of the framework's list. */
  readonly position: number;
  readonly createdMs: number;
  /** Lower numbers win ties. Drawn when it enters the queue, and when sent to the back. */
  readonly ticket?: number;
  readonly count: number;
  /** What the framework sent, and how far `count` may grow; see `request/size.ts`. */
  readonly asked?: { readonly count: number; readonly most: number; readonly isNarrowed?: true };
  /** Instances of the same size that the framework's other work waits for. */
  readonly similar?: number;
  /** The shortest time limit of all that work. Its framework accepts deliveries with a deadline. */
  readonly backfillMs?: number;
  /** Its framework may yet put other waiting work first. */
  readonly mayYield?: true;
  /** Up to `count` of its instances may each borrow the CPUs of one of these tasks. */
  readonly loans?: { readonly count: number; readonly lenders: readonly string[] };
  /** It reclaims its role's fair share at once, even if the policy has reclaiming turned off. */
  readonly reclaims?: true;
  /** Its instances reserve their resources before they start. */
  readonly reserves?: true;
  /** Thousandths, for each instance. */
  readonly resources: Quantities;
  /** The host ports of each instance; 0 stands for any. With a fixed one, `perAgent` is 1. */
  readonly ports?: readonly number[];
  /** The most instances on one agent; absent = any number. */
  readonly perAgent?: number;
  /** A gang: it is offered only when all instances fit. */
  readonly together?: true;
  /** It does not pack GPU machines. A gang need not stay in one region (`claim/locality.ts`). */
  readonly spread?: true;
  /** OfferConstraints for its role as wire JSON, known to be valid. */
  readonly constraints?: string;
  /** Ids of the only agents that it may use; absent = any. */
  readonly agents?: readonly string[];
  readonly avoidedAgents?: readonly string[];
  readonly abilities?: readonly Ability[];
  /** The time limit of its tasks. */
  readonly limitMs?: number;
  /** Its precedence, under the name that format 14 stores. */
  readonly turn?: StoredPrecedence;
}

/** A `Precedence` that must outlast a restart; see `claim/stored-precedence.ts`. */
export interface StoredPrecedence {
  readonly ahead: readonly string[];
  readonly isFirstOfSize: boolean;
  readonly isFirm: boolean;
  readonly reclaimsAt?: number;
  readonly number: number;
}

/** A disruption budget: `keep` healthy tasks of the framework with this key must stay. */
export interface BudgetRow extends Row {
  readonly frameworkId: FrameworkId;
  readonly key: string;
  readonly keep: number;
}

/** What a task has promised or asked for at its launch. */
export interface TaskTerms {
  /** No claim waits for it to end. */
  readonly endless?: true;
  /** The framework's tasks with the same unit are preempted together. */
  readonly unit?: string;
  /** The key of its `BudgetRow`. */
  readonly budget?: string;
  /** With `budget`: it does not count as healthy until a check has passed. */
  readonly hasHealthCheck?: true;
  /** The id of the claim for which its resources are kept when it ends; see `kept-rows.ts`. */
  readonly keepFor?: string;
  /** With `keepFor`: they are kept even if it exits with status 0. */
  readonly keepIfFinished?: true;
  /** It asked for spare CPUs, so it yields to every claim, whichever CPUs it got. */
  readonly spare?: true;
  /** Its service runs on every agent, so it keeps no machine of a fleet on. */
  readonly everyAgent?: true;
  /** A safe drain replaces it without a gap, so a fleet may move it to stop its machine. */
  readonly movable?: true;
  /** When its time limit ends, counted from its launch. Custom executors enforce no limit. */
  readonly endsMs?: number;
}

/** A task's notice that it must make room for a claim. */
export interface Preemption {
  /** Of the claim. */
  readonly frameworkId: FrameworkId;
  readonly claimId: string;
  /** What the task's owner sees instead of the claim's id, if that is another tenant's. */
  readonly alias?: string;
  /** The claim's guarantee, priority or fair share, or the task asked for spare CPUs. */
  readonly ground: "GUARANTEE" | "PRIORITY" | "SHARE" | "SPARE";
  /** The claim needs the quota that the task uses, so it need not hold the task's room. */
  readonly isForQuota?: true;
  /** The end of the notice. */
  readonly endsMs: number;
  /** NOTIFIED: the kill is unsent. LEFT_TO_EXECUTOR: another role's executor may ignore it. */
  readonly stage: "NOTIFIED" | "LEFT_TO_EXECUTOR" | "KILLED";
}

/** Marks an offer that delivers room for `instances` of a claim, as one of `offers` offers. */
export interface Delivery {
  readonly claimId: string;
  readonly instances: number;
  readonly offers: number;
  /** The room was kept for the claim; see `kept-rows.ts`. */
  readonly isKept?: true;
  /** The room is not from the claim's plan, which stays as it is; see `claim/pass.ts`. */
  readonly isPassing?: true;
}

/** CPUs that a row uses beyond its `resources`, which the agent counts only for the lender. */
export interface CpuLoan {
  readonly taskId: string;
  /** The lender is all that runs under this executor ID, which a command task has too. */
  readonly executorId: string;
  readonly cpus: Resources;
  /** The claim of both, if they belong to one service. The borrower then inherits the CPUs. */
  readonly sharedClaimId?: string;
}

/** Why a claim holds nothing. Amounts are thousandths. */
export type ClaimObstacle =
  /** Even empty, the `agents` that it may use have room for only `instances`. */
  | { readonly type: "TOO_LARGE"; readonly agents: number; readonly instances: number }
  /** `role` is the top-level role. `taken`: by endless tasks, reservations and earlier claims. */
  | ({ readonly type: "QUOTA_LIMIT"; readonly limit: number } & Shortage)
  /** The rest of the cluster's `total` is `kept` for other roles, or `taken` as above. */
  | ({
      readonly type: "QUOTA_HEADROOM";
      readonly total: number;
      readonly kept: KeptBack;
    } & Shortage)
  /** Earlier claims, endless tasks and agents out of service leave room for only `instances`. */
  | { readonly type: "NO_ROOM"; readonly instances: number; readonly isInRegion?: true };

/** What the guarantees of other roles keep from a claim. */
export interface KeptBack {
  readonly amount: number;
  /** The largest parts of `amount`. */
  readonly largest: readonly { readonly role: string; readonly amount: number }[];
  /** A preemptible role could borrow some of it. */
  readonly isLent: boolean;
}

interface Shortage {
  readonly role: string;
  readonly kind: string;
  readonly wanted: number;
  readonly taken: number;
}

/** The claim holds for another number of instances than its count; see `claim/catch-up.ts`. */
export interface CatchUp {
  /**
   * MORE: its framework has more such instances. VICTIMS: it has no complete plan, but may stop
   * tasks. Otherwise, the obstacle that keeps it from a complete plan.
   */
  readonly cause: "MORE" | "VICTIMS" | "TOO_LARGE" | "NO_ROOM";
  /** How many instances to hold for. Except for a gang, fewer will do. */
  readonly instances: number;
  /** For VICTIMS: the machines or its team's limit are too small for all its instances. */
  readonly isOversize?: boolean;
  /** With whom it catches up: a colleague (`personOf`), or the key of a client in its team. */
  readonly leader?: string;
}

/** The planner's notes on a claim (volatile). */
export interface PlanRow extends Row {
  readonly frameworkId: FrameworkId;
  /** The claim's id. */
  readonly id: string;
  readonly obstacle?: ClaimObstacle;
  /** Its client has run work of its size while it waited; see `claim/precedence.ts`. */
  readonly isRepeat?: true;
  /** Its last delivery, or when its client last ran such work. Absent = its creation. */
  readonly waitsSinceMs?: number;
  readonly catchUp?: CatchUp;
  /** Instances in outstanding offers. */
  readonly offered: number;
  /** Instances whose offers were accepted, until the framework lowers the count or `servedMs`. */
  readonly served: number;
  readonly servedMs?: number;
  /** Deliveries in a row that were declined or not answered, and the end of the pause after one. */
  readonly declines: number;
  readonly pausedMs?: number;
  /** While it holds: when to look for other agents, unless it makes progress first. */
  readonly stalledMs?: number;
  /** When it last went from no holds to some. Moving them to other agents does not change this. */
  readonly plannedMs?: number;
  /** When it may pass earlier claims again, and how often in a row that has launched nothing. */
  readonly nextPassMs?: number;
  readonly declinedPasses?: number;
  /** Since its last launch: how often it has stalled with idle holds, and was paused for that. */
  readonly stalls?: number;
  readonly pauses?: number;
  /** The end of that pause; see `claim/stall.ts`. */
  readonly resumesMs?: number;
  /** Since its last launch: how often `claim/turnover.ts` has moved one of its holds. */
  readonly moves?: number;
  /** Since its last launch: how often it has evicted spare work, and when it may do so again. */
  readonly evictions?: number;
  readonly nextEvictionMs?: number;
  /** Tasks were preempted for its holds, and it has yet to launch in their place. */
  readonly isOwed?: true;
  /** In a claim for GPUs: when the last notice that it has given ends; see `claim/gpus.ts`. */
  readonly gpuNoticeEndMs?: number;
  /** The part of its team's limit that later work must leave; see `claim/set-aside.ts`. */
  readonly setAside?: { readonly role: string; readonly quota: Quantities } | undefined;
  /** While a gang passes over room to stay in one zone, and after that wait. */
  readonly zoneWaitEndsMs?: number;
  readonly hasAwaitedZone?: true;
}

/** A claim's part of one agent (volatile). The holds of a gang cover all that it waits for. */
export interface HoldRow extends Row {
  readonly frameworkId: FrameworkId;
  readonly claimId: string;
  readonly role: string;
  readonly agentId: AgentId;
  readonly instances: number;
  /** What these instances need. */
  readonly wanted: Resources;
  /** The part of `wanted` that is free and set aside. It counts toward the role's quota. */
  readonly resources: Resources;
  /** More of `wanted`, held until victims free its quota. It counts toward no quota. */
  readonly earlyRoom?: Resources;
  /** When time limits will have freed all of `wanted`: 0 if nothing blocks, absent if unknown. */
  readonly readyMs?: number;
  /** Since when the claim has held on this agent. */
  readonly placedMs: number;
}
