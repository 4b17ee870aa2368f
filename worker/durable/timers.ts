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
import type { CancelTimer, ObjectPorts } from "../runtime/runtime.ts";

/** The alarm's longest delay after a due time, and its shortest interval. */
const ALARM_GRAIN_MS = 60_000;

/** An alarm this late has probably fired in an instance that replaced this one. */
const ALARM_OVERDUE_MS = 60_000;

/**
 * A timeout prevents hibernation, so later times are left to the alarm. It does not prevent the
 * eviction that comes 70 to 140 s after the last request ("Lifecycle of a Durable Object"),
 * as long as the compatibility date and flags in wrangler.toml say so.
 */
const TIMEOUT_MAX_MS = 2 * 3_600_000;

/** Longer than the usual time between two scrapes. */
const LINGER_MS = 150_000;

/** Withdrawing the alarm is billed too, so it waits until no turn has run for this long. */
const WITHDRAW_AFTER_MS = 1_000;

export class Timers {
  readonly #ports: ObjectPorts;
  readonly #onDue: () => void;
  readonly #isOwing: () => boolean;
  #isGuarding = false;
  #cancelWithdrawal: CancelTimer | undefined;
  #timeout: { readonly cancel: CancelTimer; readonly atMs: number } | undefined;
  #alarmMs: number | undefined;
  #lingering: { readonly cancel: CancelTimer; readonly untilMs: number } | undefined;

  /** `isOwing`: whether an effect has yet to be delivered. */
  constructor(ports: ObjectPorts, onDue: () => void, isOwing: () => boolean) {
    this.#isOwing = isOwing;
    this.#ports = ports;
    this.#onDue = onDue;
  }

  /** Reads the alarm that an earlier life has set. */
  async load(): Promise<void> {
    this.#alarmMs = (await this.#ports.alarm.getAlarm()) ?? undefined;
  }

  /** `dueMs`: when the earliest row is due, if any. */
  set(dueMs: number | undefined): void {
    this.#setTimeout(dueMs);
    if (dueMs !== undefined) this.#setAlarm(dueMs);
    this.#cancelWithdrawal?.();
    this.#cancelWithdrawal = undefined;
    if (this.#timeout === undefined) this.#planWithdrawal(dueMs);
  }

  /** Makes sure that the master starts again after a crash, which a sleeping relay would not do. */
  guard(): void {
    this.#isGuarding = true;
    this.#setAlarm(this.#ports.runtime.nowMs() + 2 * ALARM_GRAIN_MS);
  }

  /** A needless alarm would wake the master, whose start would set the next one. */
  #planWithdrawal(dueMs: number | undefined): void {
    const { runtime, alarm } = this.#ports;
    if (this.#isGuarding && this.#isOwing()) this.guard();
    if (this.#alarmMs === dueMs) return;
    this.#cancelWithdrawal = runtime.after(WITHDRAW_AFTER_MS, () => {
      if (this.#isOwing()) return this.#planWithdrawal(dueMs);
      this.#isGuarding = false;
      this.#alarmMs = undefined;
      if (dueMs !== undefined) return this.#setAlarm(dueMs);
      alarm
        .deleteAlarm()
        .catch((error) =>
          runtime.logError(
            `could not cancel the master's wake-up timer (Durable Object alarm); the only effect is one unnecessary wake-up: ${String(error)}`,
          ),
        );
    });
  }

  #setAlarm(dueMs: number): void {
    const { runtime, alarm } = this.#ports;
    const nowMs = runtime.nowMs();
    const wantedMs = Math.max(dueMs, nowMs + ALARM_GRAIN_MS);
    const isPending = this.#alarmMs !== undefined && this.#alarmMs > nowMs - ALARM_OVERDUE_MS;
    if (isPending && (this.#alarmMs ?? 0) <= wantedMs) return;
    this.#alarmMs = wantedMs;
    alarm.setAlarm(wantedMs).catch((error: unknown) => {
      this.#alarmMs = undefined;
      runtime.logError(
        `could not set the master's wake-up timer (Durable Object alarm), so timeouts may fire late; retrying at the next request: ${String(error)}`,
      );
    });
  }

  /** Prevents hibernation, for what it has only in memory: counters, limits, a logging level. */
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
