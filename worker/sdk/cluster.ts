/** Operates clusters. Every method rejects with a `SchedulerError` on failure. */

import type { ProbeQuery, ProbeResult } from "../protocol/cloudflare/probe.ts";
import type { BudgetFilter, BudgetList } from "../protocol/records/budgets.ts";
import type { ClaimFilter, ClaimList } from "../protocol/records/claims.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/** `operator.allocation`: explains and configures how resources are shared between roles. */
export class Allocation extends RouteGroup {
  /** Explains why a framework or a role is or is not offered resources. */
  why(question: rimrock.Why, options: CallOptions = {}): Promise<rimrock.WhyAnswer> {
    return this.routes.call("GET /why", { ...question, ...options });
  }

  /** Simulates a change to quotas, weights, agents or tasks, without applying it. */
  whatIf(change: rimrock.WhatIf, options: CallOptions = {}): Promise<rimrock.WhatIfAnswer> {
    return this.routes.call("POST /what-if", options, change);
  }

  /** Lists the work that is waiting for resources, in the order of the queue. */
  claims(filter: ClaimFilter & CallOptions = {}): Promise<ClaimList> {
    return this.routes.call("GET /claims", filter);
  }

  /** Lists the disruption budgets that frameworks have stated, apart from those of services. */
  budgets(filter: BudgetFilter & CallOptions = {}): Promise<BudgetList> {
    return this.routes.call("GET /budgets", filter);
  }

  /** Returns the allocation policy. */
  policy(options: CallOptions = {}): Promise<rimrock.Policy> {
    return this.routes.call("GET /policy", options);
  }

  /** Sets the allocation policy. Reclaiming and the half-life are off unless they are given. */
  setPolicy(policy: string | rimrock.SetPolicy, options: CallOptions = {}): Promise<void> {
    return this.routes.call(
      "PUT /policy",
      options,
      typeof policy === "string" ? { policy } : policy,
    );
  }

  /** Lists the priorities of roles. */
  priorities(options: CallOptions = {}): Promise<rimrock.Priorities> {
    return this.routes.call("GET /priorities", options);
  }

  /** Sets the priorities of the given roles. Other roles keep theirs. */
  setPriorities(
    priorities: readonly rimrock.RolePriority[],
    options: CallOptions = {},
  ): Promise<void> {
    return this.routes.call("PUT /priorities", options, { priorities });
  }

  /** Lists the roles that an operator has made preemptible, with their notice periods. */
  preemptible(options: CallOptions = {}): Promise<rimrock.PreemptibleRoles> {
    return this.routes.call("GET /preemptible", options);
  }

  /**
   * Makes the given roles and their subroles preemptible. A role without `notice_seconds` loses its
   * setting. Other roles keep theirs.
   */
  setPreemptible(
    roles: readonly rimrock.PreemptibleRole[],
    options: CallOptions = {},
  ): Promise<void> {
    return this.routes.call("PUT /preemptible", options, { roles });
  }

  /** Limits what each person's runs use in the role. Empty `limits` remove the limit. */
  setPersonLimit(
    role: string,
    limits: Readonly<Record<string, number>>,
    options: CallOptions = {},
  ): Promise<void> {
    return this.routes.call("PUT /person-limit", options, { role, limits });
  }
}

/** `operator.clusters`: manages the clusters of a deployment. For the administrator only. */
export class Clusters extends RouteGroup {
  /** Lists the clusters. */
  list(options: CallOptions = {}): Promise<rimrock.Clusters> {
    return this.routes.call("GET /clusters", options);
  }

  /** Creates an empty cluster. */
  create(cluster: rimrock.Cluster, options: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /clusters", options, cluster);
  }

  /** Replaces the hostnames under which a cluster is reached. */
  setHosts(name: string, hosts: readonly string[], options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /clusters", options, { name, hosts });
  }

  /** Deletes a cluster. With `force`, deletes it even if tasks are running. */
  delete(name: string, options: { readonly force?: boolean } & CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /clusters/:name", { ...options, name });
  }

  /** Takes one measurement for `rimrock cluster check`. Works only in its scratch cluster. */
  probe(query: ProbeQuery & CallOptions): Promise<ProbeResult> {
    return this.routes.call("POST /probe", query);
  }
}

/** `operator.backups`: exports, imports and restores a cluster's state. */
export class Backups extends RouteGroup {
  /** Downloads a backup file as the response's body. It has no timeout; use `signal`. */
  export(request: rimrock.Export, { signal }: Required<CallOptions>): Promise<Response> {
    return this.routes.open("POST /export", { signal }, request);
  }

  /** Uploads one line of a backup file. The response to the last line counts what was imported. */
  importLine(line: rimrock.Import, options: CallOptions = {}): Promise<rimrock.Census | undefined> {
    return this.routes.call("POST /import", options, line);
  }

  /** Restores the cluster to a point in time, or undoes the last restore. */
  restore(request: rimrock.Restore, options: CallOptions = {}): Promise<rimrock.Census> {
    return this.routes.call("POST /restore", options, request);
  }
}
