/** What runs and jobs share: how their attempts are stopped, delayed and replaced. */

/** Retry n, from 1, waits `seconds * factor ** (n - 1)`, and at most `maxSeconds`. */
export interface Backoff {
  /** The delay before the first retry. Default: 10. */
  readonly seconds: number;
  /** Each further retry multiplies the delay by this. Default: 2. */
  readonly factor: number;
  /** The longest delay. Default: 3600. */
  readonly maxSeconds: number;
}

export const DEFAULT_BACKOFF: Backoff = { seconds: 10, factor: 2, maxSeconds: 3_600 };
/** For runs with retries, and for gangs. */
export const UNREACHABLE_SECONDS = 120;
/** How long the other machines have to follow one that has returned. */
export const RETURN_WINDOW_MS = 60_000;
/** At a time limit. It equals the agent's default for any other kill. */
export const GRACE_SECONDS = 3;

/** An attempt whose agent is unreachable. */
export interface UnreachableAttempt {
  readonly agent: { readonly id: string; readonly hostname: string };
  /** ISO 8601. */
  readonly since: string;
  /** What happens next, and when. */
  readonly message: string;
  /** Set if the work is stuck: the words after `rimrock` that free it. */
  readonly command?: readonly string[] | undefined;
}
