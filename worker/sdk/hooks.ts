/** Manages a cluster's webhooks. Use it as `operator.hooks`. */

import type { AddedHook, HookAttempt, HookList, ListedHook } from "../protocol/records/hooks.ts";
import type { NewHook } from "../protocol/rimrock/operator.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/** Every method rejects with a `SchedulerError` on failure. */
export class Hooks extends RouteGroup {
  async add(hook: NewHook, { signal }: CallOptions = {}): Promise<AddedHook> {
    // As text, because the codec would drop a misspelled filter that the server reports.
    return this.routes.call("POST /hooks", { signal }, JSON.stringify(hook));
  }

  list({ signal }: CallOptions = {}): Promise<HookList> {
    return this.routes.call("GET /hooks", { signal });
  }

  get(name: string, { signal }: CallOptions = {}): Promise<ListedHook> {
    return this.routes.call("GET /hooks/:name", { name, signal });
  }

  remove(name: string, { signal }: CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /hooks/:name", { name, signal });
  }

  /** Resumes where the hook has stopped or, with `skip`, at the next new event. */
  enable(
    name: string,
    { skip = false, signal }: CallOptions & { readonly skip?: boolean } = {},
  ): Promise<void> {
    return this.routes.call("POST /hooks/:name/enable", { name, skip, signal });
  }

  disable(name: string, { signal }: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /hooks/:name/disable", { name, signal });
  }

  /** Sends one `hook.test` message. Resolves even if the receiver does not take it. */
  test(name: string, { signal }: CallOptions = {}): Promise<HookAttempt> {
    return this.routes.call("POST /hooks/:name/test", { name, signal });
  }
}
