/** Says who gets an agent's freed resources before a client that is waiting for them. */

import type { WaitsFor } from "../../../../protocol/records/claims.ts";
import { holdsInOrder } from "../../../claim/openings.ts";
import { Rivals } from "../../../claim/rivals.ts";
import { type Rival, waitsFor } from "../../../records/waits-for.ts";
import type { ClaimRow } from "../../../state/claim-rows.ts";
import type { Client } from "../../../state/rows.ts";
import type { MasterState } from "../../../state/state.ts";
import { claimKey, clientKey } from "../../../state/tables.ts";

/** Lasts for one question. */
export class Contention {
  readonly #state: MasterState;
  readonly #seen: MasterState;
  readonly #rivals: Rivals;
  /** By the keys of both clients. */
  readonly #waits = new Map<string, WaitsFor | undefined>();

  constructor(state: MasterState, seen: MasterState, nowMs: number) {
    this.#state = state;
    this.#seen = seen;
    this.#rivals = new Rivals(state, nowMs);
  }

  /** The claims that have chosen the agent, in the order of the queue. */
  claimsOn(agentId: string): readonly ClaimRow[] {
    const state = this.#state;
    return holdsInOrder(state, agentId).flatMap(
      (hold) => state.tables.claim.get(claimKey(hold.frameworkId, hold.claimId)) ?? [],
    );
  }

  waitOf(own: Client, claims: readonly ClaimRow[]): WaitsFor | undefined {
    const key = clientKey(own);
    const first = claims.find((it) => clientKey(it) === key || !this.#rivals.aheadOf(it).has(key));
    if (first && clientKey(first) !== key)
      return this.#compare(own, { type: "CLAIM", client: first });
    const neediest = this.#rivals.neediest();
    if (neediest === undefined || !this.#isSmaller(own, neediest)) return undefined;
    return this.#compare(own, { type: "OFFER", client: neediest });
  }

  /** Asks without a sight, because a hidden client must count the same as a visible one. */
  #isSmaller(own: Client, client: Client): boolean {
    const { cause } = this.#compare(own, { type: "OFFER", client }, this.#state) ?? {};
    return cause === "SMALLER_SHARE" || cause === "PRIORITY";
  }

  #compare(own: Client, rival: Rival, { sees } = this.#seen): WaitsFor | undefined {
    const key = [clientKey(own), clientKey(rival.client), rival.type, !sees].join("\n");
    if (!this.#waits.has(key)) this.#waits.set(key, waitsFor(this.#state, sees, { own, rival }));
    return this.#waits.get(key);
  }
}
