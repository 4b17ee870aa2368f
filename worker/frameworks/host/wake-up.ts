/**
 * Wakes the object when something is due. Unlike the master's timers, these let it sleep: a timeout
 * keeps an object awake, so only a near time gets one. Setting the alarm is billed as a row, so a
 * pending alarm stays unless it is too late.
 */

import type { CancelTimer, ObjectPorts } from "../../runtime/runtime.ts";

/** Also the longest delay that a crash adds. */
const NEAR_MS = 3_000;

export class WakeUp {
  readonly #ports: ObjectPorts;
  readonly #onDue: () => void;
  #timeout: { readonly atMs: number; readonly cancel: CancelTimer } | undefined;
  #alarmMs = 0;

  constructor(ports: ObjectPorts, onDue: () => void) {
    this.#ports = ports;
    this.#onDue = onDue;
  }

  async load(): Promise<void> {
    this.#alarmMs = (await this.#ports.alarm.getAlarm()) ?? 0;
  }

  set(dueMs: number | undefined): void {
    const { runtime, alarm } = this.#ports;
    const nowMs = runtime.nowMs();
    this.#setTimeout(dueMs !== undefined && dueMs < nowMs + NEAR_MS ? dueMs : undefined);
    if (dueMs === undefined) return;
    const wantedMs = Math.ceil(Math.max(dueMs, nowMs + NEAR_MS));
    if (this.#alarmMs > nowMs && this.#alarmMs <= wantedMs) return;
    this.#alarmMs = wantedMs;
    alarm.setAlarm(wantedMs).catch((error: unknown) => {
      this.#alarmMs = 0;
      runtime.logError(
        `could not set this built-in scheduler's wake-up timer (Durable Object alarm), so scheduled work may start late; ` +
          `retrying at the next state change: ${String(error)}`,
      );
    });
  }

  alarmFired(): void {
    this.#alarmMs = 0;
    this.#onDue();
  }

  #setTimeout(atMs: number | undefined): void {
    if (this.#timeout?.atMs === atMs) return;
    this.#timeout?.cancel();
    this.#timeout = undefined;
    if (atMs === undefined) return;
    const { runtime } = this.#ports;
    const cancel = runtime.after(Math.max(atMs - runtime.nowMs(), 0), () => {
      this.#timeout = undefined;
      this.#onDue();
    });
    this.#timeout = { atMs, cancel };
  }
}
