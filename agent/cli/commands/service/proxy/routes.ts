/**
 * Decides what a proxy serves. Every text that reaches a configuration is checked here, and a
 * service's mistake costs only that service its route.
 */

import { isIP } from "node:net";
import {
  addressText,
  type ServiceEndpoints,
} from "../../../../../worker/protocol/services/endpoints.ts";
import { cutText } from "../../../../../worker/std/cut-text.ts";

const VIRTUAL_HOST = /^(?=.{1,253}$)[a-z\d][a-z\d-]*(?:\.[a-z\d][a-z\d-]*)*$/;
const PATH = /^\/[\w./~-]{0,200}$/;
/** The values that marathon-lb reads as true. */
const TRUE = /^(?:true|t|yes|y)$/i;
const PLAIN_ID = /^\/[a-z\d][a-z\d./-]{0,200}$/;

/** What every proxy allows a request, so that a service behaves the same behind each. */
export const HEADER_KILOBYTES = 64;
export const IDLE_TIMEOUT = "1h";

export interface ProxyOptions {
  /** An IP address. */
  readonly bind: string;
  /** Where virtual hosts are served. */
  readonly httpPort: number;
  /** The ports that services may claim. */
  readonly ports: { readonly from: number; readonly to: number };
  readonly group?: string | undefined;
  /** Omits the global settings. */
  readonly isFragment: boolean;
}

export interface ProxyProgram {
  readonly passesTcp: boolean;
  lines(routes: readonly Route[], options: ProxyOptions): readonly string[];
}

/** One port of a service. */
export interface Route {
  readonly name: string;
  readonly mode: "http" | "tcp";
  readonly port: number | undefined;
  readonly addresses: readonly HostPath[];
  /** Like `10.0.0.1:31000`, sorted. */
  readonly servers: readonly string[];
}

/** The requests for a host name whose path starts with `path`. */
interface HostPath {
  readonly host: string;
  readonly path: string;
}

export interface VirtualHost {
  readonly host: string;
  /** The longest path first. The first that matches gets the request. */
  readonly rules: readonly { readonly path: string; readonly route: Route }[];
}

interface Routing extends ProxyOptions, Pick<ProxyProgram, "passesTcp"> {
  /** By port or virtual host: the service that has it. */
  readonly owners: Map<number | string, string>;
  /** By host name: the oldest service that uses it. */
  readonly firstUsers: Map<string, ServiceEndpoints>;
  readonly problems: string[];
}

/** `services`: oldest first. `problems` are sentences that may hold users' text. */
export function proxyConfiguration(
  program: ProxyProgram,
  services: readonly ServiceEndpoints[],
  options: ProxyOptions,
): { readonly text: string; readonly problems: readonly string[] } {
  const owners = new Map([[options.httpPort, "the proxy's --http-port"]]);
  const routing: Routing = {
    ...options,
    passesTcp: program.passesTcp,
    owners,
    firstUsers: new Map(),
    problems: [],
  };
  const routes = services.flatMap((service) => {
    const served = service.ports.flatMap((_, index) => routeOf(service, index, routing) ?? []);
    for (const name of served.length > 0 ? (service.ignoredLabels ?? []) : [])
      routing.problems.push(
        `service ${service.id}: the proxy ignores the unsupported label ${name}`,
      );
    return served;
  });
  const lines = ["# Written by rimrock service proxy.", ...program.lines(routes, options), ""];
  return { text: lines.join("\n"), problems: routing.problems };
}

export function virtualHostsOf(routes: readonly Route[]): readonly VirtualHost[] {
  const hosts = new Map<string, VirtualHost["rules"]>();
  for (const route of routes) {
    for (const { host, path } of route.addresses)
      hosts.set(host, [...(hosts.get(host) ?? []), { path, route }]);
  }
  return [...hosts].map(([host, rules]) => ({
    host,
    rules: rules.toSorted((a, b) => b.path.length - a.path.length),
  }));
}

/** A regular expression for the paths that start with a checked `path`. */
export function prefixPattern(path: string): string {
  return `^${path.replaceAll(".", "[.]")}`;
}

/** Reports what the configuration leaves out, and why. */
type Omitter = (what: string, why: string) => undefined;

