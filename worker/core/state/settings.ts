import { type Realm, realms } from "../../api/realms.ts";
import type { BuildFacts } from "../../protocol/build-facts.ts";
import type { Amounts } from "../../protocol/records/records.ts";
import type { IsolationMode } from "../../protocol/tasks/isolation.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { defaultOutflowLimits, type OutflowLimits } from "./outflow.ts";

/** The deployment's settings; fixed until the object restarts. */
export interface MasterSettings {
  /** The address in SUBSCRIBED and the state documents. `ip` is empty if unknown. */
  readonly address: { readonly hostname: string; readonly ip: string; readonly port: number };
  /** The Mesos version reported to clients, which compare it as `N.N.N`. */
  readonly version: string;
  /** For the version documents; absent if the build did not record it. */
  readonly build?: BuildFacts;
  /** Agents in other regions are offered only to frameworks that ask for them. */
  readonly domain?: mesos.DomainInfo;
  /** Outstanding offers; undefined = unlimited. See decision 16. */
  readonly maxOffersPerFramework?: number;
  /** Offers older than this are rescinded; undefined = never. */
  readonly offerTimeoutMs?: number;
  /** The longest pause for an offer that is declined again and again; undefined = no backoff. */
  readonly maxOfferBackoffMs?: number;
  /** A framework whose stream ends has at least this long to return, whatever it asked for. */
  readonly minFailoverTimeoutMs?: number;
  /** There are no pings: an agent silent for the product of the two becomes unreachable. */
  readonly agentPing: { readonly timeoutMs: number; readonly maxTimeouts: number };
  /** How far frameworks' streams are sent ahead of their readers. */
  readonly outflow: OutflowLimits;
  /** Per resource-hour, in Mesos' units. */
  readonly prices?: Amounts;
  /** Name of the allocation policy of a new cluster. */
  readonly policy: string;
  /** The isolation mode of a new cluster. */
  readonly isolation?: IsolationMode;
  /** The parts of the API that serve callers without credentials. */
  readonly openRealms: readonly Realm[];
  readonly principalLimits: PrincipalLimits;
}

/** A principal may spend so many seconds' worth of a rate at once. */
export const BURST_SECONDS = 10;

/** What one authenticated principal may use. */
export interface PrincipalLimits {
  /** Per second. */
  readonly calls: number;
  /** Request bodies, per second. */
  readonly bytes: number;
  /** Subscriptions and agent registrations, per second. */
  readonly registrations: number;
  /** Open at the same time. */
  readonly streams: number;
}

/** How long an agent may be silent. */
export function agentSilenceMs({ agentPing }: Pick<MasterSettings, "agentPing">): number {
  return agentPing.timeoutMs * agentPing.maxTimeouts;
}

/**
 * On Cloudflare, runtime updates cut streams and every decline is a billed request. With these
 * pauses, a framework that declines 2,000 agents makes about 20 million requests a month.
 */
export const hostedSettings = { minFailoverTimeoutMs: 120_000, maxOfferBackoffMs: 300_000 };

export const defaultSettings: MasterSettings = {
  address: { hostname: "localhost", ip: "127.0.0.1", port: 5050 },
  version: "1.12.0",
  maxOffersPerFramework: 1_000,
  offerTimeoutMs: 600_000,
  agentPing: { timeoutMs: 15_000, maxTimeouts: 5 },
  outflow: defaultOutflowLimits,
  policy: "drf",
  openRealms: realms,
  principalLimits: { calls: 2_000, bytes: 16 * 1024 * 1024, registrations: 50, streams: 500 },
};
