/** Reads a turn's Changes, and puts on the planner's agenda what they affect. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { contains } from "../../resources/algebra.ts";
import { isEmptyQuantities } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import type { Change } from "../../std/table.ts";
import { holdsResources } from "../facts/task.ts";
import { sendPeopleTerms } from "../framework/built-in.ts";
import type { ClaimRow, HoldRow, PlanRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { Client, FrameworkRow, OfferRow, Rows, TableName, TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { noteFreedQuota } from "./at-limit.ts";
import { endMsOf, NEVER, noteFinished } from "./blockers.ts";
import { noteColleague } from "./colleagues.ts";
import { loseContest, openContest } from "./contest.ts";
import { deliveryEnded } from "./deliver.ts";
import { noteKeptChange } from "./kept-offers.ts";
import { noteBorrower, wakeBorrowers } from "./loan-offers.ts";
import { passSoon } from "./pass.ts";
import {
  mayHaveRoom,
  release,
  reorderSoon,
  reshapeSoon,
  retryPaused,
  updatePlan,
} from "./plans.ts";
import { endIdlePrecedence, restoreAhead } from "./precedence.ts";
import { notePreemption } from "./preempt.ts";
import { noteRecentUse } from "./recent-use.ts";
import { noteVictim } from "./set-aside.ts";

const AVERAGED_TASKS = 8;

type Noter<R> = (turn: Turn, before: R | undefined, after: R | undefined) => void;

const noters: { readonly [T in TableName]?: Noter<Rows[T]> } = {
  claim: claimChanged,
  hold: holdChanged,
  task: taskChanged,
  offer: offerChanged,
  framework: frameworkChanged,
  plan: planChanged,
  executor(turn, before, after) {
    const { state } = turn;
    if (after === undefined) retryPaused(turn);
    const row = after ?? before;
    if (row) touch(state, row.agentId, { isFreed: after === undefined });
  },
  agent(turn, before, after) {
    const row = after ?? before;
    if (row) touch(turn.state, row.id, { isFreed: true });
    mayHaveRoom(turn);
    reshapeSoon(turn);
    passSoon(turn);
  },
  kept(turn, before, after) {
    const row = after ?? before;
    if (row === undefined || before?.resources === after?.resources) return;
    const isFreed = before !== undefined && !contains(after?.resources ?? [], before.resources);
    touch(turn.state, row.agentId, { isFreed });
    reorderSoon(turn);
    if (isFreed) mayHaveRoom(turn);
  },
  pastUse(turn, before, after) {
    if (before?.weightFactor !== after?.weightFactor || before?.pastShare !== after?.pastShare)
      reorderSoon(turn);
  },
  belowDue({ state }) {
    state.claims.queueChanged();
    state.claims.preemptDueMs = 0;
  },
  role: settingsChanged,
  machine: settingsChanged,
  cluster: settingsChanged,
};

export function noteChange(turn: Turn, change: Change): void {
  const { table, before, after } = change;
  if (table === "task" || (table === "claim" && !(before && after)))
    turn.state.claims.idleComparisons = 0;
  if (turn.state.claims.mayPreempt) notePreemption(turn, change);
  if (turn.state.tables.kept.size > 0) noteKeptChange(turn.state, change);
  if (turn.state.claims.borrowing.size > 0) wakeBorrowers(turn.state, change);
  // The table name determines the row type.
  (noters[table as TableName] as Noter<unknown> | undefined)?.(turn, before, after);
}

function touch(
  state: MasterState,
  agentId: AgentId,
  { isFreed }: { readonly isFreed: boolean },
): void {
  const { claims, index } = state;
  if (claims.starts.size === 0) return;
  if (index.holdsOfAgent(agentId).length > 0) claims.roomChanged(agentId);
  if (!isFreed) return;
  claims.toMoveTo.add(agentId);
  claims.isQuotaFreed = true;
  noteFreedQuota(state);
}

function settingsChanged({ state }: Turn): void {
  state.claims.queueChanged();
  state.claims.shapeDueMs = 0;
  state.claims.preemptDueMs = 0;
}

function claimChanged(turn: Turn, before?: ClaimRow, after?: ClaimRow): void {
  const { state } = turn;
  const { claims } = state;
  const row = after ?? before;
  if (row === undefined) return;
  const key = keyOf.claim(row);
  claims.queueChanged();
  noteBorrower(state, key);
  const isSame = before && after && before.seq === after.seq && shapeOf(before) === shapeOf(after);
  const mayPassNow = !isSame || before.backfillMs !== after.backfillMs;
  if (after && mayPassNow && state.tables.plan.get(key)?.declinedPasses)
    updatePlan(state, after, { declinedPasses: 0, nextPassMs: undefined });
  if (isSame && before.count === after.count) return;
  if (after === undefined && claims.starts.has(key)) releasePersonLimit(turn, row);
  if (!isSame) release(state, key);
  if (!isSame && before) claims.precedences.delete(key);
  // Separate instances may catch up with a partial plan, which is of no use to a gang.
  if (after?.together && !before?.together && state.tables.plan.get(key)?.catchUp)
    updatePlan(state, after, { catchUp: undefined });
  if (claims.scan?.key === key && !isSame) claims.scan = undefined;
  if (claims.survey?.key === key) claims.survey = undefined;
  claims.mayFindPlan(key);
  claims.openings.delete(key);
  if (before?.seq !== after?.seq) claims.paused.delete(key);
  if (after === undefined) return;
  claims.toRecount.add(key);
  claims.toSurvey.add(key);
  // Fair shares count only stored claims, so a new claim is sized again once it is stored.
  if (!before && after.reclaims && after.count > 1) claims.reviewPreemptionAt(turn.nowMs);
}

function planChanged(turn: Turn, before?: PlanRow, after?: PlanRow): void {
  if (!before || !after || after.served > before.served) return;
  // A plan has `stalledMs` for as long as it has holds.
  const isHolding = (it: PlanRow): boolean => it.stalledMs !== undefined || it.offered > 0;
  const isGivenUp = (before.isOwed && !after.isOwed) || (isHolding(before) && !isHolding(after));
  const claim = isGivenUp && turn.state.tables.claim.get(keyOf.plan(after));
  if (claim) releasePersonLimit(turn, claim);
}

/** The runs framework keeps a person's limit for a claim that holds or preempts, until told. */
function releasePersonLimit(turn: Turn, { frameworkId, role }: Client): void {
  const { tables } = turn.state;
  const owner = tables.role.get(role)?.personLimit && tables.framework.get(frameworkId);
  if (owner && builtInOfPrincipal(owner.principal) === "runs") sendPeopleTerms(turn, owner);
}