function routeOf(service: ServiceEndpoints, index: number, routing: Routing): Route | undefined {
  const { id, labels } = service;
  const { protocols = [], servicePort, isHttp } = service.ports[index] ?? {};
  const label = (name: string) => labels[`HAPROXY_${index}_${name}`];
  const groups = listOf(label("GROUP") ?? labels.HAPROXY_GROUP);
  if (!protocols.includes("tcp") || (routing.group && !groups.includes(routing.group)))
    return undefined;
  if (!TRUE.test(label("ENABLED")?.trim() ?? "true")) return undefined;
  const omit: Omitter = (what, why) =>
    void routing.problems.push(
      `service ${id}: the proxy configuration omits ${what}, because ${why}`,
    );
  const named = (name: string) => `the label HAPROXY_${index}_${name}`;
  const whole = `the service's port at index ${index}`;
  const claim = (what: number | string): boolean => {
    const owner = routing.owners.get(what);
    if (owner === undefined) routing.owners.set(what, id);
    else
      omit(typeof what === "number" ? `the proxy port ${what}` : what, `${owner} already uses it`);
    return owner === undefined;
  };
  const names = listOf(label("VHOST")?.toLowerCase());
  const mode = label("MODE") ?? (isHttp || names.length > 0 || !routing.passesTcp ? "http" : "tcp");
  if (mode !== "http" && mode !== "tcp")
    return omit(whole, `${named("MODE")} must be http or tcp, not ${quoted(mode)}`);
  if (mode === "tcp" && !routing.passesTcp)
    return omit(whole, `${named("MODE")} is tcp, which only --haproxy supports`);
  const paths = pathsOf(label("PATH"), omit);
  if (label("PATH") && names.length === 0)
    omit(`the paths in ${named("PATH")}`, `they need a hostname in ${named("VHOST")}`);
  const addresses = names.flatMap((host) => {
    const what = `the hostname ${quoted(host)}`;
    if (mode === "tcp")
      return omit(what, `routing by hostname needs ${named("MODE")} to be http`) ?? [];
    if (!VIRTUAL_HOST.test(host))
      return omit(what, `it is not a valid hostname; correct ${named("VHOST")}`) ?? [];
    const first = routing.firstUsers.get(host) ?? service;
    // Otherwise another team could take over /login of an existing site.
    if (first.role !== service.role)
      return (
        omit(
          what,
          `${first.id} already uses it, and only services in the same role can share a hostname`,
        ) ?? []
      );
    routing.firstUsers.set(host, first);
    return paths
      .filter((path) => claim(path === "/" ? host : host + path))
      .map((path) => ({ host, path }));
  });
  const asked = label("PORT") ?? servicePort?.toString();
  const { from, to } = routing.ports;
  const isAllowed = /^\d+$/.test(asked ?? "") && Number(asked) >= from && Number(asked) <= to;
  if (asked !== undefined && !isAllowed)
    omit(`the proxy port ${quoted(asked)}`, `it is outside --ports ${from}-${to}`);
  if (asked === undefined && names.length === 0)
    omit(whole, `it has no proxy port or hostname; set ${named("PORT")} or ${named("VHOST")}`);
  const port = isAllowed && claim(Number(asked)) ? Number(asked) : undefined;
  if (port === undefined && addresses.length === 0) return undefined;
  const name = PLAIN_ID.test(id) ? id.slice(1).replaceAll("/", "_") : `service__${service.number}`;
  const servers = serversOf(service, index, omit);
  return { name: `${name}_${index}`, mode, port, addresses, servers };
}

/** As in marathon-lb, blanks separate several paths. */
function pathsOf(text: string | undefined, omit: Omitter): readonly string[] {
  const paths = new Set((text?.trim() || "/").split(/\s+/));
  return [...paths].filter(
    (path) =>
      PATH.test(path) ||
      omit(
        `the path ${quoted(path)}`,
        "a path must start with /, followed by at most 200 letters, digits and . _ ~ - /",
      ),
  );
}

/** An agent reports its own address, so that is checked too. */
function serversOf(
  { instances }: ServiceEndpoints,
  index: number,
  omit: Omitter,
): readonly string[] {
  const addresses = instances
    .flatMap((instance) => instance.addresses[index] ?? [])
    .filter((address) => {
      const { ip, port } = address;
      const isValid = isIP(ip) !== 0 && !ip.includes("%") && port >= 1 && port <= 65_535;
      return (
        isValid ||
        omit(
          `the instance at ${quoted(addressText(address))}`,
          "that is not a valid IP address and port",
        )
      );
    });
  return [...new Set(addresses.map(addressText))].sort();
}

function listOf(text = ""): readonly string[] {
  return [...new Set(text.split(",").map((word) => word.trim()))].filter((word) => word !== "");
}

function quoted(text: string): string {
  return JSON.stringify(cutText(text, 80));
}
