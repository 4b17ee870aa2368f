/** Launches waiting runs by priority, then by due time. A preempted one thus keeps its place. */

import { FLEET_BOOT_NOTICE } from "../../../protocol/fleets/fleets.ts";
import type { OfferPool } from "../../../sdk/placement/offer-pool.ts";
import type { Placement } from "../../../sdk/placement/placer.ts";
import { defined } from "../../../std/assert.ts";
import { groupsOf } from "../../../std/groups.ts";
import type { Wishes } from "../../core/claims.ts";
import type { Author } from "../../core/contract.ts";
import { demandIdOf } from "../../core/fleet-demand.ts";
import type { Pending } from "../../core/pending.ts";
import { launchQueue, type PreparedLaunch } from "../../core/queue.ts";
import { inTrace } from "../../core/rights.ts";
import type { OtherEvent } from "../../core/scheduler.ts";
import { isNotice, noticeIn } from "../../core/session.ts";
import { parseTaskId, taskOf } from "../model/launch.ts";
import { after } from "./alarms.ts";
import { liveFactsOf, offerWait, putRun, timesOf } from "./entries.ts";
import { unopenedCount } from "./instances.ts";
import type { JobsTurn } from "./kinds.ts";
import { ATTEMPTS_MAX } from "./limits.ts";
import { countLaunch } from "./progress.ts";
import { clearForLaunch } from "./queue.ts";
import {
  type Attempt,
  type LiveRun,
  type RunName,
  runKey,
  type Wait,
  type WaitingRun,
} from "./rows.ts";
import type { State } from "./state.ts";
import { notedIfLate } from "./timers.ts";
import { takeOverdue } from "./unreachable.ts";

export function launchWaiting(turn: JobsTurn, pool: OfferPool<Author>): void {
  const { state } = turn;
  launchQueue(state.session, pool, {
    items: queueOf(state, pool.roles()),
    pendingOf: (item) => pendingOf(state, item),
    request({ run, wait: { sinceMs = 0 } }) {
      if (run.state === "WAITING" && !clearForLaunch(turn, run)) return undefined;
      const { failedOn } = state.job(run.name);
      return {
        count: 1,
        sinceMs,
        failures: failedOn && { launches: failedOn.launches, sinceMs },
        launch(placement, id) {
          const next = run.state === "WAITING" ? run : takeOverdue(turn, run, placement);
          return next && launch(turn, notedIfLate(turn, next), placement, id);
        },
      };
    },
    recordReason({ run }, obstacle) {
      if (run.state === "WAITING" && obstacle !== run.obstacle)
        state.runs.put({ ...run, obstacle });
    },
  });
}

export function wishesOf(state: State): Wishes {
  const queue = queueOf(state, [...state.queues.headings()]);
  const counts = new Map<string, number>();
  for (const { run } of queue) counts.set(run.name, (counts.get(run.name) ?? 0) + 1);
  const backlogOf = ({ run }: Queued) => ({ backlog: (counts.get(run.name) ?? 1) - 1 });
  // Spreading would run the getters.
  const pending = queue.map((item) => Object.assign(pendingOf(state, item), backlogOf(item)));
  return { pending, waiting: () => waitingOf(state, queue) };
}

/** Notes which of the runs that could be missed have a machine that is still starting. */
export function hearBoots(turn: JobsTurn, event: OtherEvent): void {
  if (event.type !== "MESSAGE" || !isNotice(event, FLEET_BOOT_NOTICE)) return;
  const { state, nowMs } = turn;
  const ids = new Set(noticeIn<string[]>(event));
  for (const item of queueOf(state, [...state.queues.headings()])) {
    const { name, dueMs } = item.run;
    const run = state.runs.get(runKey({ name, dueMs }));
    if (run === undefined || run.bootingMs === nowMs) continue;
    const { missed = 0 } = timesOf(state.job(name).rules, run);
    if (nowMs < missed && ids.has(demandIdOf(pendingOf(state, item))))
      putRun(turn, { ...run, bootingMs: nowMs });
  }
}

