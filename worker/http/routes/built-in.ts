/** Passes a request on to a built-in framework, once the master has admitted its caller. */

import { entranceErrors } from "../../api/access-errors.ts";
import { BUILT_IN_CHANGE, type BuiltInEndpoint } from "../../api/master-endpoints.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { REQUEST_BYTES } from "../../protocol/limits.ts";
import { ok } from "../../std/result.ts";
import { type Route, requestOf } from "../context.ts";
import { isCrossSite } from "../shown.ts";
import { targetOf } from "../target.ts";

/** No credential travels on. */
const PASSED_HEADER = /^(?:accept|content-type|if-match|if-none-match|last-event-id|user-agent)$/;

export function builtInRoute({
  builtIn,
  kind,
  foreignRoot = "",
  permission,
}: BuiltInEndpoint): Route {
  return async (context) => {
    const { method, url, headers } = context.req.raw;
    const isRead = method === "GET" || method === "HEAD";
    // Otherwise any page could run commands in an open cluster that its reader can reach.
    if (!isRead && context.var.principal.proof === undefined && isCrossSite(headers, url))
      return entranceErrors.CROSS_SITE_CHANGE();
    const body = isRead ? ok(undefined) : await requestOf(context).bytes(REQUEST_BYTES);
    if (!body.ok) return body.error;
    const { cluster } = context.var;
    // The framework's own requests to the master do not carry this body.
    const { reserved: _, ...principal } = context.var.principal;
    const call = `${isRead ? "READ" : "CHANGE"}_${builtIn.toUpperCase()}`;
    const caller = await cluster.master.admit(
      principal,
      call,
      isRead || kind === "CHANGE" ? permission : BUILT_IN_CHANGE.permission,
    );
    if (!caller.ok) return refusedCall(caller.error);
    // The framework is read after this, and announces its later changes with higher numbers.
    if (isRead) context.set("readAt", caller.cursor);
    const { prefix, path } = targetOf(url);
    const { origin, search } = new URL(url);
    return cluster.framework(builtIn).request(
      {
        type: "VISIT",
        caller: caller.value,
        clusterUrl: origin + prefix,
        method,
        path: (path.startsWith(foreignRoot) ? path : foreignRoot + path) + search,
        headers: Object.fromEntries([...headers].filter(([name]) => PASSED_HEADER.test(name))),
      },
      body.value,
    );
  };
}
