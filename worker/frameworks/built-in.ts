/** A built-in framework: a pure core, and the HTTP views that its object serves. */

import type { Identity } from "../api/identity.ts";
import type { InstanceEntry, ServiceEntry } from "../protocol/link/endpoint-log.ts";
import type { Peer } from "../protocol/link/peers.ts";
import type { Traced } from "../protocol/trace.ts";
import type { Operator } from "../sdk/operator.ts";
import type { Change } from "../std/table.ts";
import type { Caller, Core, Kinds } from "./core/contract.ts";

export interface BuiltIn<K extends Kinds> {
  /** The name in its FrameworkInfo. */
  readonly frameworkName: string;
  readonly core: Core<K>;
  /** The request's path is relative to the cluster, and keeps its percent escapes. */
  serve(request: Request, visit: Visit<K>): Response | Promise<Response>;
  /**
   * The role in which the command will probably need offers. The host asks for them before the
   * step, so that the master's commit overlaps the step's. A wrong guess costs two calls.
   */
  expectedRole?(state: K["state"], caller: Caller, command: K["command"]): string | undefined;
  readonly endpoints?: EndpointSource<K["state"]>;
}

/** The addresses that the host publishes to agents, by the id of a service. */
export interface EndpointSource<State> {
  services(state: State): Iterable<string>;
  /** The services whose entries may depend on the changed row. */
  touchedBy(state: State, change: Change): Iterable<string>;
  /** A cheap estimate of the length of all its entries. */
  lengthOf(state: State, id: string): number;
  service(state: State, id: string): ServiceEntry | undefined;
  instances(state: State, id: string): ReadonlyMap<string, InstanceEntry>;
  peer?(state: State, id: string): Peer | undefined;
}

/** What a view may use while it answers one request. */
export interface Visit<K extends Kinds> {
  readonly caller: Identity & Traced;
  /** The caller's IP address. */
  readonly source: string;
  /** The cluster's URL as the caller reached it, without a trailing slash. */
  readonly clusterUrl: string;
  /** The master's public API, with the caller's rights. */
  readonly operator: Operator;
  frameworkId(): string | undefined;
  nowMs(): number;
  /** Lets the object do other work, such as starting a scheduled run, during a long response. */
  giveWay(): Promise<void>;
  /** For reading only, and only until the next `await`. */
  state(): K["state"];
  /** Takes a step. The object holds its answers back until the step is durable. */
  command(command: K["command"]): K["reply"];
  /**
   * Answers with server-sent events. `textOf` sees each durable step's notices. The host sends
   * signs of life, and ends the stream if its reader stalls or loses its credential. `onEnd` runs
   * outside any step, unless the object ends first.
   */
  stream(
    first: string,
    textOf: (notices: readonly K["notice"][]) => string,
    onEnd?: () => void,
  ): Response;
}
