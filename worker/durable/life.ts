/**
 * One life of the master's in-memory state, from load to loss.
 *
 * A turn stamps, steps and saves without an `await`, so no other input sees it half done. A turn
 * that throws has written nothing, but leaves a half-changed state that must be dropped.
 */

import { loadState } from "../core/load.ts";
import { type Outcome, step } from "../core/master.ts";
import { Vitals } from "../core/metrics/vitals.ts";
import type { ColdReader } from "../core/state/cold.ts";
import { createCounters } from "../core/state/counters.ts";
import type { Input, Principal, StampedInput } from "../core/state/input.ts";
import type { MasterSettings } from "../core/state/settings.ts";
import type { MasterState, StoredRows } from "../core/state/state.ts";
import type { Runtime } from "../runtime.ts";
import { err, ok, type Result } from "../std/result.ts";

/** The storage of the master's rows. */
export interface MasterStore {
  readonly cold: ColdReader;
  /** Since the object woke up, as the platform counts and bills them. */
  readonly rowsWritten: number;
  readonly sizeBytes: number;
  /** Brings the schema up to date. Idempotent; called first. */
  migrate(): Promise<void>;
  load(): StoredRows;
  /** Writes one turn in one transaction. If it throws, nothing was written. */
  save(changes: Outcome["changes"], coldChanges: Outcome["coldChanges"]): void;
  /** Resolves when everything saved so far is durable. */
  sync(): Promise<void>;
}

export interface LifePorts {
  readonly store: MasterStore;
  readonly runtime: Runtime;
  /** For checks and traces: called before each turn, and what it returns once the turn is saved. */
  readonly observe?: (state: MasterState, stamped: StampedInput) => (outcome: Outcome) => void;
}

/** A turn that is on disk. */
export interface TakenTurn {
  readonly stamped: StampedInput;
  readonly outcome: Outcome;
}

export interface TurnFault {
  readonly stamped: StampedInput;
  readonly thrown: unknown;
}

export class Life {
  readonly state: MasterState;
  readonly counters = createCounters();
  readonly vitals = new Vitals();
  /** The number and the time of the latest turn. */
  turn = 0;
  nowMs = 0;
  readonly #ports: LifePorts;
  /** Monotonic time since which an allocation has waited for a turn, if one waits. */
  #allocationWaitsSinceMs: number | undefined;

  /** Loads the rows. The first turn must be RESTARTED. */
  constructor(ports: LifePorts, settings: MasterSettings) {
    const { store, runtime } = ports;
    const beganMs = runtime.monotonicMs();
    this.#ports = ports;
    this.state = loadState(store.load(), { cold: store.cold, settings });
    this.vitals.fetched(runtime.monotonicMs() - beganMs);
  }

  /** An error ends the life: the store holds the truth, with or without the turn. */
  takeTurn(principal: Principal, input: Input): Result<TakenTurn, TurnFault> {
    const { store, runtime, observe } = this.#ports;
    const { state } = this;
    const nowMs = Math.max(this.nowMs, runtime.nowMs());
    this.nowMs = nowMs;
    const stamped = { turn: ++this.turn, nowMs, seed: runtime.seed(), principal, input };
    const beganMs = runtime.monotonicMs();
    try {
      const onSaved = observe?.(state, stamped);
      const outcome = step(state, stamped, {
        counters: this.counters,
        allocating: (run) => this.#timed(run, beganMs),
      });
      store.save(outcome.changes, outcome.coldChanges);
      this.#allocationWaitsSinceMs = state.allocation.hasWork() ? runtime.monotonicMs() : undefined;
      this.vitals.turned(runtime.monotonicMs() - beganMs, nowMs);
      onSaved?.(outcome);
      return ok({ stamped, outcome });
    } catch (thrown) {
      return err({ stamped, thrown });
    }
  }

  #timed(allocate: () => void, turnBeganMs: number): void {
    const { runtime } = this.#ports;
    const startMs = runtime.monotonicMs();
    allocate();
    const latencyMs = startMs - (this.#allocationWaitsSinceMs ?? turnBeganMs);
    this.vitals.allocated({ latencyMs, tookMs: runtime.monotonicMs() - startMs }, this.nowMs);
  }
}
