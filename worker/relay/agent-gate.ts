/** Refuses the requests of a machine that is over its limits, or that names another's agent. */

import type { PrincipalLimits } from "../core/state/settings.ts";
import { BURST_SECONDS } from "../core/state/settings.ts";
import type { LinkRefusal } from "../ports/ports.ts";
import { keyOfSession } from "../protocol/link/keys.ts";
import { TokenBuckets } from "../std/token-buckets.ts";
import type { RelayState, Session } from "./state.ts";

interface Cost {
  readonly bytes: number;
  readonly nowMs: number;
}

export class AgentGate {
  readonly #state: RelayState;
  readonly #rates: Readonly<Record<"calls" | "bytes", TokenBuckets>>;

  constructor(state: RelayState, { calls, bytes }: PrincipalLimits) {
    const limit = (perSecond: number) =>
      new TokenBuckets({ perSecond, burst: perSecond * BURST_SECONDS });
    this.#state = state;
    this.#rates = { calls: limit(calls), bytes: limit(bytes) };
  }

  /** Polls count no bytes, so an agent that has sent too much still gets its commands. */
  refusal({ agentId, sessionId }: Session, cost: Cost): LinkRefusal | undefined {
    const keyId = keyOfSession(sessionId);
    const live = this.#state.agents.get(agentId);
    if (live !== undefined && keyOfSession(live.sessionId) !== keyId)
      return { type: "REFUSED", code: "WRONG_KEY" };
    return this.spend(keyId, cost);
  }

  /** Counts one request. */
  spend(keyId: string | undefined, { bytes, nowMs }: Cost): LinkRefusal | undefined {
    if (keyId === undefined) return undefined;
    const amounts = { calls: 1, bytes };
    for (const what of ["calls", "bytes"] as const) {
      const waitSeconds = amounts[what] && this.#rates[what].waitSeconds(keyId, nowMs);
      if (waitSeconds > 0)
        return {
          type: "REFUSED",
          code: "OVER_LIMIT",
          what: `${what} from this agent`,
          waitSeconds,
        };
      this.#rates[what].spend(keyId, nowMs, amounts[what]);
    }
    return undefined;
  }
}
