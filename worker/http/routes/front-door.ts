/**
 * The local front door reports here that a client hung up; workerd itself would only notice at its
 * next write. Without the front door's key the path does not exist.
 */
import { ACCEPTED } from "../../api/answer.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import { requestErrors } from "../../api/request-errors.ts";
import { CALL_NAME_HEADER } from "../../ports.ts";
import type { RelayId, StreamId } from "../../protocol/ids.ts";
import type { Route } from "../context.ts";

export function hangUpRoute(key: string | undefined): Route {
  return async (context) => {
    const { method, headers } = context.req.raw;
    const hasKey = key !== undefined && headers.get("Rimrock-Front-Door") === key;
    if (!hasKey) return edgeErrors.NOT_FOUND(context.req.path);
    if (method !== "POST") return requestErrors.METHOD_NOT_ALLOWED(method, "POST");
    const { master, relay } = context.get("cluster");
    // The headers are copied from the abandoned answer. The objects ignore unknown ids.
    const call = /^(relay-[1-9]\d{0,5})\/([\w-]+)$/.exec(headers.get(CALL_NAME_HEADER) ?? "");
    const [, relayId, callId = ""] = call ?? [];
    if (relayId) await relay(relayId as RelayId).callerHungUp(relayId as RelayId, callId);
    else await master.hungUp((headers.get("Mesos-Stream-Id") ?? "") as StreamId);
    return ACCEPTED;
  };
}
