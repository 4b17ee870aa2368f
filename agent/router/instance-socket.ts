/** A connection to an instance, which Node's HTTP client reads through `repairHead`. */

import { Socket, type SocketConstructorOpts } from "node:net";
import { errnoOf } from "../containerizer/host/files.ts";
import { hasUsualHead, repairHead } from "./response-head.ts";

type Written = (error?: Error | null) => void;

export class InstanceSocket extends Socket {
  expects: "HEAD" | "BODY" | "NOTHING" = "HEAD";
  /** False once the instance may disagree with us about where its next response starts. */
  isReusable = true;
  readonly #headBytesMax: number;
  /** The start of a head, as Latin-1. */
  #held = "";

  constructor(options: SocketConstructorOpts, headBytesMax: number) {
    super(options);
    this.#headBytesMax = headBytesMax;
  }

  override push(bytes: Buffer | null): boolean {
    if (bytes === null || this.expects === "BODY") return super.push(bytes);
    if (this.expects === "NOTHING") return this.#reject();
    if (this.#held !== "" || !hasUsualHead(bytes)) return this.#pushRepaired(bytes);
    this.expects = "BODY";
    return super.push(bytes);
  }

  #pushRepaired(bytes: Buffer): boolean {
    let rest = this.#held + bytes.toString("latin1");
    let heads = "";
    while (this.expects === "HEAD") {
      const start = rest.trimStart();
      if (!"HTTP".startsWith(start.slice(0, 4).toUpperCase())) return this.#reject();
      const gap = /\n\r?\n/.exec(start);
      const length = rest.length - (gap ? start.length - gap.index - gap[0].length : 0);
      if (length > this.#headBytesMax) return this.#reject();
      if (gap === null) break;
      const head = rest.slice(0, length);
      const repaired = repairHead(head);
      if (repaired === undefined) return this.#reject();
      if (repaired.text !== head) this.isReusable = false;
      if (!repaired.isInterim) this.expects = "BODY";
      heads += repaired.text;
      rest = rest.slice(length);
    }
    this.#held = this.expects === "HEAD" ? rest : "";
    return super.push(Buffer.from(this.expects === "HEAD" ? heads : heads + rest, "latin1"));
  }

  /** With a code like those of Node's parser. */
  #reject(): false {
    this.destroy(Object.assign(new Error(), { code: "HPE_INVALID_HEAD" }));
    return false;
  }

  override _write(chunk: unknown, encoding: BufferEncoding, done: Written): void {
    super._write(chunk, encoding, (error) => this.#written(error, done));
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], done: Written): void {
    super._writev?.(chunks, (error) => this.#written(error, done));
  }

  /**
   * A server may respond and close before it has read the body (RFC 9112, section 9.5). Node would
   * discard that response with the socket. Reading reaches the connection's end in any case.
   */
  #written(error: Error | null | undefined, done: Written): void {
    const isClosed = error && ["EPIPE", "ECONNRESET"].includes(errnoOf(error));
    if (isClosed) this.isReusable = false;
    done(isClosed ? null : error);
  }
}
