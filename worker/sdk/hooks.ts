/** Manages a cluster's webhooks. Use it as `operator.hooks`. */

import type { AddedHook, HookAttempt, HookList, ListedHook } from "../protocol/records/hooks.ts";
import type { NewHook } from "../protocol/rimrock/operator.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/** `operator.hooks`: manages webhooks, which send cluster events to a URL. */
export class Hooks extends RouteGroup {
  /** Adds a webhook. */
  async add(hook: NewHook, { signal }: CallOptions = {}): Promise<AddedHook> {
    // As text, because the codec would drop a misspelled filter that the server reports.
    return this.routes.call("POST /hooks", { signal }, JSON.stringify(hook));
  }

  /** Lists the webhooks with their delivery status. */
  list({ signal }: CallOptions = {}): Promise<HookList> {
    return this.routes.call("GET /hooks", { signal });
  }

  /** Returns one webhook with its delivery status. */
  get(name: string, { signal }: CallOptions = {}): Promise<ListedHook> {
    return this.routes.call("GET /hooks/:name", { name, signal });
  }

  /** Removes a webhook. */
  remove(name: string, { signal }: CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /hooks/:name", { name, signal });
  }

  /**
   * Enables a webhook and delivers the events that it missed. With `skip`, discards them. With
   * `takeOver`, the caller becomes its owner.
   */
  enable(
    name: string,
    {
      skip = false,
      takeOver,
      signal,
    }: CallOptions & { readonly skip?: boolean; readonly takeOver?: boolean } = {},
  ): Promise<void> {
    // An earlier release rejects the parameter, even if it is false.
    const take_over = takeOver || undefined;
    return this.routes.call("POST /hooks/:name/enable", { name, skip, take_over, signal });
  }

  /** Pauses a webhook's deliveries. */
  disable(name: string, { signal }: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /hooks/:name/disable", { name, signal });
  }

  /** Sends a `hook.test` message and returns the result. Resolves even if the delivery fails. */
  test(name: string, { signal }: CallOptions = {}): Promise<HookAttempt> {
    return this.routes.call("POST /hooks/:name/test", { name, signal });
  }
}
