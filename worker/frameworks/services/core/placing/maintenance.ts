/**
 * Answers inverse offers. Each is held until the instances have left its agent: the master reports
 * a change of the schedule only by rescinding an open one. For a drain, the instances that cannot
 * move stop last, and leave the endpoints first as in any other stop.
 */

import type * as mesos from "../../../../protocol/v1/mesos.ts";
import type * as scheduler from "../../../../protocol/v1/scheduler.ts";
import { closureOf } from "../../../../sdk/placement/maintenance.ts";
import { wasLastSeenBusy } from "../autoscaling/pool-readings.ts";
import { homeOf } from "../facts/home.ts";
import { canMove } from "../instances/moves.ts";
import { canSpareOne } from "../instances/preemption.ts";
import { stopInstance } from "../lifecycle/instances.ts";
import { reserves, rollingBounds, staysInPlace } from "../rows/bounds.ts";
import { isServing } from "../rows/instance-facts.ts";
import type { InstanceRow, MaintenanceRow } from "../rows.ts";
import { definitionAt, definitionOf, rowsOf, targetOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";

const REFUSE_SECONDS = 86_400;

export function holdInverseOffer(turn: Turn, offer: mesos.InverseOffer): void {
  const { state } = turn;
  if (offer.agent_id === undefined) return;
  const row = state.maintenance.put({
    ...closureOf(offer.unavailability),
    seq: state.tables.newSeq(),
    id: offer.id.value,
    agentId: offer.agent_id.value,
    isClosed: false,
    isDrain: offer.rimrock?.is_drain,
    // The master repeats the inverse offer when the batch work has ended.
    ...state.maintenance.get(offer.id.value),
    awaitsBatchWork: offer.rimrock?.awaits_batch_work,
  });
  if (launchedOn(state, row).length === 0) answer(turn, row);
}

export function dropInverseOffer(turn: Turn, id: string): void {
  const row = turn.state.maintenance.get(id);
  if (row === undefined) return;
  turn.state.maintenance.delete(id);
  if (row.isClosed) markServices(turn, row);
}

/** Closes the agents whose maintenance is near, and opens those whose window has passed. */
export function followSchedule(turn: Turn): void {
  const { maintenance, index } = turn.state;
  for (;;) {
    const row = maintenance.get(index.maintenanceTimers.takeDue(turn.nowMs) ?? "");
    if (row === undefined) return;
    if (row.isClosed) answer(turn, row);
    else markServices(turn, maintenance.put({ ...row, isClosed: true }));
  }
}

/** Answers for the closed agents that nothing more will leave. */
export function answerForVacated(turn: Turn): void {
  const { state } = turn;
  const { closuresOfAgent } = state.index;
  const ids = [...closuresOfAgent.headings()].flatMap((id) => [...closuresOfAgent.get(id)]);
  for (const row of rowsOf(state.maintenance, ids)) {
    if (isBeingLeft(state, row)) continue;
    const rest = row.isDrain ? launchedOn(state, row) : [];
    for (const instance of rest) {
      const { spec } = definitionOf(state, instance);
      if (row.awaitsBatchWork && (staysInPlace(spec) || homeOf(state, spec)?.isPinned)) continue;
      if (isSpared(state, instance)) stopInstance(turn, instance);
    }
    if (rest.length === 0) answer(turn, row);
  }
}

/**
 * Whether the instances on other agents keep the service's capacity, such as a set's quorum. Those
 * on its own agent do not count: waiting would not save them. An explicit `keep` always waits,
 * and so does a pool's busy instance.
 */
function isSpared(state: State, instance: InstanceRow): boolean {
  const { serviceId, site } = instance;
  const { version, count } = targetOf(state, serviceId);
  const { spec } = definitionAt(state, serviceId, version);
  if (wasLastSeenBusy(instance)) return false;
  if (!isServing(instance)) return true;
  if (!canSpareOne(state, serviceId)) return false;
  if (!reserves(spec)) return true;
  const others = rowsOf(state.instances, state.index.instancesOfService.get(serviceId)).filter(
    (it) => it.goal === "RUNNING" && it.site !== undefined && it.site.agentId !== site?.agentId,
  );
  const least = Math.min(rollingBounds(spec, { count }).minHealthy, others.length);
  return others.filter(isServing).length >= least;
}

export function isBeingDrained({ maintenance, index }: State, agentId: string): boolean {
  return rowsOf(maintenance, index.closuresOfAgent.get(agentId)).some(({ isDrain }) => isDrain);
}

function isBeingLeft(state: State, { agentId }: MaintenanceRow): boolean {
  for (const id of state.index.instancesOfAgent.get(agentId)) {
    const instance = state.instances.get(id);
    if (instance?.launch === undefined) continue;
    const { version, count } = targetOf(state, instance.serviceId);
    const { spec } = definitionAt(state, instance.serviceId, version);
    if (instance.launch.stop || spec.rimrock.step) return true;
    if (canMove(spec, count) && homeOf(state, spec)?.agentId !== agentId) return true;
  }
  return false;
}

function answer(turn: Turn, row: MaintenanceRow): void {
  const { state, nowMs } = turn;
  // Until the agent closes, new instances may be placed on it.
  const refuse_seconds = nowMs < row.fromMs ? (row.fromMs - nowMs) / 1_000 : REFUSE_SECONDS;
  const body = { inverse_offer_ids: [{ value: row.id }], filters: { refuse_seconds } };
  const isFree = launchedOn(state, row).every(
    (it) => definitionOf(state, it).spec.rimrock.everyAgent,
  );
  const call: scheduler.Call = isFree
    ? { type: "ACCEPT_INVERSE_OFFERS", accept_inverse_offers: body }
    : { type: "DECLINE_INVERSE_OFFERS", decline_inverse_offers: body };
  turn.effects.push({ type: "CALL", call });
  dropInverseOffer(turn, row.id);
}

function markServices({ state, dirty }: Turn, row: MaintenanceRow): void {
  for (const { serviceId } of launchedOn(state, row)) dirty.add(serviceId);
}

function launchedOn({ instances, index }: State, row: MaintenanceRow): readonly InstanceRow[] {
  return rowsOf(instances, index.instancesOfAgent.get(row.agentId)).filter(({ launch }) => launch);
}
