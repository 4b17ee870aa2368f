/**
 * WHAT_IF: how a change would alter the allocation.
 *
 * The master runs the inputs that would bring the change about, then undoes them
 * (`core/what-if.ts`). Agents are allocated in random order, so other outcomes may be possible.
 */

import { type Identity, isTenant } from "../../../../api/identity.ts";
import type { CallError } from "../../../../api/master-errors.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import { assert } from "../../../../std/assert.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import type { Input, StampedInput } from "../../../state/input.ts";
import type { MasterState } from "../../../state/state.ts";
import type { Steps } from "../names.ts";
import type { Explained } from "../why/finding.ts";
import { isClientSeen, mayAskAbout, namesSeenBy } from "../why/hidden.ts";
import { Books } from "./books.ts";
import { compareClients, compareRoles, standingsOf } from "./compare.ts";
import { forecast } from "./forecast.ts";
import { claimedFacts, placeClaim } from "./place-claims.ts";
import { type Placed, placeTasks } from "./place-tasks.ts";
import { type Trial, trialOf } from "./question.ts";
import type { Play } from "./trial-inputs.ts";
import { trialInputs } from "./trial-inputs.ts";
import { type Unplaced, unplaced } from "./unplaced.ts";

/** Turns allowed for allocation to finish, before and after the change. */
const TURNS_MOST = 5;
/** Fixed, so that the same question about the same state gets the same answer. */
const SEED = 1;

export interface WhatIfFacts extends rimrock.WhatIfAnswer {
  readonly tasks: readonly PlacedFacts[];
}

interface PlacedFacts extends rimrock.WhatIfPlaced {
  readonly groups: readonly Explained[];
}

/** `rehearse` of `core/what-if.ts`. It steps the master, which this layer may not import. */
type Rehearse = <T>(
  state: MasterState,
  stamp: Omit<StampedInput, "input">,
  work: (play: Play) => T,
) => T;

export function* whatIfCall(
  state: MasterState,
  nowMs: number,
  call: rimrock.Call,
  { rehearse, caller }: { readonly rehearse: Rehearse; readonly caller: Identity },
): Steps<{ what_if: WhatIfFacts }> {
  const seen = namesSeenBy(state, caller);
  const trial = yield* trialOf(state, call.what_if ?? {}, seen);
  if (!trial.ok) return trial;
  const stamp = { turn: 0, nowMs, seed: SEED, principal: {} };
  // Strict isolation binds a made-up framework if it binds the caller. Others keep their standing.
  const isOperators = ({ type }: Input): boolean =>
    type === "SCHEDULER_CALL" || (type === "SUBSCRIBE" && !isTenant(caller));
  const answer = rehearse(state, stamp, (step) => {
    const play: Play = (input) => step(input, isOperators(input) ? { kind: "operator" } : {});
    return tried(state, nowMs, { play, trial: trial.value, seen });
  });
  return answer.ok ? ok({ what_if: answer.value }) : answer;
}

/** Plays inputs and tallies their results. */
class Course {
  readonly #state: MasterState;
  readonly #play: Play;
  readonly books: Books;
  readonly made = new Map<string, number>();
  readonly rescinded = new Map<string, number>();
  /** Frameworks that were not there before. */
  readonly madeUp = new Set<string>();

  constructor(state: MasterState, play: Play) {
    this.#state = state;
    this.#play = play;
    this.books = new Books(state.tables);
  }

  readonly play: Play = (input) => {
    const outcome = this.#play(input);
    for (const change of outcome.changes) {
      this.books.follow(change);
      const { table, key, before } = change;
      if (table === "framework" && before === undefined) this.madeUp.add(key);
    }
    this.#count(outcome);
    return outcome;
  };

