/** Launches waiting instances, oldest run first. A run that does not fit holds up no other. */

import type { RunDefinition } from "../../../protocol/runs.ts";
import type { OfferPool } from "../../../sdk/placement/offer-pool.ts";
import type { Verdict } from "../../../sdk/placement/reasons.ts";
import { Spread } from "../../../sdk/placement/spread.ts";
import { defined } from "../../../std/assert.ts";
import type { Author } from "../../core/contract.ts";
import { obstacleOf, STEP_BYTES, TASK_BYTES } from "../../core/launches.ts";
import { launchOf } from "../launch.ts";
import type { RunsTurn } from "./kinds.ts";
import type { RunRow } from "./rows.ts";
import type { State } from "./state.ts";

export function launchWaiting({ state }: RunsTurn, pool: OfferPool<Author>): void {
  const budget = { bytes: STEP_BYTES };
  for (const role of pool.roles()) {
    const waiting = Array.from(state.roles.get(role)?.waiting ?? [], (id) => state.run(id));
    // Queues are mostly runs of one size, and the pool only shrinks.
    const unmet = new Map<string, string | undefined>();
    for (const run of waiting.sort((a, b) => a.seq - b.seq)) {
      const size = JSON.stringify(run.needs);
      const obstacle = unmet.has(size)
        ? unmet.get(size)
        : launchInstances(state, run, pool, budget);
      if (state.countsOf(run).WAITING === 0) continue;
      unmet.set(size, obstacle);
      if (obstacle !== undefined && obstacle !== run.obstacle) state.runs.put({ ...run, obstacle });
    }
    if (budget.bytes <= 0 && unmet.size > 0) state.session.revive(role);
  }
}

/** Returns the run's obstacle, if it has met one. */
function launchInstances(
  state: State,
  run: RunRow,
  pool: OfferPool<Author>,
  budget: { bytes: number },
): string | undefined {
  const frameworkId = defined(state.session.frameworkId, "offers come with a subscription");
  const instances = state.instancesOf(run);
  const running = instances.filter((instance) => instance.state === "RUNNING");
  const spread = new Spread(running.flatMap(({ launch }) => launch?.site ?? []));
  let obstacle: string | undefined;
  const record = (verdict: Verdict) => {
    obstacle = obstacleOf(verdict) ?? obstacle;
  };
  const placer = pool.placer({
    needs: run.needs,
    instances: run.instances,
    spread,
    rejections: { record },
  });
  let definition: RunDefinition | undefined;
  for (const instance of instances) {
    if (instance.state !== "WAITING") continue;
    const placement = budget.bytes > 0 ? placer.next() : undefined;
    if (placement === undefined) break;
    definition ??= state.definitionOf(run);
    const launches = instance.launches + 1;
    const { operation, taskIds } = launchOf(definition, placement, {
      ...instance,
      launches,
      frameworkId,
    });
    const tasks = taskIds.map((id) => ({ id, state: "TASK_STAGING" as const }));
    // Runs spread by zone and host alone.
    const site = { ...placement.site, attributes: {} };
    const launch = { frameworkId, site, tasks, mayHaveRun: false };
    state.instances.put({ ...instance, state: "RUNNING", launches, launch });
    pool.launch(placement, operation, run.author);
    budget.bytes -= run.bytes + tasks.length * TASK_BYTES;
  }
  return obstacle;
}
