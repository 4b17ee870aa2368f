/** Times the roles that are below their fair shares. A cluster without claims needs no turn. */

import { shortfallsOf } from "../../../core/records/shortfalls.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type { RoleBelowShare } from "../../../protocol/records/claims.ts";
import { sentenceOf } from "../../../protocol/records/problems.ts";
import { timeOf } from "../../../protocol/records/records.ts";
import { least } from "../../../std/least.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import type { FollowedTurn } from "../follower.ts";

const ALERT_MS = 600_000;
/** A timer waits twice as long, so that a busy master measures in turns that it takes anyway. */
const MEASURE_MS = 15_000;
/** Longer than a built-in framework waits before its next claim. */
const LAPSE_MS = 10_000;
/** A restart causes none of these, or the timer would keep waking the master. */
const MEASURED_AFTER =
  /^(?:task|quota|weight|priority|policy)\.|^claim\.(?:added|served|withdrawn)|^agent\.(?!reregistered|updated)/;

/** It is stored from its beginning, because the master may sleep until the alert is due. */
export interface Shortfall {
  readonly role: string;
  readonly sinceMs: number;
  /** Set once the alert is open. */
  readonly announced?: string;
  /** When it ends, unless the role is below its share again. */
  readonly lapsesMs?: number;
}

export class ShareWatch {
  /** Stays the same array while nothing needs to be stored. */
  shortfalls: readonly Shortfall[];
  readonly #state: MasterState;
  #texts: ReadonlyMap<string, string> = new Map();
  #measuredMs = Number.NEGATIVE_INFINITY;
  #isOutdated = true;
  #deadlineMs: number | undefined;

  constructor(state: MasterState, stored: readonly Shortfall[]) {
    this.#state = state;
    this.shortfalls = stored;
  }

  follow(turn: FollowedTurn): void {
    const { nowMs } = turn.stamped;
    this.#isOutdated =
      this.#state.tables.claim.size + this.shortfalls.length > 0 &&
      (this.#isOutdated || turn.events.some(({ type }) => MEASURED_AFTER.test(type)));
    const isDue = this.#isOutdated && nowMs >= this.#measuredMs + MEASURE_MS;
    if (isDue || nowMs >= (this.#deadlineMs ?? Infinity)) this.#measure(turn);
  }

  dueMs(): number | undefined {
    if (!this.#isOutdated) return this.#deadlineMs;
    return least([this.#deadlineMs, this.#measuredMs + 2 * MEASURE_MS]);
  }

  /** Those with an open alert. */
  listed(): readonly RoleBelowShare[] {
    return this.shortfalls.flatMap(({ role, sinceMs, announced }) =>
      announced
        ? { role, since: timeOf(sinceMs), message: this.#texts.get(role) ?? announced }
        : [],
    );
  }

  #measure({ events, stamped: { nowMs } }: FollowedTurn): void {
    this.#texts = shortfallsOf(this.#state, nowMs);
    const known = new Map(this.shortfalls.map((it) => [it.role, it]));
    const after: Shortfall[] = [];
    for (const role of new Set([...known.keys(), ...this.#texts.keys()])) {
      const { sinceMs = nowMs, announced, lapsesMs = nowMs + LAPSE_MS } = known.get(role) ?? {};
      const text = this.#texts.get(role);
      const sentence = sentenceOf("role.below_share", { id: role });
      if (text && !announced && nowMs >= sinceMs + ALERT_MS) {
        events.push({ type: "role.below_share", role, message: `${sentence}. ${text}` });
        after.push({ role, sinceMs, announced: text });
      } else if (text) after.push({ role, sinceMs, announced });
      else if (nowMs < lapsesMs) after.push({ role, sinceMs, announced, lapsesMs });
      else if (announced)
        events.push({ type: "role.resolved", role, message: `Resolved: ${sentence}` });
    }
    if (!isSameJson(after, this.shortfalls)) this.shortfalls = after;
    this.#deadlineMs = least(
      after.map((it) => it.lapsesMs ?? (it.announced ? undefined : it.sinceMs + ALERT_MS)),
    );
    this.#measuredMs = nowMs;
    this.#isOutdated = false;
  }
}
