/** Counts and prices what the platform bills. docs/guides/costs.md explains the results. */

import type { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import {
  type BilledUsage,
  listPrice,
  MESSAGES_PER_REQUEST,
  MONTH_MS,
} from "../../worker/protocol/cloudflare/billing.ts";
import type { Measured } from "./figure.ts";

export type Counts = Record<"workerRequests" | "objectRequests" | "rowsWritten", number>;

const HOUR_MS = 3_600_000;
const HOURS_PER_MONTH = MONTH_MS / HOUR_MS;

export function counts(of: (kind: keyof Counts) => number): Counts {
  return {
    workerRequests: of("workerRequests"),
    objectRequests: of("objectRequests"),
    rowsWritten: of("rowsWritten"),
  };
}

export function priced(name: string, facts: Counts, times: number): Measured {
  const dollars = listPrice({
    worker_requests: facts.workerRequests,
    object_requests: facts.objectRequests,
    rows_written: facts.rowsWritten,
  });
  return { figure: { name, unit: "$", budget: undefined }, samples: [dollars * times], facts };
}

export function hourlyFacts(month: BilledUsage): Counts & { objectsAwake: number } {
  return {
    workerRequests: month.worker_requests / HOURS_PER_MONTH,
    objectRequests: month.object_requests / HOURS_PER_MONTH,
    rowsWritten: month.rows_written / HOURS_PER_MONTH,
    objectsAwake: (month.awake_seconds * 1_000) / MONTH_MS,
  };
}

type BilledObject = Pick<ControlPlane["master"], "billed" | "awakeMs">;

/** The totals so far. `objects` includes the master and all relays. Omits the frameworks' rows. */
export function objectTotals(plane: ControlPlane, objects: readonly BilledObject[]) {
  const frames = plane.state.tables.relay.rows().map(({ id }) => plane.sockets(id).received);
  const events = sum(frames.map((received) => received.events));
  // Pings are counted too, although the platform may not bill those that it answers itself.
  const pings = sum(frames.map((received) => received.pings));
  const calls = sum(objects.map(({ billed }) => billed.requests)) - events;
  const alarms = sum(objects.map(({ billed }) => billed.alarmsSet));
  return {
    rpcs: calls - alarms,
    objectRequests: calls + (events + pings) / MESSAGES_PER_REQUEST,
    rowsWritten: plane.store.rowsWritten + plane.relayRowsWritten + alarms,
    awakeMs: sum(objects.map(({ awakeMs }) => awakeMs)),
  };
}

function sum(amounts: readonly number[]): number {
  return amounts.reduce((total, amount) => total + amount, 0);
}
