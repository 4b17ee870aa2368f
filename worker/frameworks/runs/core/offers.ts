/** Launches waiting instances, in each role the oldest run first. */

import type { RunDefinition } from "../../../protocol/runs.ts";
import type { OfferPool } from "../../../sdk/placement/offer-pool.ts";
import { Spread } from "../../../sdk/placement/spread.ts";
import { defined } from "../../../std/assert.ts";
import type { Author } from "../../core/contract.ts";
import { type LaunchRequest, launchQueue } from "../../core/queue.ts";
import { launchOf } from "../launch.ts";
import type { RunsTurn } from "./kinds.ts";
import type { RunRow } from "./rows.ts";
import type { State } from "./state.ts";

export function launchWaiting({ state, nowMs }: RunsTurn, pool: OfferPool<Author>): void {
  const waitingIn = (role: string) =>
    Array.from(state.roles.get(role)?.waiting ?? [], (id) => state.run(id));
  launchQueue(state.session, pool, {
    items: pool.roles().flatMap((role) => waitingIn(role).sort((a, b) => a.seq - b.seq)),
    needsOf: ({ needs }) => needs,
    request: (run) => requestOf(state, run, nowMs),
    recordReason(run, obstacle) {
      if (obstacle !== run.obstacle) state.runs.put({ ...run, obstacle });
    },
  });
}

function requestOf(state: State, run: RunRow, nowMs: number): LaunchRequest {
  const instances = state.instancesOf(run);
  const waiting = instances.filter((instance) => instance.state === "WAITING").reverse();
  const running = instances.filter((instance) => instance.state === "RUNNING");
  const spread = new Spread(running.flatMap(({ launch }) => launch?.site ?? []));
  let definition: RunDefinition | undefined;
  return {
    count: waiting.length,
    peers: { instances: run.instances, spread },
    failures: run.failedOn,
    launch(placement, frameworkId) {
      const instance = defined(waiting.pop(), "an instance waits");
      definition ??= state.definitionOf(run);
      const launches = instance.launches + 1;
      const leftMs = run.deadlineMs === undefined ? undefined : run.deadlineMs - nowMs;
      const attempt = { ...instance, launches, frameworkId, leftMs };
      const { operation, taskIds } = launchOf(definition, placement, attempt);
      const tasks = taskIds.map((id) => ({ id, state: "TASK_STAGING" as const }));
      // Runs spread by zone and host alone.
      const site = { ...placement.site, attributes: {} };
      const launch = { frameworkId, site, tasks, mayHaveRun: false };
      state.instances.put({ ...instance, state: "RUNNING", launches, launch });
      return { operation, author: run.author, tasks: tasks.length, bytes: run.bytes };
    },
  };
}
