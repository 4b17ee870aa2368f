/** Launches waiting runs by priority, then by due time. One that does not fit holds up no other. */

import type { Needs } from "../../../sdk/placement/needs.ts";
import type { OfferPool } from "../../../sdk/placement/offer-pool.ts";
import type { Placement, Placer } from "../../../sdk/placement/placer.ts";
import type { Verdict } from "../../../sdk/placement/reasons.ts";
import { Spread } from "../../../sdk/placement/spread.ts";
import { defined } from "../../../std/assert.ts";
import type { Author } from "../../core/contract.ts";
import { obstacleOf, STEP_BYTES, TASK_BYTES } from "../../core/launches.ts";
import { inTrace } from "../../core/rights.ts";
import { parseTaskId, taskOf } from "../model/launch.ts";
import { after } from "./alarms.ts";
import type { JobsTurn } from "./kinds.ts";
import { ATTEMPTS_MAX } from "./limits.ts";
import { liveFactsOf, putRun } from "./lines.ts";
import { clearForLaunch } from "./queue.ts";
import type { Attempt, WaitingRun } from "./rows.ts";
import type { State } from "./state.ts";
import { notedIfLate } from "./timers.ts";

/** Shared by the runs with equal needs. The pool only shrinks, so what is unmet stays so. */
interface Search {
  readonly placer: Placer;
  isUnmet?: boolean;
  obstacle?: string | undefined;
}

export function launchWaiting(turn: JobsTurn, pool: OfferPool<Author>): void {
  let bytes = STEP_BYTES;
  const searches = new Map<string, Search>();
  for (const { run, wait } of queueOf(turn.state, pool.roles())) {
    const size = JSON.stringify(wait.needs);
    const search = searches.get(size) ?? newSearch(pool, wait.needs);
    searches.set(size, search);
    if (bytes <= 0) turn.state.session.revive(run.role);
    else if (search.isUnmet || clearForLaunch(turn, run)) {
      const placement = place(turn.state, run, search);
      if (placement) bytes -= launch(turn, notedIfLate(turn, run), placement, pool);
    }
  }
}

function queueOf({ queues, runs }: State, roles: readonly string[]) {
  return roles
    .flatMap((role) => Array.from(queues.get(role), (key) => runs.get(key)))
    .flatMap((run) =>
      run?.state === "WAITING" && run.wait.for === "OFFER" ? { run, wait: run.wait } : [],
    )
    .sort(
      (a, b) =>
        Number(b.wait.highPriority) - Number(a.wait.highPriority) ||
        a.run.dueMs - b.run.dueMs ||
        a.run.seq - b.run.seq,
    );
}

function newSearch(pool: OfferPool<Author>, needs: Needs): Search {
  const record = (verdict: Verdict) => {
    search.obstacle = obstacleOf(verdict) ?? search.obstacle;
  };
  const search: Search = {
    placer: pool.placer({ needs, instances: 1, spread: new Spread([]), rejections: { record } }),
  };
  return search;
}

function place({ runs }: State, run: WaitingRun, search: Search): Placement | undefined {
  const placement = search.isUnmet ? undefined : search.placer.next();
  if (placement) return placement;
  search.isUnmet = true;
  const { obstacle = run.obstacle } = search;
  if (obstacle !== run.obstacle) runs.put({ ...run, obstacle });
  return undefined;
}

/** Returns the size of the task in bytes, roughly. */
function launch(
  turn: JobsTurn,
  run: WaitingRun,
  placement: Placement,
  pool: OfferPool<Author>,
): number {
  const { state, nowMs } = turn;
  const { name, dueMs, input } = run;
  const frameworkId = defined(state.session.frameworkId, "offers come with a subscription");
  const { author, bytes } = state.job(name);
  const job = state.definitionOf(name);
  const namesakes = state.straysOf(name).filter((stray) => stray.dueMs === dueMs);
  const number = Math.max(
    run.launches,
    ...namesakes.map(({ taskId }) => (parseTaskId(taskId)?.attempt ?? 0) + 1),
  );
  const task = taskOf(job, placement, { frameworkId, dueMs, attempt: number, input });
  const attempt: Attempt = {
    number,
    taskId: task.task_id.value,
    frameworkId,
    site: { ...placement.site, attributes: {} },
    state: "TASK_STAGING",
    launchedMs: nowMs,
  };
  putRun(turn, {
    ...liveFactsOf(run),
    state: "RUNNING",
    launches: number + 1,
    attempts: [...run.attempts, attempt].slice(-ATTEMPTS_MAX),
    mayHaveRun: false,
    reportsResult: job.chronos?.reportsResult,
    timeLimitMs: after(0, job.timeLimitSeconds),
  });
  const operation = { type: "LAUNCH", launch: { task_infos: [task] } } as const;
  pool.launch(placement, operation, inTrace(author, run.traceparent));
  return bytes + JSON.stringify(input ?? "").length + TASK_BYTES;
}
