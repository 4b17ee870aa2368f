/**
 * What the planner of claims has still to do (`claim/settle.ts`). A restart begins afresh, except
 * for the precedence that `claim/stored-precedence.ts` keeps.
 */

import type { AgentId } from "../../protocol/ids.ts";
import type { Quantities } from "../../resources/resource.ts";
import { least } from "../../std/least.ts";
import type { ClaimRow, HoldRow } from "./claim-rows.ts";
import type { AgentRow, Client, TaskRow } from "./rows.ts";

/** Room for `count` more instances of a claim on an agent. A lower `score` is better. */
export interface Opening {
  readonly agentId: AgentId;
  readonly count: number;
  /** 0 = now; see `claim/blockers.ts`. */
  readonly readyMs: number;
  readonly score: number;
}

/** A walk over all agents for one claim, which may take several turns. */
export interface Walk<Found> {
  readonly key: string;
  readonly agents: readonly AgentRow[];
  readonly at: number;
  readonly found: Found;
}

/** A framework's unused deliveries in one role; see `offer/backoff.ts`. */
export interface Backoff {
  readonly declines: number;
  readonly pausedMs: number;
  readonly expiresMs: number;
}

/** A client that has evicted spare work for instances of one size; see `allocator/evictors.ts`. */
interface Evictor extends Client {
  readonly size: Quantities;
  readonly untilMs: number;
  /** Until it ends, no spare work starts in these teams, or on the agents of the claim's holds. */
  readonly pause:
    | { readonly claimId: string; readonly teams: readonly string[]; readonly endsMs: number }
    | undefined;
}

/** A claim's right to stay ahead of the clients that it has passed; see `claim/precedence.ts`. */
export interface Precedence {
  /** The keys of the clients that have been ahead of it ever since. */
  readonly ahead: ReadonlySet<string>;
  /** Its client runs nothing as large, and it ends once that changes. */
  readonly isFirstOfSize: boolean;
  /** It or its team has won a contest, or it preempts or is overdue. Others' launches keep it. */
  readonly isFirm: boolean;
  /** The claim stays in this tier of reclaiming, although its last victim's end ends that right. */
  readonly reclaimsAt?: number;
  /** The keys of the clients that it has passed through a win of its team. Not stored. */
  readonly followedPast?: readonly string[];
  /** The keys of the clients that have lost to such a win while they could reclaim. Not stored. */
  readonly beaten?: ReadonlySet<string> | undefined;
  /** Ascends in the order in which claims got it. */
  readonly number: number;
}

/** A client's last large task, which has ended; see `claim/recent-use.ts`. */
export interface RecentUse {
  /** How many tasks its gang had when the first of them exited. */
  readonly members: number;
  readonly task: TaskRow;
  /** The key of the claim for the next task of its size. */
  readonly successor?: string;
  readonly endMs: number;
}

/** Offers of an agent's held resources to the clients ahead; see `claim/contest.ts`. */
export interface Contest {
  /** The keys of the clients that have had their offer. */
  readonly asked: readonly string[];
  readonly endsMs: number;
  /** A task has ended on the agent, and none has started since. */
  readonly isFreed: boolean;
  /** Full before it began. Otherwise a large gang might always have one hold in a contest. */
  readonly won: readonly HoldRow[];
}

/** How a client answered its last offer in a contest. */
export interface ContestAnswer {
  readonly type: "USED" | "DECLINED" | "IGNORED";
  readonly atMs: number;
}

/** Claims are named by their keys. All values in the collections are immutable. */
export class ClaimAgenda {
  /** The claims that may hold, in order, with their ranks. */
  ranks: ReadonlyMap<string, number> = new Map();
  /** By client, and by "gpus CLIENT": its place in the policy's order, and when that was read. */
  positions: ReadonlyMap<string, number> = new Map();
  positionedMs = Number.NEGATIVE_INFINITY;
  /** How often it has been read in quick succession, while no task or claim came or went. */
  idleComparisons = 0;
  /** When to order the queue again, and to look at all claims again because agents changed. */
  queueDueMs: number | undefined = 0;
  shapeDueMs: number | undefined = 0;
  shapedMs = Number.NEGATIVE_INFINITY;
  /** When to review preemption, when that last began, and whether any role is preemptible. */
  preemptDueMs: number | undefined = 0;
  preemptedMs = Number.NEGATIVE_INFINITY;
  mayPreempt = false;
  /** When weights last followed past use; see `allocator/past-use.ts`. */
  weighedMs: number;
  scan: Walk<readonly Opening[]> | undefined;
  survey: Walk<{ readonly agents: number; readonly instances: number }> | undefined;
  /** When the claims in `tried` may look again. */
  retryDueMs: number | undefined;
  /** When to look for claims that can pass earlier ones; see `claim/pass.ts`. */
  passDueMs: number | undefined;
  /** Something was freed since `capped` was last looked at. */
  isQuotaFreed = false;
  /** No turn has seen a claim yet. */
  isNew = true;
  /** A turn ran out of budget. */
  hasWork = false;
  /** What the current turn may still do, in the allocator's steps. */
  work = 0;

