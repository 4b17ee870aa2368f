/** The few runs of a role that a step must read, however many wait behind them. */

import { runClaimId } from "../../../protocol/runs/run-tasks.ts";
import { defined } from "../../../std/assert.ts";
import { groupBy } from "../../../std/groups.ts";
import { CLAIM_AFTER_MS } from "../../core/claims.ts";
import { personKey } from "./people.ts";
import type { OverLimit } from "./person-limits.ts";
import type { RunRow } from "./rows.ts";
import type { State } from "./state.ts";
import type { Reader } from "./turns.ts";
import type { Line, Order } from "./waiting.ts";
import { byPriorityAndAge, indexAfter, Waiting } from "./waiting.ts";

/** `Claims` counts a run toward its size's claim within this time. */
const RECENT_MS = 2 * CLAIM_AFTER_MS;

/** Lasts for one batch of offers, or one review of the claims. */
export class Front implements Reader {
  readonly order: Order;
  /** Of those that may launch: the first of each line, and the claimed ones. */
  readonly runs: readonly RunRow[];
  readonly #state: State;
  readonly #waiting: Waiting;
  /** By person: the first runs at that person's limit, which later runs may have to follow. */
  readonly #atLimit: ReadonlyMap<string, readonly RunRow[]>;

  constructor(state: State, role: string, order: Order) {
    this.order = order;
    this.#state = state;
    this.#waiting = state.roles.get(role)?.waiting ?? new Waiting();
    const lines = this.#waiting.lines();
    const limited = state.personLimits.of(role)
      ? lines.flatMap(({ runs }) => runs.OLDEST[0] ?? [])
      : [];
    const firsts = new Map<string, string>();
    overLimitAmong(state, limited, firsts);
    this.#atLimit = groupBy(
      [...firsts.values()].map((id) => state.run(id)),
      personKey,
    );
    const claimed = [...state.session.claims.ids()]
      .map((id) => id.slice(runClaimId("").length))
      .flatMap((id) => (this.#waiting.has(id) ? state.run(id) : []))
      .filter((run) => this.#mayLaunch(run));
    this.runs = [...new Set([...lines.flatMap((line) => this.after(line) ?? []), ...claimed])];
  }

  /** Without `run`, the first of the line. */
  after(line: Line, run?: RunRow, order = this.order): RunRow | undefined {
    const [oldest] = line.runs.OLDEST;
    if (oldest === undefined || this.#isOverLimit(oldest)) return undefined;
    const runs = line.runs[order];
    for (let at = run ? indexAfter(line, run, order) : 0; at < runs.length; at++) {
      const next = runs[at];
      if (next && this.#mayLaunch(next)) return next;
    }
    return undefined;
  }

  /** The shortest run that may launch in this one's line. */
  shortestLike(run: RunRow): RunRow {
    const line = this.#waiting.lineOf(run);
    return (line && this.after(line, undefined, "SHORTEST")) ?? run;
  }

  /** The runs to state to `Claims`, each with the instances of other runs that it stands for. */
  summary(nowMs: number): ReadonlyMap<RunRow, number> {
    const state = this.#state;
    const summary = new Map<RunRow, number>();
    for (const [line, own] of groupBy(this.runs, (run) => this.#waiting.lineOf(run))) {
      const { runs, count } = defined(line, "a waiting run has a line");
      const first = defined(own[0], "a group has a member");
      const room = state.personLimits.roomFor(first);
      // A limit applies to each run, so as many are listed as could start.
      const more =
        room < Infinity
          ? runs.OLDEST.slice(0, room)
          : runs.OLDEST.slice(
              1 + runs.OLDEST.findLastIndex((it) => it.createdMs <= nowMs - RECENT_MS),
            );
      let rest = count;
      for (const run of new Set([...own, ...more])) {
        if (this.#mayLaunch(run)) summary.set(run, 0);
        rest -= state.wantedCount(run);
      }
      if (room === Infinity) summary.set(first, rest);
    }
    return summary;
  }

  #mayLaunch(run: RunRow): boolean {
    return !isHeldUp(this.#state, run) && !this.#isOverLimit(run);
  }

  #isOverLimit(run: RunRow): boolean {
    if (this.#state.personLimits.of(run.role) === undefined) return false;
    const earlier = this.#atLimit.get(personKey(run)) ?? [];
    return overLimitAmong(this.#state, [...earlier, run]).has(run.id);
  }
}

export function isHeldUp({ orphans }: State, { id, gang }: RunRow): boolean {
  return gang !== undefined && orphans.holdUp(id);
}

/** By ID, the role's runs that wait because of the limit for each person. */
export function overLimitIn(state: State, role: string): ReadonlyMap<string, OverLimit> {
  const waiting = state.personLimits.of(role) && state.roles.get(role)?.waiting;
  return overLimitAmong(state, waiting?.runs() ?? []);
}

function overLimitAmong(
  state: State,
  runs: readonly RunRow[],
  firsts?: Map<string, string>,
): ReadonlyMap<string, OverLimit> {
  const neededCount = ({ id, gang, instances }: RunRow): number => {
    if (state.overdue.has(id)) return 0;
    return gang ? instances : 1;
  };
  return state.personLimits.overLimit(runs.toSorted(byPriorityAndAge), neededCount, firsts);
}
