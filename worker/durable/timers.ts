/**
 * Wakes the master when a row is due. A spurious wake-up is harmless.
 *
 * A timeout is exact while the object is awake; the alarm covers evictions. Setting the alarm is
 * billed as a row, so it is set only when none is pending or the pending one is too late.
 *
 * The alarm also ends a replaced instance, whose heartbeats would keep idle frameworks on streams
 * that its successor does not know. The successor gets the alarm, so the old instance sets another,
 * and that write aborts it.
 */
import type { CancelTimer, ObjectPorts } from "../runtime.ts";

/** The alarm's longest delay after a due time, and its shortest interval. */
const ALARM_GRAIN_MS = 60_000;

/** An alarm this late has probably fired in an instance that replaced this one. */
const ALARM_OVERDUE_MS = 60_000;

/**
 * A timeout keeps the object awake, so later times are left to the alarm. Usage is settled hourly:
 * a cluster with tasks stays awake, and keeps the samples that it holds in memory.
 */
const TIMEOUT_MAX_MS = 2 * 3_600_000;

/** Longer than the usual time between two scrapes. */
const LINGER_MS = 150_000;

export class Timers {
  readonly #ports: ObjectPorts;
  readonly #onDue: () => void;
  #timeout: { readonly cancel: CancelTimer; readonly atMs: number } | undefined;
  #alarmMs: number | undefined;
  #lingering: { readonly cancel: CancelTimer; readonly untilMs: number } | undefined;

  constructor(ports: ObjectPorts, onDue: () => void) {
    this.#ports = ports;
    this.#onDue = onDue;
  }

  /** Reads the alarm that an earlier life has set. */
  async load(): Promise<void> {
    this.#alarmMs = (await this.#ports.alarm.getAlarm()) ?? undefined;
  }

  /**
   * `dueMs`: when the earliest row is due, if any. A needless pending alarm is harmless and stays.
   */
  set(dueMs: number | undefined): void {
    this.#setTimeout(dueMs);
    if (dueMs === undefined) return;
    const { runtime, alarm } = this.#ports;
    const nowMs = runtime.nowMs();
    const wantedMs = Math.max(dueMs, nowMs + ALARM_GRAIN_MS);
    const isPending = this.#alarmMs !== undefined && this.#alarmMs > nowMs - ALARM_OVERDUE_MS;
    if (isPending && (this.#alarmMs ?? 0) <= wantedMs) return;
    this.#alarmMs = wantedMs;
    alarm.setAlarm(wantedMs).catch((error: unknown) => {
      this.#alarmMs = undefined;
      runtime.logError(`the alarm was not set, the next turn tries again: ${String(error)}`);
    });
  }

  /** Keeps the object awake, for what it has only in memory: counters, limits, a logging level. */
  linger(forMs = LINGER_MS): void {
    const { runtime } = this.#ports;
    const delayMs = Math.min(forMs, TIMEOUT_MAX_MS);
    const untilMs = runtime.nowMs() + delayMs;
    if (untilMs <= (this.#lingering?.untilMs ?? 0)) return;
    this.#lingering?.cancel();
    this.#lingering = { cancel: runtime.after(delayMs, () => {}), untilMs };
  }

  /** The alarm has gone off: none is pending any more. */
  alarmFired(): void {
    this.#alarmMs = undefined;
  }

  #setTimeout(dueMs: number | undefined): void {
    if (this.#timeout?.atMs === dueMs) return;
    this.#timeout?.cancel();
    this.#timeout = undefined;
    if (dueMs === undefined) return;
    const delayMs = Math.max(dueMs - this.#ports.runtime.nowMs(), 0);
    if (delayMs > TIMEOUT_MAX_MS) return;
    const cancel = this.#ports.runtime.after(delayMs, () => {
      this.#timeout = undefined;
      this.#onDue();
    });
    this.#timeout = { cancel, atMs: dueMs };
  }
}
