/**
 * Reads one response from an instance's bytes, which are Latin-1 here. Node's HTTP client would
 * double the cost of a request, and rejects heads that a proxy must repair.
 */

import { type Head, parseHead } from "./response-head.ts";

/** RFC 9112, section 7.1. Extensions and trailers are dropped. */
const LINES = {
  SIZE: /^0*[\da-f]{1,13}[ \t]*(?:;.*)?\r\n$/i,
  CHUNK_END: /^\r\n$/,
  TRAILER: /^(?:[^\s:]+:.*)?\r\n$/,
};
const PINNED_BYTES_MAX = 8 * 1_024;

type Phase = "HEAD" | "BODY" | "CHUNK" | keyof typeof LINES | "DONE" | "INVALID";

export class ResponseReader {
  phase: Phase = "HEAD";
  /** The final one, or a 101. */
  head: Head | undefined;
  /** Whether every head so far allows another request on the connection. */
  isReusable = true;
  /** The start of a head or line, or what follows the response. */
  rest = "";
  readonly #method: string;
  readonly #headBytesMax: number;
  readonly #onInterim: (head: Head) => void;
  /** Of the body or chunk. */
  #bytesLeft = 0;

  constructor(method: string, headBytesMax: number, onInterim: (head: Head) => void) {
    this.#method = method;
    this.#headBytesMax = headBytesMax;
    this.#onInterim = onInterim;
  }

  /** Returns the part of the body in `bytes`, as one piece however many chunks it had. */
  read(bytes: string): string {
    this.rest += bytes;
    let body = "";
    while (this.rest !== "" && this.phase !== "DONE" && this.phase !== "INVALID") {
      if (this.phase === "BODY" || this.phase === "CHUNK") {
        const piece = this.#take(Math.min(this.#bytesLeft, this.rest.length));
        body += piece;
        this.#bytesLeft -= piece.length;
        if (this.#bytesLeft === 0) this.phase = this.phase === "BODY" ? "DONE" : "CHUNK_END";
        continue;
      }
      const length = this.phase === "HEAD" ? headLength(this.rest) : this.rest.indexOf("\n") + 1;
      if (length === undefined || (length || this.rest.length) > this.#headBytesMax)
        this.phase = "INVALID";
      else if (length === 0) break;
      else if (this.phase === "HEAD") this.phase = this.#afterHead(this.#take(length));
      else this.phase = this.#afterLine(this.phase, this.#take(length));
    }
    return body;
  }

  #take(length: number): string {
    const taken = this.rest.slice(0, length);
    this.rest = this.rest.slice(length);
    return taken;
  }

  #afterHead(text: string): Phase {
    // V8's substrings keep the whole read on the heap, for as long as a slow visitor takes.
    const head = parseHead(this.rest.length > PINNED_BYTES_MAX ? structuredClone(text) : text);
    if (head === undefined) return "INVALID";
    const { statusCode, length } = head;
    this.isReusable &&= head.isReusable;
    if (statusCode < 200 && statusCode !== 101) {
      this.#onInterim(head);
      return "HEAD";
    }
    this.head = head;
    if (length === 0 || statusCode === 304 || this.#method === "HEAD") return "DONE";
    if (length === "CHUNKED") return "SIZE";
    this.#bytesLeft = length === "UNTIL_CLOSE" ? Number.POSITIVE_INFINITY : length;
    return "BODY";
  }

  #afterLine(kind: keyof typeof LINES, line: string): Phase {
    if (!LINES[kind].test(line)) return "INVALID";
    if (kind === "CHUNK_END") return "SIZE";
    if (kind === "TRAILER") return line === "\r\n" ? "DONE" : "TRAILER";
    this.#bytesLeft = Number.parseInt(line, 16);
    return this.#bytesLeft === 0 ? "TRAILER" : "CHUNK";
  }
}

/** 0: the head is incomplete. Undefined: this is another protocol. */
function headLength(text: string): number | undefined {
  const start = text.trimStart();
  const gap = /\n\r?\n/.exec(start);
  if (gap !== null) return text.length - start.length + gap.index + gap[0].length;
  return "HTTP".startsWith(start.slice(0, 4).toUpperCase()) ? 0 : undefined;
}
