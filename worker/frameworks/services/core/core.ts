/**
 * The pure core of the services framework. An input changes rows and marks services dirty; then
 * `converge` moves each dirty service towards its target.
 */

import { VOLUME_SYNC } from "../../../protocol/agents/volume-sync.ts";
import { PREEMPTION_NOTICE } from "../../../protocol/claim-limits.ts";
import { ROLES_PER_FRAMEWORK } from "../../../protocol/limits.ts";
import { SECRET_SET } from "../../../protocol/tasks/secrets.ts";
import { ANY_ROLE } from "../../../resources/roles.ts";
import { unreachable } from "../../../std/assert.ts";
import { type OtherEvent, scheduler } from "../../core/scheduler.ts";
import { executeAudited } from "./audit.ts";
import { hearRights } from "./autoscaling/demand-rights.ts";
import { converge } from "./converge.ts";
import { hearMaster, nextProbeMs, probeMaster } from "./deploying/deadlines.ts";
import { holdUntilMs } from "./facts/writers.ts";
import { retryUsersOf } from "./instances/backoff.ts";
import { budgetsOf, stopPreempted } from "./instances/preemption.ts";
import { findTasksWithoutPolicy } from "./instances/restart-policies.ts";
import { hearPreemption } from "./instances/stalls.ts";
import { newStop, putInstance } from "./lifecycle/instances.ts";
import { askAboutAgents, hearOfAgent, isAboutAgent, loseAgent } from "./placing/agents.ts";
import { everyAgentServices, pendingServices, waitingServices } from "./placing/claims.ts";
import { keepsOf, noteEnd } from "./placing/kept.ts";
import {
  answerForVacated,
  dropInverseOffer,
  followSchedule,
  holdInverseOffer,
} from "./placing/maintenance.ts";
import { handleOffers } from "./placing/offers.ts";
import { reviewWitnesses } from "./placing/witnesses.ts";
import { isInformed, rowsOf } from "./selectors.ts";
import { loadState, type ServicesKinds } from "./state.ts";
import { notify, type Turn } from "./turn.ts";
import { handleUpdate } from "./updates.ts";
import { endHold, nextSyncMs, noteStatus, sendDueSyncs } from "./volume-store/agent-sync.ts";
import { migrateSharedVolumes } from "./volume-store/transitions.ts";
import { distrustImported, hearRecords } from "./volumes/current-copy.ts";
import { recordEarlierCopies } from "./volumes/records.ts";

/** In instances looked at. A service costs about as much as twenty. */
const WORK_PER_TURN = 20_000;
const WORK_PER_SERVICE = 20;
const TIMERS_PER_TURN = 250;
/** Enough for a load balancer to reconnect and reload. */
const RECONNECT_MS = 5_000;

import { expireFaults } from "./traffic.ts";

export const servicesCore = scheduler<ServicesKinds, Turn>({
  load: loadState,
  dueTimes: (state) => [
    state.index.timers.nextDueMs(),
    state.index.maintenanceTimers.nextDueMs(),
    state.index.peerTimers.nextDueMs(),
    state.index.faultTimers.nextDueMs(),
    nextProbeMs(state),
    nextSyncMs(state),
  ],
  demand(state) {
    const { index, peers } = state;
    const wanting = new Set([
      // Offers show the agents that have joined since the export.
      ...(holdUntilMs(state) === undefined ? [] : index.servicesOfRole.headings()),
      ...index.wantingOfRole.headings(),
      ...index.releasesOfRole.headings(),
      ...index.unseenVolumesOfRole.headings(),
      ...index.pendingBackupsOfRole.headings(),
    ]);
    const roles = new Set([...index.servicesOfRole.headings(), ...wanting]);
    // Only a subscriber learns that a machine was removed.
    if (roles.size === 0 && peers.size > 0) roles.add(ANY_ROLE);
    // The host subscribes to the first of them only.
    const first = [...wanting].sort();
    const isCut = first.length > ROLES_PER_FRAMEWORK;
    return {
      roles: [...roles].sort(),
      wanting: isCut ? index.usage.roles.inFairOrder(first) : first,
      // Backups, and volumes that are created or deleted, need at most disk space.
      withoutMinimum: first.filter((role) =>
        [index.pendingBackupsOfRole, index.unseenVolumesOfRole, index.releasesOfRole].some((it) =>
          it.has(role),
        ),
      ),
    };
  },
  wishes: (state, nowMs) => ({
    ...pendingServices(state, nowMs),
    waiting: () => waitingServices(state, nowMs),
    budgets: budgetsOf(state),
    keep: keepsOf(state),
    everyAgent: everyAgentServices(state),
  }),
  begin: (turn, input) => ({
    ...turn,
    dirty: new Set(),
    offeredKeys: new Set(),
    reviving: new Set(),
    hasRescind: input.type === "EVENTS" && input.events.some(({ type }) => type === "RESCIND"),
    wasInformed: isInformed(turn.state),
    fleetsBefore: turn.state.session.fleets,
  }),
  onCommand: executeAudited,
  onTimer: takeTimers,
  onRestart(turn, { isImported }) {
    migrateSharedVolumes(turn.state);
    recordEarlierCopies(turn.state, { isImported });
    if (isImported) distrustImported(turn);
    prolongDrains(turn, "ONCE");
  },
  onDisconnect: (turn) => notify(turn, [], { type: "DISCONNECTED" }),
  onUpdate(turn, status) {
    noteStatus(turn, status);
    noteEnd(turn, status);
    (isAboutAgent(status) ? hearOfAgent : handleUpdate)(turn, status);
  },
  onEvent: handleEvent,
  usesOffers: "IN_ORDER",
  // A successor can use the offer that comes with the end of the task before it.
  beforeOffers: convergeDirty,
  onOffers: handleOffers,
  afterEvents: hearMaster,
  finish(turn, reply) {
    const { session, index } = turn.state;
    if (session.fleets !== turn.fleetsBefore)
      for (const id of [...index.everyAgent].sort()) turn.dirty.add(id);
    followSchedule(turn);
    answerForVacated(turn);
    endHold(turn);
    convergeDirty(turn);
    sendDueSyncs(turn);
    probeMaster(turn);
    return reply;
  },
});

