/** Passes a request's body to workerd, and keeps it for another attempt until workerd answers. */
import type { ClientRequest, IncomingMessage } from "node:http";

interface Options {
  readonly keptBytesMax: number;
  /** The body has become longer than can be kept. It goes on, unless this calls `discard`. */
  onOverflow(): void;
}

export class RequestBody {
  readonly #request: IncomingMessage;
  readonly #options: Options;
  #outgoing: ClientRequest | undefined;
  #kept: Buffer[] | undefined = [];
  #bytes = 0;

  /** Reads nothing before `sendTo`. */
  constructor(request: IncomingMessage, options: Options) {
    this.#request = request;
    this.#options = options;
    request.pause();
    request.on("data", (piece: Buffer) => this.#pass(piece));
    request.on("end", () => this.#outgoing?.end());
  }

  get isRepeatable(): boolean {
    return this.#kept !== undefined;
  }

  /** What has arrived, as long as it is repeatable. */
  get kept(): Buffer {
    return Buffer.concat(this.#kept ?? []);
  }

  /** Reads until `bytes` or the end have arrived, without sending them. */
  readAhead(bytes: number, done: () => void): void {
    const request = this.#request;
    const look = (): void => {
      if (this.#bytes < bytes && !request.readableEnded) return;
      request.off("data", look).off("end", look);
      if (!this.isRepeatable) return;
      request.pause();
      done();
    };
    request.on("data", look).on("end", look).resume();
  }

  sendTo(outgoing: ClientRequest): void {
    this.#outgoing = outgoing;
    for (const piece of this.#kept ?? []) outgoing.write(piece);
    if (this.#request.readableEnded) outgoing.end();
    outgoing.on("drain", () => this.#request.resume());
    this.#request.resume();
  }

  /** Waits for the next `sendTo`. */
  suspend(): void {
    this.#outgoing = undefined;
    this.#request.pause();
  }

  /** There will be no other attempt. */
  forget(): void {
    this.#kept = undefined;
  }

  /** Reads the rest without sending it. */
  discard(): void {
    this.forget();
    this.#outgoing = undefined;
    this.#request.resume();
  }

  #pass(piece: Buffer): void {
    this.#bytes += piece.length;
    this.#kept?.push(piece);
    if (this.#outgoing !== undefined && this.#bytes > this.#options.keptBytesMax) {
      this.forget();
      this.#options.onOverflow();
    }
    if (this.#outgoing?.write(piece) === false) this.#request.pause();
  }
}
