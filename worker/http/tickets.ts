/**
 * Remembers which of the local front door's requests have arrived, so that it can repeat one that
 * workerd dropped. Locally one isolate serves all requests.
 */
import { TICKET_HEADER } from "../protocol/front-door.ts";
import { Recent } from "../std/recent.ts";

export const TICKETS_KEPT = 10_000;

export class Tickets {
  readonly #arrived = new Recent<string, true>(TICKETS_KEPT);

  /** Call before the request can have any effect. */
  note(headers: Headers): void {
    const ticket = headers.get(TICKET_HEADER);
    if (ticket !== null) this.#arrived.set(ticket, true);
  }

  /**
   * `witness` arrived before `lost` was sent. If it is still known, then neither a restart nor the
   * bound on memory can have erased `lost`.
   */
  isUnseen({ lost, witness }: { readonly lost: string; readonly witness: string }): boolean {
    return this.#arrived.get(witness) === true && this.#arrived.get(lost) === undefined;
  }
}
