/** Deploys and inspects a cluster's services. Use it as `operator.services`. */

import type {
  Changed,
  ChangeParameters,
  Deployment,
  DeployParameters,
  DrainPlan,
  Imported,
  ImportParameters,
  Killed,
  KillMode,
  MarathonExport,
  Page,
  PageRequest,
  PoolStatus,
  Service,
  ServiceFilter,
  ServiceInstance,
  ServicePage,
  ServiceVersion,
  Stray,
  Transferred,
} from "../protocol/services/answers.ts";
import type {
  EndpointFilter,
  EndpointPage,
  ServiceEndpoints,
} from "../protocol/services/endpoints.ts";
import type { OneOff, OneOffRequest } from "../protocol/services/one-off.ts";
import type { RunSpec, ServiceFile } from "../protocol/services/run-spec.ts";
import type { ServiceTraffic } from "../protocol/services/traffic.ts";
import type { ShortService, WrittenFile } from "../protocol/short-form.ts";
import { type FollowEventsOptions, followMessages } from "./follow-events.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";
import { watchEndpoints } from "./watch-endpoints.ts";

export type ChangeOptions = ChangeParameters & CallOptions;
/** The IDs of services, or of groups, which stand for all services below them. */
type Several = string | readonly string[];
type PageOptions = PageRequest & CallOptions;

/** `operator.services`: deploys and inspects services. `id` is a path such as "/shop/web". */
export class Services extends RouteGroup {
  /** Returns one page of services. */
  list(options: ServiceFilter & CallOptions = {}): Promise<ServicePage> {
    return this.routes.call("GET /services", options);
  }

  /** Returns a service with its status. */
  get(id: string, options: CallOptions = {}): Promise<Service> {
    return this.routes.call("GET /services/service", { ...options, id });
  }

  /** Returns one page of a service's instances. */
  instances(id: string, options: PageOptions = {}): Promise<Page<"instances", ServiceInstance>> {
    return this.routes.call("GET /services/instances", { ...options, id });
  }

  /** Returns the service metrics in the Prometheus text format. `records.metrics` includes them. */
  async metrics(options: CallOptions = {}): Promise<string> {
    return new TextDecoder().decode(
      (await this.routes.bytes("GET /services/metrics", options)).data,
    );
  }

  /** Lists orphaned tasks and volumes, which belong to no service. Pass their IDs to `kill`. */
  strays(options: CallOptions = {}): Promise<{ readonly strays: readonly Stray[] }> {
    return this.routes.call("GET /services/strays", options);
  }

  /** Returns the HTTP requests that routers passed to a service, for an hour or for two days. */
  traffic(
    id: string,
    options: CallOptions & { readonly step?: "minute" | "hour" } = {},
  ): Promise<ServiceTraffic> {
    return this.routes.call("GET /services/traffic", { ...options, id });
  }

  /** Reports how `operator.drainAgent` would affect services. `agent` is a list of agent IDs. */
  drainPlan(agent: readonly string[], options: CallOptions = {}): Promise<DrainPlan> {
    return this.routes.call("GET /services/drain-plan", { ...options, agent });
  }

  /** Returns one page of a service's versions, newest first. */
  versions(id: string, options: PageOptions = {}): Promise<Page<"versions", ServiceVersion>> {
    return this.routes.call("GET /services/versions", { ...options, id });
  }

  /** Returns a service's definition: the given `version`, or by default the current one. */
  definition(id: string, options: { version?: string } & CallOptions = {}): Promise<RunSpec> {
    return this.routes.call("GET /services/definition", { ...options, id });
  }

  /** Returns that definition as people write it: in the short form, and without defaults. */
  file(id: string, options: { version?: string } & CallOptions = {}): Promise<WrittenFile> {
    return this.routes.call("GET /services/file", { ...options, id });
  }

  /** Returns one page of the deployments of all services, or of a group's, newest first. */
  deployments(
    options: PageOptions & { readonly group?: string } = {},
  ): Promise<Page<"deployments", Deployment>> {
    return this.routes.call("GET /services/deployments", options);
  }

  /** Returns one page of a service's deployments, newest first. */
  history(id: string, options: PageOptions = {}): Promise<Page<"deployments", Deployment>> {
    return this.routes.call("GET /services/deployments", { ...options, id });
  }

  /** Creates or updates services and groups in one deployment. Also accepts a JSON string. */
  deploy(
    file: ServiceFile | ShortService | readonly (ServiceFile | ShortService)[] | string,
    options: DeployParameters & CallOptions = {},
  ): Promise<Changed> {
    return this.routes.call("POST /services", options, file);
  }

  /** Deploys the supported definitions from a Marathon export, and reports the unsupported ones. */
  import(found: MarathonExport, options: ImportParameters & CallOptions = {}): Promise<Imported> {
    return this.routes.call("POST /services/import", options, found);
  }

