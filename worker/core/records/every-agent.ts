/** What the services that run on every agent need of a machine. The sum names none of them. */

import type { Amounts } from "../../protocol/records/records.ts";
import { addQuantities, isEmptyQuantities, quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { shownQuantities } from "../../resources/spare.ts";
import { Fitter } from "../claim/openings.ts";
import { holdsResources, keptFor } from "../facts/task.ts";
import { runsOnEveryAgent } from "../fleet/machine.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey } from "../state/tables.ts";
import { amountsOf } from "./values.ts";

/**
 * Returns a reader for agents and fleets' templates. An operator's service counts even while it has
 * no task there. The master knows those of tenants only from their tasks.
 */
export function everyAgentNeeds(state: MasterState): (agent: AgentRow) => Amounts | undefined {
  const fitters = state.tables.everyAgent.rows().map((entry) => new Fitter(state, entry));
  return (agent) => {
    const allocated = allocatedByClaim(state, agent);
    const missing = fitters
      .filter((it) => it.accepts(agent) && it.capacityOf(agent) > 0)
      .map(({ claim, key }) => excessOf(claim.resources, allocated.get(key) ?? {}));
    const sum = [...allocated.values(), ...missing].reduce(addQuantities, {});
    return isEmptyQuantities(sum) ? undefined : amountsOf(sum);
  };
}

/** During an update, the running version may be larger or smaller than the wanted one. */
function excessOf(wanted: Quantities, allocated: Quantities): Quantities {
  return Object.fromEntries(
    Object.entries(wanted).map(([name, it]) => [
      name,
      Math.max(0, it - quantityOf(allocated, name)),
    ]),
  );
}

function allocatedByClaim(state: MasterState, { id }: AgentRow): ReadonlyMap<string, Quantities> {
  const { tables, index } = state;
  const sums = new Map<string, Quantities>();
  const uncounted = new Set(index.executorsOfAgent(id));
  for (const task of index.tasksOfAgent(id)) {
    if (!holdsResources(task) || !runsOnEveryAgent(state, task)) continue;
    const key = claimKey(task.frameworkId, keptFor(tables, task) ?? "");
    // The tasks of a pod share one executor.
    const executor = [...uncounted].find(
      (it) => it.id === task.executorId && it.frameworkId === task.frameworkId,
    );
    if (executor) uncounted.delete(executor);
    const sizes = [task.resources, executor?.resources ?? []].map(shownQuantities);
    sums.set(key, sizes.reduce(addQuantities, sums.get(key) ?? {}));
  }
  return sums;
}