/** One for each job, which is then read from disk once. */
function* waitingOf(state: State, queue: readonly Queued[]): Iterable<Pending> {
  for (const items of groupsOf(queue, ({ run }) => run.name)) {
    const first = defined(items[0], "a group has a member");
    const wholes = new Set(
      items.flatMap(({ run }) => (run.instance === undefined ? [] : run.dueMs)),
    );
    const unopened = [...wholes].map((dueMs) =>
      unopenedCount(state, { name: first.run.name, dueMs }),
    );
    const count = unopened.reduce((sum, it) => sum + it, items.length);
    yield Object.assign(pendingOf(state, first), { count });
  }
}

interface Queued {
  /** A running one is overdue on an unreachable agent. */
  readonly run: LiveRun;
  readonly wait: Extract<Wait, { readonly for: "OFFER" }>;
}

/** One for all runs of a job, so that a run that supersedes a pending one keeps its place. */
export function claimIdOf({ name }: RunName): string {
  return `job:${name}`;
}

function pendingOf(state: State, { run, wait }: Queued): Pending {
  return {
    id: claimIdOf(run),
    name: `job ${run.name}`,
    needs: wait.needs,
    count: 1,
    // Jobs are on disk, and few of the pending runs are claimed.
    get author() {
      return state.job(run.name).author;
    },
    get user() {
      return state.job(run.name).user;
    },
    sinceMs: wait.sinceMs ?? run.readyMs,
    limitSeconds: wait.limitSeconds,
  };
}

function queueOf(state: State, roles: readonly string[]): readonly Queued[] {
  const { queues, runs } = state;
  return roles
    .flatMap((role) => Array.from(queues.get(role), (key) => runs.get(key)))
    .flatMap((run): Queued | [] => {
      if (run?.state === "RUNNING") return { run, wait: offerWait(state, run.name, run.readyMs) };
      return run?.wait.for === "OFFER" ? { run, wait: run.wait } : [];
    })
    .sort(
      (a, b) =>
        Number(b.wait.highPriority) - Number(a.wait.highPriority) ||
        (b.wait.priority ?? 0) - (a.wait.priority ?? 0) ||
        a.run.dueMs - b.run.dueMs ||
        a.run.seq - b.run.seq,
    );
}

function instanceOf(state: State, { name, dueMs, launches }: WaitingRun, number: number) {
  const parameter = state.parameters.get(runKey({ name, dueMs }))?.[number - 1];
  return { number, attempt: launches, parameter };
}

function launch(
  turn: JobsTurn,
  run: WaitingRun,
  placement: Placement,
  frameworkId: string,
): PreparedLaunch {
  const { state, nowMs } = turn;
  const { name, dueMs, input } = run;
  const { author, bytes } = state.job(name);
  const job = state.definitionOf(name);
  const namesakes = state.straysOf(name).filter((stray) => stray.dueMs === dueMs);
  const least = Math.max(
    run.launches,
    ...namesakes.map(({ taskId }) => (parseTaskId(taskId)?.attempt ?? 0) + 1),
  );
  const instance = run.instance === undefined ? undefined : instanceOf(state, run, run.instance);
  const number = instance ? countLaunch(turn, run, least) : least;
  const task = taskOf(job, placement, { frameworkId, dueMs, attempt: number, input, instance });
  const attempt: Attempt = {
    number,
    ...(instance && { instance: instance.number }),
    taskId: task.task_id.value,
    frameworkId,
    site: { ...placement.site, attributes: {} },
    ...(placement.isSpare && { isSpare: true }),
    state: "TASK_STAGING",
    launchedMs: nowMs,
  };
  putRun(turn, {
    ...liveFactsOf(run),
    state: "RUNNING",
    launches: (instance?.attempt ?? number) + 1,
    attempts: [...run.attempts, attempt].slice(-ATTEMPTS_MAX),
    mayHaveRun: false,
    reportsResult: job.chronos?.reportsResult,
    timeLimitMs: after(0, job.timeLimitSeconds),
    graceMs: after(0, job.taskKillGracePeriodSeconds),
  });
  return {
    operation: { type: "LAUNCH", launch: { task_infos: [task] } },
    author: inTrace(author, run.traceparent),
    tasks: 1,
    bytes: bytes + JSON.stringify(input ?? "").length,
  };
}
