/**
 * The invariants that hold between steps, by number. Tests and the
 * simulator check them after every step.
 *
 * 1. Resources held on an agent fit its total, unless it was over-committed from outside and has no
 *    offers. No port or set item is held twice. Spare CPUs are offered only within the estimate.
 * 2. Every offer names a connected framework subscribed to its role, and an agent in service. Every
 *    inverse offer is the only one for a connected framework and a connected agent whose machine is
 *    scheduled for maintenance.
 * 3. A role over its limit for a resource is offered no more of it, nor are its descendants. The
 *    exception is what has been kept for a service.
 * 4. A task's updates are in order: none is acknowledged, none follows a terminal one. Every
 *    update has its task, and every task its body, framework and agent.
 * 5. A framework has one live stream when it is connected and none otherwise.
 * 6. `load(save(state))` equals `state`: see `reload`.
 * 7. Derived data agrees with the tables.
 * 8. A claim holds for a complete plan or not at all, unless it catches up and is not a gang. Its
 *    room counts in 1 and 3 like an offer.
 * 9. Every hold can be filled beside endless tasks and earlier holds, and none waits for a later
 *    one. So claims cannot deadlock.
 * 10. What a hold lacks is neither free nor offered, except in a contest, or as backfill that ends
 *    before the start.
 * 11. Until its kill is sent, a victim is preemptible, and has one claim of another role that holds
 *    its room, unless another claim has taken an endless victim's room. Its notice is in its row,
 *    so by 6 a restart chooses no second victims.
 */

import { isTerminal } from "../protocol/task-state.ts";
import { add, equals } from "../resources/algebra.ts";
import { meteredIn, quantityOf } from "../resources/quantities.ts";
import type { Resource, Resources } from "../resources/resource.ts";
import { topRole } from "../resources/roles.ts";
import { covers } from "../resources/shared.ts";
import { drawnFrom, hasSpare } from "../resources/spare.ts";
import { checkClaims } from "./claim/invariants.ts";
import { isInService } from "./facts/agent.ts";
import { withEarlyRoom } from "./facts/claim.ts";
import { isOfferForSuccessors } from "./facts/kept.ts";
import { consumptionOf } from "./facts/role.ts";
import { holdsResources } from "./facts/task.ts";
import { loadState } from "./load.ts";
import { inverseOfferTerms } from "./maintenance/inverse-offer.ts";
import { durable, type FrameworkRow, type TableName } from "./state/rows.ts";
import type { MasterState, StoredRows } from "./state/state.ts";
import { tableNames } from "./state/tables.ts";

export interface Violation {
  readonly invariant: number;
  readonly fact: string;
}

export function checkInvariants(state: MasterState): readonly Violation[] {
  return [
    ...checkHolds(state),
    ...checkOffers(state),
    ...checkInverseOffers(state),
    ...checkLimits(state),
    ...checkTasks(state),
    ...checkUpdates(state),
    ...checkStreams(state),
    ...checkFilters(state),
    ...checkClaims(state),
  ];
}

/** Agents whose held resources exceed their total. */
export function overcommitted(state: MasterState): ReadonlySet<string> {
  const ids = new Set<string>();
  for (const agent of state.tables.agent.values()) {
    if (state.allocation.free(agent) === undefined) ids.add(agent.id);
  }
  return ids;
}

function* checkHolds(state: MasterState): Generator<Violation> {
  const { task, executor, operation } = state.tables;
  if (state.index.usage.holdings.tally("tasks").sum !== task.size + executor.size + operation.size)
    yield { invariant: 7, fact: "the principals do not count all tasks, executors and operations" };
  for (const agent of state.tables.agent.values()) {
    const offers = state.index.offersOfAgent(agent.id);
    const tasks = state.index.tasksOfAgent(agent.id).filter(holdsResources);
    const executors = state.index.executorsOfAgent(agent.id);
    const claimed = state.index
      .holdsOfAgent(agent.id)
      .map(withEarlyRoom)
      .filter((it) => it.resources.length > 0);
    const kept = state.index.keptOfAgent(agent.id).filter((it) => it.resources.length > 0);
    const holders = [...offers, ...claimed, ...kept, ...tasks, ...executors];
    const holds = holders.map((row) => row.resources);
    const sum = holds.reduce<Resources>((total, hold) => add(total, hold), []);
    if (!equals(sum, state.allocation.held(agent.id))) {
      yield { invariant: 7, fact: `what is held of ${agent.id} is not what is noted` };
    }
    const fits = covers(agent.total, drawnFrom(agent.total, sum));
    if (state.allocation.spareLeft(agent.id) < 0 && offers.some((it) => hasSpare(it.resources)))
      yield { invariant: 1, fact: `${agent.id} is offered with more spare CPUs than it has` };
    if (!fits && offers.length + claimed.length + kept.length > 0) {
      yield { invariant: 1, fact: `over-committed ${agent.id} has outstanding offers or holds` };
    }
    const twice = heldTwice(holds);
    if (twice !== undefined && fits) {
      yield { invariant: 1, fact: `${twice} of ${agent.id} is held twice` };
    }
  }
}

/** The first port or set item that has two holders. */
function heldTwice(holds: readonly Resources[]): string | undefined {
  const seen = new Map<string, Set<string>>();
  for (const resource of holds.flat()) {
    const items = seen.get(resource.name) ?? new Set<string>();
    seen.set(resource.name, items);
    for (const item of singleItems(resource)) {
      if (items.has(item)) return `${resource.name} ${item}`;
      items.add(item);
    }
  }
  return undefined;
}

