/** The in-memory control plane with every rule checked after every turn. */

import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import { overcommitted } from "../../worker/core/invariants.ts";
import type { Outcome } from "../../worker/core/master.ts";
import type { Input } from "../../worker/core/state/input.ts";
import { REQUEST_BYTES } from "../../worker/protocol/limits.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import { encodeProtobuf } from "../../worker/protocol/wire/protobuf.ts";
import { stackOf } from "../../worker/runtime/runtime.ts";
import type { Change } from "../../worker/std/table.ts";
import { brokenRule, unequalDisk } from "../control-plane/checks.ts";
import { unsendable } from "./sendable.ts";

/** A row may be as long as the request that brought it, escaped once more. */
const VALUE_LENGTH_MOST = 2 * REQUEST_BYTES;
/** The most turns that may be due at one moment. */
const TURNS_UNTIL_QUIET = 200;

export class CheckedPlane extends ControlPlane {
  /** The first violation. */
  broken: string | undefined;
  /** The changes since the episode last cleared this list. */
  changes: Change[] = [];
  #moment = { nowMs: 0, turns: 0 };

  constructor() {
    super({
      observeMaster: (state, { input }) => {
        const excessBefore = overcommitted(state);
        return (outcome) => this.#check(input, outcome, excessBefore);
      },
      onRpc: (value) => {
        const fact = unsendable(value);
        if (fact !== undefined) this.broken ??= `cannot be sent over RPC: ${fact}`;
      },
    });
  }

  /** Lets time pass. Nothing is due afterwards, so a refused call changes nothing at all. */
  async advance(ms: number): Promise<void> {
    try {
      await this.clock.runUntil(this.clock.nowMs + ms, () => this.broken !== undefined);
    } catch (thrown) {
      this.broken ??= stackOf(thrown);
    }
  }

  /** Too expensive to run after every turn. */
  checkDisk(): void {
    this.broken ??= unequalDisk(this.state, this.store.disk);
  }

  #check(input: Input, outcome: Outcome, excessBefore: ReadonlySet<string>): void {
    const { wrote } = this.store;
    const rule = brokenRule(this.state, { input, excessBefore, wrote, agentsChange: true });
    if (rule !== undefined) this.broken ??= `after ${input.type}: ${rule}`;
    const value = tooLongToKeep(outcome);
    if (value !== undefined) this.broken ??= `after ${input.type}: ${value} is too long to keep`;
    const { nowMs } = this.clock;
    if (this.#moment.nowMs !== nowMs) this.#moment = { nowMs, turns: 0 };
    if (++this.#moment.turns > TURNS_UNTIL_QUIET) this.broken ??= "the master never comes to rest";
    // A relay delays acknowledgements to batch them, so they stem from earlier requests.
    const isDelayed =
      input.type === "RELAY_BATCH" && input.messages.some(({ type }) => type === "ACKNOWLEDGED");
    if (!isDelayed) this.changes.push(...outcome.changes);
    for (const effect of outcome.effects) {
      if (effect.type !== "PUBLISH") continue;
      // Every event must encode both ways, whichever encoding its readers use.
      encodeJson("mesos.v1.master.Event", effect.event);
      encodeProtobuf("mesos.v1.master.Event", effect.event);
    }
  }
}

/** The store takes rows of any length, but they are in the memory of the single writer. */
function tooLongToKeep({ changes, coldChanges }: Outcome): string | undefined {
  const row = changes.find(
    ({ after }) => after !== undefined && JSON.stringify(after).length > VALUE_LENGTH_MOST,
  );
  if (row !== undefined) return `${row.table} ${row.key.slice(0, 50)}`;
  const text = coldChanges.find(({ after = "" }) => after.length > VALUE_LENGTH_MOST);
  return text && `${text.table} ${text.number}`;
}
