/** What ties log lines to a request: its id, and its caller's trace (W3C Trace Context). */

import type { LogFields } from "../std/log-line.ts";

export const REQUEST_ID_HEADER = "X-Request-Id";
/** The name of an error, such as CLUSTER_NOT_FOUND. Unlike its message, that never changes. */
export const ERROR_CODE_HEADER = "Rimrock-Error";

export interface Traced {
  readonly requestId?: string;
  /** As `parseTraceparent` returns it. */
  readonly traceparent?: string;
}

/** Version, trace id, parent id and flags. Later versions may append more. */
const TRACEPARENT =
  /^(?!ff)([\da-f]{2})-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(-[^,]*)?$/;

/** Returns it in version 00. Undefined if it is invalid, which must not fail the request. */
export function parseTraceparent(text: string | null | undefined): string | undefined {
  if (!text) return undefined;
  const [whole, version, traceId, parentId, flags = "", more] = TRACEPARENT.exec(text.trim()) ?? [];
  if (version === undefined) return undefined;
  if (version === "00") return more === undefined ? whole : undefined;
  // Of a later version's flags, only "sampled" has a known meaning.
  return `00-${traceId}-${parentId}-0${Number.parseInt(flags, 16) & 1}`;
}

export function traceFields({ requestId, traceparent }: Traced): LogFields {
  const [, trace_id, span_id] = traceparent?.split("-") ?? [];
  return { request_id: requestId, trace_id, span_id };
}

/** The variable from which OpenTelemetry's tools take their parent. */
export function traceEnvironment({ traceparent }: Traced): Readonly<Record<string, string>> {
  return traceparent === undefined ? {} : { TRACEPARENT: traceparent };
}

/** On a 503 for a call to an agent: the agent has not received the call. */
export const UNDELIVERED_HEADER = "Rimrock-Undelivered";
