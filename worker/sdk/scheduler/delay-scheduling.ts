/**
 * Delay scheduling: a task that would rather run on certain agents (its data is there) lets offers
 * of other agents pass for a bounded time. Since tasks end all the time, waiting a little usually
 * brings an offer of a preferred agent, and locality rises to nearly all tasks at a small cost in
 * waiting.
 *
 * Source: Zaharia et al., "Delay Scheduling: A Simple Technique for Achieving Locality and Fairness
 * in Cluster Scheduling", EuroSys 2010, algorithm 2 with its levels: node, then rack, then
 * anywhere.
 *
 * A task's clock starts with the first offer that it skips.
 */

/** Whether an agent is a task's preferred agent, is in a preferred rack, or is neither. */
export type Locality = "AGENT" | "RACK" | "ANY";

/** How long a task waits for an offer close to its data. */
export interface DelayPolicy {
  /** How long to wait for a preferred agent before accepting a preferred rack. */
  readonly agentWaitMs: number;
  /** How much longer to wait for a preferred rack before accepting any agent. */
  readonly rackWaitMs: number;
}

/** Where a task prefers to run. */
export interface Preference {
  /** The IDs or hostnames of the agents that have the task's data. Empty for no preference. */
  readonly agents: ReadonlySet<string>;
  /** The racks of those agents. Empty to ignore racks. */
  readonly racks: ReadonlySet<string>;
}

/** The agent and rack that an offer is for, named in the same way as in `Preference`. */
export interface OfferPlace {
  readonly agent: string;
  readonly rack?: string;
}

/** Whether to accept an offer. If not, `takesAnyAtMs` is when the task will accept any agent. */
export type DelayDecision =
  | { readonly take: true; readonly locality: Locality }
  | { readonly take: false; readonly takesAnyAtMs: number };

/** Returns how close an offer's agent is to the task's preferred agents and racks. */
export function localityOf(preference: Preference, place: OfferPlace): Locality {
  if (preference.agents.has(place.agent)) return "AGENT";
  if (place.rack !== undefined && preference.racks.has(place.rack)) return "RACK";
  return "ANY";
}

/**
 * Decides whether a task should accept an offer or wait for one closer to its data. It keeps no
 * state. `waitingSinceMs` is when the task first skipped an offer, or undefined if it has not.
 */
export function decideDelay(
  policy: DelayPolicy,
  preference: Preference,
  place: OfferPlace,
  time: { readonly nowMs: number; readonly waitingSinceMs: number | undefined },
): DelayDecision {
  const locality = localityOf(preference, place);
  const sinceMs = time.waitingSinceMs ?? time.nowMs;
  const waitedMs = time.nowMs - sinceMs;
  const hasPreference = preference.agents.size > 0 || preference.racks.size > 0;
  const hasRacks = preference.racks.size > 0;
  const anyAfterMs = policy.agentWaitMs + (hasRacks ? policy.rackWaitMs : 0);
  const takes =
    !hasPreference ||
    locality === "AGENT" ||
    (locality === "RACK" && waitedMs >= policy.agentWaitMs) ||
    waitedMs >= anyAfterMs;
  return takes ? { take: true, locality } : { take: false, takesAnyAtMs: sinceMs + anyAfterMs };
}

/**
 * Delay scheduling: lets tasks skip offers for a limited time while they wait for an agent close to
 * their data. Tracks the waiting time by any key, such as a task ID or a job ID.
 */
export class DelayScheduling<K> {
  readonly #policy: DelayPolicy;
  readonly #waitingSinceMs = new Map<K, number>();

  /** `policy` sets the waiting times. */
  constructor(policy: DelayPolicy) {
    this.#policy = policy;
  }

  /**
   * Decides whether `key` should accept an offer, and starts its waiting time if not.
   *
   * The waiting time resets after a launch on a preferred agent. It does not reset after a launch
   * elsewhere, so a job that has already waited does not wait again for each of its tasks.
   */
  offered(key: K, preference: Preference, place: OfferPlace, nowMs: number): DelayDecision {
    const waitingSinceMs = this.#waitingSinceMs.get(key);
    const decision = decideDelay(this.#policy, preference, place, { nowMs, waitingSinceMs });
    if (!decision.take && waitingSinceMs === undefined) this.#waitingSinceMs.set(key, nowMs);
    if (decision.take && decision.locality === "AGENT") this.#waitingSinceMs.delete(key);
    return decision;
  }

  /** Discards the waiting time of `key`. Call it when the key has no more pending tasks. */
  forget(key: K): void {
    this.#waitingSinceMs.delete(key);
  }
}
