/** Whether a change of services stays within its owners' shares of the cluster's totals. */

import { type Holder, Holdings, TOTALS, type TotalName } from "../../../../api/totals.ts";
import type { Group } from "../../../../protocol/services/group.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import type { State } from "../state.ts";

interface Changed {
  /** Without a spec, the service is deleted. */
  readonly services: readonly { readonly id: string; readonly spec: RunSpec | undefined }[];
  readonly groups: readonly Group[];
  readonly removedGroups: readonly string[];
}

/** A service counts for the principal that created it, whoever changes it. */
export function overShares(state: State, caller: Holder, change: Changed): string | undefined {
  const { holdings, roles } = state.index.usage;
  const wanted = change.services.flatMap(({ spec }) => spec?.role ?? []);
  return holdings.refusalOf(growthOf(state, caller, change)) ?? roles.refusal(caller, wanted);
}

/** A rollback may exceed a share, because it repairs a failure. Memory still has to suffice. */
export function overTotals(state: State, change: Changed): string | undefined {
  const growth = growthOf(state, undefined, change);
  const exceeded = (["services", "serviceTasks", "serviceBytes"] satisfies TotalName[]).find(
    (name) => {
      const [held, added] = [state.index.usage.holdings.tally(name).sum, growth.tally(name).sum];
      return added > 0 && held + added > TOTALS[name].total;
    },
  );
  if (exceeded === undefined) return undefined;
  const { what, advice } = TOTALS[exceeded];
  return `The change would exceed the cluster-wide limit on ${what}. ${advice}`;
}

function growthOf(state: State, caller: Holder, change: Changed): Holdings {
  const { usage } = state.index;
  usage.setAgentCount(state.agents.size);
  const growth = new Holdings();
  for (const { id, spec } of change.services) {
    const before = state.services.get(id);
    if (before) growth.add(before.owner, usage.ofSpec(before.spec), -1);
    if (spec) growth.add(before ? before.owner : caller, usage.ofSpec(spec), 1);
  }
  for (const id of [...change.removedGroups, ...change.groups.map((group) => group.id)]) {
    const before = state.groups.get(id);
    if (before) growth.add(before.owner, usage.ofGroup(before), -1);
  }
  for (const group of change.groups) {
    const before = state.groups.get(group.id);
    growth.add(before ? before.owner : caller, usage.ofGroup(group), 1);
  }
  return growth;
}
