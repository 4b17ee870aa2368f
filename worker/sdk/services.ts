/** Deploys and inspects a cluster's services. Use it as `operator.services`. */

import type {
  Changed,
  ChangeParameters,
  Deployment,
  DrainPlan,
  Imported,
  ImportParameters,
  Killed,
  KillMode,
  MarathonExport,
  Page,
  PageRequest,
  Service,
  ServiceFilter,
  ServiceInstance,
  ServicePage,
  ServiceVersion,
  Stray,
} from "../protocol/services/answers.ts";
import type {
  EndpointFilter,
  EndpointPage,
  ServiceEndpoints,
} from "../protocol/services/endpoints.ts";
import type { RunSpec, ServiceFile } from "../protocol/services/run-spec.ts";
import type { ShortService } from "../protocol/short-form.ts";
import { type FollowEventsOptions, followMessages } from "./follow-events.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";
import { watchEndpoints } from "./watch-endpoints.ts";

export type ChangeOptions = ChangeParameters & CallOptions;
type PageOptions = PageRequest & CallOptions;

/** Every method rejects with a `SchedulerError` on failure. */
export class Services extends RouteGroup {
  list(options: ServiceFilter & CallOptions = {}): Promise<ServicePage> {
    return this.routes.call("GET /services", options);
  }

  get(id: string, options: CallOptions = {}): Promise<Service> {
    return this.routes.call("GET /services/service", { ...options, id });
  }

  instances(id: string, options: PageOptions = {}): Promise<Page<"instances", ServiceInstance>> {
    return this.routes.call("GET /services/instances", { ...options, id });
  }

  /** In Prometheus' text format. `records.metrics` includes them. */
  async metrics(options: CallOptions = {}): Promise<string> {
    return new TextDecoder().decode(
      (await this.routes.bytes("GET /services/metrics", options)).data,
    );
  }

  /** `kill` takes their ids. */
  strays(options: CallOptions = {}): Promise<{ readonly strays: readonly Stray[] }> {
    return this.routes.call("GET /services/strays", options);
  }

  /** What `operator.drainAgent` would do to services. `agent` has the ids of the agents. */
  drainPlan(agent: readonly string[], options: CallOptions = {}): Promise<DrainPlan> {
    return this.routes.call("GET /services/drain-plan", { ...options, agent });
  }

  /** Newest first. */
  versions(id: string, options: PageOptions = {}): Promise<Page<"versions", ServiceVersion>> {
    return this.routes.call("GET /services/versions", { ...options, id });
  }

  definition(id: string, options: { version?: string } & CallOptions = {}): Promise<RunSpec> {
    return this.routes.call("GET /services/definition", { ...options, id });
  }

  /** The deployments of all services, newest first. */
  deployments(options: PageOptions = {}): Promise<Page<"deployments", Deployment>> {
    return this.routes.call("GET /services/deployments", options);
  }

  /** A service's deployments, newest first. */
  history(id: string, options: PageOptions = {}): Promise<Page<"deployments", Deployment>> {
    return this.routes.call("GET /services/deployments", { ...options, id });
  }

  /** Creates or replaces apps, pods and groups, in one deployment. A string is their JSON. */
  deploy(
    file: ServiceFile | ShortService | readonly (ServiceFile | ShortService)[] | string,
    options: ChangeOptions = {},
  ): Promise<Changed> {
    return this.routes.call("POST /services", options, file);
  }

  /** Deploys what it can of a Marathon's definitions, and reports the rest. */
  import(found: MarathonExport, options: ImportParameters & CallOptions = {}): Promise<Imported> {
    return this.routes.call("POST /services/import", options, found);
  }

  scale(id: string, instances: number, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/scale", { ...options, id, instances });
  }

  /** Scales to 0. Volumes stay, and `start` returns to today's number of instances. */
  stop(id: string, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/stop", { ...options, id });
  }

  start(id: string, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/start", { ...options, id });
  }

  restart(id: string, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/restart", { ...options, id });
  }

  /** Deploys an older version: by default the last that differs in more than its count. */
  rollback(id: string, options: { version?: string } & ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/rollback", { ...options, id });
  }

  /** Deletes a service or a whole group, with versions and persistent volumes. */
  delete(id: string, options: ChangeOptions = {}): Promise<Changed> {
    return this.routes.call("POST /services/delete", { ...options, id });
  }

  /** An instance is named by its id, a task's id, or its `instanceName`. */
  kill(
    id: string,
    instances: readonly string[],
    options: { mode?: KillMode } & Omit<ChangeOptions, "anyway"> = {},
  ): Promise<Killed> {
    return this.routes.call("POST /services/kill", { ...options, id, instance: instances });
  }

  deployment(deployment: string, options: CallOptions = {}): Promise<Deployment> {
    return this.routes.call("GET /services/deployments/:deployment", { ...options, deployment });
  }

  /** Lets a deployment go on beyond its canaries. */
  promote(deployment: string, options: CallOptions = {}): Promise<Deployment> {
    return this.routes.call("POST /services/deployments/:deployment/promote", {
      ...options,
      deployment,
    });
  }

  /** Ends a deployment and takes it back or, with `keep`, leaves things as they are. */
  cancel(deployment: string, options: { keep?: boolean } & CallOptions = {}): Promise<Deployment> {
    return this.routes.call("POST /services/deployments/:deployment/cancel", {
      ...options,
      deployment,
    });
  }

  /** Yields the deployment now and after each change, until it ends. Reconnects by itself. */
  async *follow(
    deployment: string,
    options: FollowEventsOptions = {},
  ): AsyncGenerator<Deployment, void> {
    const open = (signal: AbortSignal) =>
      this.routes.open("GET /services/deployments/:deployment/events", { deployment, signal });
    for await (const { event, data } of followMessages(open, { ...options, isPatient: true })) {
      if (event !== undefined) continue;
      const current: Deployment = JSON.parse(data);
      yield current;
      if (current.ended !== undefined) return;
    }
  }

  /** The addresses of the instances that take requests. Ids that name nothing are skipped. */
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

  /** Yields all those endpoints now and after each change. Reconnects by itself. */
  watchEndpoints({
    id,
    ...options
  }: EndpointFilter & FollowEventsOptions = {}): AsyncGenerator<readonly ServiceEndpoints[], void> {
    return watchEndpoints(
      {
        open: (signal) => this.routes.open("GET /services/endpoints/events", { id, signal }),
        read: (changed, signal) => this.endpoints({ id: changed ?? id, signal }),
      },
      options,
    );
  }
}
