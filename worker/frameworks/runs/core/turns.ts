/**
 * The order of a role's pending runs: by priority, then by each person's standing, then by who
 * launched longest ago, then by age. A standing is what the person uses, raised by their past use.
 * On backfill offers, a person's shortest run goes before the older ones.
 */

import { runClaimId } from "../../../protocol/runs/run-tasks.ts";
import { defined } from "../../../std/assert.ts";
import { groupBy } from "../../../std/groups.ts";
import type { Pending } from "../../core/pending.ts";
import { needsGpus } from "../../core/pending.ts";
import { newPerson, type Person, personKey, sizeOf, unitOf } from "./people.ts";
import type { RunRow } from "./rows.ts";
import type { State } from "./state.ts";
import type { Line, Order } from "./waiting.ts";
import { ORDERS } from "./waiting.ts";

/** Past use counts up to this multiple of the mean, so that nobody is locked out. */
const PAST_RATIO_MAX = 2;
/** This part of past use counts as present use, which orders the people who run nothing. */
const PAST_WEIGHT = 0.1;
/** A turn may add this part to a person's use. Turns of one instance would cost a search each. */
const TURN_GROWTH = 1 / 32;

/** One person's pending runs. */
interface Lane {
  readonly person: Person;
  /** The next one last. */
  readonly runs: RunRow[];
  /** The claimed runs that are larger than anything that the person runs, with their standing. */
  readonly large: Map<RunRow, number>;
  /** By `unitOf`, the standing of such runs without a claim. */
  readonly unclaimed: Map<number, number>;
  /** The run that stays first in the role; see `placeOf`. */
  firm?: RunRow;
  /** Capped, and relative to the mean of the role's people. */
  past: { readonly average: number; readonly ratio: number };
}

/** Lets `Turns` begin with a few runs of each line, and read the others as it gets to them. */
export interface Reader {
  readonly order: Order;
  /** The next run of the line that may launch. */
  after(line: Line, run: RunRow): RunRow | undefined;
}

/** The order as it is now. `runs` belong to one role. */
export function inOrder(state: State, runs: readonly RunRow[], nowMs: number): readonly RunRow[] {
  return [...new Turns(state, runs, nowMs)];
}

/**
 * Whether room that was held for the run goes by turns. A colleague whose tasks have freed it may
 * now use less, while it would make the run's person the largest user. A large run keeps the room,
 * as in `findLarge`.
 */
export function followsColleague({ people }: State, run: RunRow, runs: readonly RunRow[]): boolean {
  // An earlier item of the same batch may have ended some of the runs.
  const personOf = (it: RunRow): Person => people.get(personKey(it)) ?? newPerson(it);
  const { use, units } = personOf(run);
  if (run.gang || unitOf(run) > Math.max(0, ...units.keys())) return false;
  // Work without GPUs would take only the CPUs, and leave the GPUs idle.
  const isRival = ({ priority = 0, needs }: RunRow): boolean =>
    priority >= (run.priority ?? 0) && (!needsGpus(run.needs) || needsGpus(needs));
  const rivals = runs.filter(isRival).map(personOf);
  return rivals.some((it) => it.use < use) && rivals.every((it) => it.use < use + sizeOf(run));
}

/**
 * Yields the runs of one role. The order follows what the caller launches meanwhile, and a run that
 * has used its whole turn comes again, so that people also share a single large offer.
 */
export class Turns {
  readonly #state: State;
  /** The next one first. */
  readonly #lanes: Lane[];
  readonly #reader: Reader | undefined;
  /** The IDs of the runs that have been in a lane. */
  readonly #read: Set<string>;
  #turn: { readonly run: RunRow; readonly count: number; line: Line | undefined } | undefined;

