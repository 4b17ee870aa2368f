/** Groups have no owners. A restricted caller sees those that hold a service which it may see. */

import type { Identity } from "../../../api/identity.ts";
import { seesAll } from "../../core/rights.ts";
import type { PastTree } from "../core/deploying/versions.ts";
import { groupOf, listServices, servicesBelow, treeOf } from "../core/selectors.ts";
import { ancestorsOf, ROOT } from "../model/ids.ts";
import { idsBelow } from "../model/tree.ts";
import { notFound } from "./answers.ts";
import type { Answered, Exchange, Handler } from "./exchange.ts";

/** Anybody who names an empty group finds it, or its creator could not delete it. */
export function withGroup(handle: (exchange: Exchange, tree: PastTree) => Answered): Handler {
  return (exchange) => {
    const { state, caller, id } = exchange;
    const group = groupOf(state, id);
    const services = listServices(state, caller, id);
    const isHidden = id !== ROOT && services.length === 0 && servicesBelow(state, id).length > 0;
    if (group === undefined || isHidden) return notFound("Group", id);
    const groups = [...idsBelow(id, treeOf(state))].flatMap((each) => groupOf(state, each) ?? []);
    return handle(exchange, { group, groups, services });
  };
}

/** `services` must be those that the caller may see. */
export function visibleGroups(caller: Identity, { groups, services }: PastTree) {
  if (seesAll(caller)) return groups;
  const above = new Set(services.flatMap(({ id }) => ancestorsOf(id)));
  return groups.filter(({ id }) => above.has(id));
}
