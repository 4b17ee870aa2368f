/** Launches waiting instances, in each role in the order of `turns.ts`. */

import { GRACE_SECONDS } from "../../../protocol/batch.ts";
import { runClaimId } from "../../../protocol/run-tasks.ts";
import type { RunDefinition } from "../../../protocol/runs.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import type { OfferPool } from "../../../sdk/placement/offer-pool.ts";
import { Spread } from "../../../sdk/placement/spread.ts";
import { tasksOf } from "../../../sdk/run-task.ts";
import { defined } from "../../../std/assert.ts";
import type { Wishes } from "../../core/claims.ts";
import type { Author } from "../../core/contract.ts";
import type { Pending } from "../../core/pending.ts";
import { type LaunchRequest, launchQueue } from "../../core/queue.ts";
import { Members } from "../gang.ts";
import { launchOf } from "../launch.ts";
import { earlierAttempts, launchableCount, takePending } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import type { RunRow, TaskEntry } from "./rows.ts";
import type { State } from "./state.ts";
import { takeOverdue } from "./unreachable.ts";

export function launchWaiting(turn: RunsTurn, pool: OfferPool<Author>): void {
  const { state } = turn;
  launchQueue(state.session, pool, {
    items: queueOf(state, pool.roles()),
    pendingOf: (run) => pendingOf(state, run),
    request: (run) => requestOf(turn, run),
    recordReason(run, obstacle) {
      if (obstacle !== run.obstacle) state.runs.put({ ...run, obstacle });
    },
  });
}

export function wishesOf(state: State): Wishes {
  const pending = queueOf(state, [...state.roles.keys()]).map((run) => ({
    ...pendingOf(state, run),
    backlog: run.gang ? 0 : Math.max(0, state.wantedCount(run) - 1),
  }));
  return { pending };
}

function queueOf(state: State, roles: readonly string[]): readonly RunRow[] {
  const waitingIn = (role: string) =>
    Array.from(state.roles.get(role)?.waiting ?? [], (id) => state.run(id));
  return roles
    .flatMap((role) => state.turns.inOrder(waitingIn(role), state.session.claims))
    .filter(({ id, gang }) => !gang || !state.orphans.holdUp(id));
}

export function claimIdOf({ id }: Pick<RunRow, "id">): string {
  return runClaimId(id);
}

/** The time limit of an attempt, with the time that stopping it may take. */
export function limitSecondsOf(
  run: Pick<RunRow, "timeLimitSeconds" | "taskKillGracePeriodSeconds">,
  { hasSidecars }: { readonly hasSidecars?: boolean },
): number | undefined {
  const stopSeconds = (run.taskKillGracePeriodSeconds ?? GRACE_SECONDS) * (hasSidecars ? 2 : 1);
  return run.timeLimitSeconds && run.timeLimitSeconds + stopSeconds;
}

function pendingOf(state: State, run: RunRow): Pending {
  const { id, needs, author, user, createdMs: sinceMs, deadlineMs, retriedMs, hasSidecars } = run;
  const limitSeconds = limitSecondsOf(run, { hasSidecars });
  const name = `run ${id}`;
  const size = run.gang
    ? { count: state.wantedCount(run), together: true, perAgent: needs.perAgent }
    : { count: 1 };
  const times = { sinceMs, limitSeconds, deadlineMs, retriedMs };
  return { id: claimIdOf(run), name, needs, ...size, author, user, ...times };
}

function requestOf(turn: RunsTurn, run: RunRow): LaunchRequest | undefined {
  const { state, nowMs, newSecret } = turn;
  const count = launchableCount(state, run);
  if (count === 0) return undefined;
  const pending = takePending(state, run);
  const parameterOf = state.archive.parametersOf(run.id);
  const running = state.instancesOf(run).filter((instance) => instance.state === "RUNNING");
  const spread = new Spread(running.flatMap(({ launch }) => launch?.site ?? []));
  let definition: RunDefinition | undefined;
  let members: Members | undefined;
  return {
    count,
    peers: { instances: run.instances, spread },
    failures: run.failedOn,
    launch(placement, frameworkId, gang) {
      const instance = state.overdue.has(run.id)
        ? takeOverdue(turn, run, gang ?? [placement])
        : defined(pending.next().value, "an instance waits");
      if (instance === undefined) return undefined;
      definition ??= state.definitionOf(run);
      members ??= gang && new Members(definition, gang, { ...run, newSecret });
      const index = instance.number - 1;
      const launches = instance.launches + 1;
      const leftMs = run.deadlineMs === undefined ? undefined : run.deadlineMs - nowMs;
      const parameter = run.parameterBytes === undefined ? undefined : parameterOf(instance.number);
      const counts = { launches, runNumber: run.number, attempt: earlierAttempts(instance) + 1 };
      const { lastNumber } = run;
      const attempt = { ...instance, ...counts, lastNumber, frameworkId, leftMs, parameter };
      const launched = launchOf(members?.definitionOf(index) ?? definition, placement, attempt);
      const operation = members?.operationOf(index, launched.operation) ?? launched.operation;
      const given = tasksOf(definition);
      const tasks = launched.taskIds.map(
        (id, at): TaskEntry => ({
          id,
          state: "TASK_STAGING",
          sidecar: given[at]?.sidecar || undefined,
          spare: placement.isSpare,
        }),
      );
      // Runs spread by zone and host alone.
      const site = { ...placement.site, attributes: {} };
      const launch = { frameworkId, site, tasks, mayHaveRun: false };
      state.instances.put({ ...instance, state: "RUNNING", launches, launch });
      const bytes = run.bytes + tasks.length * utf8Length(parameter ?? "");
      return { operation, author: run.author, tasks: tasks.length, bytes };
    },
  };
}
