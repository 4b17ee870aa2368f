/** One step of the services framework, and its ways of reporting. */

import type { FleetsNotice } from "../../../protocol/fleets/fleets.ts";
import type { Announcement } from "../../core/contract.ts";
import type { Owned } from "../../core/rights.ts";
import type { Turn as CoreTurn } from "../../core/turn.ts";
import { parentOf } from "../model/ids.ts";
import type { NoticeBody } from "./notices.ts";
import type { Definition, InstanceRow, Task } from "./rows.ts";
import { definitionOf, ownedOf, publishedHostOf } from "./selectors.ts";
import type { ServicesKinds } from "./state.ts";

export interface Turn extends CoreTurn<ServicesKinds> {
  /** The services to move towards their targets before the step ends. */
  readonly dirty: Set<string>;
  /** The reservations in this step's offers so far. One agent's may be spread over several. */
  readonly offeredKeys: Set<string>;
  /** The services for which this step revives offers, which come only in a later step. */
  readonly reviving: Set<string>;
  readonly hasRescind: boolean;
  /** `isInformed`, before this step's events. */
  readonly wasInformed: boolean;
  readonly fleetsBefore: FleetsNotice;
}

/** A project's agent or volumes have changed. */
export function wakeGroup({ state, dirty }: Turn, groupId: string): void {
  for (const id of [...state.index.servicesOfGroup.get(groupId)].sort()) dirty.add(id);
}

/** A task of the service has ended or changed, and may have kept others from their volumes. */
export function wakeWriters(turn: Turn, serviceId: string): void {
  turn.dirty.add(serviceId);
  if (turn.state.index.sharedOfGroup.has(parentOf(serviceId))) wakeGroup(turn, parentOf(serviceId));
}

export function notify(turn: Turn, scopes: readonly Owned[], body: NoticeBody): void {
  turn.effects.push({ type: "NOTIFY", notice: { ...body, scopes, atMs: turn.nowMs } });
}

type TaskNews =
  | { readonly type: "TASK_CHANGED" | "TASK_READY" | "KILLED_UNHEALTHY" }
  | { readonly type: "HEALTH_CHANGED" | "HEALTH_CHECK_FAILED"; readonly check: number };

export function notifyOfTask(turn: Turn, instance: InstanceRow, task: Task, news: TaskNews): void {
  const definition = definitionOf(turn.state, instance);
  const host = publishedHostOf(turn.state, instance);
  notify(turn, [ownedOf(definition)], { ...news, definition, instance, task, host });
}

export function notifyOfAllTasks(turn: Turn, instance: InstanceRow): void {
  for (const task of instance.launch?.tasks ?? []) {
    notifyOfTask(turn, instance, task, { type: "TASK_CHANGED" });
  }
}

export function announce(
  turn: Turn,
  definition: Definition,
  type: Announcement["type"],
  news: string | Pick<Announcement, "message" | "deployed" | "ongoing">,
): void {
  const body = typeof news === "string" ? { message: news } : news;
  const announcement = { type, id: definition.id, ...body, ...ownedOf(definition) };
  turn.effects.push({ type: "ANNOUNCE", announcement });
}
