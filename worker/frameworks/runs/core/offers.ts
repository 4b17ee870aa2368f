/** Launches waiting instances, in each role in the order of `turns.ts`. */

import type { OfferTerms } from "../../../protocol/rimrock/sharing.ts";
import { runClaimId } from "../../../protocol/runs/run-tasks.ts";
import type { RunDefinition } from "../../../protocol/runs/runs.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { decodeUtf8, utf8Length } from "../../../protocol/wire/utf8.ts";
import type { OfferPool } from "../../../sdk/placement/offer-pool.ts";
import { Spread } from "../../../sdk/placement/spread.ts";
import { tasksOf } from "../../../sdk/run-task.ts";
import { defined } from "../../../std/assert.ts";
import { groupBy } from "../../../std/groups.ts";
import type { Wishes } from "../../core/claims.ts";
import type { Author } from "../../core/contract.ts";
import { type Pending, shapeOf } from "../../core/pending.ts";
import { type LaunchRequest, launchQueue } from "../../core/queue.ts";
import type { OtherEvent } from "../../core/scheduler.ts";
import { Members } from "../gang.ts";
import { launchOf } from "../launch.ts";
import { Front, isHeldUp, overLimitIn } from "./front.ts";
import { earlierAttempts, launchableCount, takePending } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import { amountsOf, personKey } from "./people.ts";
import type { RunRow, TaskEntry } from "./rows.ts";
import { sizeKeyOf } from "./size-turns.ts";
import type { State } from "./state.ts";
import { followsColleague, inOrder, placeOf, Turns } from "./turns.ts";
import { takeOverdue } from "./unreachable.ts";
import { limitSecondsOf, ORDERS } from "./waiting.ts";

export interface TermsTurn extends RunsTurn {
  /** The master has sent all settings in this step, so those in its offers may be older. */
  hasAllTerms: boolean;
}

/** Stores the settings of all roles, from the master's `sendPeopleTerms`. */
export function hearAllTerms(turn: TermsTurn, event: OtherEvent): void {
  if (event.type !== "MESSAGE" || event.agent_id.value || event.executor_id.value) return;
  const { state, nowMs } = turn;
  const text = defined(decodeUtf8(event.data), "the master sends UTF-8");
  const terms = new Map<string, OfferTerms>(JSON.parse(text));
  for (const role of new Set([...state.personLimits.roles(), ...terms.keys()])) {
    // An offer may have been declined under the old limit while this message was on its way.
    if (state.personLimits.of(role) && state.roles.get(role)?.waiting.size)
      state.session.revive(role);
    state.personLimits.set(role, terms.get(role)?.person_limit);
    hearClaims(state, role, terms.get(role));
  }
  state.pastUse.setHalfLife(terms.get("*")?.half_life_seconds, nowMs);
  turn.hasAllTerms = true;
}

/** Stores the settings that the master sends with each offer. */
export function hearTerms(turn: TermsTurn, offers: readonly mesos.Offer[]): void {
  const { state, nowMs, hasAllTerms } = turn;
  const roleOf = (offer: mesos.Offer): string => offer.allocation_info?.role ?? "*";
  const latest = new Map(offers.map((it) => [roleOf(it), it.rimrock_terms]));
  for (const [role, terms] of latest) {
    if (!hasAllTerms) state.personLimits.set(role, terms?.person_limit);
    // Offers after a delivery may omit its claim, which still needs its part of the limit.
    const delivered = offers.filter((it) => it.rimrock_terms?.claim_id && roleOf(it) === role);
    const preempting: Record<string, number> = {};
    for (const it of [...delivered.map((offer) => offer.rimrock_terms), terms])
      Object.assign(preempting, it?.preempting);
    hearClaims(state, role, { ...terms, preempting });
  }
  const last = hasAllTerms ? undefined : offers.at(-1);
  if (last) state.pastUse.setHalfLife(last.rimrock_terms?.half_life_seconds, nowMs);
}

