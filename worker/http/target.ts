/** Splits a request's URL into what chooses the cluster and what chooses the route. */

export interface Target {
  /** In lower case, without the port. */
  readonly host: string;
  /** The name in `/c/NAME`, and that prefix or else "". */
  readonly clusterName: string | undefined;
  readonly prefix: string;
  readonly path: string;
}

/** `new URL` would cost more than all the rest of the routing. */
const URL_PARTS = /:\/\/([^/]*?)\.?(?::\d*)?(?=\/)(\/c\/([a-z0-9-]{1,63})(?=[/?#]|$))?([^?#]*)/;

export function targetOf(url: string): Target {
  const [, host = "", prefix = "", clusterName, rest = ""] = URL_PARTS.exec(url) ?? [];
  const path = rest
    // As in Mesos, every route also exists below `/master`.
    .replace(/^\/master(?=\/|$)/, "")
    // Some clients encode the parentheses in an actor's name.
    .replace(/^\/registrar%281%29\//, "/registrar(1)/")
    .replace(/(?<!\/)\/+$/, "");
  return { host: host.toLowerCase(), clusterName, prefix, path: path || "/" };
}
