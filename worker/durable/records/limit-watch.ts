/** Publishes the warning of a daily limit, and guards disconnected frameworks against any limit. */

import { FREE_PLAN_METRICS, type LimitWarning } from "../../protocol/cloudflare/free-plan.ts";
import { least } from "../../std/least.ts";
import type { Follower, FollowerContext, LimitPort } from "./follower.ts";

/** Longer than the time by which an alarm may be late (`timers.ts`). */
const CHECK_LAST_MS = 100_000;
const CHECK_EVERY_MS = 20_000;

export class LimitWatch implements Follower {
  readonly #context: FollowerContext;
  readonly #port: LimitPort;
  #checkedMs = 0;

  constructor(context: FollowerContext, port: LimitPort) {
    this.#context = context;
    this.#port = port;
  }

  get warning(): LimitWarning | undefined {
    const warning = this.#port.warning();
    return warning && this.#context.ports.runtime.nowMs() < warning.untilMs ? warning : undefined;
  }

  proceed(): void {
    const nowMs = this.#context.ports.runtime.nowMs();
    if (nowMs < (this.dueMs() ?? Infinity)) return;
    this.#checkedMs = nowMs;
    this.#port.checkBeforeRemoval();
  }

  /** A framework that a limit locks out must not lose its tasks at its failover timeout. */
  dueMs(): number | undefined {
    if (!this.#port.isActive) return undefined;
    const removalMs = least(
      [...this.#context.state.tables.framework.values()].map(({ connection }) =>
        connection.state === "CONNECTED" ? undefined : connection.removeAtMs,
      ),
    );
    return removalMs && Math.max(removalMs - CHECK_LAST_MS, this.#checkedMs + CHECK_EVERY_MS);
  }

  metrics(): Readonly<Record<string, number>> {
    const { warning } = this;
    return warning ? { [FREE_PLAN_METRICS + warning.item]: warning.percent } : {};
  }
}
