/**
 * How the services' endpoints travel from the services framework, through a relay, to agents.
 *
 * The endpoints are a table with one entry for each service and each of its instances. A *version*
 * is a digest of that table, so it means the same after any sleep, restart or import. A *step*
 * leads from one version to another. The whole table is just the steps from `NO_VERSION`.
 */

import type { Address, InstanceHost, PortRoute, ServiceEndpoints } from "../services/endpoints.ts";
import type { PublishedPort } from "../services/network-options.ts";
import type { Segment } from "../services/task-fields.ts";
import type { OpenPort } from "../tasks/segments.ts";
import type { EndpointChanges } from "./messages.ts";
import type { Peer } from "./peers.ts";

/** The version of a reader that has nothing. */
export const NO_VERSION = "";
/** Ends the version of a table in the middle of a change, which readers must not use yet. */
export const PARTIAL = "+";
/** The key of a service's own entry. The other keys are the ids of its instances. */
export const SERVICE_KEY = "";
/** An agent's `Peer` has this key, under this prefix and the agent's ID. Older readers skip it. */
export const PEER_KEY = "peer:";
/** In characters, for a step and for a message. A relay may send 1,000 messages at once. */
export const STEP_LENGTH = 32_000;
/** Readers that are further behind than this get the whole table again. */
const HISTORY_LENGTH = 2_000_000;

/** Without `ports`, the table has no room for the service, and readers must fetch it themselves. */
export type ServiceEntry = Pick<ServiceEndpoints, "number" | "role" | "routes"> &
  Partial<Pick<ServiceEndpoints, "ports">> & { readonly private?: PrivateEntry };

/** For a service on the private network. */
export interface PrivateEntry {
  readonly aliases: readonly string[];
  readonly published: readonly PortRoute[];
  /** Those with a `hostIp`. In `published`, an earlier release would open them on all addresses. */
  readonly bound?: readonly PortRoute[];
  /** The published ports on which its instances see their clients' addresses. */
  readonly redirected?: readonly PublishedPort[];
  /** With segments: the places of the ports that only an instance's own machine may use. */
  readonly local?: readonly number[];
  /** The other ports, with the numbers that its instances of any version listen on. */
  readonly shared?: readonly OpenPort[];
  readonly segments?: readonly Segment[];
  /** With segments: the IDs of its instances, oldest first. A missing instance's is empty. */
  readonly numbered?: readonly string[];
  /** The launches that have started, each as the instance's ID, a dot and its incarnation. */
  readonly running: readonly string[];
  /** The launches that its stable address prefers. */
  readonly ready: readonly string[];
}

export interface InstanceEntry extends Omit<InstanceHost, "id"> {
  /** Set while it is an endpoint. */
  readonly addresses?: readonly (Address | null)[] | undefined;
  /** The same ports on the private network, if its agent has WireGuard or it has segments. */
  readonly tunneled?: readonly (Address | null)[] | undefined;
  /** It counts among the members of a set. */
  readonly isMember?: true;
}

export type Entry = ServiceEntry | InstanceEntry | Peer;

/** Null deletes the entry. */
export type EntryChange = [service: string, key: string, Entry | null];

export interface Step {
  readonly from: string;
  readonly to: string;
  /** A list of `EntryChange` as JSON, which relays pass on unread. */
  readonly changes: string;
}

/** The recent steps. From every version that it knows, they lead to the current one. */
export class EndpointLog {
  /** Undefined until the first `extend`. */
  version: string | undefined;
  /** By `from`, oldest first. A version may recur, and then its newest step counts. */
  readonly #steps = new Map<string, Step>();
  #length = 0;
  #wholeLength = 0;

  /** `steps` begin at the current version or at `NO_VERSION`, and end at `version`. */
  extend(steps: readonly Step[], version: string): void {
    const added = steps.reduce((sum, { changes }) => sum + changes.length, 0);
    if (steps[0]?.from === NO_VERSION) this.#wholeLength = added;
    for (const step of steps) {
      this.#delete(step.from);
      this.#steps.set(step.from, step);
      this.#length += step.changes.length;
    }
    this.version = version;
    for (const from of this.#steps.keys()) {
      if (this.#length <= HISTORY_LENGTH + this.#wholeLength) break;
      this.#delete(from);
    }
  }

  /** The steps to the current version, up to `lengthMax`. Undefined if `version` is unknown. */
  after(version: string, lengthMax = Number.POSITIVE_INFINITY): Step[] | undefined {
    const steps: Step[] = [];
    let length = 0;
    for (let at = version; at !== this.version;) {
      const step = this.#steps.get(at);
      if (step === undefined) return undefined;
      length += step.changes.length;
      if (steps.length > 0 && length > lengthMax) break;
      steps.push(step);
      at = step.to;
    }
    return steps;
  }

  #delete(from: string): void {
    this.#length -= this.#steps.get(from)?.changes.length ?? 0;
    this.#steps.delete(from);
  }
}

/** The message for an agent that has `version`. */
export function messageOf(version: string, steps: readonly Step[]): EndpointChanges {
  return {
    base: steps[0]?.from ?? version,
    version: steps.at(-1)?.to ?? version,
    changes: steps.map(({ changes }) => changes),
  };
}
