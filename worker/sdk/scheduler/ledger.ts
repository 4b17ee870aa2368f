/** A scheduler's in-memory record of live tasks, pending operations and recent updates. */
import { hexOf } from "../../std/binary.ts";

/** How many updates to remember. Acknowledgements are rarely lost, so few are needed. */
const HANDLED_MAX = 4_096;

/** The tasks, or the operations, that the framework believes have not ended. */
export class Ledger {
  /** Id → agent id, once known. */
  readonly #alive = new Map<string, string | undefined>();
  /** Ids that await an answer to a reconciliation. */
  readonly #unanswered = new Set<string>();

  get isAnswered(): boolean {
    return this.#unanswered.size === 0;
  }

  has(id: string): boolean {
    return this.#alive.has(id);
  }

  agentOf(id: string): { readonly value: string } | undefined {
    const value = this.#alive.get(id);
    return value ? { value } : undefined;
  }

  add(id: string, agentId?: string): void {
    this.#alive.set(id, agentId);
  }

  update(id: string, status: { readonly isTerminal: boolean; readonly agentId?: string }): void {
    this.#unanswered.delete(id);
    if (status.isTerminal) this.#alive.delete(id);
    else this.#alive.set(id, status.agentId ?? this.#alive.get(id));
  }

  ask(id: string): void {
    this.#unanswered.add(id);
  }

  /** Marks exactly the live entries for reconciliation. */
  askAll(): void {
    this.#unanswered.clear();
    for (const id of this.#alive.keys()) this.ask(id);
  }

  /** The entries left to reconcile, oldest first. */
  unanswered() {
    return [...this.#unanswered].map((value) => ({ id: { value }, agent_id: this.agentOf(value) }));
  }
}

/** Recognizes status updates that the master sends again. */
export class RecentUpdates {
  /** Update uuid (hex) → its stage. The oldest entries are evicted first. */
  readonly #updates = new Map<string, "DELIVERED" | "HANDLED">();

  /** "NEW" must be delivered. A duplicate either awaits its handler or has been handled. */
  arrival(uuid: Uint8Array): "NEW" | "DELIVERED" | "HANDLED" {
    const key = hexOf(uuid);
    const before = this.#updates.get(key);
    if (before !== undefined) return before;
    this.#updates.set(key, "DELIVERED");
    for (const oldest of this.#updates.keys()) {
      if (this.#updates.size <= HANDLED_MAX) break;
      this.#updates.delete(oldest);
    }
    return "NEW";
  }

  /**
   * Call this when the inbox is dropped, so that its updates are delivered when they come again.
   */
  forgetDelivered(): void {
    for (const [key, where] of this.#updates) {
      if (where === "DELIVERED") this.#updates.delete(key);
    }
  }

  handled(uuid: Uint8Array): void {
    this.#updates.set(hexOf(uuid), "HANDLED");
  }
}
