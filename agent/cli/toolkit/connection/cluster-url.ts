/** A cluster's URL is its deployment's URL, followed by `/c/NAME` unless the host name chooses. */
import { isIPv4 } from "node:net";
import { CLUSTER_NAME } from "../../../../worker/protocol/deployment.ts";
import { failUsage } from "../command.ts";

/** Without user, query and trailing slash. */
export function plainUrl(url: string): string {
  const { origin, pathname } = new URL(url);
  return `${origin}${pathname.replace(/\/+$/, "")}`;
}

export function deploymentUrl(url: string): string {
  return plainUrl(url).replace(/(?<!\/)\/c\/[^/]+$/, "");
}

/** The URL of the cluster `name` in the same deployment; `url` itself without a name. */
export function clusterUrl(url: string, name: string | undefined): string {
  if (name === undefined) return url;
  if (CLUSTER_NAME.test(name)) return `${deploymentUrl(url)}/c/${name}`;
  failUsage(
    `"${name}" is not a valid cluster name: use lowercase letters, digits and hyphens (not first or last)`,
  );
}

/** `host`: a name or an address. */
export function isLoopbackHost(host: string): boolean {
  return isIPv4(host) ? host.startsWith("127.") : /^(?:localhost|::1|\[::1\])$/i.test(host);
}
