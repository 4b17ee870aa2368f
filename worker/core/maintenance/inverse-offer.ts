/**
 * Inverse offers (semantics.md#maintenance) ask frameworks to release an agent that is scheduled
 * for maintenance, and ask again when the answer's filter expires. Answers only inform the
 * operator. A safe drain asks only the frameworks that want notice, and waits for their answers.
 *
 * 1. At most one is outstanding per connected framework and agent.
 * 2. Like offers, they follow the Changes of a turn: there is no tick.
 */

import type { OfferId } from "../../protocol/ids.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { machineOf, unavailabilityMessage } from "../facts/agent.ts";
import { runsBatchWork, runsServices, wantsNotice } from "../facts/framework.ts";
import { holdsResources } from "../facts/task.ts";
import { refuseMs } from "../offer/refuse.ts";
import type { InverseAnswerRow, InverseOfferRow } from "../state/maintenance-rows.ts";
import type { AgentRow, ExecutorRow, FrameworkRow, OfferRow, TaskRow } from "../state/rows.ts";
import { clusterId, type MasterState, newSeq, takeNumber } from "../state/state.ts";
import { inverseKey } from "../state/tables.ts";
import { nanoseconds, sendEvent, type Turn } from "../state/turn.ts";

interface InverseAnswer {
  readonly status: InverseAnswerRow["status"];
  readonly ids: readonly mesos.OfferID[];
  readonly filters: mesos.Filters | undefined;
}

/** ACCEPT_INVERSE_OFFERS and DECLINE_INVERSE_OFFERS. Unknown and foreign ids are ignored. */
export function answerInverseOffers(
  turn: Turn,
  framework: FrameworkRow,
  { status, ids, filters }: InverseAnswer,
): void {
  const { inverseOffer, inverseAnswer } = turn.state.tables;
  for (const { value: id } of ids) {
    const offer = inverseOffer.get(id);
    if (offer === undefined || offer.frameworkId !== framework.id) continue;
    inverseOffer.delete(id);
    const { frameworkId, agentId } = offer;
    const known = inverseAnswer.get(inverseKey(frameworkId, agentId));
    inverseAnswer.put({
      seq: known?.seq ?? newSeq(turn.state),
      frameworkId,
      agentId,
      status,
      answeredMs: turn.nowMs,
      askAgainMs: turn.nowMs + refuseMs(filters),
    });
  }
}

/** `settleInverseOffers` decides whether to ask again. */
export function inverseFilterEnded(turn: Turn, answer: InverseAnswerRow): void {
  turn.state.tables.inverseAnswer.put({ ...answer, askAgainMs: undefined });
}

/** The agent's unavailability has changed, which voids its inverse offers and their answers. */
export function forgetInverseOffers(turn: Turn, agentId: string): void {
  rescindInverseOffers(turn, agentId);
  const { index, tables } = turn.state;
  for (const { frameworkId } of index.inverseAnswersOfAgent(agentId)) {
    tables.inverseAnswer.delete(inverseKey(frameworkId, agentId));
  }
}

/** At the end of a turn, withdraws obsolete inverse offers and makes new ones. */
export function settleInverseOffers(turn: Turn): void {
  const { tables, index } = turn.state;
  const { machine, inverseOffer, inverseAnswer } = tables;
  if (machine.size + inverseOffer.size + inverseAnswer.size + index.movingAgents.size === 0) return;
  const { agentIds, removedFrameworks, newStreams } = affectedBy(turn.state);
  for (const id of removedFrameworks) forgetFramework(turn, id);
  for (const id of newStreams) withdrawInverseOffers(turn, id);
  const asked = new Map<string, mesos.InverseOffer[]>();
  for (const id of agentIds) {
    const agent = tables.agent.get(id);
    if (agent === undefined) forgetInverseOffers(turn, id);
    else if (agent.connection.state !== "CONNECTED") rescindInverseOffers(turn, id);
    else askHolders(turn, agent, asked);
  }
  for (const [id, inverse_offers] of asked) {
    const framework = tables.framework.get(id);
    if (framework === undefined) continue;
    sendEvent(turn, framework, { type: "INVERSE_OFFERS", inverse_offers: { inverse_offers } });
  }
}

type Terms = Pick<mesos.InverseOffer, "unavailability" | "rimrock">;

/** Undefined if no framework has a reason to leave the agent. */
export function inverseOfferTerms(state: MasterState, agent: AgentRow): Terms | undefined {
  const { service } = agent;
  if (service.state === "DRAINING" && service.movingUntilMs !== undefined) {
    const unavailability = { start: nanoseconds(service.startedMs) };
    return { unavailability, rimrock: { is_drain: true } };
  }
  const machine = machineOf(state, agent);
  if (machine?.mode !== "DRAINING") return undefined;
  return { unavailability: unavailabilityMessage(machine) };
}

