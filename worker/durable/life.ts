/**
 * One life of the master's in-memory state, from load to loss.
 *
 * A turn stamps, steps and saves without an `await`, so no other input sees it half done. A turn
 * that throws has written nothing, but leaves a half-changed state that must be dropped.
 */

import { loadState } from "../core/load.ts";
import { type Outcome, step } from "../core/master.ts";
import { Vitals } from "../core/metrics/vitals.ts";
import { createCounters } from "../core/state/counters.ts";
import type { Input, Principal, StampedInput } from "../core/state/input.ts";
import type { MasterSettings } from "../core/state/settings.ts";
import type { MasterState } from "../core/state/state.ts";
import type { RefusedTask } from "../core/state/turn.ts";
import { err, ok, type Result } from "../std/result.ts";
import type { RecordPorts } from "./records/follower.ts";
import { Recorder } from "./records/recorder.ts";

export interface LifePorts extends RecordPorts {
  /** For checks and traces: called before each turn, and what it returns once the turn is saved. */
  readonly observe?: (state: MasterState, stamped: StampedInput) => (outcome: Outcome) => void;
}

/** A turn that is on disk. */
export interface TakenTurn {
  readonly stamped: StampedInput;
  readonly outcome: Outcome;
  /** The end of the event log, if the turn has moved it or is the first. */
  readonly lastEvent: number | undefined;
}

export interface TurnFault {
  readonly stamped: StampedInput;
  readonly thrown: unknown;
}

export class Life {
  readonly state: MasterState;
  readonly recorder: Recorder;
  readonly counters = createCounters();
  readonly vitals = new Vitals();
  /** The number and the time of the latest turn. */
  turn = 0;
  nowMs = 0;
  readonly #ports: LifePorts;
  /** Monotonic time since which an allocation has waited for a turn, if one waits. */
  #allocationWaitsSinceMs: number | undefined;

  /** Loads the rows. The first turn must be RESTARTED. Followers ask for turns by `onInput`. */
  constructor(ports: LifePorts, settings: MasterSettings, onInput: (input: Input) => void) {
    const { store, runtime } = ports;
    const beganMs = runtime.monotonicMs();
    this.#ports = ports;
    this.state = loadState(store.stream(), { cold: store.cold, settings });
    this.recorder = new Recorder(ports, this.state, onInput);
    this.vitals.fetched(runtime.monotonicMs() - beganMs);
  }

  /** An error ends the life: the store holds the truth, with or without the turn. */
  takeTurn(
    principal: Principal,
    input: Input,
    { defersAllocation = false } = {},
  ): Result<TakenTurn, TurnFault> {
    const { store, runtime, observe } = this.#ports;
    const { state, recorder } = this;
    const nowMs = Math.max(this.nowMs, runtime.nowMs());
    this.nowMs = nowMs;
    const stamped = {
      turn: ++this.turn,
      nowMs,
      seed: runtime.seed(),
      principal,
      input,
      defersAllocation,
    };
    const beganMs = runtime.monotonicMs();
    try {
      const onSaved = observe?.(state, stamped);
      const refusedTasks: RefusedTask[] = [];
      const logged = this.turn === 1 ? undefined : recorder.log.last;
      const outcome = step(state, stamped, {
        refusedTasks,
        counters: this.counters,
        allocating: (run) => this.#timed(run, beganMs),
      });
      const { changes, coldChanges } = outcome;
      const recorded = recorder.record({ stamped, changes, coldChanges, refusedTasks });
      store.save(changes, coldChanges.concat(recorded));
      this.#allocationWaitsSinceMs = state.allocation.hasWork() ? runtime.monotonicMs() : undefined;
      this.vitals.turned(runtime.monotonicMs() - beganMs, nowMs);
      onSaved?.(outcome);
      const { last } = recorder.log;
      return ok({ stamped, outcome, lastEvent: last === logged ? undefined : last });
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
