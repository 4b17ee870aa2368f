/** How a service fails its users. `rimrock status` and the alerts both report these. */

import type { Time } from "../records/records.ts";

export type ProblemCode =
  /** No instance is ready: an agent is unreachable, a process has ended, or a check fails. */
  | "lost"
  | "down"
  | "unhealthy"
  /** No instance is ready, although nothing has failed, as in an update, a drain or a move. */
  | "interrupted"
  /** It has failed three times in quick succession. */
  | "crashing"
  /** Its machines cannot reach each other, or a router cannot reach them. */
  | "network"
  /** As a router has measured. */
  | "requests_fail"
  | "requests_hang"
  /** A fifth of its requests or more fail, but not nearly all. */
  | "requests_partial"
  /** Some instances are ready, but another one needs an operator, or fails. */
  | "stuck"
  | "degraded";

export interface ServiceProblem {
  readonly id: string;
  readonly code: ProblemCode;
  readonly since: Time;
  /** Such as "Service /shop/web is down". */
  readonly summary: string;
  /** Sentences about a likely cause outside the service: a broken link, or another service. */
  readonly cause?: string | undefined;
  /** That other service, if it has a problem too. */
  readonly cause_id?: string | undefined;
  /** Sentences about the service itself. Empty if `cause` says all. */
  readonly why: string;
  /** Agents whose fault would explain it. Empty if `why` already names the unreachable agent. */
  readonly agent_ids: readonly string[];
}

/** Several services that fail for one reason. */
export interface SharedCause {
  readonly ids: readonly string[];
  readonly why: string;
}

export function someOf(ids: readonly string[]): string {
  return `${ids.slice(0, 3).join(", ")}${ids.length > 3 ? " and others" : ""}`;
}