function handleEvent(turn: Turn, event: OtherEvent): void {
  switch (event.type) {
    case "SUBSCRIBED": {
      const frameworkId = event.framework_id.value;
      notify(turn, [], { type: "SUBSCRIBED", frameworkId, isResumed: event.resumed });
      prolongDrains(turn, "AGAIN");
      askAboutAgents(turn);
      findTasksWithoutPolicy(turn);
      // They ended with the last subscription, and the master makes new ones.
      for (const { id } of turn.state.maintenance.rows()) dropInverseOffer(turn, id);
      break;
    }
    case "FAILURE": {
      if (!event.agent_id || event.executor_id) break;
      const agentId = event.agent_id.value;
      loseAgent(turn, agentId);
      // The event does not say whether the agent is unreachable, revoked or removed.
      const isAwaited = turn.state.index.instancesOfAgent.has(agentId);
      if (isAwaited || turn.state.peers.has(agentId) || turn.state.volumeSyncs.has(agentId))
        askAboutAgents(turn, [agentId]);
      break;
    }
    case "MESSAGE": {
      const [agentId, executorId] = [event.agent_id.value, event.executor_id.value];
      if (executorId === VOLUME_SYNC) {
        hearRecords(turn, agentId, event.data);
        break;
      }
      if (agentId === "") {
        if (executorId.startsWith(SECRET_SET))
          retryUsersOf(turn, executorId.slice(SECRET_SET.length));
        else if (executorId === PREEMPTION_NOTICE) hearPreemption(turn, event.data);
        else hearRights(turn, executorId, event.data);
        break;
      }
      notify(turn, [{ role: ANY_ROLE }], {
        type: "MESSAGE",
        agentId,
        executorId,
        data: event.data,
      });
      break;
    }
    case "INVERSE_OFFERS":
      for (const offer of event.inverse_offers)
        (offer.rimrock?.claim_id === undefined ? holdInverseOffer : stopPreempted)(turn, offer);
      break;
    case "RESCIND_INVERSE_OFFER":
      dropInverseOffer(turn, event.inverse_offer_id.value);
      break;
    // We hold no offers, and ask for no feedback.
    case "RESCIND":
    case "UPDATE_OPERATION_STATUS":
      break;
    default:
      unreachable(event);
  }
}

function takeTimers(turn: Turn): void {
  const { state, nowMs, dirty } = turn;
  if ((state.index.peerTimers.nextDueMs() ?? Infinity) <= nowMs) reviewWitnesses(turn);
  expireFaults(turn);
  while (dirty.size < TIMERS_PER_TURN) {
    const id = state.index.timers.takeDue(nowMs);
    if (id === undefined) return;
    dirty.add(id);
  }
}

/**
 * Load balancers could not hear us while we were away. Waking from sleep looks like a restart, so
 * a restart prolongs a drain only once.
 */
function prolongDrains(turn: Turn, times: "ONCE" | "AGAIN"): void {
  const { instances, index } = turn.state;
  for (const instance of rowsOf(instances, index.instancesOfStop.get("DRAINING"))) {
    const { launch } = instance;
    if (launch?.stop?.state !== "DRAINING" || (times === "ONCE" && launch.stop.isProlonged))
      continue;
    const anew = newStop(turn, instance);
    const graceMs = Math.min(anew.state === "DRAINING" ? anew.dueMs : 0, turn.nowMs + RECONNECT_MS);
    const stop = { ...launch.stop, dueMs: Math.max(launch.stop.dueMs, graceMs), isProlonged: true };
    putInstance(turn, { ...instance, launch: { ...launch, stop } });
  }
}

/** What does not fit into this turn becomes due at once. */
function convergeDirty(turn: Turn): void {
  const { state, dirty, nowMs } = turn;
  if (isInformed(state)) for (const id of state.index.uninformed) dirty.add(id);
  let left = WORK_PER_TURN;
  for (const id of dirty) {
    const target = state.targets.get(id);
    if (left <= 0 && target)
      state.targets.put({ ...target, dueMs: nowMs + 1, isUninformed: undefined });
    // A service that has begun goes on until it rests.
    const isDue = left > 0;
    while (dirty.delete(id) && isDue) {
      converge(turn, id);
      left -= WORK_PER_SERVICE + state.index.instancesOfService.get(id).size;
    }
  }
}
