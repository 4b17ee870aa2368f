/**
 * Tells the victims of a preemption, and ends them when their notice is over.
 *
 * A framework that wants notice gets an inverse offer for each task, and its kill is sent at the
 * end of the notice. Any other would take that for maintenance, so its kill is sent at once, with
 * the notice as the grace period. These inverse offers have no rows: they end with their tasks, and
 * answers to them change nothing.
 */

import { PREEMPTION_NOTICE, type PreemptionNotice } from "../../protocol/claim-limits.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeUtf8 } from "../../protocol/wire/utf8.ts";
import { renderResources } from "../../resources/render.ts";
import { defined } from "../../std/assert.ts";
import { claimantOf } from "../facts/claim.ts";
import { runsServices, wantsNotice } from "../facts/framework.ts";
import { executorOf, holdsResources } from "../facts/task.ts";
import { enqueueCommand } from "../relay/commands.ts";
import type { ClaimRow, Preemption } from "../state/claim-rows.ts";
import { count } from "../state/counters.ts";
import { EXECUTOR_PATIENCE_MS, preemptorOf } from "../state/index.ts";
import type { ExecutorRow, FrameworkRow, TaskRow } from "../state/rows.ts";
import { clusterId, type MasterState } from "../state/state.ts";
import { nanoseconds, sendEvent, type Turn } from "../state/turn.ts";
import { enqueueKill } from "../task/kill.ts";
import { ownExecutorOf } from "./units.ts";

/** Between SIGTERM and SIGKILL, for a task that has outlasted an inverse offer. */
const LAST_GRACE_MS = 1_000;
const NOTICES_PER_EVENT = 100;

interface VictimTerms extends Pick<Preemption, "ground" | "endsMs" | "isForQuota"> {
  readonly claim: ClaimRow;
  readonly stage?: Preemption["stage"];
}

/** Stores the notice. `announce` must follow in this turn, unless the notice is removed again. */
export function markVictim(
  { state }: Turn,
  task: TaskRow,
  { claim, ground, endsMs, isForQuota, stage = "NOTIFIED" }: VictimTerms,
): TaskRow {
  const preemption = {
    ...claimantOf(state, claim, task),
    ground,
    endsMs,
    stage,
    ...(isForQuota && { isForQuota }),
  };
  return state.tables.task.put({ ...task, preemption });
}

/** Sends each marked task's inverse offer or kill. */
export function announce(turn: Turn, victims: readonly TaskRow[]): void {
  const { tables } = turn.state;
  const notified: TaskRow[] = [];
  for (const task of victims) {
    const preemption = defined(task.preemption, "a victim is marked");
    const noticeMs = preemption.endsMs - turn.nowMs;
    const framework = tables.framework.get(task.frameworkId);
    if (noticeMs > 0 && framework?.connection.state === "CONNECTED" && wantsNotice(framework)) {
      notified.push(task);
      continue;
    }
    tables.task.put({ ...task, preemption: { ...preemption, stage: killingStage(turn, task) } });
    kill(turn, task, noticeMs);
  }
  sendNotices(turn, notified);
}

/** An update that knows of its victims waits for them, instead of making room by itself. */
export function informService(turn: Turn, claim: ClaimRow, endsMs: number): void {
  const framework = turn.state.tables.framework.get(claim.frameworkId);
  if (framework === undefined || !runsServices(framework)) return;
  const data = encodeUtf8(JSON.stringify({ claimId: claim.id, endsMs } satisfies PreemptionNotice));
  const message = { agent_id: { value: "" }, executor_id: { value: PREEMPTION_NOTICE }, data };
  sendEvent(turn, framework, { type: "MESSAGE", message });
}

/** Kills a task on spare CPUs for the claim, without notice. */
export function evictTask(turn: Turn, task: TaskRow, claim: ClaimRow): void {
  const stage = killingStage(turn, task);
  const endsMs = turn.nowMs + LAST_GRACE_MS;
  kill(turn, markVictim(turn, task, { claim, ground: "SPARE", endsMs, stage }), LAST_GRACE_MS);
}

/** The task stays. Possible only while its kill is unsent. */
export function withdrawNotice(turn: Turn, task: TaskRow): void {
  const { tables } = turn.state;
  if (task.preemption?.stage !== "NOTIFIED" || isTerminal(task.state)) return;
  tables.task.put({ ...task, preemption: undefined });
  const plan = tables.plan.get(preemptorOf(task));
  if (plan?.isOwed && !turn.state.index.hasVictims(preemptorOf(task)))
    tables.plan.put({ ...plan, isOwed: undefined });
  const framework = tables.framework.get(task.frameworkId);
  if (framework === undefined) return;
  const rescind_inverse_offer = { inverse_offer_id: idOf(turn.state, task, task.preemption) };
  sendEvent(turn, framework, { type: "RESCIND_INVERSE_OFFER", rescind_inverse_offer });
}