function runOfClaim(state: State, claimId: string): RunRow | undefined {
  return state.runs.get(claimId.slice(runClaimId("").length));
}

function hearClaims(state: State, role: string, terms: OfferTerms | undefined): void {
  const runOf = (claimId: string) => runOfClaim(state, claimId);
  const preempting = Object.entries(terms?.preempting ?? {}).flatMap(([claimId, count]) => {
    const run = runOf(claimId);
    return run ? { run, count } : [];
  });
  const holding = new Set(terms?.holding?.flatMap((id) => runOf(id) ?? []).map(sizeKeyOf));
  state.personLimits.setClaims(role, { preempting, holding });
}

export function launchWaiting(turn: RunsTurn, pool: OfferPool<Author>): void {
  const { state, nowMs } = turn;
  const { deliveries, unused, untilMs } = state.session.batch;
  const frontOf = (role: string) => new Front(state, role, untilMs ? "SHORTEST" : "OLDEST");
  const passed: RunRow[] = [];
  let turns: Turns | undefined;
  let delivered: RunRow | undefined;
  function* items(): Generator<RunRow, undefined> {
    for (const role of deliveries.size > 0 ? pool.roles() : []) {
      // A claim is delivered for one instance or gang. What else was held goes by turns.
      const { runs } = frontOf(role);
      for (delivered of runs.filter((it) => deliveries.has(claimIdOf(it))).sort(ORDERS.OLDEST)) {
        if (followsColleague(state, delivered, runs)) passed.push(delivered);
        else yield delivered;
      }
    }
    delivered = undefined;
    for (const role of pool.roles()) {
      const before = state.people.launches;
      const front = frontOf(role);
      turns = new Turns(state, front.runs, nowMs, front);
      yield* turns;
      // Otherwise their claims would avoid these agents as unsuitable.
      for (const run of state.people.launches > before ? passed : [])
        if (run.role === role) unused.delete(claimIdOf(run));
    }
  }
  const countFor = (run: RunRow): number =>
    run === delivered && !run.gang ? 1 : (turns?.countFor(run) ?? Infinity);
  launchQueue(state.session, pool, {
    items: items(),
    isLazy: true,
    *orderForSpare(runs) {
      for (const [role, own] of groupBy(runs, ({ role }) => role)) {
        turns = new Turns(state, own, nowMs, frontOf(role));
        yield* turns;
      }
    },
    skipSimilar: (run) => turns?.skipLine(run),
    pendingOf: (run) => pendingOf(state, run),
    request: (run) => requestOf(turn, run, countFor(run)),
    recordReason({ id }, obstacle) {
      const run = state.runs.get(id);
      if (run && obstacle !== run.obstacle) state.runs.put({ ...run, obstacle });
    },
  });
}

/** Also advances the stored turns of `size-turns.ts`. */
export function wishesOf(state: State, nowMs: number): Wishes {
  const pending: Pending[] = [];
  /** The runs that may start machines, now or later, in roles with a limit for each person. */
  const limited: RunRow[] = [];
  let work = 0;
  for (const [role, { waiting }] of state.roles) {
    work += waiting.size;
    /** By person and size. The master would make room for more than the limit lets them start. */
    const wished = new Map<string, number>();
    const isLimited = state.personLimits.of(role) !== undefined;
    if (isLimited && state.session.hasFleets) limited.push(...forFleets(state, role, nowMs));
    const front = new Front(state, role, "OLDEST");
    const summary = front.summary(nowMs);
    const runs = inOrder(state, [...summary.keys()], nowMs);
    const placeFor = placeOf(runs, waiting.lines());
    for (const run of runs) {
      let count = state.wantedCount(run);
      if (isLimited) {
        const key = `${personKey(run)}\n${shapeOf(run.needs)}`;
        count = withinLimit(state, run, { count, taken: wished.get(key) ?? 0 });
        wished.set(key, (wished.get(key) ?? 0) + count);
      }
      if (count === 0) continue;
      const shortest = front.shortestLike(run);
      pending.push({
        ...pendingOf(state, run),
        backlog: run.gang ? 0 : count - 1,
        similar: summary.get(run),
        shortestSeconds: limitSecondsOf(shortest, shortest),
        place: placeFor(run),
      });
    }
  }
  const unfit = new Set(
    state.session.unfitClaims.flatMap((id) => runOfClaim(state, id) ?? []).map(sizeKeyOf),
  );
  const people = state.sizeTurns.advance(limited, unfit, nowMs);
  const waiting = () => demandOf(state, people, nowMs);
  const waitingChangesMs = state.sizeTurns.nextDueMs();
  return { pending, waiting, waitingChangesMs, work: work - pending.length };
}