  /** Claims that may never fit, or may fit after all. */
  toSurvey = new Set<string>();
  /** Claims whose plans may cover too many or too few instances. */
  toRecount = new Set<string>();
  /** Claims whose expected start may have changed. */
  toRetime = new Set<string>();
  /** Claims that may have a full hold. */
  toDeliver = new Set<string>();
  /** Gangs that have lost one of their delivered offers. */
  toRescind = new Set<string>();
  /** Claims that may be able to use what is kept for them. */
  toDeliverKept = new Set<string>();
  /** Claims that list lenders. */
  borrowing = new Set<string>();
  /** Claims that may be able to pass, in order. */
  toPass = new Set<string>();
  /** Claims that found no plan, and need not look again until there may be more room. */
  tried = new Set<string>();
  /** Claims that have held for an hour without progress. */
  stalled = new Set<string>();
  /** Claims whose plans have `resumesMs`. */
  paused = new Set<string>();
  /** Claims whose victims are to be reviewed. */
  toPreemptFor = new Set<string>();
  /** The claims that may preempt, with a level. Within a client, a higher one goes first. */
  entitled = new Map<string, number>();
  /** By role: the person who is known to own all its running runs, which saves reading them. */
  withoutColleagues = new Map<string, string>();
  /** The claims that wait for their team's own work to end (`claim/at-limit.ts`). */
  atLimit: ReadonlySet<string> = new Set();
  /** While victims are chosen for a swap: the claims that it will pass (`claim/swap.ts`). */
  passed: ReadonlySet<string> = new Set();
  /** While a claim's victims are chosen at another depth of the role tree (`claim/proposal.ts`). */
  reclaimTrial: { readonly key: string; readonly depth: number } | undefined;
  /** By claim that found too little room, or gang that passed some over: where that room is. */
  openings = new Map<string, readonly AgentId[]>();
  /** By claim with holds: when all are full, if that is known. */
  starts = new Map<string, number | undefined>();
  /** By claim, in the order in which they got it. */
  precedences = new Map<string, Precedence>();
  lastPrecedenceNumber = 0;
  /** Precedences up to this number were restored after a restart of the master. */
  lastRestoredNumber: number = 0;
  /** Claims whose rows have their precedence. */
  storedPrecedences = new Set<string>();

  /** By service whose instances finish: until when to expect that; see `claim/blockers.ts`. */
  finishing = new Map<string, number>();

  /** Agents whose holds must be brought up to date in this turn, or may be in a later one. */
  toFillNow = new Set<AgentId>();
  toFill = new Set<AgentId>();
  /** Agents that a hold might move to, and agents whose held room might be lent. */
  toMoveTo = new Set<AgentId>();
  toLend = new Set<AgentId>();
  /** By claim: the agents that it might move to once it has quota. */
  toMoveWithQuota = new Map<string, ReadonlySet<AgentId>>();
  /** For agents in a contest: the claim that moves there if nobody else takes the room. */
  contestedMoves = new Map<AgentId, string>();
  /** Agents on which quota keeps a hold from growing. */
  capped = new Set<AgentId>();
  contests = new Map<AgentId, Contest>();
  /** Agents whose contests may go on. */
  toContest = new Set<AgentId>();
  /** By offer id: how frameworks answered deliveries in this turn. */
  answers = new Map<string, "USED" | "DECLINED">();
  /** For agents of `toMoveTo`: when the task that has just finished there was launched. */
  finishedOn = new Map<AgentId, number>();
  /** The claims that join a colleague's in the queue, because their person lags behind. */
  lagging: ReadonlySet<string> = new Set();
  /** By client. */
  recentUse = new Map<string, RecentUse>();
  /** A moving average of how long the tasks ran that have finished. */
  meanLengthMs: number | undefined;
  /** By framework and role, oldest first. They outlast the claims. */
  backoffs: Map<string, Backoff>;
  contestAnswers: Map<string, ContestAnswer>;
  evictors: Map<string, Evictor>;
  /** Claims with more work behind them. A withdrawn one counts as demand until `lapsesMs`. */
  backlogs: readonly { readonly claim: ClaimRow; readonly lapsesMs?: number }[];

  constructor(previous?: ClaimAgenda) {
    this.weighedMs = previous?.weighedMs ?? Number.NEGATIVE_INFINITY;
    this.backoffs = previous?.backoffs ?? new Map();
    this.contestAnswers = previous?.contestAnswers ?? new Map();
    this.evictors = previous?.evictors ?? new Map();
    this.backlogs = previous?.backlogs ?? [];
  }

  /** The order of the queue, or who is in it, has changed or will change at `atMs`. */
  queueChanged(atMs = 0): void {
    this.queueDueMs = Math.min(atMs, this.queueDueMs ?? atMs);
  }

  /** What the agent has free, or what is held there, has changed. */
  roomChanged(agentId: AgentId): void {
    this.toFillNow.add(agentId);
  }

  /** The claim's holds have changed, so it may start at another time, or now. */
  holdsChanged(key: string): void {
    this.toRetime.add(key);
  }

  reviewPreemptionAt(atMs: number): void {
    this.preemptDueMs = Math.min(atMs, this.preemptDueMs ?? atMs);
  }

  foundNoPlan(key: string): void {
    this.tried.add(key);
  }

  /** The claim, or the room that is open to it, has changed since it found no plan. */
  mayFindPlan(key: string): void {
    this.tried.delete(key);
  }

  allMayFindPlans(): void {
    this.tried.clear();
  }

  /** When the planner needs a turn, provided that there are claims. */
  wakeAtMs(): number | undefined {
    if (this.hasWork) return 0;
    return least([
      this.queueDueMs,
      this.shapeDueMs,
      this.preemptDueMs,
      this.retryDueMs,
      this.passDueMs,
    ]);
  }

  /** For what-if. */
  copy(): ClaimAgenda {
    const copy = Object.assign(new ClaimAgenda(), this);
    for (const [name, value] of Object.entries(this)) {
      if (value instanceof Set) Object.assign(copy, { [name]: new Set(value) });
      if (value instanceof Map) Object.assign(copy, { [name]: new Map(value) });
    }
    return copy;
  }
}