  /** Sets a service's number of instances. */
  scale(id: string, instances: number, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/scale", { ...options, id, instances });
  }

  /** Reports the current demand to a service with `rimrock.pool` and no demand command. */
  demand(id: string, demand: number, options: CallOptions = {}): Promise<PoolStatus> {
    return this.routes.call("POST /services/demand", { ...options, id, demand });
  }

  /** Scales a service to 0 and keeps its volumes. `start` restores the number of instances. */
  stop(id: Several, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/stop", { ...options, id });
  }

  /** Starts a stopped service with the number of instances that it had before. */
  start(id: Several, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/start", { ...options, id });
  }

  /** Replaces all of a service's instances in a new deployment. */
  restart(id: Several, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/restart", { ...options, id });
  }

  /** Makes the principal `to` the owner of a group or a service. It grants no role or secret. */
  transfer(id: string, to: string, options: CallOptions = {}): Promise<Transferred> {
    return this.routes.call("POST /services/transfer", { ...options, id, to });
  }

  /** Starts a one-off task, as `rimrock service run` does. It waits for a client to attach. */
  run(id: string, request: OneOffRequest, options: CallOptions = {}): Promise<OneOff> {
    return this.routes.call("POST /services/run", { ...options, id }, request);
  }

  /**
   * Deploys an earlier version. The default is the latest version that differs from the current one
   * in more than the number of instances.
   */
  rollback(id: string, options: { version?: string } & ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/rollback", { ...options, id });
  }

  /**
   * Deletes a service or a whole group, including its versions and its instances' volumes. Shared
   * volumes are kept, unless `volumes` is true.
   */
  delete(
    id: string,
    options: ChangeOptions & {
      readonly volumes?: boolean | undefined;
      readonly keep_volumes?: boolean | undefined;
    } = {},
  ): Promise<Changed> {
    return this.routes.call("POST /services/delete", { ...options, id });
  }

  /** Kills instances of a service, given by instance ID, task ID or `instanceName`. */
  kill(
    id: string,
    instances: readonly string[],
    options: { mode?: KillMode } & Omit<ChangeOptions, "anyway"> = {},
  ): Promise<Killed> {
    return this.routes.call("POST /services/kill", { ...options, id, instance: instances });
  }

  /** Returns a deployment by its ID. */
  deployment(deployment: string, options: CallOptions = {}): Promise<Deployment> {
    return this.routes.call("GET /services/deployments/:deployment", { ...options, deployment });
  }

  /** Promotes a canary deployment, so that it updates the remaining instances. */
  promote(deployment: string, options: CallOptions = {}): Promise<Deployment> {
    return this.routes.call("POST /services/deployments/:deployment/promote", {
      ...options,
      deployment,
    });
  }

  /** Cancels and rolls back a deployment. With `keep`, stops it without rolling back. */
  cancel(deployment: string, options: { keep?: boolean } & CallOptions = {}): Promise<Deployment> {
    return this.routes.call("POST /services/deployments/:deployment/cancel", {
      ...options,
      deployment,
    });
  }

  /** Yields a deployment now and after each change, until it finishes. Reconnects automatically. */
  async *follow(
    deployment: string,
    options: FollowEventsOptions = {},
  ): AsyncGenerator<Deployment, void> {
    const open = (signal: AbortSignal) =>
      this.routes.open("GET /services/deployments/:deployment/events", { deployment, signal });
    for await (const { event, data } of followMessages(open, {
      ...options,
      ...this.routes.timing,
      isPatient: true,
    })) {
      if (event !== undefined) continue;
      const current: Deployment = JSON.parse(data);
      yield current;
      if (current.ended !== undefined) return;
    }
  }

  /** Returns the addresses of the instances that are ready for traffic. Unknown IDs are ignored. */
  async endpoints(options: EndpointFilter & CallOptions = {}): Promise<ServiceEndpoints[]> {
    const all: ServiceEndpoints[] = [];
    let cursor: string | undefined;
    do {
      const page: EndpointPage = await this.routes.call("GET /services/endpoints", {
        ...options,
        cursor,
      });
      all.push(...page.services);
      cursor = page.next;
    } while (cursor !== undefined);
    return all;
  }

  /** Yields the result of `endpoints` now and after each change. Reconnects automatically. */
  watchEndpoints({
    id,
    ...options
  }: EndpointFilter & FollowEventsOptions = {}): AsyncGenerator<readonly ServiceEndpoints[], void> {
    return watchEndpoints(
      {
        timing: this.routes.timing,
        open: (signal) => this.routes.open("GET /services/endpoints/events", { id, signal }),
        read: (changed, signal) => this.endpoints({ id: changed ?? id, signal }),
      },
      options,
    );
  }
}