/** All runs of the role that may start machines, in order. Those at a limit keep their turn. */
function forFleets(state: State, role: string, nowMs: number): readonly RunRow[] {
  const over = overLimitIn(state, role);
  const runs = state.roles.get(role)?.waiting.runs() ?? [];
  const eligible = runs.filter(
    (run) => over.get(run.id)?.type !== "TOO_LARGE" && !isHeldUp(state, run),
  );
  return inOrder(state, eligible, nowMs).filter(({ needs }) => !needs.spare);
}

/** `people`: the runs of each person who has a limit. */
function* demandOf(
  state: State,
  people: readonly (readonly RunRow[])[],
  nowMs: number,
): Iterable<Pending> {
  const unlimited = [...state.roles.keys()].flatMap((role) =>
    state.personLimits.of(role) ? [] : forFleets(state, role, nowMs),
  );
  const over = new Set(
    state.personLimits.roles().flatMap((it) => [...overLimitIn(state, it).keys()]),
  );
  const counts = [
    ...unlimited.map((run) => ({ run, count: state.wantedCount(run) })),
    ...people.flatMap((own) =>
      countsOfPerson(
        state,
        own.filter(({ id }) => !over.has(id)),
      ),
    ),
  ];
  for (const { run, count } of counts) {
    const spread = run.gang ? undefined : () => spreadOf(state, run);
    if (count > 0) yield { ...pendingOf(state, run), count, spread };
  }
}

/** Each size may claim up to a person's limit, but machines are bought for all sizes together. */
function countsOfPerson(
  state: State,
  runs: readonly RunRow[],
): readonly { readonly run: RunRow; readonly count: number }[] {
  const planned = new Map<string, number>();
  return runs.map((run) => {
    const count = withinLimit(state, run, { count: state.wantedCount(run), taken: 0 }, planned);
    for (const [name, each] of amountsOf(run))
      planned.set(name, (planned.get(name) ?? 0) + count * each);
    return { run, count };
  });
}

function spreadOf(state: State, run: RunRow): Spread {
  const running = state.instancesOf(run).filter((instance) => instance.state === "RUNNING");
  return new Spread(running.flatMap(({ launch }) => launch?.site ?? []));
}

/** How many of `count` instances the limit allows, after `taken` of that size, or `planned`. */
function withinLimit(
  state: State,
  run: RunRow,
  { count, taken }: { readonly count: number; readonly taken: number },
  planned?: ReadonlyMap<string, number>,
): number {
  const room = Math.max(0, state.personLimits.roomFor(run, planned) - taken);
  // An unreachable instance still counts as used, so its replacement needs no room.
  if (run.gang) return count <= room || state.overdue.has(run.id) ? count : 0;
  return Math.min(count, room + state.overdue.get(run.id).size);
}

export function claimIdOf({ id }: Pick<RunRow, "id">): string {
  return runClaimId(id);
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

function requestOf(turn: RunsTurn, run: RunRow, most: number): LaunchRequest | undefined {
  const { state, nowMs, newSecret } = turn;
  const launchable = Math.min(launchableCount(state, run), most);
  const count = withinLimit(state, run, { count: launchable, taken: 0 });
  if (count === 0) return undefined;
  const pending = takePending(state, run);
  const parameterOf = state.archive.parametersOf(run.id);
  const spread = spreadOf(state, run);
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
      state.personLimits.noteLaunch(run);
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