function singleItems(resource: Resource): readonly string[] {
  if (resource.kind === "SET") return resource.items;
  if (resource.kind === "SCALAR") return [];
  return resource.ranges.flatMap(([begin, end]) =>
    Array.from({ length: end - begin + 1 }, (_, at) => String(begin + at)),
  );
}

function* checkOffers(state: MasterState): Generator<Violation> {
  for (const offer of state.tables.offer.values()) {
    const framework = state.tables.framework.get(offer.frameworkId);
    const agent = state.tables.agent.get(offer.agentId);
    if (framework?.connection.state !== "CONNECTED" || !framework.roles.includes(offer.role)) {
      yield { invariant: 2, fact: `offer ${offer.id} has no connected framework in its role` };
    }
    if (agent?.connection.state !== "CONNECTED") {
      yield { invariant: 2, fact: `offer ${offer.id} is of an agent that is away` };
    } else if (!isInService(agent)) {
      yield { invariant: 2, fact: `offer ${offer.id} is of an agent out of service` };
    }
  }
}

function* checkInverseOffers(state: MasterState): Generator<Violation> {
  const pairs = new Set<string>();
  for (const { id, frameworkId, agentId } of state.tables.inverseOffer.values()) {
    const pair = `${frameworkId}/${agentId}`;
    if (pairs.has(pair)) {
      yield { invariant: 2, fact: `inverse offer ${id} is one of two for ${pair}` };
    }
    pairs.add(pair);
    const agent = state.tables.agent.get(agentId);
    const isThere =
      state.tables.framework.get(frameworkId)?.connection.state === "CONNECTED" &&
      agent?.connection.state === "CONNECTED" &&
      inverseOfferTerms(state, agent) !== undefined;
    if (!isThere) yield { invariant: 2, fact: `inverse offer ${id} has lost its reason` };
  }
}

function* checkLimits(state: MasterState): Generator<Violation> {
  for (const { name, quota } of state.tables.role.values()) {
    if (quota === undefined) continue;
    const consumption = consumptionOf(state, name, { offers: "COUNTED" });
    const isOver = (kind: string): boolean =>
      Object.hasOwn(quota.limits, kind) &&
      quantityOf(consumption, kind) > quantityOf(quota.limits, kind);
    const offers = state.tables.offer.rows().filter((it) => !isOfferForSuccessors(state, it));
    for (const offer of [...offers, ...state.tables.hold.values()]) {
      const over =
        topRole(offer.role) === name && Object.keys(meteredIn(offer.resources)).find(isOver);
      if (over) yield { invariant: 3, fact: `${name} is offered ${over} over its limit` };
    }
  }
}

function* checkTasks(state: MasterState): Generator<Violation> {
  for (const task of state.tables.task.values()) {
    const name = `task ${task.id} of ${task.frameworkId}`;
    if (!state.tables.framework.has(task.frameworkId)) {
      yield { invariant: 4, fact: `${name} has no framework` };
    }
    const agent = state.tables.agent.get(task.agentId);
    if (agent === undefined) yield { invariant: 4, fact: `${name} has no agent` };
    const away = agent?.connection.state === "UNREACHABLE";
    if (away && !isTerminal(task.state) && task.state !== "TASK_UNREACHABLE") {
      yield { invariant: 4, fact: `${name} is ${task.state} on an unreachable agent` };
    }
  }
}

function* checkUpdates(state: MasterState): Generator<Violation> {
  for (const task of state.tables.task.values()) {
    const updates = state.index.updatesOfTask(`${task.frameworkId}/${task.id}`);
    for (const [at, update] of updates.entries()) {
      const before = updates[at - 1];
      if (state.acknowledged.get(task.seq)?.split(",").includes(update.uuid)) {
        yield { invariant: 4, fact: `update ${update.uuid} waits although it is acknowledged` };
      }
      if (before !== undefined && isTerminal(before.state)) {
        yield { invariant: 4, fact: `update ${update.uuid} follows a terminal one` };
      }
    }
  }
  for (const update of state.tables.update.values()) {
    if (!state.tables.task.has(`${update.frameworkId}/${update.taskId}`)) {
      yield { invariant: 4, fact: `update ${update.uuid} has no task` };
    }
  }
}

function* checkStreams(state: MasterState): Generator<Violation> {
  for (const framework of state.tables.framework.values()) {
    const { connection, id } = framework;
    const streams = state.index.streamsOfFramework(id).map((stream) => stream.id);
    const wanted = connection.state === "CONNECTED" ? [connection.streamId] : [];
    if (streams.join() !== wanted.join()) {
      yield { invariant: 5, fact: `${id} has streams ${streams.join()}` };
    }
  }
}

function* checkFilters({ tables, filters }: MasterState): Generator<Violation> {
  for (const role of filters.countByRole().keys()) {
    const isOwner = ({ id: frameworkId, roles }: FrameworkRow): boolean =>
      roles.includes(role) && filters.agentsOf({ frameworkId, role }).length > 0;
    if (!tables.framework.rows().some(isOwner)) {
      yield { invariant: 7, fact: `filters of ${role} have outlived their framework` };
    }
  }
}

/** The state as a reload would find it: durable rows only, volatile ones gone. */
export function reload(state: MasterState): MasterState {
  return loadState(storedRows(state), { cold: state.cold, settings: state.settings });
}

/** The durable rows, in creation order. */
export function storedRows({ tables }: MasterState): StoredRows {
  const stored = <T extends TableName>(name: T) => [...tables[name].values()].filter(durable[name]);
  return Object.fromEntries(tableNames.map((name) => [name, stored(name)]));
}