  constructor(state: State, runs: readonly RunRow[], nowMs: number, reader?: Reader) {
    this.#state = state;
    this.#reader = reader;
    this.#read = new Set(reader && runs.map(({ id }) => id));
    this.#lanes = lanesOf(state, runs);
    if (this.#lanes.length > 1) {
      weighPast(state, this.#lanes, nowMs);
      for (const lane of this.#lanes) findLarge(state, lane, this.#lanes);
    }
    for (const lane of this.#lanes) {
      lane.firm = lane.runs.find(({ id }) => state.session.claims.isFirm(runClaimId(id)));
      lane.runs.sort((a, b) => this.#compareWithin(lane, b, a));
    }
    this.#lanes.sort(compare);
  }

  /** How many instances the run may launch before the order is decided again. */
  countFor(run: RunRow): number {
    return this.#turn?.run === run ? this.#turn.count : Infinity;
  }

  /** The runs behind this one in its line need no turn. */
  skipLine(run: RunRow): void {
    if (this.#turn?.run === run) this.#turn.line = undefined;
  }

  *[Symbol.iterator](): Generator<RunRow, undefined> {
    const [state, lanes] = [this.#state, this.#lanes];
    for (let lane = lanes.shift(); lane; lane = lanes.shift()) {
      const run = defined(lane.runs.pop(), "a lane has runs");
      const growth = Math.floor((TURN_GROWTH * lane.person.use) / sizeOf(run)) || 1;
      const count = run.gang || lanes.length === 0 ? Infinity : growth;
      const before = state.people.launches;
      const turn = { run, count, line: state.roles.get(run.role)?.waiting.lineOf(run) };
      this.#turn = turn;
      yield run;
      this.#turn = undefined;
      const launched = state.people.launches - before;
      for (const standings of launched > 0 ? [lane.large, lane.unclaimed] : []) standings.clear();
      if (turn.line) this.#readAfter(lane, turn.line, run);
      if (launched >= count && state.roles.get(run.role)?.waiting.has(run.id))
        lane.runs.push(state.run(run.id));
      if (lane.runs.length === 0) continue;
      const at = lanes.findIndex((other) => compare(lane, other) < 0);
      lanes.splice(at < 0 ? lanes.length : at, 0, lane);
    }
  }

  #readAfter(lane: Lane, line: Line, run: RunRow): void {
    const next = this.#reader?.after(line, run);
    if (next === undefined || this.#read.has(next.id)) return;
    this.#read.add(next.id);
    const at = lane.runs.findLastIndex((it) => this.#compareWithin(lane, next, it) < 0);
    lane.runs.splice(at + 1, 0, next);
  }

  #compareWithin(lane: Lane, a: RunRow, b: RunRow): number {
    return (
      (b.priority ?? 0) - (a.priority ?? 0) ||
      standingFor(lane, a) - standingFor(lane, b) ||
      ORDERS[this.#reader?.order ?? "OLDEST"](a, b)
    );
  }
}

/**
 * A gang with a time limit stays first once it is, so that its expected start holds. Any other run
 * may lose its place whenever a colleague's task ends. `runs` are in order.
 */
export function placeOf(
  runs: readonly RunRow[],
  lines: readonly Line[],
): (run: RunRow) => Pending["place"] {
  const first = runs.find(({ needs }) => !needs.spare);
  // A colleague at the limit for each person is not among `runs`, but may be soon.
  const heads = lines.flatMap((it) => it.runs.OLDEST[0] ?? []).filter((it) => !it.needs.spare);
  const isShared = new Set(heads.map(personKey)).size > 1;
  const isTied = heads.filter((it) => (it.priority ?? 0) >= (first?.priority ?? 0)).length > 1;
  return (run) => {
    if (run === first && run.gang && run.timeLimitSeconds) return "FIRM";
    return isShared && (run !== first || isTied) ? "OPEN" : undefined;
  };
}

function lanesOf({ people }: State, runs: readonly RunRow[]): Lane[] {
  return Array.from(groupBy(runs, personKey), ([key, own]) => ({
    person: defined(people.get(key), "a pending run is live"),
    runs: own,
    large: new Map(),
    unclaimed: new Map(),
    past: { average: 0, ratio: 0 },
  }));
}

function weighPast({ pastUse }: State, lanes: readonly Lane[], nowMs: number): void {
  const averageOf = ({ person }: Lane): number => pastUse.averageOf(person.key, nowMs);
  const mean = lanes.reduce((sum, lane) => sum + averageOf(lane), 0) / lanes.length;
  if (mean === 0) return;
  for (const lane of lanes) {
    const ratio = Math.min(PAST_RATIO_MAX, averageOf(lane) / mean);
    lane.past = { average: ratio * mean, ratio };
  }
}

/**
 * While resources are held for a run, its colleagues' use falls. It must not lose its place to
 * them, or a large run would never start, so its person counts as using nothing. That ends once the
 * person runs something as large: large tasks would otherwise win all that small ones free.
 */
function findLarge({ session }: State, lane: Lane, lanes: readonly Lane[]): void {
  const largest = Math.max(0, ...lane.person.units.keys());
  const floors = new Map<number, number>();
  for (const run of lane.runs) {
    const unit = unitOf(run);
    if (unit <= largest) continue;
    const floor = floors.get(unit) ?? floorOf(lane, unit, lanes);
    floors.set(unit, floor);
    lane.unclaimed.set(unit, Math.max(floor, standingOf(lane, lane.person.use)));
    if (session.claims.has(runClaimId(run.id)))
      lane.large.set(run, Math.max(floor, standingOf(lane, 0)));
  }
}

/**
 * A large run follows each colleague who would be ahead after making room for it. Otherwise two
 * people whose gangs fill the cluster would alternate, however long their gangs run.
 */
function floorOf(lane: Lane, unit: number, lanes: readonly Lane[]): number {
  const own = standingOf(lane, 0);
  if (own === 0) return 0;
  const ahead = lanes.filter((it) => standingOf(it, Math.max(0, it.person.use - unit)) < own);
  return Math.max(0, ...ahead.map((it) => standingOf(it, it.person.use) + 1));
}

function standingFor(lane: Lane, run: RunRow): number {
  if (run === lane.firm) return -1;
  return (
    lane.large.get(run) ?? lane.unclaimed.get(unitOf(run)) ?? standingOf(lane, lane.person.use)
  );
}

function standingOf({ past }: Lane, use: number): number {
  return (use + PAST_WEIGHT * past.average) * (1 + past.ratio);
}

function compare(a: Lane, b: Lane): number {
  const [first, second] = [nextOf(a), nextOf(b)];
  return (
    (second.priority ?? 0) - (first.priority ?? 0) ||
    standingFor(a, first) - standingFor(b, second) ||
    a.person.lastLaunch - b.person.lastLaunch ||
    first.seq - second.seq
  );
}

function nextOf({ runs }: Lane): RunRow {
  return defined(runs.at(-1), "a lane has runs");
}
