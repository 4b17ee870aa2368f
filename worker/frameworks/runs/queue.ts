/** The pending runs in launch order, with what the master says about their claims. */

import type { ListedClaim } from "../../protocol/records/claims.ts";
import { endText, failuresFirst } from "../../protocol/runs/run-text.ts";
import type { QueuedRun, QueueFilter, RunQueue } from "../../protocol/runs/runs.ts";
import { SchedulerError } from "../../sdk/error.ts";
import { withFirstLine } from "../../std/first-line.ts";
import { groupBy } from "../../std/groups.ts";
import { least } from "../../std/least.ts";
import { formatCount } from "../../std/readable.ts";
import type { Visit } from "../built-in.ts";
import { shapeOf } from "../core/pending.ts";
import { maySee } from "../core/rights.ts";
import { Explainer, textOf } from "../fit/explainer.ts";
import { decidingLine, type Reason } from "../fit/lines.ts";
import { dependencyName } from "./core/dependencies.ts";
import { overLimitIn } from "./core/front.ts";
import { launchableCount } from "./core/instances.ts";
import type { RunsKinds } from "./core/kinds.ts";
import { claimIdOf } from "./core/offers.ts";
import { unreachableOf, whyHeld } from "./core/outlook.ts";
import { type RunRow, tasksPerInstance } from "./core/rows.ts";
import { earlierTasksOf, listedRun } from "./core/selectors.ts";
import type { State } from "./core/state.ts";
import { inOrder } from "./core/turns.ts";
import { overLimitText } from "./people.ts";

const PAGE_LENGTH = 100;

type RunsVisit = Visit<RunsKinds>;

export async function listQueue(visit: RunsVisit, filter: QueueFilter): Promise<RunQueue> {
  const claims = await claimsOf(visit);
  const state = visit.state();
  const explainer = new Explainer(visit);
  const role = filter.role ?? state.find(filter.run ?? "")?.role;
  const entries = [...entriesOf(visit, role)].filter(
    ({ run }) =>
      (filter.run === undefined || run === state.find(filter.run)) && maySee(visit.caller, run),
  );
  const page = entries.slice(0, filter.limit ?? PAGE_LENGTH);
  const runs = page.map(async ({ run, place, ahead, over }): Promise<QueuedRun> => {
    const listed = listedRun(state, run);
    const setback = lastSetback(state, run);
    const claim = claims.get(claimIdOf(run));
    const reason =
      heldBack(state, run) ??
      (over && overLimitText(run.role, over)) ??
      (claim && (await claimsReason(explainer, run, claim))) ??
      (ahead > 0 ? queuedBehind(ahead) : textOf(await whyPending(explainer, run)));
    return {
      ...listed,
      place,
      reason: [reason ?? `Waiting for resources; see: rimrock why run ${run.id}.`, setback]
        .join(" ")
        .trim(),
      expectedStart: claim?.expected_start,
    };
  });
  return { runs: await Promise.all(runs), count: entries.length };
}

/** What a run waits for, if anything. */
export async function explainRun(visit: RunsVisit, run: RunRow): Promise<string | undefined> {
  const state = visit.state();
  const absence = unreachableOf(state, run)?.message;
  if (state.countsOf(run).WAITING === 0)
    return absence && run.hold ? `${absence} ${heldBack(state, run)}` : absence;
  const parts = [await explainPending(visit, run), lastSetback(state, run), absence];
  return parts.filter(Boolean).join(" ") || undefined;
}

/** Why the first pending instance that has had an attempt is in the queue again. */
function lastSetback(state: State, run: RunRow): string | undefined {
  for (const instance of state.instancesOf(run)) {
    if (instance.state !== "WAITING" || !instance.earlierLaunches) continue;
    const tasks = earlierTasksOf(state, instance).slice(-tasksPerInstance(run));
    const [task] = failuresFirst(tasks);
    if (task?.ended === undefined || task.state === "TASK_FINISHED" || task.reason === "GANG_ENDED")
      continue;
    const whose = run.instances > 1 && !run.gang ? ` of instance ${instance.number}` : "";
    return `The last attempt${whose} ended at ${task.ended}: ${endText(task)}.`;
  }
  return undefined;
}

