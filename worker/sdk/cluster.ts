/** Operates clusters. Every method rejects with a `SchedulerError` on failure. */

import type * as rimrock from "../protocol/rimrock/operator.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/** `operator.allocation` */
export class Allocation extends RouteGroup {
  /** Explains why a framework or a role is or is not offered resources. */
  why(question: rimrock.Why, options: CallOptions = {}): Promise<rimrock.WhyAnswer> {
    return this.routes.call("GET /why", { ...question, ...options });
  }

  /** Simulates a change, and changes nothing. */
  whatIf(change: rimrock.WhatIf, options: CallOptions = {}): Promise<rimrock.WhatIfAnswer> {
    return this.routes.call("POST /what-if", options, change);
  }

  policy(options: CallOptions = {}): Promise<rimrock.Policy> {
    return this.routes.call("GET /policy", options);
  }

  setPolicy(policy: string, options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /policy", options, { policy });
  }

  priorities(options: CallOptions = {}): Promise<rimrock.Priorities> {
    return this.routes.call("GET /priorities", options);
  }

  /** Other roles keep their priorities. */
  setPriorities(
    priorities: readonly rimrock.RolePriority[],
    options: CallOptions = {},
  ): Promise<void> {
    return this.routes.call("PUT /priorities", options, { priorities });
  }
}

/** `operator.clusters`. Only the administrator may use it. */
export class Clusters extends RouteGroup {
  list(options: CallOptions = {}): Promise<rimrock.Clusters> {
    return this.routes.call("GET /clusters", options);
  }

  create(cluster: rimrock.Cluster, options: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /clusters", options, cluster);
  }

  setHosts(name: string, hosts: readonly string[], options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /clusters", options, { name, hosts });
  }

  /** `force` deletes it even while tasks run. */
  delete(name: string, options: { readonly force?: boolean } & CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /clusters/:name", { ...options, name });
  }
}

/** `operator.backups`. docs/internals/formats.md describes the file. */
export class Backups extends RouteGroup {
  /** The response's body is the file, unread. The caller bounds the wait. */
  export(request: rimrock.Export, { signal }: Required<CallOptions>): Promise<Response> {
    return this.routes.open("POST /export", { signal }, request);
  }

  /** Sends one line of the file. The last line's response counts what was imported. */
  importLine(line: rimrock.Import, options: CallOptions = {}): Promise<rimrock.Census | undefined> {
    return this.routes.call("POST /import", options, line);
  }

  restore(request: rimrock.Restore, options: CallOptions = {}): Promise<rimrock.Census> {
    return this.routes.call("POST /restore", options, request);
  }
}
