/**
 * Asks the relay to hold polls over HTTP for as long as the path allows, since each one is billed.
 *
 * A poll that fails while it is held is repeated with a shorter hold. If that helps twice at the
 * same age, the cause is a proxy's time limit and not an outage, and polls stay short for a while.
 */
import { POLL_HOLD_MS } from "../../../worker/protocol/link/polls.ts";
import type { LinkAnswer, LinkRequest, Runtime, Transport, Verb } from "../ports.ts";

/** Many proxies allow 30 s of silence. */
const HOLD_MS = 28_500;
/** A poll that fails at another age was not ended by a proxy's time limit. */
const CUT_MIN_MS = 2_000;
const CUT_MAX_MS = 31_000;
const SAME_AGE_MS = 1_000;
const SHARE_OF_LIMIT = 0.8;
const SHORT_FOR_MS = 3_600_000;

export class LongPolls {
  readonly #http: Transport;
  readonly #runtime: Pick<Runtime, "nowMs" | "log">;
  /** The age at which the last poll was cut, if it was. */
  #cutMs: number | undefined;
  /** The age of an earlier cut, which no poll has outlasted since. */
  #limitMs = Number.POSITIVE_INFINITY;
  #shortUntilMs = 0;

  constructor(http: Transport, runtime: Pick<Runtime, "nowMs" | "log">) {
    this.#http = http;
    this.#runtime = runtime;
  }

  send<V extends Verb>(
    poll: LinkRequest<V>,
    done: (answer: LinkAnswer<V>) => void,
    holdMs = HOLD_MS,
  ): void {
    const sentMs = this.#runtime.nowMs();
    const limitMs = this.#cutMs ?? (sentMs < this.#shortUntilMs ? this.#limitMs : undefined);
    const hold_ms = limitMs === undefined ? holdMs : Math.round(SHARE_OF_LIMIT * limitMs);
    const message = { ...poll.message, hold_ms };
    const timeoutMs = poll.timeoutMs + HOLD_MS - POLL_HOLD_MS;
    this.#http.send<V>({ ...poll, message, timeoutMs }, (answer) => {
      const ageMs = this.#runtime.nowMs() - sentMs;
      if (answer.ok) this.#answered(ageMs);
      const hasFailed = !answer.ok && "why" in answer.error;
      this.#cutMs = hasFailed && ageMs >= CUT_MIN_MS && ageMs <= CUT_MAX_MS ? ageMs : undefined;
      done(answer);
    });
  }

  #answered(ageMs: number): void {
    const cutMs = this.#cutMs;
    if (cutMs !== undefined && Math.abs(cutMs - this.#limitMs) <= SAME_AGE_MS) {
      const cuts = `long polls to ${this.#http.address} are being disconnected after ${Math.round(cutMs / 1_000)} s`;
      if (this.#shortUntilMs === 0)
        this.#runtime.log(
          `${cuts}; this is probably a proxy's timeout, so the agent is switching to shorter polls, which use more requests`,
        );
      this.#shortUntilMs = this.#runtime.nowMs() + SHORT_FOR_MS;
    } else if (cutMs !== undefined || ageMs > this.#limitMs) {
      this.#limitMs = cutMs ?? Number.POSITIVE_INFINITY;
      this.#shortUntilMs = 0;
    }
  }
}
