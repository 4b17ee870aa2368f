/** Acknowledges handled updates in the background, and filters out their duplicates. */

import { SchedulerError } from "../error.ts";
import { RecentUpdates } from "./ledger.ts";

/** The most acknowledgements in flight at once. */
const IN_FLIGHT_MAX = { alone: 16, inBatches: 1_000 };

export class Acknowledgements {
  readonly #updates = new RecentUpdates();
  readonly #inFlight = new Set<Promise<void>>();
  /** A refused acknowledgement or claim, thrown when the caller asks for the next event. */
  #error: SchedulerError | undefined;

  /** Call for each new event loop: updates that the last one did not handle are new again. */
  restart(): void {
    this.#updates.forgetDelivered();
  }

  /** Whether to deliver the update. A duplicate of a handled one is acknowledged again. */
  isNew(uuid: Uint8Array | undefined, acknowledge: () => Promise<void>): boolean {
    if (uuid === undefined) return true;
    const arrival = this.#updates.arrival(uuid);
    if (arrival === "HANDLED") this.inBackground(acknowledge);
    return arrival === "NEW";
  }

  handled(uuid: Uint8Array | undefined, acknowledge: () => Promise<void>): void {
    if (uuid === undefined) return;
    this.#updates.handled(uuid);
    this.inBackground(acknowledge);
  }

  /** Not awaited. A lost acknowledgement is sent again when its update is repeated. */
  inBackground(send: () => Promise<void>): void {
    const sent = send()
      .catch((error: unknown) => {
        if (!SchedulerError.is(error)) throw error;
        if (!error.retryable) this.#error = error;
      })
      .finally(() => this.#inFlight.delete(sent));
    this.#inFlight.add(sent);
  }

  /** Waits until another call may leave. Throws if the master has refused an earlier one. */
  async room({ sendsBatches }: { readonly sendsBatches: boolean }): Promise<void> {
    const most = IN_FLIGHT_MAX[sendsBatches ? "inBatches" : "alone"];
    while (this.#inFlight.size >= most) await Promise.race(this.#inFlight);
    if (this.#error !== undefined) throw this.#error;
  }

  async settled(): Promise<void> {
    await Promise.allSettled(this.#inFlight);
  }
}
