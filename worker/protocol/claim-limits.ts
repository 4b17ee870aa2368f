/** What the master accepts in one claim. */

export const CLAIM_COUNT_MAX = 100_000;
export const CLAIM_KINDS_MAX = 16;
export const CLAIM_PORTS_MAX = 64;
export const CLAIM_AMOUNT_MAX = 1e9;
export const CLAIM_LIMIT_SECONDS_MAX = 10 * 365 * 86_400;
/** For ids of claims and agents, keys of budgets, units, and names of resources. */
export const CLAIM_NAME_LENGTH_MAX = 512;
/** A longer `gpuModel` would not fit into a claim's regular expression. */
export const GPU_MODEL_LENGTH = 64;
/** How many services may run first on an agent that enters service. */
export const EVERY_AGENT_MAX = 64;
/** The longest that the master keeps the resources of an ended task. */
export const KEPT_MAX_MS = 86_400_000;
/** The same for a framework that does not respond, and by default for a service. */
export const KEPT_MS = 900_000;

/** The executor ID of the MESSAGE that asks a built-in framework to repeat its REQUEST. */
export const RIGHTS_NOTICE = "rimrock/rights";
/** Of the MESSAGE that tasks are preempted for a service. Its data is a `PreemptionNotice`. */
export const PREEMPTION_NOTICE = "rimrock/preemption";

export interface PreemptionNotice {
  readonly claimId: string;
  readonly endsMs: number;
}

/** Begins the ID of a claim for the room of a service whose volume is moved or restored. */
export const VOLUME_CLAIM_PREFIX = "volume:";
const SERVICE_PREFIX = "service:";

export function serviceClaimId(serviceId: string): string {
  return SERVICE_PREFIX + serviceId;
}

export function serviceOfClaim(claimId: string): string {
  return claimId.slice(SERVICE_PREFIX.length);
}
