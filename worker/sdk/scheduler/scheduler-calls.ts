/** Turns the arguments of `Scheduler`'s methods into calls in their wire form. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as wire from "../../protocol/v1/scheduler.ts";
import { type PlainIds, withWireIds } from "../plain-ids.ts";

/** A `TaskInfo` without `agent_id`, which `Scheduler.launch` takes from the offer. */
export type TaskToLaunch = Omit<mesos.TaskInfo, "agent_id">;

/** A task for `Scheduler.launch`. Its IDs may be strings. */
export type NewTask<Metadata = unknown> = PlainIds<TaskToLaunch> & {
  /** A JSON value to keep with the task in the scheduler's `store`. The master never sees it. */
  readonly metadata?: Metadata;
};

/** An offer or its ID. */
export type OfferOrId = string | mesos.Offer;

export function launchCall<Metadata>(offer: mesos.Offer, tasks: readonly NewTask<Metadata>[]) {
  const task_infos = tasks.map(({ metadata: _, ...task }) => ({
    ...task,
    agent_id: offer.agent_id,
  }));
  const metadata = Object.fromEntries(
    tasks.flatMap(({ task_id: id, metadata }) =>
      metadata === undefined ? [] : [[typeof id === "string" ? id : id.value, metadata]],
    ),
  );
  const operations = [{ type: "LAUNCH", launch: { task_infos } }] as const;
  return { accept: { offer_ids: [offer.id], operations }, metadata };
}

export function declineCall(
  offers: OfferOrId | readonly OfferOrId[] | PlainIds<wire.CallDecline>,
  filters: mesos.Filters | undefined,
): PlainIds<wire.CallDecline> {
  const idOf = (offer: OfferOrId) => (typeof offer === "string" ? offer : offer.id);
  if (isList(offers)) return { offer_ids: offers.map(idOf), ...(filters && { filters }) };
  if (typeof offers === "string" || "hostname" in offers) return declineCall([offers], filters);
  return { ...(filters && { filters }), ...offers };
}

export function isList<T>(value: readonly T[] | object | string): value is readonly T[] {
  return Array.isArray(value);
}

export function wireFramework(framework: PlainIds<mesos.FrameworkInfo>): mesos.FrameworkInfo {
  return withWireIds("mesos.v1.FrameworkInfo", framework);
}
