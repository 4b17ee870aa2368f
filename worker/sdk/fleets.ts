/** Manages a cluster's fleets. Use it as `operator.fleets`. */

import type { FleetList, FleetOrders, FleetReport } from "../protocol/fleets/fleets.ts";
import { SchedulerError } from "./error.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/** `operator.fleets`: machines that start when work waits, and stop when they are idle. */
export class Fleets extends RouteGroup {
  /** Lists the fleets, with each machine and the reason for its state. */
  list({ signal }: CallOptions = {}): Promise<FleetList> {
    return this.routes.call("GET /fleets", { signal });
  }

  /** Reports a runner's fleets, and returns the machines that it must start and stop. */
  async sync(fleets: readonly FleetReport[], { signal }: CallOptions = {}): Promise<FleetOrders> {
    try {
      return await this.routes.call("POST /fleets/sync", { signal }, { fleets });
    } catch (error) {
      // A master of 0.3.0 rejects the field `assumed`.
      const isInvalid = SchedulerError.is(error) && error.status === 400;
      if (!isInvalid || !fleets.some(({ assumed }) => assumed)) throw error;
      const older = fleets.map(({ assumed: _, ...report }) => report);
      return await this.sync(older, { signal });
    }
  }

  /** Pauses a fleet: it starts no machines, but still stops idle ones. */
  pause(name: string, { signal }: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /fleets/:name/pause", { name, signal });
  }

  /** Lets a fleet start machines again, also after failed starts or a deletion that has begun. */
  resume(name: string, { signal }: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /fleets/:name/resume", { name, signal });
  }

  /**
   * Deletes a fleet, once its work has ended and its runner has stopped its machines. With `force`,
   * it is deleted at once, and its machines stay on.
   */
  remove(
    name: string,
    { force, signal }: CallOptions & { readonly force?: boolean | undefined } = {},
  ): Promise<void> {
    return this.routes.call("DELETE /fleets/:name", { name, force, signal });
  }
}
