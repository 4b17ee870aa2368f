/**
 * Predicts what the claims of services would preempt, for their plans. The planner chooses the
 * victims. Each round then replaces them with the new instances, as if their notice had passed.
 */

import { builtInOfPrincipal } from "../../../../api/built-ins.ts";
import type { ExecutorId } from "../../../../protocol/ids.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import { defined } from "../../../../std/assert.ts";
import { prng } from "../../../../std/prng.ts";
import { Entitlement, type Members, membersOf } from "../../../claim/candidates.ts";
import { choose } from "../../../claim/choice.ts";
import { bestOf, Fitter } from "../../../claim/openings.ts";
import { QUEUE_WORK, queueOf } from "../../../claim/queue.ts";
import { isChoiceCovered } from "../../../claim/quota-victims.ts";
import { openingsBy } from "../../../claim/resize.ts";
import { countIn } from "../../../claim/team-choice.ts";
import { isOwed } from "../../../facts/claim.ts";
import { noticeOf, outranks } from "../../../facts/role.ts";
import { runningOn, runsUnder } from "../../../offer/loan.ts";
import { type AskedClaim, CLAIM_AGENTS_MAX } from "../../../request/validate.ts";
import type { ClaimRow } from "../../../state/claim-rows.ts";
import type { TableName } from "../../../state/rows.ts";
import { type MasterState, newSeq } from "../../../state/state.ts";
import { keyOf, taskKey } from "../../../state/tables.ts";
import type { Turn } from "../../../state/turn.ts";

/** In the allocator's steps. Instances that it does not reach count as unplaced. */
const WORK_MOST = 2_000_000;

export interface ServiceWish extends Omit<rimrock.WhatIfService, "claim"> {
  readonly claim: AskedClaim;
}

/** Call it in a rehearsal, which restores all but the rows. */
export function forecast(
  state: MasterState,
  nowMs: number,
  wishes: readonly ServiceWish[],
): readonly rimrock.WhatIfRoom[] {
  const { framework, role } = state.tables;
  const services = framework.rows().find((it) => builtInOfPrincipal(it.principal) === "services");
  if (!services || role.rows().every(({ noticeMs }) => noticeMs === undefined)) return [];
  const turn = { state, nowMs, random: prng(1), principal: {}, effects: [] };
  const row = { id: "what-if", frameworkId: services.id, position: 0, createdMs: nowMs };
  state.claims.work = WORK_MOST;
  const rooms = wishes.map((wish) => {
    const mark = state.changes.length;
    const count = Math.min(wish.claim.count, CLAIM_AGENTS_MAX);
    const room = roomFor(turn, { ...wish.claim, ...row, count, seq: newSeq(state) }, wish);
    if (wish.is_temporary) undoFrom(state, mark);
    return room;
  });
  undoFrom(state, 0);
  return rooms;
}

function undoFrom(state: MasterState, mark: number): void {
  const [earlier, later] = [state.changes.slice(0, mark), state.changes.slice(mark)];
  // A Change names one of the tables.
  for (const change of later.reverse()) state.tables[change.table as TableName].undo(change);
  state.changes = earlier;
}

function roomFor(turn: Turn, whole: ClaimRow, wish: ServiceWish): rimrock.WhatIfRoom {
  const { state } = turn;
  const { tables, claims } = state;
  const { role, frameworkId, perAgent = Infinity } = whole;
  const old = (wish.replaces ?? [])
    .flatMap((id) => tables.task.get(taskKey(frameworkId, id)) ?? [])
    .filter((task) => task.role === role);
  const stopOld = (count: number): void => {
    for (const task of old.splice(0, count)) {
      const pod = runningOn(state, task).filter(runsUnder(task.executorId ?? ""));
      remove(
        state,
        membersOf(
          state,
          state.index.tasksOfAgent(task.agentId).filter((it) => pod.includes(it)),
        ),
      );
    }
  };
  // A claim that may preempt goes ahead of those that only wait.
  const waiting = tables.claim.rows().filter((it) => !outranks(state, it.role, role));
  claims.passed = new Set(waiting.map(keyOf.claim).filter((key) => !isOwed(state, key)));
  const [agents, avoidedAgents]: [string[], string[]] = [[], [...(whole.avoidedAgents ?? [])]];
  let [most, victims, noticeMs] = [whole.count, 0, 0];
  if (wish.stops_first) stopOld(1);
  while (most > 0 && agents.length < whole.count && claims.work > 0) {
    const count = Math.min(most, whole.count - agents.length);
    const asked = { count, most: count };
    const choice = preempt(turn, { ...whole, count, asked, avoidedAgents: [...avoidedAgents] });
    if (choice === undefined) {
      most = count >> 1;
      continue;
    }
    for (const [id, instances] of choice.places) agents.push(...Array(instances).fill(id));
    if (perAgent < Infinity) avoidedAgents.push(...choice.places.keys());
    for (const victim of choice.victims) {
      victims += victim.tasks;
      noticeMs = Math.max(noticeMs, noticeOf(tables.role, victim.role) ?? 0);
    }
    stopOld(countIn(choice));
  }
  return { agents, victim_count: victims, notice_seconds: noticeMs / 1_000 };
}

/** An executor stands for the new instances on each agent. */
function preempt(turn: Turn, claim: ClaimRow): ReturnType<typeof choose> {
  const { state, nowMs } = turn;
  const { tables } = state;
  const { count, frameworkId, role } = claim;
  // Only a stored claim counts toward its role's fair share.
  tables.claim.put(claim);
  // What later claims hold is room for this one.
  state.claims.ranks = new Map(queueOf(state).map((it, at) => [keyOf.claim(it), at]));
  state.claims.work -= QUEUE_WORK * tables.claim.size;
  const fitter = new Fitter(state, claim);
  const open = bestOf(openingsBy(turn, claim, nowMs), count).map(({ agentId }) => agentId);
  const choice = choose(turn, fitter, new Entitlement(state, claim), { count, known: [], open });
  const isUsable = choice && countIn(choice) > 0 && isChoiceCovered(state, claim, choice);
  tables.claim.delete(fitter.key);
  if (!isUsable) return undefined;
  for (const victim of choice.victims) remove(state, victim);
  for (const [agentId, instances] of choice.places) {
    const [seq, agent] = [newSeq(state), defined(tables.agent.get(agentId), "it was chosen")];
    const [id, resources] = [`what-if-${seq}` as ExecutorId, fitter.wantedOn(agent, instances)];
    tables.executor.put({ seq, id, frameworkId, agentId: agent.id, role, resources, info: "{}" });
  }
  return choice;
}

function remove({ tables }: MasterState, { members, executors, kept }: Members): void {
  for (const task of members) tables.task.delete(keyOf.task(task));
  for (const executor of executors) tables.executor.delete(keyOf.executor(executor));
  if (kept) tables.kept.delete(keyOf.kept(kept));
}
