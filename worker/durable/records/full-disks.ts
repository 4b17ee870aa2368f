/**
 * Knows which other objects of the control plane cannot write, because their disk is full. They
 * cannot report that themselves: a failed write aborts an object.
 *
 * An object gets a trial write once a call to it has failed, and then regularly until one succeeds.
 * A healthy cluster makes no call, and writes no row.
 */

import { FULL_DISKS_METRIC } from "../../protocol/records/alerts.ts";
import { mayBeDiskFull } from "../../runtime/full-disks.ts";
import type { FollowedTurn, Follower, FollowerContext } from "./follower.ts";

/** After those of the webhooks and the alerts. */
const ROW = ["delivery", 2] as const;
const TRY_EVERY_MS = 10_000;

export class FullDisks implements Follower {
  readonly #context: FollowerContext;
  readonly #objects: Set<string>;
  readonly #trying = new Set<string>();
  #hasChanged = false;
  #dueMs = 0;

  constructor(context: FollowerContext) {
    this.#context = context;
    this.#objects = new Set(JSON.parse(context.ports.store.cold.get(...ROW) ?? "[]"));
  }

  /** By their names in the cluster, such as `services`. */
  get objects(): readonly string[] {
    return [...this.#objects];
  }

  /** A call to this object may have failed on a full disk. Never rejects. */
  async suspect(object: string): Promise<void> {
    if (!this.#objects.has(object)) await this.#try(object);
  }

  follow({ write }: FollowedTurn): void {
    if (this.#hasChanged) write(...ROW, JSON.stringify(this.objects));
    this.#hasChanged = false;
  }

  proceed(): void {
    const nowMs = this.#context.ports.runtime.nowMs();
    if (this.#objects.size === 0 || nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + TRY_EVERY_MS;
    for (const object of this.#objects) void this.#try(object);
  }

  dueMs(): number | undefined {
    return this.#objects.size > 0 ? this.#dueMs : undefined;
  }

  metrics(): Readonly<Record<string, number>> {
    return this.#objects.size > 0 ? { [FULL_DISKS_METRIC]: this.#objects.size } : {};
  }

  async #try(object: string): Promise<void> {
    const { ports, takeTurn } = this.#context;
    if (this.#trying.has(object)) return;
    this.#trying.add(object);
    try {
      await ports.tryWrite?.(object);
      if (!this.#objects.delete(object)) return;
    } catch (error) {
      // Any other failure leaves open whether it can write.
      if (!mayBeDiskFull(error) || this.#objects.has(object)) return;
      this.#objects.add(object);
    } finally {
      this.#trying.delete(object);
    }
    this.#hasChanged = true;
    takeTurn();
  }
}
