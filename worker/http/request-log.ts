/** Gives each request an id, and logs under it. An ordinary request logs nothing. */

import { parseTraceparent, traceFields } from "../protocol/trace.ts";
import { type LogLevel, writeLog } from "../runtime/log.ts";
import { type Runtime, systemRuntime } from "../runtime/runtime.ts";
import type { EdgeAnswer, EdgeContext } from "./context.ts";

/** The id is always ours: a caller could otherwise file its lines under another's request. */
export function beginTrace(context: EdgeContext, runtime: Runtime = systemRuntime): void {
  const traceparent = parseTraceparent(context.req.raw.headers.get("traceparent"));
  context.set("nowMs", runtime.nowMs());
  context.set("trace", { requestId: runtime.uuid(), ...(traceparent && { traceparent }) });
}

/** Omits the query, which may be secret. */
export function logRequest(context: EdgeContext, level: LogLevel, message: string): void {
  const { method, path } = context.req;
  // A request can fail before the entrance has found its cluster and its caller.
  const { entry, principal, log = writeLog }: Partial<EdgeContext["var"]> = context.var;
  log(level, message, {
    component: "edge",
    cluster_id: entry?.id,
    method,
    path,
    principal: principal?.value,
    ...traceFields(context.get("trace")),
  });
}

/** Logs why a route could not serve a valid request. */
export function logIfUnavailable(context: EdgeContext, answer: EdgeAnswer): void {
  if (answer.status > 501 && typeof answer.body === "string")
    logRequest(context, "warn", answer.body);
}
