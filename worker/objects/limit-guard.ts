/**
 * What a master does about the limits of a Cloudflare account.
 *
 * 1. On the Free plan, it adds up the deployment's use for the warning, while it is awake anyway.
 * 2. When a limit blocks the Worker, objects run on and get no error, but no client reaches them.
 *    So the master requests its own address before it starts, and before it acts on the absence of
 *    an agent or a framework.
 * 3. A spending limit deletes the alarms that it has held for seven days. So on the paid plan, the
 *    master has the built-in frameworks set theirs again, at most once a day.
 * 4. An object at a limit may be unable to record it. So the master records the checks that pass
 *    before a framework's removal, and at its start takes a gap in them for a limit.
 */

import type { RelayBatch } from "../core/relay/exchange.ts";
import type { LimitPort } from "../durable/records/follower.ts";
import { limitIn } from "../protocol/cloudflare/account-limits.ts";
import type { BilledUsage } from "../protocol/cloudflare/billing.ts";
import { limitBehind } from "../protocol/cloudflare/cloudflare-blocks.ts";
import {
  DAY_MS,
  type LimitWarning,
  midnightAfter,
  warningFor,
} from "../protocol/cloudflare/free-plan.ts";
import { type Runtime, within } from "../runtime/runtime.ts";

/** Each save also finds out whether rows can still be written, which a read would not. */
const SAVE_EVERY_MS = 60_000;
/** For each cluster, because every master asks all of them. */
const COUNT_EVERY_MS = 600_000;
const CHECK_WAIT_MS = 5_000;
/** Agents get this long to return after the limits are reset. */
const RETURN_MS = 120_000;
/** Longer than the time between two checks (`LimitWatch`) plus the delay of an alarm. */
const CHECK_GAP_MS = 90_000;
const LOOPBACK = /^http:\/\/(?:127\.[\d.]+|localhost|\[::1\])(?::|$)/;

export const SILENCE_EXCUSED = "agents get more time to connect just after midnight UTC";

export interface LimitGuardNote {
  /** Where agents reach the Worker. */
  origin?: string;
  warning?: LimitWarning;
  savedMs: number;
  countAtMs: number;
  /** When a check before a framework's removal last passed, unless one has failed since. */
  reachableMs?: number;
}

export interface LimitGuardPorts {
  readonly isFreePlan: boolean;
  readonly runtime: Runtime;
  load(): LimitGuardNote | undefined;
  save(note: LimitGuardNote): void;
  fetch(url: string): Promise<Response>;
  /** Rejects at a limit of the objects. */
  clusterIds(): Promise<readonly string[]>;
  usedToday(clusterIds: readonly string[]): Promise<BilledUsage>;
  wakeSchedulers(): Promise<unknown>;
  takeTurn(): void;
  stop(error: unknown): Promise<void>;
}

export class LimitGuard implements LimitPort {
  readonly #ports: LimitGuardPorts;
  readonly #note: LimitGuardNote;
  #startCheck: Promise<void> | undefined;

  constructor(ports: LimitGuardPorts) {
    this.#ports = ports;
    this.#note = ports.load() ?? { savedMs: 0, countAtMs: 0 };
  }

  warning(): LimitWarning | undefined {
    return this.#note.warning;
  }

  get isActive(): boolean {
    return this.#ports.isFreePlan || this.#note.origin !== undefined;
  }

  get mayFollowLimit(): boolean {
    const { reachableMs = -Infinity } = this.#note;
    return this.isActive && this.#ports.runtime.nowMs() - reachableMs > CHECK_GAP_MS;
  }

  /** Events share one check, so that they keep their order. */
  mayStart(): Promise<void> {
    this.#startCheck ??= this.stopIfLockedOut();
    return this.#startCheck;
  }

