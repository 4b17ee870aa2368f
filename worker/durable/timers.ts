/**
 * Wakes the master when one of its rows is due. Timers are rows; these are only wake-ups, and one
 * too many does no harm.
 *
 * While the object is awake a timeout is exact. The object's one alarm is the backstop for the time
 * when it is not, and each setting of it is billed as a row, so it is coarse: it is set only when
 * none is pending, or the pending one is too late.
 *
 * It is also what an object finds out by that it was replaced. Its heartbeats would keep quiet
 * frameworks at streams of which the new one knows nothing; but its alarms come to the new one, so
 * it sets another, and an object that was replaced does not outlive a write.
 */
import type { CancelTimer, ObjectPorts } from "../runtime.ts";

/** The alarm comes this late after what is due at most, and no more often than this. */
const ALARM_GRAIN_MS = 60_000;

/**
 * An alarm that is so late has gone off elsewhere, or will not: the platform may have started
 * another object in this one's place, which gets the alarms while this one runs on.
 */
const ALARM_OVERDUE_MS = 60_000;

/** The longest delay that setTimeout takes: 2^31 - 1 ms. */
const TIMEOUT_MAX_MS = 2_147_483_647;

export class Timers {
  readonly #ports: ObjectPorts;
  readonly #onDue: () => void;
  #timeout: { readonly cancel: CancelTimer; readonly atMs: number } | undefined;
  #alarmMs: number | undefined;

  constructor(ports: ObjectPorts, onDue: () => void) {
    this.#ports = ports;
    this.#onDue = onDue;
  }

  /** Learns of the alarm that an earlier life has set. */
  async load(): Promise<void> {
    this.#alarmMs = (await this.#ports.alarm.getAlarm()) ?? undefined;
  }

  /**
   * `dueMs`: when the earliest row is due; undefined = none is. A pending alarm is left alone: it
   * does no harm.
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

  /** The alarm has gone off: none is pending any more. */
  alarmFired(): void {
    this.#alarmMs = undefined;
  }

  #setTimeout(dueMs: number | undefined): void {
    if (this.#timeout?.atMs === dueMs) return;
    this.#timeout?.cancel();
    this.#timeout = undefined;
    if (dueMs === undefined) return;
    const delayMs = Math.min(Math.max(dueMs - this.#ports.runtime.nowMs(), 0), TIMEOUT_MAX_MS);
    const cancel = this.#ports.runtime.after(delayMs, () => {
      this.#timeout = undefined;
      this.#onDue();
    });
    this.#timeout = { cancel, atMs: dueMs };
  }
}
