/**
 * The parts of `Request`, `Response` and `Headers` that Rimrock uses, over node:http. Touching any
 * of those globals loads Node's `fetch` library, which takes longer than most commands do.
 */
import { validateHeaderName, validateHeaderValue } from "node:http";
import type { Readable } from "node:stream";

export class PlainHeaders {
  /** By lowercase name. */
  readonly #values = new Map<string, string>();

  get(name: string): string | null {
    return this.#values.get(name.toLowerCase()) ?? null;
  }

  has(name: string): boolean {
    return this.#values.has(name.toLowerCase());
  }

  /** Throws a TypeError if HTTP does not allow the name or the value. */
  set(name: string, value: string): void {
    const trimmed = String(value).replace(/^[\t\n\r ]+|[\t\n\r ]+$/g, "");
    validateHeaderName(name);
    validateHeaderValue(name, trimmed);
    this.#values.set(name.toLowerCase(), trimmed);
  }

  append(name: string, value: string): void {
    const earlier = this.get(name);
    this.set(name, earlier === null ? value : `${earlier}, ${value}`);
  }

  [Symbol.iterator](): Iterator<[string, string]> {
    return this.#values.entries();
  }
}

/** A request whose body is in memory. Redirects are returned, not followed. */
export class PlainRequest {
  readonly redirect = "manual";
  readonly headers = new PlainHeaders();
  readonly url: string;
  readonly method: string;
  readonly body: string | Uint8Array | undefined;

  /** Undefined if `init` needs a real `Request`. */
  static from(url: string, init: RequestInit): PlainRequest | undefined {
    const { method = "GET", headers = {}, redirect } = init;
    const body = init.body ?? undefined;
    const isInMemory = body === undefined || typeof body === "string" || body instanceof Uint8Array;
    if (!isInMemory || redirect !== "manual" || Symbol.iterator in headers) return undefined;
    const request = new PlainRequest(url, method, body);
    for (const [name, value] of Object.entries(headers)) request.headers.append(name, `${value}`);
    if (typeof body === "string" && !request.headers.has("content-type"))
      request.headers.set("content-type", "text/plain;charset=UTF-8");
    return request;
  }

  private constructor(url: string, method: string, body: PlainRequest["body"]) {
    this.url = new URL(url).href;
    this.method = method.toUpperCase();
    this.body = body;
  }
}

export interface ResponseParts {
  readonly url: string;
  readonly status: number;
  readonly statusText: string;
  readonly headers: PlainHeaders;
  /** Undefined if the status or the method allows no body. */
  readonly content: Readable | undefined;
  /** Gives up the rest of the content. */
  discard(): Promise<void>;
}

export class PlainResponse {
  readonly url: string;
  readonly status: number;
  readonly statusText: string;
  readonly ok: boolean;
  readonly headers: PlainHeaders;
  readonly #parts: ResponseParts;
  #body: ReadableStream<Uint8Array> | undefined;

  constructor(parts: ResponseParts) {
    this.url = parts.url;
    this.status = parts.status;
    this.statusText = parts.statusText;
    this.ok = parts.status >= 200 && parts.status < 300;
    this.headers = parts.headers;
    this.#parts = parts;
  }

  /** Created on demand, because web streams take time to load too. */
  get body(): ReadableStream<Uint8Array> | null {
    const { content, discard } = this.#parts;
    if (content === undefined) return null;
    this.#body ??= webStream(content, discard);
    return this.#body;
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return new Uint8Array(await this.#whole()).buffer;
  }

  async text(): Promise<string> {
    return new TextDecoder().decode(await this.#whole());
  }

  async json(): Promise<unknown> {
    return JSON.parse(await this.text());
  }

  async #whole(): Promise<Uint8Array> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of this.#body ?? this.#parts.content ?? []) chunks.push(chunk);
    return Buffer.concat(chunks);
  }
}

function webStream(content: Readable, discard: () => Promise<void>): ReadableStream<Uint8Array> {
  let chunks: AsyncIterator<Buffer> | undefined;
  let isCanceled = false;
  const pull = async (stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    chunks ??= content[Symbol.asyncIterator]();
    const { done, value } = await chunks.next();
    if (isCanceled) return;
    if (done) stream.close();
    // Unlike a Uint8Array's, a Buffer's `slice` does not copy.
    else stream.enqueue(new Uint8Array(value));
  };
  const cancel = (): Promise<void> => {
    isCanceled = true;
    return discard();
  };
  return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
}