  /** Call it at each event of the started master. */
  noteEvent(origin: string | undefined): void {
    const note = this.#note;
    const { isFreePlan, runtime, save } = this.#ports;
    const hadOrigin = note.origin !== undefined;
    // Only the imitation of the Free plan can request a local cluster's address.
    if (origin !== undefined && (isFreePlan || !LOOPBACK.test(origin))) note.origin = origin;
    if (!this.isActive) return;
    const nowMs = runtime.nowMs();
    const isFirstOrigin = !hadOrigin && note.origin !== undefined;
    if (isFreePlan && nowMs >= note.countAtMs) void this.#count(nowMs);
    if (nowMs < note.savedMs + (isFreePlan ? SAVE_EVERY_MS : DAY_MS) && !isFirstOrigin) return;
    note.savedMs = nowMs;
    save(note);
    if (!isFreePlan && hadOrigin) void this.#restoreAlarms();
  }

  async stopIfLockedOut(): Promise<void> {
    const error = await this.#findLimit();
    if (error) await this.#stop(error);
  }

  async checkBeforeRemoval(): Promise<void> {
    const error = await this.#findLimit();
    if (error) await this.#stop(error);
    else this.#saveReachable(this.#ports.runtime.nowMs());
  }

  /** Never rejects. Any other failure of the check proves nothing, and the master goes on. */
  async #findLimit(): Promise<unknown> {
    const { runtime, clusterIds } = this.#ports;
    const checks = [clusterIds(), this.#requestOwnAddress()].map((check) =>
      within<unknown>(runtime, CHECK_WAIT_MS, check).catch((error: unknown) => error),
    );
    return (await Promise.all(checks)).find((it) => it instanceof Error && limitIn(it));
  }

  #stop(error: unknown): Promise<void> {
    if (this.#note.reachableMs !== undefined) this.#saveReachable(undefined);
    return this.#ports.stop(error);
  }

  #saveReachable(atMs: number | undefined): void {
    this.#note.reachableMs = atMs;
    try {
      this.#ports.save(this.#note);
    } catch {
      // A limit may block this write too. The stored time then expires.
    }
  }

  /** Must finish before the batch is applied. Its rejection restarts the relay. */
  async admit({ messages }: RelayBatch): Promise<void> {
    if (!messages.some(({ type }) => type === "SILENT")) return;
    await this.stopIfLockedOut();
    // The silence began yesterday, perhaps at a limit that nobody can detect any more.
    const { isFreePlan, runtime } = this.#ports;
    if (isFreePlan && runtime.nowMs() % DAY_MS < RETURN_MS) throw new Error(SILENCE_EXCUSED);
  }

  async #requestOwnAddress(): Promise<void> {
    if (this.#note.origin === undefined) return;
    const response = await this.#ports.fetch(`${this.#note.origin}/ping`);
    const limit = limitBehind({ status: response.status, body: await response.text() });
    if (limit) throw new Error(limit.error);
    if (response.ok) return;
    this.#ports.runtime.log(
      `the master got HTTP ${response.status} for ${response.url}; let that path pass, or tasks may be lost at a daily or spending limit`,
    );
  }

  async #restoreAlarms(): Promise<void> {
    const { runtime, wakeSchedulers } = this.#ports;
    await wakeSchedulers().catch((error: unknown) => {
      this.#note.savedMs = runtime.nowMs() + SAVE_EVERY_MS - DAY_MS;
      runtime.log(`could not wake the built-in schedulers; retrying in a minute: ${String(error)}`);
    });
  }

  /** A count also restores the built-in frameworks' alarms. */
  async #count(nowMs: number): Promise<void> {
    const { runtime, clusterIds, usedToday, save, takeTurn } = this.#ports;
    const note = this.#note;
    note.countAtMs = nowMs + SAVE_EVERY_MS;
    try {
      const ids = await clusterIds();
      const warning = warningFor(await usedToday(ids), nowMs, note.warning);
      note.countAtMs = Math.min(nowMs + ids.length * COUNT_EVERY_MS, midnightAfter(nowMs));
      note.warning = warning ?? note.warning;
      save(note);
      if (warning) takeTurn();
    } catch (error) {
      runtime.log(
        `could not count the use of the Free plan's daily limits, so a warning may come late; retrying in a minute: ${String(error)}`,
      );
    }
  }
}
