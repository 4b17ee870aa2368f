/**
 * A role's limit for each person, as the master last stated it. A run at the limit stays in its
 * role's demand, so that an offer corrects the limit if the message about a change was lost.
 */

import { isSameJson } from "../../../std/plain-json.ts";
import type { Row, Table } from "../../../std/table.ts";
import { shapeOf } from "../../core/pending.ts";
import type { Session } from "../../core/session.ts";
import type { Tables } from "../../core/tables.ts";
import { amountsOf, countedOf, type People, personKey } from "./people.ts";
import type { RunRow } from "./rows.ts";
import { sizeKeyOf } from "./size-turns.ts";
import { byPriorityAndAge, type Waiting } from "./waiting.ts";

type Amounts = Readonly<Record<string, number>>;

interface LimitRow extends Row {
  readonly role: string;
  readonly limit: Amounts;
  /** By `sizeKeyOf`, the claims that the master finds no room for. They keep no part of a limit. */
  readonly withoutRoom?: readonly string[];
}

/** Why a run may launch nothing. Amounts are whole units of the resource `name`. */
export type OverLimit = { readonly name: string; readonly limit: number } & (
  | { readonly type: "TOO_LARGE"; readonly needed: number }
  | { readonly type: "AT_LIMIT"; readonly needed: number; readonly used: number }
  | { readonly type: "BEHIND" | "BEHIND_FIRST" | "BEHIND_PREEMPTION"; readonly runId: string }
);

/** A part of a person's limit that is kept, so that so many instances of the run can start. */
interface Kept {
  readonly run: RunRow;
  count: number;
}

export class PersonLimits {
  readonly #tables: Tables;
  readonly #people: People;
  readonly #rows: Table<LimitRow>;
  /** By role, from its latest offer. It is not stored, because only an offer can start a run. */
  readonly #preempting = new Map<string, readonly Kept[]>();
  readonly #waitingIn: (role: string) => Waiting | undefined;

  constructor(tables: Tables, people: People, waitingIn: (role: string) => Waiting | undefined) {
    this.#waitingIn = waitingIn;
    this.#tables = tables;
    this.#people = people;
    this.#rows = tables.open<LimitRow>("person_limit", ({ role }) => role);
  }

  of(role: string): Amounts | undefined {
    return this.#rows.get(role)?.limit;
  }

  roles(): readonly string[] {
    return this.#rows.rows().map(({ role }) => role);
  }

  set(role: string, limit: Amounts | undefined): void {
    const row = this.#rows.get(role);
    if (limit === undefined) this.#rows.delete(role);
    else if (!isSameJson(limit, row?.limit))
      this.#rows.put({ seq: row?.seq ?? this.#tables.newSeq(), role, limit });
  }

  /** The person's other runs leave these their part, or the tasks would be stopped in vain. */
  setPreempting(role: string, runs: readonly Kept[]): void {
    if (runs.length === 0) this.#preempting.delete(role);
    else this.#preempting.set(role, runs);
  }

  setWithoutRoom(role: string, runs: readonly RunRow[]): void {
    const row = this.#rows.get(role);
    const withoutRoom = runs.map(sizeKeyOf).sort();
    if (row && !isSameJson(withoutRoom, row.withoutRoom ?? []))
      this.#rows.put({ ...row, withoutRoom });
  }

