/**
 * The events that a scheduler receives, one shape per type.
 *
 * The wire's event is a bag of optional sub-messages; here every type has exactly its own fields,
 * with the wire's names, and a repeated field is always there. Three more come from the SDK itself:
 * DISCONNECTED, RECONCILED, and `resumed` on SUBSCRIBED.
 */
import type * as mesos from "../protocol/v1/mesos.ts";
import type * as wire from "../protocol/v1/scheduler.ts";
import { err, ok, type Result } from "../std/result.ts";
import type { SchedulerError } from "./error.ts";

interface EventFields {
  /** The scheduler is connected. If `resumed`, it reconnected, and earlier offers are invalid. */
  SUBSCRIBED: {
    readonly framework_id: mesos.FrameworkID;
    readonly heartbeat_interval_seconds: number;
    readonly master_info?: mesos.MasterInfo;
    readonly resumed: boolean;
  };
  /** Free resources on agents, which the framework should accept or decline. */
  OFFERS: { readonly offers: readonly mesos.Offer[] };
  /** The master withdrew an offer; it can no longer be accepted. */
  RESCIND: { readonly offer_id: mesos.OfferID };
  /** A task's state changed, or the master reported it in response to `reconcile`. */
  UPDATE: { readonly status: mesos.TaskStatus };
  /** Data from one of the framework's custom executors. */
  MESSAGE: {
    readonly agent_id: mesos.AgentID;
    readonly executor_id: mesos.ExecutorID;
    readonly data: Uint8Array;
  };
  /**
   * An agent was lost or, if `executor_id` is set, an executor exited with the wait(2) `status`.
   */
  FAILURE: {
    readonly agent_id?: mesos.AgentID;
    readonly executor_id?: mesos.ExecutorID;
    readonly status?: number;
  };
  /** Requests to vacate agents, for example before maintenance. */
  INVERSE_OFFERS: { readonly inverse_offers: readonly mesos.InverseOffer[] };
  /** The master withdrew a request to vacate an agent. */
  RESCIND_INVERSE_OFFER: { readonly inverse_offer_id: mesos.OfferID };
  /** The state of an operation with an ID, such as a reservation, changed. */
  UPDATE_OPERATION_STATUS: { readonly status: mesos.OperationStatus };
  /** Sent periodically to show that the connection is alive. */
  HEARTBEAT: Readonly<Record<never, never>>;
  /** The connection was lost. The scheduler reconnects after `retry_in_ms`; tasks keep running. */
  DISCONNECTED: { readonly error: SchedulerError; readonly retry_in_ms: number };
  /** Only with `reportsReconciled`: every task that may be running has now been reported. */
  RECONCILED: Readonly<Record<never, never>>;
}

/** The `type` of a `SchedulerEvent`, such as "OFFERS" or "UPDATE". */
export type SchedulerEventType = keyof EventFields;

/**
 * An event that a scheduler receives. `SchedulerEvent` is any event, and `SchedulerEvent<"OFFERS">`
 * is an event of one type.
 */
export type SchedulerEvent<T extends SchedulerEventType = SchedulerEventType> = {
  [K in T]: { readonly type: K } & EventFields[K];
}[T];

type WireEvent = Exclude<SchedulerEvent, { readonly type: "DISCONNECTED" | "RECONCILED" }>;

/** One decoded record. ERROR is not an event: it ends the stream. */
export type Decoded =
  | { readonly kind: "EVENT"; readonly event: WireEvent }
  | { readonly kind: "ERROR"; readonly message: string }
  /** A type of a newer master. */
  | { readonly kind: "UNKNOWN" };

const DEFAULT_HEARTBEAT_SECONDS = 15;

/** The error is the name of the sub-message that is missing. */
export function fromWire(event: wire.Event, resumed: boolean): Result<Decoded, string> {
  switch (event.type) {
    case "SUBSCRIBED":
      return made(event.subscribed, "subscribed", (it) => ({
        type: "SUBSCRIBED",
        framework_id: it.framework_id,
        heartbeat_interval_seconds: it.heartbeat_interval_seconds || DEFAULT_HEARTBEAT_SECONDS,
        ...(it.master_info && { master_info: it.master_info }),
        resumed,
      }));
    case "OFFERS":
      return made(event.offers, "offers", (it) => ({ type: "OFFERS", offers: it.offers ?? [] }));
    case "RESCIND":
      return made(event.rescind, "rescind", (it) => ({ type: "RESCIND", ...it }));
    case "UPDATE":
      return made(event.update, "update", (it) => ({ type: "UPDATE", ...it }));
    case "MESSAGE":
      return made(event.message, "message", (it) => ({ type: "MESSAGE", ...it }));
    case "FAILURE":
      return made(event.failure, "failure", (it) => ({ type: "FAILURE", ...it }));
    case "INVERSE_OFFERS":
      return made(event.inverse_offers, "inverse_offers", (it) => ({
        type: "INVERSE_OFFERS",
        inverse_offers: it.inverse_offers ?? [],
      }));
    case "RESCIND_INVERSE_OFFER":
      return made(event.rescind_inverse_offer, "rescind_inverse_offer", (it) => ({
        type: "RESCIND_INVERSE_OFFER",
        ...it,
      }));
    case "UPDATE_OPERATION_STATUS":
      return made(event.update_operation_status, "update_operation_status", (it) => ({
        type: "UPDATE_OPERATION_STATUS",
        ...it,
      }));
    case "HEARTBEAT":
      return ok({ kind: "EVENT", event: { type: "HEARTBEAT" } });
    case "ERROR":
      return ok({ kind: "ERROR", message: event.error?.message ?? "no reason was given" });
    case "UNKNOWN":
    case undefined:
      return ok({ kind: "UNKNOWN" });
  }
}

function made<M>(
  part: M | undefined,
  name: string,
  make: (part: M) => WireEvent,
): Result<Decoded, string> {
  return part === undefined ? err(name) : ok({ kind: "EVENT", event: make(part) });
}
