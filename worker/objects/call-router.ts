/**
 * Decides whether a scheduler call goes to the master or to a merger. Each isolate of the edge has
 * one router per cluster, which follows the master's latest response.
 */

import { mergerId, type WithMergers } from "../ports/merging.ts";
import { ObjectOlder } from "../ports/ports.ts";
import type { RelayId } from "../protocol/ids.ts";

/** After a pause, a call must not wait for a merger to wake up. */
const ADVICE_MS = 1_000;

export interface CallWays {
  direct(): Promise<WithMergers>;
  merged(merger: RelayId): Promise<WithMergers>;
}

export class CallRouter {
  readonly #nowMs: () => number;
  #advice = { mergers: 0, untilMs: 0 };
  /** Starts anywhere, so that isolates with few calls do not all use the first merger. */
  #turn: number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#turn = Math.floor(nowMs());
  }

  async send(ways: CallWays): Promise<WithMergers> {
    const applied = await this.#attempt(ways);
    this.#advice = { mergers: applied.mergers ?? 0, untilMs: this.#nowMs() + ADVICE_MS };
    return applied;
  }

  async #attempt({ direct, merged }: CallWays): Promise<WithMergers> {
    const { mergers, untilMs } = this.#advice;
    if (mergers === 0 || this.#nowMs() >= untilMs) return await direct();
    try {
      return await merged(mergerId(this.#turn++ % mergers));
    } catch (error) {
      this.#advice = { mergers: 0, untilMs: 0 };
      // Only an object that lacks the method has certainly not applied the call.
      if (error instanceof ObjectOlder) return await direct();
      throw error;
    }
  }
}
