/**
 * One FIFO for all effects of a turn except its reply: stream events and messages to relays.
 *
 * 1. An effect leaves only after its turn is durable. workerd holds back responses until then, but
 *    not writes to a stream that is already open.
 * 2. Effects leave in the order in which the core produced them.
 */

import type { Snapshot } from "../core/operator/snapshot.ts";
import type { Effect } from "../core/state/effect.ts";

/** An effect that is not the answer to the turn's caller. */
export type Delivery =
  | Exclude<Effect, { readonly type: "REPLY" | "SEND_SNAPSHOT" }>
  /** The log's events up to `number` may leave. */
  | { readonly type: "EVENTS_STORED"; readonly number: number }
  /** With the state as the turn left it. */
  | (Extract<Effect, { readonly type: "SEND_SNAPSHOT" }> & { readonly snapshot: Snapshot });

interface Options {
  /** Resolves when everything written so far is durable. */
  readonly sync: () => Promise<void>;
  /** May push more; those leave after a sync of their own. */
  readonly deliver: (delivery: Delivery, turn: number) => void;
  /** All that one sync has released is delivered. */
  readonly delivered: () => void;
  /** Durability failed: memory and disk may disagree, so the object must start afresh. */
  readonly fail: (error: unknown) => void;
}

export class Outbox {
  readonly #options: Options;
  #waiting: { readonly turn: number; readonly delivery: Delivery; sent?: (() => void)[] }[] = [];
  #draining = false;
  #isHeld = false;
  #generation = 0;

  constructor(options: Options) {
    this.#options = options;
  }

  /** How many effects, and of how many turns, wait for their rows to be durable. */
  get waiting(): { readonly effects: number; readonly turns: number } {
    const turns = new Set(this.#waiting.map(({ turn }) => turn));
    return { effects: this.#waiting.length, turns: turns.size };
  }

  push(turn: number, deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) this.#waiting.push({ turn, delivery });
    this.#start();
  }

  /** For turns that are written only when `run` ends: an earlier sync would not cover them. */
  hold<T>(run: () => T): T {
    this.#isHeld = true;
    const result = run();
    this.#isHeld = false;
    this.#start();
    return result;
  }

  /** Resolves when the effects that wait now have left; never if they are dropped. */
  flushed(): Promise<void> {
    const last = this.#waiting.at(-1);
    return new Promise((resolve) => {
      if (last === undefined) resolve();
      else last.sent = [...(last.sent ?? []), resolve];
    });
  }

  /** Drops the pending effects of a life that has ended. */
  clear(): void {
    this.#waiting = [];
    this.#generation++;
  }

  #start(): void {
    if (this.#draining || this.#isHeld || this.#waiting.length === 0) return;
    this.#draining = true;
    this.#drain().catch(this.#options.fail);
  }

  async #drain(): Promise<void> {
    while (this.#waiting.length > 0) {
      const generation = this.#generation;
      const count = this.#waiting.length;
      await this.#options.sync();
      // After `clear`, the waiting effects belong to a new life and need their own sync.
      if (this.#generation !== generation) continue;
      for (const { turn, delivery, sent } of this.#waiting.splice(0, count)) {
        if (this.#generation !== generation) break;
        this.#options.deliver(delivery, turn);
        for (const resolve of sent ?? []) resolve();
      }
      this.#options.delivered();
    }
    this.#draining = false;
  }
}
