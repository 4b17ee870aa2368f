/**
 * Adds plain string IDs to events. They have a type of their own, so that a `SchedulerEvent` that a
 * program builds by hand needs only the wire's fields.
 */
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { SchedulerEvent, SchedulerEventType } from "../event.ts";

/** An offer in an OFFERS event, with its IDs also as strings. */
export interface ReceivedOffer extends mesos.Offer {
  readonly offerId: string;
  readonly agentId: string;
}

/** An inverse offer (a request to vacate an agent), with its IDs also as strings. */
export interface ReceivedInverseOffer extends mesos.InverseOffer {
  readonly offerId: string;
  readonly agentId?: string;
}

/** The fields that a `ReceivedEvent` has beyond those of a `SchedulerEvent`, by event type. */
export interface EventIds {
  SUBSCRIBED: { readonly frameworkId: string };
  OFFERS: { readonly offers: readonly ReceivedOffer[] };
  RESCIND: { readonly offerId: string };
  UPDATE: { readonly taskId: string; readonly agentId?: string; readonly executorId?: string };
  MESSAGE: { readonly agentId: string; readonly executorId: string };
  FAILURE: { readonly agentId?: string; readonly executorId?: string };
  INVERSE_OFFERS: { readonly inverse_offers: readonly ReceivedInverseOffer[] };
  RESCIND_INVERSE_OFFER: { readonly offerId: string };
  UPDATE_OPERATION_STATUS: { readonly operationId?: string; readonly agentId?: string };
  HEARTBEAT: unknown;
  DISCONNECTED: unknown;
  RECONCILED: unknown;
}

/** A `SchedulerEvent` as `Scheduler` delivers it: with its IDs also as strings (`EventIds`). */
export type ReceivedEvent<T extends SchedulerEventType = SchedulerEventType> = {
  [K in T]: EventIds[K] & SchedulerEvent<K>;
}[T];

export function withPlainIds(event: SchedulerEvent): ReceivedEvent {
  switch (event.type) {
    case "SUBSCRIBED":
      return { ...event, frameworkId: event.framework_id.value };
    case "OFFERS":
      return {
        ...event,
        offers: event.offers.map((offer) => ({
          ...offer,
          offerId: offer.id.value,
          agentId: offer.agent_id.value,
        })),
      };
    case "RESCIND":
      return { ...event, offerId: event.offer_id.value };
    case "UPDATE":
      return { ...event, taskId: event.status.task_id.value, ...placeOf(event.status) };
    case "MESSAGE":
      return { ...event, agentId: event.agent_id.value, executorId: event.executor_id.value };
    case "FAILURE":
      return { ...event, ...placeOf(event) };
    case "INVERSE_OFFERS":
      return {
        ...event,
        inverse_offers: event.inverse_offers.map((offer) => ({
          ...offer,
          offerId: offer.id.value,
          ...placeOf(offer),
        })),
      };
    case "RESCIND_INVERSE_OFFER":
      return { ...event, offerId: event.inverse_offer_id.value };
    case "UPDATE_OPERATION_STATUS": {
      const { operation_id: id } = event.status;
      return { ...event, ...(id && { operationId: id.value }), ...placeOf(event.status) };
    }
    case "HEARTBEAT":
    case "DISCONNECTED":
    case "RECONCILED":
      return event;
  }
}

function placeOf({ agent_id, executor_id }: Pick<mesos.TaskStatus, "agent_id" | "executor_id">) {
  return {
    ...(agent_id && { agentId: agent_id.value }),
    ...(executor_id && { executorId: executor_id.value }),
  };
}
