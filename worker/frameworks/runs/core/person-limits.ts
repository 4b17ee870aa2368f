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

/** What the master is doing for a role's claims. */
interface RoleClaims {
  readonly preempting: readonly Kept[];
  /** By `sizeKeyOf`, because one claim stands for all runs of its size. */
  readonly holding: ReadonlySet<string>;
}

interface Queue {
  waitingIn(role: string): Waiting | undefined;
  isOverdue(run: RunRow): boolean;
  isClaimed(run: RunRow): boolean;
}

export class PersonLimits {
  readonly #tables: Tables;
  readonly #people: People;
  readonly #rows: Table<LimitRow>;
  /** By role, from its latest offer. It is not stored, because only an offer can start a run. */
  readonly #claims = new Map<string, RoleClaims>();
  readonly #queue: Queue;

  constructor(tables: Tables, people: People, queue: Queue) {
    this.#queue = queue;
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

  setClaims(role: string, claims: RoleClaims): void {
    if (claims.preempting.length + claims.holding.size === 0) this.#claims.delete(role);
    else this.#claims.set(role, claims);
  }

  noteLaunch(run: RunRow): void {
    for (const it of this.#claims.get(run.role)?.preempting ?? [])
      if (standsFor(it.run, run)) it.count--;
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
      // But one that is preempting goes on, or its victims would end for nothing.
      const awaited = limited.find((it) => firsts.has(keyOf(it)) && !this.#isPreempting(run));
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
   * first that collects room. That one would otherwise be at the limit again, and lose its holds.
   */
  #keptFrom(run: RunRow): readonly Kept[] {
    const preempting = this.#preemptingOf(run);
    if (preempting.length > 0) return this.#isPreempting(run) ? [] : preempting;
    const heads = this.#queue.waitingIn(run.role)?.headsOf(personKey(run));
    const first = heads?.find((it) => this.#collectsRoom(it));
    const isAhead =
      first && byPriorityAndAge(first, run) < 0 && sizeKeyOf(first) !== sizeKeyOf(run);
    return isAhead ? [{ run: first, count: startsAtOnce(first) }] : [];
  }

  /**
   * A run that was at the limit until this step has yet to make its claim, so it counts too. The
   * offers that follow `reviveFreed` say whether that claim holds.
   */
  #collectsRoom(run: RunRow): boolean {
    // An unreachable instance still counts as used.
    if (run.needs.spare || this.#queue.isOverdue(run)) return false;
    if (this.#claims.get(run.role)?.holding.has(sizeKeyOf(run))) return true;
    return this.#people.freedRoles.has(run.role) && !this.#queue.isClaimed(run) && this.#fits(run);
  }

  #fits(run: RunRow): boolean {
    return Object.entries(this.of(run.role) ?? {}).every(
      ([name, limit]) =>
        startsAtOnce(run) * countedOf(amountsOf(run), name) <= Math.round(1_000 * limit),
    );
  }

  #isPreempting(run: RunRow): boolean {
    return this.#preemptingOf(run).some((it) => standsFor(it.run, run));
  }

  /** The runs of this one's person for which tasks are being stopped. */
  #preemptingOf(run: RunRow): readonly Kept[] {
    return (this.#claims.get(run.role)?.preempting ?? []).filter(
      (it) =>
        it.count > 0 &&
        personKey(it.run) === personKey(run) &&
        this.#queue.waitingIn(run.role)?.has(it.run.id),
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
