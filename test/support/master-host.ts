/**
 * Takes the master's turns one by one, for tests that supply every input and read the effects
 * themselves. It runs the production `Life` with the store and checks of the in-memory control
 * plane, but without its streams, relays and timers, which would supply inputs of their own.
 */
import { expect } from "vitest";
import { MemoryStore } from "../../agent/testing/hosts/store.ts";
import { overcommitted } from "../../worker/core/invariants.ts";
import { nextDueMs, type Outcome } from "../../worker/core/master.ts";
import type { Counters } from "../../worker/core/state/counters.ts";
import type { Input, Principal } from "../../worker/core/state/input.ts";
import { defaultSettings, type MasterSettings } from "../../worker/core/state/settings.ts";
import type { MasterState } from "../../worker/core/state/state.ts";
import { Life, type LifePorts } from "../../worker/durable/life.ts";
import { systemRuntime } from "../../worker/runtime/runtime.ts";
import { brokenRule } from "../control-plane/checks.ts";
import { auditAllocation } from "./audit-allocation.ts";
import { expectDeclaredErrors } from "./declared-errors.ts";

export class MasterHost {
  readonly #store = new MemoryStore();
  readonly disk = this.#store.disk;
  readonly settings: MasterSettings;
  nowMs = 1_000_000;
  readonly #ports: LifePorts;
  #life: Life;

  constructor(options: { seed?: number; settings?: Partial<MasterSettings> } = {}) {
    let seed = (options.seed ?? 1) * 1_000_003;
    const runtime = { ...systemRuntime, nowMs: () => this.nowMs, seed: () => ++seed | 0 };
    this.#ports = { clusterId: "default", store: this.#store, runtime };
    this.settings = { ...defaultSettings, ...options.settings };
    this.#life = new Life(this.#ports, this.settings, (input) => this.apply(input));
    this.apply({ type: "RESTARTED" });
  }

  get counters(): Counters {
    return this.#life.counters;
  }

  get state(): MasterState {
    return this.#life.state;
  }

  apply(input: Input, principal: Principal = {}): Outcome {
    const excessBefore = overcommitted(this.state);
    const turn = this.#life.takeTurn(principal, input);
    if (!turn.ok) throw turn.error.thrown;
    this.#check(input, excessBefore);
    expectDeclaredErrors(input, turn.value.outcome.effects);
    return turn.value.outcome;
  }

  /** Drops the state and reloads it from the store. */
  evict(): Outcome {
    this.#life = new Life(this.#ports, this.settings, (input) => this.apply(input));
    return this.apply({ type: "RESTARTED" });
  }

  nextDueMs(): number | undefined {
    return nextDueMs(this.state);
  }

  #check(input: Input, excessBefore: ReadonlySet<string>): void {
    const checked = { input, excessBefore, wrote: true, agentsChange: true };
    expect(brokenRule(this.state, checked), `after ${input.type}`).toBeUndefined();
    expect(auditAllocation(this.state), `after ${input.type}`).toEqual([]);
  }
}