async function explainPending(visit: RunsVisit, run: RunRow): Promise<string | undefined> {
  const state = visit.state();
  const own = heldBack(state, run);
  if (own !== undefined) return own;
  const over = overLimitIn(state, run.role).get(run.id);
  if (over) return overLimitText(run.role, over);
  const explainer = new Explainer(visit);
  // Of the gangs of one size, only the first has a claim. Its reason holds for all of them.
  // So does what a claim says of fleets, which plan for all runs of its size.
  const isBehind =
    (run.gang || state.session.hasFleets) && !state.session.claims.has(claimIdOf(run));
  const line = isBehind ? [...entriesOf(visit, run.role)] : [];
  const entry = line.find((it) => it.run.id === run.id);
  const first =
    line.find((it) => it.size === entry?.size && state.session.claims.has(claimIdOf(it.run)))
      ?.run ?? run;
  const reason = await explainer.withHold(claimIdOf(first), whyPending(explainer, run));
  if (!entry?.ahead) return reason;
  // The reason may include an expected start, which is not this run's.
  const whose = first === run ? "" : "For the first of them: ";
  return reason ? `${queuedBehind(entry.ahead)} ${whose}${reason}` : queuedBehind(entry.ahead);
}

/** A claim knows neither of spare CPUs, nor which requirement or agent rules a run out. */
async function claimsReason(
  explainer: Explainer<RunsVisit>,
  run: RunRow,
  claim: ListedClaim,
): Promise<string> {
  const isTried = claim.place !== undefined || explainer.context.state().session.hasFleets;
  const isTelling = claim.status !== "IMPOSSIBLE" && isTried && !run.needs.spare;
  const found = isTelling ? undefined : await whyPending(explainer, run);
  return withFirstLine(decidingLine(claim, found?.line), claim.reason);
}

function queuedBehind(ahead: number): string {
  return `Queued behind ${formatCount(ahead, "run")} of the same size.`;
}

function heldBack(state: State, run: RunRow): string | undefined {
  if (run.imported === "HELD") return whyHeld(state, run);
  if (run.hold) return `The run is held. To release it, run: rimrock runs release ${run.id}`;
  if (run.after) {
    const [first, ...others] = new Set(run.after.map(dependencyName));
    const more = others.length > 0 ? ` and ${others.length} more` : "";
    return `Waiting for the end of ${first}${more}.`;
  }
  const [blocked] = state.readyCount(run) === 0 ? state.indexed(state.blocked, run) : [];
  if (blocked) return `Waiting for the corresponding instances of run ${blocked.awaited?.[0]}.`;
  if (run.startAtMs !== undefined)
    return `Waiting for its start time, ${new Date(run.startAtMs).toISOString()}.`;
  const retryAtMs = least(state.indexed(state.delayed, run).map((it) => it.retryAtMs));
  if (retryAtMs !== undefined && launchableCount(state, run) === 0)
    return `Waiting to retry at ${new Date(retryAtMs).toISOString()}.`;
  const { parallel = Infinity } = run;
  if (state.countsOf(run).RUNNING < parallel) return undefined;
  return `The run is at its limit of ${formatCount(parallel, "parallel instance")}.`;
}

function whyPending(explainer: Explainer<RunsVisit>, run: RunRow): Promise<Reason> | undefined {
  // Offers are tried only for the first run of a line.
  const line = explainer.context.state().roles.get(run.role)?.waiting.lineOf(run);
  const obstacle = line?.runs.OLDEST[0]?.obstacle ?? run.obstacle;
  return explainer.queued(run.needs, obstacle, run.gang && run.instances);
}

/** `ahead`: the earlier runs of its role that want the same resources. */
function* entriesOf(visit: RunsVisit, only: string | undefined) {
  const state = visit.state();
  const waiting = state.runs
    .rows()
    .filter((run) => run.role === (only ?? run.role) && state.countsOf(run).WAITING > 0);
  const roles = [...groupBy(waiting, ({ role }) => role)].sort(([a], [b]) => (a < b ? -1 : 1));
  for (const [role, runs] of roles) {
    const overLimit = overLimitIn(state, role);
    const sizes = new Map<string, number>();
    for (const [at, run] of inOrder(state, runs, visit.nowMs()).entries()) {
      const size = `${run.gang && run.instances} ${shapeOf(run.needs)}`;
      const [ahead, over] = [sizes.get(size) ?? 0, overLimit.get(run.id)];
      if (state.wantedCount(run) > 0 && !over) sizes.set(size, ahead + 1);
      yield { run, place: at + 1, ahead, size, over };
    }
  }
}

/** By id. */
async function claimsOf(visit: RunsVisit): Promise<ReadonlyMap<string, ListedClaim>> {
  const framework = visit.state().session.frameworkId;
  if (framework === undefined) return new Map();
  const { claims } = await visit.operator.allocation.claims({ framework }).catch((error) => {
    // A master of an earlier release has no claims.
    if (SchedulerError.is(error, "NOT_FOUND")) return { claims: [] };
    throw error;
  });
  return new Map(claims.map((claim) => [claim.id, claim]));
}
