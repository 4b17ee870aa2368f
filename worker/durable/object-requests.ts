/** The master's calls whose responses are streams, and so cannot use RPC. */

import type { ObjectRequest } from "../ports/rpc.ts";
import { unreachable } from "../std/assert.ts";
import type { ReadService } from "./read-service.ts";
import { type SubscriptionHost, subscribeFramework, subscribeOperator } from "./subscriptions.ts";

export function serveRequest(
  asked: ObjectRequest,
  subscriptions: SubscriptionHost,
  reads: ReadService,
): Response | Promise<Response> {
  switch (asked.type) {
    case "SUBSCRIBE":
      return subscribeFramework(subscriptions, asked);
    case "OPERATOR_SUBSCRIBE":
      return subscribeOperator(subscriptions, asked);
    case "READ":
      return reads.long(asked);
    case "EXPORT":
      return reads.export(asked);
    case "DOCUMENT":
      return reads.document(asked);
    case "EVENTS":
      return reads.events(asked);
    default:
      return unreachable(asked);
  }
}
