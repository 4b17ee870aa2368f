/** Commands that the cluster runs once, with nobody attached. Use it as `operator.runs`. */

import type {
  ListedRun,
  Run,
  RunDefinition,
  RunFilter,
  RunFit,
  RunPage,
} from "../protocol/runs.ts";
import type { ShortRun } from "../protocol/short-form.ts";
import type { CallOptions } from "./master-client.ts";
import { type KeyedOptions, RouteGroup } from "./routes.ts";

/** Every method rejects with a `SchedulerError` on failure. A definition may be JSON text. */
export class Runs extends RouteGroup {
  /** Repeats the request a few times if it gets no answer. */
  create(
    definition: RunDefinition | ShortRun | string,
    options: KeyedOptions = {},
  ): Promise<ListedRun> {
    return this.routes.callKeyed("POST /runs", options, definition);
  }

  /** Checks a definition and says where it would run. Creates nothing. */
  plan(
    definition: RunDefinition | ShortRun | string,
    { signal }: CallOptions = {},
  ): Promise<RunFit> {
    return this.routes.call("POST /runs/plan", { signal }, definition);
  }

  list(options: RunFilter & CallOptions = {}): Promise<RunPage> {
    return this.routes.call("GET /runs", options);
  }

  get(id: string, { signal }: CallOptions = {}): Promise<Run> {
    return this.routes.call("GET /runs/:id", { id, signal });
  }

  /** Cancels the instances that wait, and kills the others. */
  kill(id: string, { signal }: CallOptions = {}): Promise<ListedRun> {
    return this.routes.call("POST /runs/:id/kill", { id, signal });
  }
}