function askHolders(turn: Turn, agent: AgentRow, asked: Map<string, mesos.InverseOffer[]>): void {
  const terms = inverseOfferTerms(turn.state, agent);
  if (terms === undefined) {
    // Its drain has moved on, or it has returned under a name that is not in the schedule.
    forgetInverseOffers(turn, agent.id);
    return;
  }
  const { index, tables } = turn.state;
  const outstanding = index.inverseOffersOfAgent(agent.id);
  const isBatchWork = (task: TaskRow): boolean =>
    holdsResources(task) && runsBatchWork(tables.framework.get(task.frameworkId));
  for (const frameworkId of holdersOf(turn, agent)) {
    const framework = tables.framework.get(frameworkId);
    if (framework?.connection.state !== "CONNECTED") continue;
    if (terms.rimrock?.is_drain && !wantsNotice(framework)) continue;
    const waits =
      terms.rimrock?.is_drain &&
      runsServices(framework) &&
      index.tasksOfAgent(agent.id).some(isBatchWork);
    const known = outstanding.find((offer) => offer.frameworkId === frameworkId);
    if (known && (waits || !known.awaitsBatchWork)) continue;
    const answer = tables.inverseAnswer.get(inverseKey(frameworkId, agent.id));
    if (answer?.askAgainMs !== undefined) continue;
    const offers = asked.get(frameworkId) ?? [];
    const { awaitsBatchWork: _, ...row } = known ?? newInverseOffer(turn, framework, agent);
    const stored = tables.inverseOffer.put(waits ? { ...row, awaitsBatchWork: true } : row);
    offers.push(inverseOfferMessage(stored, agent, terms));
    asked.set(frameworkId, offers);
  }
}

/** Frameworks with tasks or executors on the agent, or offers of it. */
function holdersOf({ state }: Turn, { id }: AgentRow): ReadonlySet<FrameworkRow["id"]> {
  const holders = new Set<FrameworkRow["id"]>();
  for (const task of state.index.tasksOfAgent(id)) {
    if (holdsResources(task)) holders.add(task.frameworkId);
  }
  for (const { frameworkId } of state.index.executorsOfAgent(id)) holders.add(frameworkId);
  for (const { frameworkId } of state.index.offersOfAgent(id)) holders.add(frameworkId);
  return holders;
}

function newInverseOffer(turn: Turn, framework: FrameworkRow, agent: AgentRow): InverseOfferRow {
  const { state, nowMs } = turn;
  return {
    seq: newSeq(state),
    id: `${clusterId(state)}-O${takeNumber(state, "offer")}` as OfferId,
    frameworkId: framework.id,
    agentId: agent.id,
    createdMs: nowMs,
  };
}

function inverseOfferMessage(
  row: InverseOfferRow,
  agent: AgentRow,
  terms: Terms,
): mesos.InverseOffer {
  const { hostname, ip, port } = agent;
  return {
    id: { value: row.id },
    url: { scheme: "http", address: { hostname, ip, port }, path: "/slave(1)" },
    framework_id: { value: row.frameworkId },
    agent_id: { value: row.agentId },
    ...terms,
    ...(row.awaitsBatchWork && { rimrock: { ...terms.rimrock, awaits_batch_work: true } }),
  };
}

function rescindInverseOffers(turn: Turn, agentId: string): void {
  const { index, tables } = turn.state;
  for (const { id, frameworkId } of index.inverseOffersOfAgent(agentId)) {
    tables.inverseOffer.delete(id);
    const framework = tables.framework.get(frameworkId);
    if (framework === undefined) continue;
    const rescind_inverse_offer = { inverse_offer_id: { value: id } };
    sendEvent(turn, framework, { type: "RESCIND_INVERSE_OFFER", rescind_inverse_offer });
  }
}

/** Sends no event: the inverse offers ended with their stream. */
function withdrawInverseOffers(turn: Turn, frameworkId: string): void {
  for (const { id } of turn.state.index.inverseOffersOfFramework(frameworkId)) {
    turn.state.tables.inverseOffer.delete(id);
  }
}

function forgetFramework(turn: Turn, frameworkId: string): void {
  withdrawInverseOffers(turn, frameworkId);
  for (const { agentId } of turn.state.index.inverseAnswersOfFramework(frameworkId)) {
    turn.state.tables.inverseAnswer.delete(inverseKey(frameworkId, agentId));
  }
}

export interface Affected {
  /** Agents whose holders or filters may have changed. */
  readonly agentIds: ReadonlySet<string>;
  readonly removedFrameworks: ReadonlySet<string>;
  /** Frameworks whose stream was closed or replaced. */
  readonly newStreams: ReadonlySet<string>;
}

export function affectedBy({ tables, index, changes }: MasterState): Affected {
  const agentIds = new Set<string>();
  const removedFrameworks = new Set<string>();
  const newStreams = new Set<string>();
  for (const { table, key, before, after } of changes) {
    if (table === "agent") agentIds.add(key);
    else if (table === "machine") {
      for (const { id } of tables.agent.values()) agentIds.add(id);
    } else if (table === "framework") {
      const [old, now] = [before as FrameworkRow | undefined, after as FrameworkRow | undefined];
      if (now === undefined) removedFrameworks.add(key);
      else if (old?.connection !== now.connection) newStreams.add(key);
    } else if (after !== undefined && namesAgent(table)) {
      agentIds.add((after as OfferRow | TaskRow | ExecutorRow | InverseAnswerRow).agentId);
    }
  }
  for (const id of newStreams) {
    for (const { agentId } of index.tasksOfFramework(id)) agentIds.add(agentId);
    for (const { agentId } of index.executorsOfFramework(id)) agentIds.add(agentId);
    for (const { agentId } of index.offersOfFramework(id)) agentIds.add(agentId);
  }
  return { agentIds, removedFrameworks, newStreams };
}

function namesAgent(table: string): boolean {
  return table === "offer" || table === "task" || table === "executor" || table === "inverseAnswer";
}
