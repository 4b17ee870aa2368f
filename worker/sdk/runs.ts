/** Commands that the cluster runs once, with nobody attached. Use it as `operator.runs`. */

import type { RunLogParameters } from "../protocol/http/cluster.ts";
import type {
  InstanceChoice,
  InstanceFilter,
  InstancePage,
  ListedRun,
  PeopleFilter,
  QueueFilter,
  Run,
  RunDefinition,
  RunFilter,
  RunFit,
  RunPage,
  RunPeople,
  RunQueue,
  RunUpdate,
} from "../protocol/runs/runs.ts";
import type { ShortRun } from "../protocol/short-form.ts";
import type { TaskSignal } from "../protocol/tasks/signals.ts";
import type { CallOptions } from "./master-client.ts";
import { type KeyedOptions, RouteGroup } from "./routes.ts";

/** `operator.runs`: manages runs, which are commands that the cluster executes once. */
export class Runs extends RouteGroup {
  /** Starts a run from a definition or its JSON string. Retries safely if no response arrives. */
  create(
    definition: RunDefinition | ShortRun | string,
    options: KeyedOptions = {},
  ): Promise<ListedRun> {
    return this.routes.callKeyed("POST /runs", options, definition);
  }

  /** Validates a definition and reports where it would run, without starting it. */
  plan(
    definition: RunDefinition | ShortRun | string,
    { signal }: CallOptions = {},
  ): Promise<RunFit> {
    return this.routes.call("POST /runs/plan", { signal }, definition);
  }

  /** Returns one page of runs, newest first. */
  list(options: RunFilter & CallOptions = {}): Promise<RunPage> {
    return this.routes.call("GET /runs", options);
  }

  /** Returns the pending runs of each role in launch order, with the reason for each. */
  queue(options: QueueFilter & CallOptions = {}): Promise<RunQueue> {
    return this.routes.call("GET /runs/queue", options);
  }

  /** Returns the people of each role, with their use, due, past use and limit. */
  people(options: PeopleFilter & CallOptions = {}): Promise<RunPeople> {
    return this.routes.call("GET /runs/people", options);
  }

  /** Returns a run with the status of its instances. */
  get(id: string, { signal }: CallOptions = {}): Promise<Run> {
    return this.routes.call("GET /runs/:id", { id, signal });
  }

  /** Returns one page of a run's instances, in the order of their numbers. */
  instances(id: string, options: InstanceFilter & CallOptions = {}): Promise<InstancePage> {
    return this.routes.call("GET /runs/:id/instances", { ...options, id });
  }

  /** Opens the log of one instance. Only `signal` limits the time; read or cancel the body. */
  log(id: string, options: RunLogParameters & Required<CallOptions>): Promise<Response> {
    return this.routes.open("GET /runs/:id/log", { ...options, id });
  }

  /** Queues the failed and killed instances of a run that has ended again. */
  retry(id: string, { signal }: CallOptions = {}): Promise<ListedRun> {
    return this.routes.call("POST /runs/:id/retry", { id, signal });
  }

  /** Sends a signal once to the main process of each running task. Delivery is not confirmed. */
  signal(
    id: string,
    name: TaskSignal,
    options: InstanceChoice & CallOptions = {},
  ): Promise<ListedRun> {
    return this.routes.call("POST /runs/:id/signal", { ...options, id, name });
  }

  /** Stops the running instances, and queues them again without using a retry. */
  requeue(id: string, options: InstanceChoice & CallOptions = {}): Promise<ListedRun> {
    return this.routes.call("POST /runs/:id/requeue", { ...options, id });
  }

  /** Holds, releases or changes a run that has not ended. */
  update(id: string, changes: RunUpdate, { signal }: CallOptions = {}): Promise<ListedRun> {
    return this.routes.call("POST /runs/:id/update", { id, signal }, changes);
  }

  /** Cancels a run's pending instances, and kills its running instances. */
  kill(id: string, { signal }: CallOptions = {}): Promise<ListedRun> {
    return this.routes.call("POST /runs/:id/kill", { id, signal });
  }

  /** Kills one instance, numbered from 1, without a retry. The others continue. */
  killInstance(id: string, instance: number, { signal }: CallOptions = {}): Promise<ListedRun> {
    const number = String(instance);
    return this.routes.call("POST /runs/:id/instances/:number/kill", { id, number, signal });
  }
}