function shapeOf(claim: ClaimRow): string {
  const { resources, perAgent, together, constraints, agents, avoidedAgents } = claim;
  const where = [constraints, agents, avoidedAgents, claim.abilities, claim.limitMs];
  return JSON.stringify([resources, claim.ports, perAgent, together, claim.spread, where]);
}

/** What a hold no longer wants is open to later claims. */
function holdChanged(turn: Turn, before?: HoldRow, after?: HoldRow): void {
  const { state } = turn;
  if (before === undefined || (after && contains(after.wanted, before.wanted))) return;
  touch(state, before.agentId, { isFreed: true });
  if (isLent(state, before.agentId)) state.claims.roomChanged(before.agentId);
  mayHaveRoom(turn);
}

function isLent({ index }: MasterState, agentId: AgentId): boolean {
  return index.offersOfAgent(agentId).some(({ untilMs }) => untilMs !== undefined);
}

function taskChanged(turn: Turn, before?: TaskRow, after?: TaskRow): void {
  const { state } = turn;
  const row = after ?? before;
  const [old, now] = [before, after].map((it) =>
    it && holdsResources(it) ? endMsOf(state, it) : 0,
  );
  // Holds take or release early room, even if the task's time limit ends before its notice.
  if (Boolean(before?.preemption) !== Boolean(after?.preemption)) state.claims.isQuotaFreed = true;
  if (row === undefined || old === now) return;
  const victim = before?.preemption ? before : row;
  if (victim.preemption) noteVictim(state, victim, { hasEnded: now === 0 });
  if (old === 0) noteColleague(state, row);
  // The claim's holds are filled first, or the hold of the victim's successor would get the quota.
  if (now === 0 && before?.preemption?.isForQuota)
    for (const { agentId, resources, wanted } of state.index.holdsOfClaim(preemptorOf(before)))
      if (state.claims.capped.has(agentId) && !contains(resources, wanted))
        state.claims.roomChanged(agentId);
  // `evictFor` may have waited for this victim, or for the task's quota.
  if (
    now === 0 &&
    (before?.preemption || state.allocation.hasQuota()) &&
    state.index.spareKeys.size > 0
  )
    for (const key of state.claims.starts.keys()) state.claims.toDeliver.add(key);
  if (now === 0 && before?.preemption) retryEvicting(turn, preemptorOf(before));
  // A notice frees nothing yet, and one claim may give thousands, so their holds can wait.
  const isNotice = before?.preemption === undefined && after?.preemption && old !== 0 && now !== 0;
  if (!isNotice || isLent(state, row.agentId)) touch(state, row.agentId, { isFreed: now === 0 });
  else if (state.index.holdsOfAgent(row.agentId).length > 0) state.claims.toFill.add(row.agentId);
  if (after?.state === "TASK_FINISHED") {
    noteFinished(state, after, turn.nowMs);
    noteLength(turn, after);
    if (state.claims.toMoveTo.has(row.agentId))
      state.claims.finishedOn.set(row.agentId, after.launchedMs ?? 0);
  }
  if (before && (after?.state === "TASK_FINISHED" || after?.state === "TASK_FAILED"))
    noteRecentUse(turn, before);
  if (now === 0) {
    restoreAhead(state, row);
    openContest(turn, row.agentId, { isFreed: true });
  }
  if (old === 0) {
    loseContest(turn, row);
    endIdlePrecedence(state, row);
    reviewGuaranteedSpare(state, row);
  }
  if (old === 0 || now === 0) reorderSoon(turn);
  if (old === NEVER) mayHaveRoom(turn);
  if (old !== 0) retryPaused(turn);
}

