/** A request as Node's server parses it, with two changes for which Node 20 has no option. */

import { IncomingMessage } from "node:http";
import { hasBody } from "./headers.ts";

const PIECES_MAX = 64;

export class VisitorRequest extends IncomingMessage {
  /** Node's constructor sets it, before a private field would exist. */
  declare offersUpgrade: boolean;
  /** The part of the body that has arrived while nothing reads it. */
  #held: Buffer[] = [];

  /**
   * Node takes every request with `Upgrade` for the end of HTTP on its connection, and does not
   * parse its body. But Java and curl offer `h2c` with ordinary requests, and HTTP/2 would get past
   * the routes.
   */
  get upgrade(): boolean {
    if (!this.offersUpgrade) return false;
    if (this.method === "CONNECT") return true;
    return this.httpVersion === "1.1" && !(hasBody(this) || /h2/i.test(this.headers.upgrade ?? ""));
  }

  set upgrade(isOffered: boolean) {
    this.offersUpgrade = isOffered;
  }

  /** One read can hold 10,000 chunks of one byte, which would wait as megabytes of objects. */
  override push(piece: Buffer | null): boolean {
    if (piece === null || this.readableFlowing) {
      this.#release();
      return super.push(piece);
    }
    if (this.#held.push(piece) === 1) this.once("resume", this.#release);
    if (this.#held.length > PIECES_MAX) this.#held = [Buffer.concat(this.#held)];
    return false;
  }

  #release(): void {
    if (this.#held.length === 0) return;
    this.off("resume", this.#release);
    super.push(Buffer.concat(this.#held.splice(0)));
  }
}
