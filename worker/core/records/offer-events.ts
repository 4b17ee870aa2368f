/** Sums the offers of a turn into one event per framework and verb. */

import type { EventBody, TypeOf } from "../../protocol/records/events.ts";
import type { Amounts, FrameworkRef } from "../../protocol/records/records.ts";
import type { Resources } from "../../resources/resource.ts";
import { shownName } from "../../resources/spare.ts";
import { increment } from "../state/counters.ts";
import type { OfferRow } from "../state/rows.ts";
import type { TurnView } from "./turn-view.ts";
import { amountsIn, amountsOf } from "./values.ts";

interface Sum {
  readonly roles: Set<string>;
  /** Equal resources are one object, so a large cluster has few keys. */
  readonly counts: Map<Resources, number>;
}

export function offerEvents(view: TurnView): readonly EventBody[] {
  if (!view.changes.some(({ table }) => table === "offer")) return [];
  const { input } = view.stamped;
  const call = input.type === "SCHEDULER_CALL" ? input.call : undefined;
  const answer = call?.type === "ACCEPT" ? call.accept : call?.decline;
  const answered = new Set(answer?.offer_ids?.map(({ value }) => value));
  // Mesos' drivers decline with an ACCEPT that has no operations.
  const answerType = call?.accept?.operations?.length ? "offer.accepted" : "offer.declined";
  const sums = new Map<TypeOf<"offer">, Map<string, Sum>>();
  const add = (type: TypeOf<"offer">, { frameworkId, role, resources }: OfferRow): void => {
    const ofType = sums.get(type) ?? new Map<string, Sum>();
    const sum: Sum = ofType.get(frameworkId) ?? { roles: new Set(), counts: new Map() };
    sums.set(type, ofType.set(frameworkId, sum));
    sum.roles.add(role);
    increment(sum.counts, resources);
  };
  for (const { table, before, after } of view.changes) {
    if (table !== "offer") continue;
    if (after && !before) add("offer.made", after);
    if (before && !after) add(answered.has(before.id) ? answerType : "offer.rescinded", before);
  }
  const events: EventBody[] = [];
  for (const [type, ofType] of sums)
    for (const [id, sum] of ofType) events.push(offerEvent(type, view.framework(id), sum));
  return events;
}

function offerEvent(
  type: TypeOf<"offer">,
  framework: FrameworkRef,
  { roles, counts }: Sum,
): EventBody {
  let count = 0;
  for (const times of counts.values()) count += times;
  // An ACCEPT mostly names one offer.
  const [only] = count === 1 ? counts.keys() : [];
  const resources = only === undefined ? totalOf(counts) : amountsIn(only);
  return { type, offers: { framework, roles: [...roles], count, resources } };
}

function totalOf(counts: Sum["counts"]): Amounts {
  const total = new Map<string, number>();
  for (const [resources, times] of counts) {
    for (const resource of resources) {
      if (resource.kind === "SCALAR")
        increment(total, shownName(resource), resource.thousandths * times);
    }
  }
  return amountsOf(Object.fromEntries(total));
}