/** By turn, which has one array of Changes. All its launches precede the planner. */
const reviewedTeams = new WeakMap<readonly Change[], Set<string>>();

/** A launch above its team's guarantee may leave spare work on other agents unprotected. */
function reviewGuaranteedSpare(state: MasterState, task: TaskRow): void {
  const { allocation, changes, claims, index, tables } = state;
  const team = topRole(task.role);
  const guarantees =
    index.spareKeys.size > 0 ? tables.role.get(team)?.quota?.guarantees : undefined;
  if (guarantees === undefined || isEmptyQuantities(allocation.roleUse().bySpareWork(team))) return;
  const isAbove = Object.entries(guarantees).some(
    ([kind, amount]) => allocation.roleUse().usedBy(team, kind) > amount,
  );
  const reviewed = reviewedTeams.get(changes) ?? new Set();
  if (!isAbove || reviewed.has(team)) return;
  reviewedTeams.set(changes, reviewed.add(team));
  const isSpare = (it: TaskRow): boolean => isSpareWork(it) && topRole(it.role) === team;
  // A hold that waits for protected work has no known end.
  for (const { agentId, readyMs } of tables.hold.values()) {
    claims.work--;
    if (readyMs === undefined && index.tasksOfAgent(agentId).some(isSpare))
      claims.toFill.add(agentId);
  }
}

/** While it had victims, the claim could not move to further spare work (`gainsByEvicting`). */
function retryEvicting({ state: { claims, index, tables }, nowMs }: Turn, key: string): void {
  const waits = claims.starts.has(key) && (claims.starts.get(key) ?? Infinity) > nowMs;
  if (!waits || index.hasVictims(key)) return;
  claims.work -= index.spareKeys.size;
  for (const task of [...index.spareKeys].flatMap((it) => tables.task.get(it) ?? []))
    claims.toMoveTo.add(task.agentId);
}

function noteLength({ state: { claims }, nowMs }: Turn, { launchedMs }: TaskRow): void {
  if (launchedMs === undefined) return;
  const { meanLengthMs = nowMs - launchedMs } = claims;
  claims.meanLengthMs = meanLengthMs + (nowMs - launchedMs - meanLengthMs) / AVERAGED_TASKS;
}

/** An ordinary offer counts as free already, but its end may free quota or ports. */
function offerChanged(turn: Turn, before?: OfferRow, after?: OfferRow): void {
  if (before === undefined || after !== undefined) return;
  const { state } = turn;
  state.claims.isQuotaFreed = true;
  touch(state, before.agentId, { isFreed: Boolean(before.delivery ?? before.contest) });
  if (before.contest) state.claims.toContest.add(before.agentId);
  if (before.delivery === undefined) return;
  deliveryEnded(turn, before);
  retryPaused(turn);
}

function frameworkChanged(turn: Turn, before?: FrameworkRow, after?: FrameworkRow): void {
  const { claims, index, tables } = turn.state;
  // It may have begun or ceased to want offers.
  reorderSoon(turn);
  if (after === undefined) return;
  if (after.backfillRoles)
    for (const { agentId } of tables.hold.values()) claims.toLend.add(agentId);
  const isSame =
    before?.offerConstraints === after.offerConstraints &&
    before?.info === after.info &&
    before.isTenant === after.isTenant;
  for (const claim of index.claimsOfFramework(after.id)) {
    const key = keyOf.claim(claim);
    claims.queueChanged();
    if (claims.starts.has(key)) claims.holdsChanged(key);
    if (isSame) continue;
    claims.toSurvey.add(key);
    claims.mayFindPlan(key);
    for (const { agentId } of index.holdsOfClaim(key)) claims.roomChanged(agentId);
  }
}
