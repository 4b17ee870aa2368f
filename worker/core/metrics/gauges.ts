/**
 * Gauges that need no pass over the tasks. As in Mesos, amounts are in units, not thousandths, and
 * "percent" is a fraction.
 */

import { operations } from "../../operation/index.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { SPARE_NAME, spareCpus, spareIn } from "../../resources/spare.ts";
import { isInService, registeredAgents } from "../facts/agent.ts";
import { withEarlyRoom } from "../facts/claim.ts";
import { isOff } from "../facts/parked.ts";
import { operationInfo } from "../operation/feedback.ts";
import { type Counters, increment } from "../state/counters.ts";
import type { MasterState } from "../state/state.ts";

export type Metrics = Readonly<Record<string, number>>;

export function gauges(state: MasterState, nowMs: number): Metrics {
  return {
    "master/elected": 1,
    "master/uptime_secs": (nowMs - state.startedMs) / 1_000,
    ...agentGauges(state),
    ...connectionGauges(state),
    "master/outstanding_offers": state.tables.offer.size,
    ...resourceMetrics(state),
    ...queueGauges(state),
  };
}

/** The master has no input queue; only an allocation that spans turns can be waiting. */
function queueGauges(state: MasterState): Metrics {
  const allocations = state.allocation.hasWork() ? 1 : 0;
  return {
    "allocator/event_queue_dispatches": allocations,
    "allocator/mesos/event_queue_dispatches": allocations,
    "master/event_queue_http_requests": 0,
    "master/event_queue_messages": 0,
    "master/operator_event_stream_subscribers": state.tables.subscriber.size,
  };
}

/** A connected agent is active while it is in service. */
function agentGauges(state: MasterState): Metrics {
  const connected = registeredAgents(state);
  const active = connected.filter(isInService).length;
  const unreachable = state.tables.agent
    .rows()
    .filter((row) => row.connection.state === "UNREACHABLE" && !isOff(row));
  return {
    "master/slaves_connected": connected.length,
    // An agent is either connected or unreachable.
    "master/slaves_disconnected": 0,
    "master/slaves_active": active,
    "master/slaves_inactive": connected.length - active,
    "master/slaves_unreachable": unreachable.length,
  };
}

function connectionGauges(state: MasterState): Metrics {
  const rows = [...state.tables.framework.values()];
  const connected = rows.filter(({ connection }) => connection.state === "CONNECTED").length;
  return {
    "master/frameworks_connected": connected,
    "master/frameworks_disconnected": rows.length - connected,
    "master/frameworks_active": connected,
    "master/frameworks_inactive": rows.length - connected,
  };
}

export function resourceMetrics(state: MasterState): Metrics {
  const [total, held, offered] = [new Shares(), new Shares(), new Shares()];
  for (const agent of registeredAgents(state)) {
    total.add(agent.total);
    held.add(state.allocation.held(agent.id));
  }
  for (const { thousandths } of state.tables.spare.values()) total.add([spareCpus(thousandths)]);
  for (const { agentId, resources } of state.tables.offer.values()) {
    if (state.tables.agent.get(agentId)?.connection.state === "CONNECTED") offered.add(resources);
  }
  const claimed = new Shares();
  for (const { resources } of [
    ...state.tables.hold.rows().map(withEarlyRoom),
    ...state.tables.kept.values(),
  ])
    claimed.add(resources);
  const metrics: Record<string, number> = {};
  for (const kind of ["cpus", "gpus", "mem", "disk"]) {
    for (const part of ["lasting", "revocable"] as const) {
      const name = part === "lasting" ? kind : `${kind}_revocable`;
      const all = total[part].of(kind);
      const used = held[part].of(kind) - offered[part].of(kind) - claimed[part].of(kind);
      metrics[`master/${name}_total`] = all / 1_000;
      metrics[`master/${name}_used`] = used / 1_000;
      metrics[`master/${name}_percent`] = all === 0 ? 0 : used / all;
    }
    if (kind === "gpus") continue;
    const prefix = `allocator/mesos/resources/${kind}`;
    metrics[`${prefix}/total`] = total.of(kind) / 1_000;
    metrics[`${prefix}/offered_or_allocated`] = held.of(kind) / 1_000;
  }
  return metrics;
}

/** Counts revocable resources separately. */
class Shares {
  readonly lasting = new ScalarSums();
  readonly revocable = new ScalarSums();

  add(resources: Resources): void {
    this.lasting.add(resources, ({ revocable }) => !revocable);
    this.revocable.add(resources, ({ revocable }) => revocable === true);
  }

  of(kind: string): number {
    return this.lasting.of(kind) + this.revocable.of(kind);
  }
}

/** Sums of scalars by kind, in thousandths; ranges and sets are not counted. */
export class ScalarSums {
  readonly #sums = new Map<string, number>();
  #spare = 0;

  /** `counts` selects the resources to add; the default is all. */
  add(resources: Resources, counts?: (resource: Resource) => boolean): void {
    for (const resource of resources) {
      if (resource.kind !== "SCALAR" || counts?.(resource) === false) continue;
      this.#add(resource.name, resource.thousandths);
      if (resource.revocable) this.#spare += spareIn([resource]);
    }
  }

  addAll(other: ScalarSums): void {
    for (const [kind, amount] of other.entries()) this.#add(kind, amount);
    this.#spare += other.#spare;
  }

  of(kind: string): number {
    return this.#sums.get(kind) ?? 0;
  }

  /** Like `of`, but with spare CPUs apart. */
  shown(kind: string): number {
    if (kind === SPARE_NAME) return this.#spare;
    return this.of(kind) - (kind === "cpus" ? this.#spare : 0);
  }

  entries(): Iterable<readonly [kind: string, thousandths: number]> {
    return this.#sums.entries();
  }

  #add(kind: string, thousandths: number): void {
    this.#sums.set(kind, this.of(kind) + thousandths);
  }
}

const OPERATION_GAUGES = ["pending", "recovering", "unreachable"];
const OPERATION_COUNTERS = ["finished", "failed", "error", "dropped", "gone_by_operator"];

/** Operations by type and state, named without "master/". Without `counters`, gauges only. */
export function operationMetrics(state: MasterState, counters: Counters | undefined): Metrics {
  const current = new Map<string, number>();
  for (const row of state.tables.operation.values()) {
    const name = row.state.replace("OPERATION_", "").toLowerCase();
    if (!OPERATION_GAUGES.includes(name)) continue;
    increment(current, `operations/${name}`);
    increment(current, `operations/${operationInfo(row).type?.toLowerCase()}/${name}`);
  }
  const metrics: Record<string, number> = {};
  const names = counters ? [...OPERATION_GAUGES, ...OPERATION_COUNTERS] : OPERATION_GAUGES;
  const byType = Object.keys(operations).map((type) => `operations/${type.toLowerCase()}`);
  for (const prefix of ["operations", ...byType]) {
    let total = 0;
    for (const key of names.map((name) => `${prefix}/${name}`)) {
      metrics[key] = current.get(key) ?? counters?.master.get(key) ?? 0;
      total += metrics[key];
    }
    if (counters !== undefined) metrics[`${prefix}/total`] = total;
  }
  return metrics;
}
