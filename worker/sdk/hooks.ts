/** Manages a cluster's webhooks. Use it as `operator.hooks`. */
import type { AddedHook, HookAttempt, HookList, ListedHook } from "../protocol/records/hooks.ts";
import type { NewHook } from "../protocol/rimrock/operator.ts";
import type { CallOptions, MasterClient } from "./master-client.ts";

/** Every method rejects with a `SchedulerError` on failure. */
export class Hooks {
  readonly #client: MasterClient;

  constructor(client: MasterClient) {
    this.#client = client;
  }

  async add(hook: NewHook, options: CallOptions = {}): Promise<AddedHook> {
    const body = JSON.stringify(hook);
    return JSON.parse(await this.#client.json({ path: "/hooks", method: "POST", body }, options));
  }

  async list(options: CallOptions = {}): Promise<HookList> {
    return JSON.parse(await this.#client.json({ path: "/hooks" }, options));
  }

  async get(name: string, options: CallOptions = {}): Promise<ListedHook> {
    return JSON.parse(await this.#client.json({ path: pathOf(name) }, options));
  }

  remove(name: string, options: CallOptions = {}): Promise<void> {
    return this.#client.delete(pathOf(name), options);
  }

  /** Resumes where the hook has stopped or, with `skip`, at the next new event. */
  async enable(
    name: string,
    { skip = false, ...options }: CallOptions & { readonly skip?: boolean } = {},
  ): Promise<void> {
    await this.#post(`${pathOf(name)}/enable?skip=${skip}`, options);
  }

  async disable(name: string, options: CallOptions = {}): Promise<void> {
    await this.#post(`${pathOf(name)}/disable`, options);
  }

  /** Sends one `hook.test` message. Resolves even if the receiver does not take it. */
  async test(name: string, options: CallOptions = {}): Promise<HookAttempt> {
    return JSON.parse(await this.#post(`${pathOf(name)}/test`, options));
  }

  #post(path: string, options: CallOptions): Promise<string> {
    return this.#client.json({ path, method: "POST", body: "{}" }, options);
  }
}

function pathOf(name: string): string {
  return `/hooks/${encodeURIComponent(name)}`;
}
