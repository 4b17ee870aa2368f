/** The in-memory control plane with the simulator's faults, checks, trace and audit. */

import { smallBounds } from "../../agent/testing/hosts/cells.ts";
import { ControlPlane, type ControlPlaneOptions } from "../../agent/testing/hosts/control-plane.ts";
import { rpc } from "../../agent/testing/hosts/network.ts";
import { overcommitted } from "../../worker/core/invariants.ts";
import type { Outcome } from "../../worker/core/master.ts";
import type { Input } from "../../worker/core/state/input.ts";
import type { MasterState } from "../../worker/core/state/state.ts";
import { shortId } from "../../worker/protocol/ids.ts";
import { faultyStore, type StoreFaults } from "../control-plane/checked-store.ts";
import { brokenRestart, brokenRule, unequalDisk } from "../control-plane/checks.ts";
import { auditAllocation } from "../support/audit-allocation.ts";
import { effectText } from "../support/effects-text.ts";
import { OperatorReader } from "../support/operator-reader.ts";
import { inputText, relayInputText } from "./input-text.ts";
import { Violation, type World } from "./world.ts";

export class FaultyPlane extends ControlPlane {
  readonly #world: World;
  /** Follows the operator events of the master's current life. */
  #operator: OperatorReader | undefined;
  /** No fault strikes the turns that start a life. */
  #isStarting = false;
  #hasWriteFailed = false;

  constructor(world: World, observeFramework?: ControlPlaneOptions["observeFramework"]) {
    const { clock, audit, options } = world;
    const { offerTimeoutMs, maxOffersPerFramework, maxOfferBackoffMs } = options;
    const offers = { offerTimeoutMs, maxOffersPerFramework, maxOfferBackoffMs };
    const { minFailoverTimeoutMs } = options;
    // Small enough that frameworks queue for nearly everything.
    const outflow = { all: 8_000, most: 2_000, least: 500 };
    const isNarrow = !options.builtIns || options.seed % 5 === 0;
    super({
      clock,
      random: world.dice("turn"),
      settings: { ...offers, minFailoverTimeoutMs, ...(isNarrow && { outflow }) },
      openStore: faultyStore(
        storeFaults(world, () => this.#failsWrite()),
        smallBounds(2_000),
      ),
      textFaults: {
        failsWrite: () => world.fault("builtInWriteFailed"),
        syncMs: () => syncMs(world),
        survivors: (pending) => world.between("survivors", 0, pending),
      },
      observeFramework,
      expectsError: (line) => this.#hasWriteFailed || line.includes("injected write failure"),
      network: (call) => rpc(world, call),
      observeMaster: (state, { input }) => this.#observe(state, input),
      observeRelay: (relayId, instance) => (input, effects) => {
        world.trace(relayId, () => relayInputText(input));
        if (!options.restartAlways) audit.add([clock.nowMs, input, effects]);
        // Sleep is not a fault, and comes much sooner here than on the platform.
        if (world.dice("sleep").below(2) === 0) clock.after(1, () => this.relay(relayId).sleep());
        if (input.type === "STARTED" || instance.status !== "CURRENT") return;
        if (world.fault("relayEvicted")) {
          world.trace(relayId, () => "evicted");
          this.relay(relayId).evict();
        } else if (world.fault("relayReplaced")) {
          world.trace(relayId, () => "replaced, and runs on");
          this.relay(relayId).replace();
        }
      },
    });
    this.#world = world;
  }

  #failsWrite(): boolean {
    this.#hasWriteFailed = !this.#isStarting && this.#world.fault("writeFailed");
    if (this.#hasWriteFailed) this.#world.trace("master", () => "  the write fails");
    return this.#hasWriteFailed;
  }

  #observe(state: MasterState, input: Input): (outcome: Outcome) => void {
    const world = this.#world;
    const { audit, checked, options } = world;
    world.trace("master", () => inputText(input));
    this.#hasWriteFailed = false;
    this.#isStarting = input.type === "RESTARTED" || input.type === "OPERATOR_SUBSCRIBE";
    if (input.type === "RESTARTED" && !options.builtIns) this.#subscribeOperator();
    if (input.type === "OPERATOR_SUBSCRIBE") this.#operator = new OperatorReader(input.streamId);
    const excessBefore = checked ? overcommitted(state) : new Set<string>();
    return (outcome) => {
      for (const effect of outcome.effects) {
        world.trace("master", () => `  ${effectText(effect, shortId) ?? "ok"}`);
      }
      // Restarts change what happens, so the audit of such a run would mean nothing.
      if (!options.restartAlways) audit.addTurn(this.clock.nowMs, input, outcome);
      if (checked) {
        this.#operator?.follow(outcome.effects, state);
        this.#report(input, this.#brokenRule(input, excessBefore));
      }
      if (this.#isStarting) return;
      const isForced =
        options.restartAlways && world.faultsOn && world.dice("eviction").below(15) === 0;
      if (!world.fault("masterEvicted") && !isForced) return;
      if (checked) this.#report(input, unequalDisk(state, this.store.disk));
      this.master.evict();
    };
  }

  /** The master publishes events only while an operator reads them. */
  #subscribeOperator(): void {
    this.#operator = undefined;
    const read = async (): Promise<void> => {
      const response = await this.cluster.master.subscribeOperator({}, "application/json");
      const reader = response instanceof Response ? response.body?.getReader() : undefined;
      while ((await reader?.read())?.done === false);
    };
    // The stream breaks when this life of the master ends.
    read().catch(() => {});
  }

  #brokenRule(input: Input, excessBefore: ReadonlySet<string>): string | undefined {
    const { state, settings } = this;
    const { disk, wrote } = this.store;
    let problem = brokenRule(state, { input, excessBefore, wrote });
    if (this.#world.options.restartAlways && wrote) {
      problem ??= brokenRestart(disk, { settings, nowMs: this.clock.nowMs });
    }
    problem ??= this.#operator?.disagreement(state);
    // This audit costs as much as a restart.
    if (this.turns % 50 === 0) problem ??= auditAllocation(state)[0];
    return problem;
  }

  #report(input: Input, problem: string | undefined): void {
    if (problem !== undefined) this.clock.fail(new Violation(`after ${input.type}: ${problem}`));
  }
}

function syncMs(world: World): number {
  return world.fault("slow") ? world.between("sync", 10, 1_000) : 1;
}

function storeFaults(world: World, failsWrite: () => boolean): StoreFaults {
  return {
    failsWrite,
    syncMs: () => syncMs(world),
    survivors: (pending) => {
      const kept = world.dice("eviction").below(pending + 1);
      world.trace("master", () => `evicted; ${kept} of ${pending} turns are on its disk`);
      return kept;
    },
    onDurable: (writes) => {
      world.truth.masterDid(writes);
      world.checkTruth();
    },
  };
}