  /** Allocates until no agent is queued; false if that takes too many turns. */
  settle(): boolean {
    for (let turn = 0; turn < TURNS_MOST; turn++) {
      if (!this.#state.allocation.hasWork()) return true;
      this.play({ type: "TIMER_DUE" });
    }
    return !this.#state.allocation.hasWork();
  }

  forgetCounts(): void {
    this.made.clear();
    this.rescinded.clear();
  }

  #count({ effects }: ReturnType<Play>): void {
    for (const effect of effects) {
      if (effect.type !== "SEND_EVENT") continue;
      const { event, streamId } = effect;
      const framework = this.#state.tables.stream.get(streamId)?.frameworkId ?? "";
      const made = event.offers?.offers?.length ?? 0;
      if (made > 0) this.made.set(framework, (this.made.get(framework) ?? 0) + made);
      if (event.type !== "RESCIND") continue;
      this.rescinded.set(framework, (this.rescinded.get(framework) ?? 0) + 1);
    }
  }
}

function tried(
  state: MasterState,
  nowMs: number,
  { play, trial, seen }: { readonly play: Play; readonly trial: Trial; readonly seen: MasterState },
): Result<WhatIfFacts, CallError> {
  const course = new Course(state, play);
  // Offers that are already due must not count as a result of the change.
  let isComplete = course.settle();
  const before = course.books.picture();
  const standing = standingsOf(state, nowMs);
  const tasksLost = tasksOn(state, trial);
  course.forgetCounts();
  for (const input of trialInputs(trial)) {
    const { effects } = course.play(input);
    const reply = effects.find((effect) => effect.type === "REPLY")?.reply;
    if (reply?.type === "REFUSED") return err(reply.error);
  }
  isComplete = course.settle() && isComplete;
  const placed: Placed[] = [];
  for (const [number, wish] of trial.tasks.entries()) {
    const one = placeTasks(state, course.play, { wish, number });
    if (one === undefined) return err({ code: "TRIAL_FRAMEWORK_REFUSED", role: wish.role });
    placed.push(one);
    isComplete = course.settle() && isComplete;
  }
  const claims = trial.claims.map((wish, at) => ({ wish, number: trial.tasks.length + at }));
  for (const claim of claims) {
    const error = placeClaim(state, course.play, claim);
    if (error !== undefined) return err(error);
    isComplete = course.settle() && isComplete;
  }
  const pictures = { before, after: course.books.picture() };
  const standings = { before: standing, after: standingsOf(state, nowMs) };
  return ok({
    policy: state.tables.cluster.get("cluster")?.policy ?? "",
    roles: compareRoles({ trial, pictures, standings }).filter(({ role }) =>
      mayAskAbout(seen, role),
    ),
    frameworks: compareClients(state, pictures, course).filter(
      ({ client, is_new }) => !seen.sees || is_new || isClientSeen(seen, client),
    ),
    tasks: placedFacts(placed, unplaced(state, nowMs, placed, seen)),
    ...(claims.length > 0 && { claims: claimedFacts(state, nowMs, { claims, seen }) }),
    ...(trial.services.length > 0 && { services: forecast(state, nowMs, trial.services) }),
    offers_made: sumOf(course.made),
    offers_rescinded: sumOf(course.rescinded),
    tasks_lost: tasksLost,
    is_complete: isComplete,
    is_one_of_many: state.tables.agent.size > 1,
  });
}

/** Counts the tasks on the agents that the trial removes or drains. */
function tasksOn({ index }: MasterState, { gone, drained }: Trial): number {
  const ids = new Set([...gone, ...drained].map(({ id }) => id));
  let count = 0;
  for (const id of ids) count += index.tasksOfAgent(id).length;
  return count;
}

function placedFacts(placed: readonly Placed[], rest: readonly Unplaced[]): readonly PlacedFacts[] {
  return placed.map(({ wish, count, agents }, at) => {
    assert(count <= wish.count, "no more tasks run than were wished for");
    return {
      resources: wish.text,
      role: wish.role,
      framework: wish.framework?.id,
      count: wish.count,
      placed: count,
      agents,
      if_declined: rest[at]?.ifDeclined ?? 0,
      groups: rest[at]?.groups ?? [],
    };
  });
}

function sumOf(counts: ReadonlyMap<string, number>): number {
  let sum = 0;
  for (const count of counts.values()) sum += count;
  return sum;
}
