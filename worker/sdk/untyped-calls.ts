/** The methods of `Operator` that take a path. Released programs use them; our clients do not. */

import type { MessageName, Messages } from "../protocol/descriptors.ts";
import type { CallOptions, GetOptions, MasterClient, PostOptions } from "./master-client.ts";
import { type Download, download } from "./routes.ts";

type PutOptions<N extends MessageName> = Pick<PostOptions<N>, "path" | "name" | "message">;

interface JsonOptions {
  readonly path: string;
  readonly method?: "PUT" | "POST";
  readonly body?: string;
}

export class UntypedCalls {
  readonly #client: MasterClient;

  constructor(client: MasterClient) {
    this.#client = client;
  }

  /** @deprecated Use the route's method, or `call`. */
  get<A extends MessageName>(
    get: GetOptions<A>,
    { signal }: CallOptions = {},
  ): Promise<Messages[A]> {
    const init = { headers: { Accept: "application/json" }, signal };
    return this.#client.exchange(get.path, init, async (response) =>
      this.#client.decoded(get, await response.text()),
    );
  }

  /** @deprecated Use the route's method, or `call`. */
  json({ path, ...init }: JsonOptions, { signal }: CallOptions = {}): Promise<string> {
    const headers = { "Content-Type": "application/json" };
    return this.#client.exchange(path, { ...init, headers, signal }, (response) => response.text());
  }

  /** @deprecated Use the route's method, or `call`. */
  bytes(path: string, { signal }: CallOptions = {}): Promise<Download> {
    return this.#client.exchange(path, { signal }, download);
  }

  /** @deprecated Use the route's method, or `call`. */
  post<N extends MessageName, A extends MessageName>(
    post: PutOptions<N> & { readonly answer: A },
    options: CallOptions = {},
  ): Promise<Messages[A]> {
    return this.#client.ask(post, options);
  }

  /** @deprecated Use the route's method, or `call`. */
  put<N extends MessageName>(put: PutOptions<N>, options: CallOptions = {}): Promise<void> {
    return this.#client.post({ ...put, method: "PUT" }, options);
  }

  /** @deprecated Use the route's method, or `call`. */
  act<N extends MessageName>(post: PutOptions<N>, options: CallOptions = {}): Promise<void> {
    return this.#client.post(post, options);
  }

  /** @deprecated Use the route's method, or `call`. */
  async delete({ path }: { readonly path: string }, { signal }: CallOptions = {}): Promise<void> {
    await this.#client.exchange(path, { method: "DELETE", signal }, download);
  }
}
