/** What `rimrock cluster check` asks the control plane to measure in a scratch cluster. */

/** The name of a scratch cluster. The number says for how many seconds its check may use it. */
export const SCRATCH_CLUSTER = /^rimrock-check-(\d{1,6})s-[0-9a-f]{12}$/;

/** A chain of calls stops here by itself, beyond every limit that Cloudflare is known to have. */
export const CHAIN_CALLS_MAX = 40;
/** How many calls to objects Cloudflare allows one event, by plan. */
export const CALLS_PER_EVENT = { free: 1_000, paid: 10_000 } as const;
export const EVICT_ALARM_SECONDS_MAX = 120;

export const probeSteps = [
  "objects",
  "relay",
  "times",
  "chain",
  "chain-from-alarm",
  "chain-from-frame",
  "second-alarm",
  "calls",
  "all-calls",
  "evict",
  "wake-up",
  "assets",
  "database",
  "bucket",
  "issuers",
  "own-address",
] as const;
export type ProbeStep = (typeof probeSteps)[number];

export interface ProbeQuery {
  readonly step: ProbeStep;
  /** For `evict`: when the alarm of the evicted master is due. */
  readonly alarm_seconds?: number | undefined;
}

/** Each step sets only its own fields. */
export interface ProbeResult {
  /** `objects`: the stateless Worker that served the request. */
  readonly edge?: ProbedEdge;
  /** `objects`, `relay` */
  readonly objects?: readonly ProbedObject[];
  /** `times`: medians of a call to the master, without and with a write to its disk. */
  readonly times?: { readonly callMs: number; readonly commitMs: number };
  /** The `chain` steps. Absent if the alarm or the frame did not come. */
  readonly chain?: ProbedChain;
  /** `second-alarm`: the delay of an alarm that was set during an alarm. Absent if none came. */
  readonly secondAlarmMs?: number;
  /**
   * `calls` goes just beyond the Free plan's limit, and `all-calls` beyond the paid plan's. On the
   * Free plan, `all-calls` makes none.
   */
  readonly calls?: ProbedCalls;
  /** `wake-up`. Absent if no alarm has fired since `evict`. */
  readonly wakeUp?: ProbedWakeUp;
  /** `assets` */
  readonly assets?: readonly { readonly path: string; readonly sha256: string }[];
  /** `database`, `bucket`, `issuers`: one for each that is configured. */
  readonly roundTrips?: readonly RoundTrip[];
}

export interface ProbedEdge {
  readonly isolate: string;
  /** The ID of the Worker's version. Only a hosted control plane has one. */
  readonly version?: string;
  readonly location?: string;
  /** `RIMROCK_PLAN` */
  readonly plan?: string;
  readonly jurisdiction?: string;
}

export interface ProbedObject {
  /** `master`, `relay`, `directory`, or a built-in framework. */
  readonly kind: string;
  /** Whether the object knows the name that it was called by. */
  readonly knowsName: boolean;
  readonly isolate: string;
  /** Changes when the object leaves memory. */
  readonly instance: string;
  readonly version?: string;
  readonly jurisdiction?: string;
  /** How many of this instance's calls the platform has refused for their depth or number. */
  readonly refusedCalls: number;
}

export interface ProbedChain {
  /** How many calls, each made by the receiver of the one before, arrived. */
  readonly calls: number;
  /** Why the next one did not. */
  readonly error?: string;
}

export interface ProbedCalls {
  /** How many calls of one event arrived. */
  readonly arrived: number;
  /** The most that an object makes for one event. */
  readonly needed: number;
  /** Why the next one did not arrive. */
  readonly error?: string;
  /** Whether an object repeats a call after this error. */
  readonly isRecognized?: boolean;
}

export interface ProbedWakeUp {
  readonly lateMs: number;
  /** False if a request had started the master before its alarm fired. */
  readonly startedByAlarm: boolean;
}

export interface RoundTrip {
  readonly name: string;
  readonly ms: number;
  readonly error?: string;
}