  noteLaunch(run: RunRow): void {
    for (const it of this.#preempting.get(run.role) ?? []) if (standsFor(it.run, run)) it.count--;
  }

  /** Call this at the end of each step. Offers declined at the limit may suit again. */
  reviveFreed(session: Session, isWaiting: (role: string) => boolean): void {
    for (const role of this.#people.freedRoles)
      if (this.#rows.has(role) && isWaiting(role)) session.revive(role);
    this.#people.freedRoles.clear();
  }

  /** How many more instances of this size the run's person may start, after `planned` amounts. */
  roomFor(run: RunRow, planned?: ReadonlyMap<string, number>): number {
    const rooms = this.#limited(run).map(
      ({ name, limit, used, each, kept }) =>
        (limit - used - kept - (planned ? countedOf(planned, name) : 0)) / each,
    );
    return Math.max(0, Math.floor(Math.min(...rooms)));
  }

  /**
   * By ID, those of a role's runs that must wait. `runs`: each person's in launch order.
   * `neededCount`: how many further instances a run needs room for before it can launch any.
   * `firsts` gets, by resource and person, the first run that waits for the person's use to fall.
   */
  overLimit(
    runs: readonly RunRow[],
    neededCount: (run: RunRow) => number,
    firsts = new Map<string, string>(),
  ): ReadonlyMap<string, OverLimit> {
    const found = new Map<string, OverLimit>();
    for (const run of runs) {
      const count = neededCount(run);
      const limited = count === 0 ? [] : this.#limited(run);
      const keyOf = ({ name }: Limited): string => `${name}\n${personKey(run)}`;
      const tooLarge = limited.find(({ each, limit }) => count * each > limit);
      const reached = limited.filter(({ each, limit, used }) => used + count * each > limit);
      // Otherwise the person's smaller runs would take whatever their ended ones leave.
      const awaited = limited.find((it) => firsts.has(keyOf(it)));
      const crowded = limited.find(
        ({ each, limit, used, kept }) => used + kept + count * each > limit,
      );
      const cause = tooLarge ?? reached[0] ?? awaited ?? crowded;
      if (cause === undefined) continue;
      const facts = { name: cause.name, limit: cause.limit / 1_000 };
      const needed = (count * cause.each) / 1_000;
      if (tooLarge) found.set(run.id, { type: "TOO_LARGE", ...facts, needed });
      else if (reached.length > 0) {
        found.set(run.id, { type: "AT_LIMIT", ...facts, needed, used: cause.used / 1_000 });
        for (const key of reached.map(keyOf)) firsts.set(key, firsts.get(key) ?? run.id);
      } else if (awaited)
        found.set(run.id, { type: "BEHIND", ...facts, runId: firsts.get(keyOf(cause)) ?? "" });
      else {
        const type = this.#preemptingOf(run).length > 0 ? "BEHIND_PREEMPTION" : "BEHIND_FIRST";
        found.set(run.id, { type, ...facts, runId: this.#keptFrom(run)[0]?.run.id ?? "" });
      }
    }
    return found;
  }

  /** The limited resources that the run needs. */
  #limited(run: RunRow): readonly Limited[] {
    return Object.entries(this.of(run.role) ?? {}).flatMap(([name, limit]) => {
      const each = countedOf(amountsOf(run), name);
      const person = this.#people.get(personKey(run));
      const used = person ? countedOf(person.amounts, name) : 0;
      const kept = this.#keptFrom(run).reduce(
        (sum, it) => sum + it.count * countedOf(amountsOf(it.run), name),
        0,
      );
      return each === 0 ? [] : { name, limit: Math.round(1_000 * limit), used, kept, each };
    });
  }

  /**
   * The runs whose part of the limit this one must leave: the person's that preempt, or else the
   * first. That one would otherwise be at the limit again before it has collected its room.
   */
  #keptFrom(run: RunRow): readonly Kept[] {
    const preempting = this.#preemptingOf(run);
    if (preempting.length > 0)
      return preempting.some((it) => standsFor(it.run, run)) ? [] : preempting;
    const heads = this.#waitingIn(run.role)?.headsOf(personKey(run));
    const first = heads?.find((it) => this.#mayGetRoom(it));
    const isAhead =
      first && byPriorityAndAge(first, run) < 0 && sizeKeyOf(first) !== sizeKeyOf(run);
    return isAhead ? [{ run: first, count: startsAtOnce(first) }] : [];
  }

  /** Spare work makes no claims, so no room is collected for it. */
  #mayGetRoom(run: RunRow): boolean {
    const { limit = {}, withoutRoom } = this.#rows.get(run.role) ?? {};
    const fits = Object.entries(limit).every(
      ([name, most]) =>
        startsAtOnce(run) * countedOf(amountsOf(run), name) <= Math.round(1_000 * most),
    );
    return fits && !run.needs.spare && !withoutRoom?.includes(sizeKeyOf(run));
  }

  /** The runs of this one's person for which tasks are being stopped. */
  #preemptingOf(run: RunRow): readonly Kept[] {
    return (this.#preempting.get(run.role) ?? []).filter(
      (it) =>
        it.count > 0 &&
        personKey(it.run) === personKey(run) &&
        this.#waitingIn(run.role)?.has(it.run.id),
    );
  }
}

function startsAtOnce({ gang, instances }: RunRow): number {
  return gang ? instances : 1;
}

/** A claim counts the waiting instances of all runs of its size. */
function standsFor(claimant: RunRow, run: RunRow): boolean {
  return personKey(claimant) === personKey(run) && shapeOf(claimant.needs) === shapeOf(run.needs);
}

/** In thousandths. */
interface Limited {
  readonly name: string;
  readonly limit: number;
  readonly used: number;
  /** For the person's runs that go first; see `#keptFrom`. */
  readonly kept: number;
  /** What one instance needs. */
  readonly each: number;
}