/** The task's row is due. */
export function endNotice(turn: Turn, task: TaskRow): void {
  const { preemption } = task;
  if (preemption === undefined) return;
  const isKilled = preemption.stage !== "NOTIFIED";
  const stage = isKilled ? "KILLED" : killingStage(turn, task);
  turn.state.tables.task.put({ ...task, preemption: { ...preemption, stage } });
  const id = executorOf(task);
  if (!isKilled) kill(turn, task, LAST_GRACE_MS);
  else if (id !== undefined) shutDown(turn, { ...task, id });
}

function kill(turn: Turn, task: TaskRow, graceMs: number): void {
  count(turn, "rimrock/preemptions");
  enqueueKill(turn, task, { grace_period: nanoseconds(graceMs) }, { isPreemption: true });
  const executor = ownExecutorOf(turn.state, task);
  if (executor && !executor.preemption)
    markExecutor(turn, executor, defined(task.preemption, "a victim is marked").endsMs);
}

function killingStage({ state }: Turn, task: TaskRow): Preemption["stage"] {
  const isForeign = executorOf(task) !== undefined && ownExecutorOf(state, task) === undefined;
  return isForeign ? "LEFT_TO_EXECUTOR" : "KILLED";
}

/** An executor may ignore a kill, or outlive its tasks. Like a kill, its notice is final. */
export function markExecutor({ state }: Turn, executor: ExecutorRow, endsMs: number): void {
  state.tables.executor.put({ ...executor, preemption: { endsMs, dueMs: endsMs } });
}

/** The executor's row is due. It gets a little longer to report the end of its tasks. */
export function endExecutorNotice(turn: Turn, executor: ExecutorRow): void {
  const { index, tables } = turn.state;
  const { endsMs } = defined(executor.preemption, "only a notice makes an executor due");
  const dueMs = endsMs + EXECUTOR_PATIENCE_MS;
  const isAwaited = (task: TaskRow): boolean =>
    holdsResources(task) && ownExecutorOf(turn.state, task) === executor;
  const waits = turn.nowMs < dueMs && index.tasksOfAgent(executor.agentId).some(isAwaited);
  tables.executor.put({ ...executor, preemption: waits ? { endsMs, dueMs } : { endsMs } });
  if (!waits) shutDown(turn, executor);
}

function shutDown(
  turn: Turn,
  { agentId, frameworkId, id }: Pick<ExecutorRow, "agentId" | "frameworkId" | "id">,
): void {
  const agent = turn.state.tables.agent.get(agentId);
  if (agent)
    enqueueCommand(turn, agent, { type: "SHUTDOWN_EXECUTOR", frameworkId, executorId: id });
}

/** Inverse offers end with their stream, so a framework that subscribes again gets them again. */
export function repeatNotices(turn: Turn, { id }: FrameworkRow): void {
  const isOpen = ({ frameworkId, preemption }: TaskRow) =>
    frameworkId === id && preemption?.stage === "NOTIFIED";
  sendNotices(turn, turn.state.index.victims().filter(isOpen));
}

function sendNotices(turn: Turn, tasks: readonly TaskRow[]): void {
  const byFramework = new Map<string, mesos.InverseOffer[]>();
  for (const task of tasks) {
    const { frameworkId, agentId, id, preemption, resources } = task;
    if (preemption === undefined) continue;
    const { capabilities = [] } = turn.state.tables.framework.get(frameworkId) ?? {};
    const refinedReservations = capabilities.includes("RESERVATION_REFINEMENT");
    const offers = byFramework.get(frameworkId) ?? [];
    byFramework.set(frameworkId, offers);
    offers.push({
      id: idOf(turn.state, task, preemption),
      framework_id: { value: frameworkId },
      agent_id: { value: agentId },
      unavailability: { start: nanoseconds(preemption.endsMs) },
      resources: renderResources(resources, { allocationRole: task.role, refinedReservations }),
      rimrock: { claim_id: preemption.alias ?? preemption.claimId, task_ids: [id] },
    });
  }
  for (const [id, all] of byFramework) {
    const framework = turn.state.tables.framework.get(id);
    for (let at = 0; framework && at < all.length; at += NOTICES_PER_EVENT) {
      const inverse_offers = all.slice(at, at + NOTICES_PER_EVENT);
      sendEvent(turn, framework, { type: "INVERSE_OFFERS", inverse_offers: { inverse_offers } });
    }
  }
}

function idOf(state: MasterState, { seq }: TaskRow, { endsMs }: Preemption): mesos.OfferID {
  return { value: `${clusterId(state)}-P${seq}-${endsMs}` };
}
