/**
 * Decides what a proxy serves. Every text that reaches a configuration is checked here, and a
 * service's mistake costs only that service its route.
 */

import { isIP } from "node:net";
import {
  addressText,
  type HostRoute,
  type ServiceEndpoints,
} from "../../../../../worker/protocol/services/endpoints.ts";
import {
  commaList,
  conflictText,
  HOSTNAME,
  HostTable,
  isRouteHost,
  isWildcard,
  labelRoute,
  PATH,
  PATH_RULE,
  portLabelsOf,
  prefixOf,
  routeText,
} from "../../../../../worker/protocol/services/hosts.ts";
import { cutText } from "../../../../../worker/std/cut-text.ts";
import type { Trust } from "../../../../host/http/trusted-proxies.ts";

const PLAIN_ID = /^\/[a-z\d][a-z\d./-]{0,200}$/;

/** What every proxy allows a request, so that a service behaves the same behind each. */
export const HEADER_KILOBYTES = 64;
export const IDLE_TIMEOUT = "1h";

/** How many a proxy skips in X-Forwarded-For. Without a bound, nginx would take quadratic time. */
export const LOOPBACK_HOPS = 4;

export interface ProxyOptions {
  /** An IP address. */
  readonly bind: string;
  /** Where virtual hosts are served. */
  readonly httpPort: number;
  /** Only for Caddy. */
  readonly hasHttps?: boolean;
  /** The ports that services may claim. */
  readonly ports: { readonly from: number; readonly to: number };
  /** Other programs listen on these. */
  readonly busyPorts?: readonly number[];
  /** Nobody has chosen the address or the services, so each port deserves a warning. */
  readonly warnsOfPorts?: boolean;
  readonly group?: string;
  readonly trust?: Trust;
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
  readonly addresses: readonly HostRoute[];
  /** Like `10.0.0.1:31000`, sorted. */
  readonly servers: readonly string[];
}

export interface Rule extends Pick<HostRoute, "path" | "isTextPrefix"> {
  readonly route: Route;
}

export interface VirtualHost {
  readonly host: string;
  /** The longest path first. The first that matches gets the request. */
  readonly rules: readonly Rule[];
}

interface Routing extends ProxyOptions, Pick<ProxyProgram, "passesTcp"> {
  /** By port: the service that has it. */
  readonly owners: Map<number, string>;
  readonly hosts: HostTable<ServiceEndpoints>;
  readonly problems: string[];
}

/** `services`: oldest first. `problems` are sentences that may hold users' text. */
export function proxyConfiguration(
  program: ProxyProgram,
  services: readonly ServiceEndpoints[],
  options: ProxyOptions,
): { readonly text: string; readonly problems: readonly string[] } {
  const owners = new Map([[options.httpPort, "the proxy's --http-port"]]);
  for (const port of options.busyPorts ?? []) owners.set(port, "another program on this machine");
  const routing: Routing = {
    ...options,
    passesTcp: program.passesTcp,
    owners,
    hosts: new HostTable(),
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

/** Wildcards come last. */
export function virtualHostsOf(routes: readonly Route[]): readonly VirtualHost[] {
  const hosts = new Map<string, VirtualHost["rules"]>();
  for (const route of routes) {
    for (const { host, path, isTextPrefix } of route.addresses)
      hosts.set(host, [...(hosts.get(host) ?? []), { path, isTextPrefix, route }]);
  }
  const sorted = [...hosts].sort(([a], [b]) => Number(isWildcard(a)) - Number(isWildcard(b)));
  return sorted.map(([host, given]) => {
    // `/api/` leaves `/api` to a rule for exactly that.
    const twins = new Set(given.map(({ path }) => `${path}/`));
    const rules = given.map(
      (it): Rule => (twins.has(it.path) ? { ...it, isTextPrefix: true } : it),
    );
    return { host, rules: rules.sort((a, b) => b.path.length - a.path.length) };
  });
}

/** A regular expression for the paths that a checked rule matches. */
export function prefixPattern(rule: Rule): string {
  return `^${prefixOf(rule).replaceAll(".", "[.]")}${rule.isTextPrefix ? "" : "(/|$)"}`;
}

/** A regular expression for the hosts that a checked wildcard covers. */
export function wildcardPattern(host: string): string {
  return `^[^.]+${host.slice(1).replaceAll(".", "[.]")}$`;
}

/** Reports what the configuration leaves out, and why. */
type Omitter = (what: string, why: string) => undefined;

function routeOf(service: ServiceEndpoints, index: number, routing: Routing): Route | undefined {
  const { id, labels } = service;
  const { protocols = [], servicePort, isHttp } = service.ports[index] ?? {};
  const label = (name: string) => labels[`HAPROXY_${index}_${name}`];
  const groups = commaList(label("GROUP") ?? labels.HAPROXY_GROUP);
  if (!protocols.includes("tcp") || (routing.group && !groups.includes(routing.group)))
    return undefined;
  const given = portLabelsOf(labels, index);
  if (!given.isEnabled) return undefined;
  const omit: Omitter = (what, why) =>
    void routing.problems.push(
      `service ${id}: the proxy configuration omits ${what}, because ${why}`,
    );
  const named = (name: string) => `the label HAPROXY_${index}_${name}`;
  const whole = `the service's port at index ${index}`;
  const claim = (port: number): boolean => {
    const owner = routing.owners.get(port);
    if (owner === undefined) routing.owners.set(port, id);
    else omit(`the proxy port ${port}`, `${owner} already uses it`);
    return owner === undefined;
  };
  const routes = service.routes?.filter(({ port }) => port === index) ?? [];
  const hasHosts = given.hosts.length + routes.length > 0;
  const mode = given.mode ?? (isHttp || hasHosts || !routing.passesTcp ? "http" : "tcp");
  if (mode !== "http" && mode !== "tcp")
    return omit(whole, `${named("MODE")} must be http or tcp, not ${quoted(mode)}`);
  if (mode === "tcp" && !routing.passesTcp)
    return omit(whole, `${named("MODE")} is tcp, which only --haproxy supports`);
  const paths = given.paths.filter((path) => isPath(path, omit));
  if (label("PATH") && given.hosts.length === 0)
    omit(`the paths in ${named("PATH")}`, `they need a hostname in ${named("VHOST")}`);
  const isUsable = (host: string, isValid: boolean, source: string) => {
    const what = `the hostname ${quoted(host)}`;
    if (mode === "tcp") return omit(what, `routing by hostname needs ${named("MODE")} to be http`);
    return isValid || omit(what, `it is not a valid hostname; correct ${source}`);
  };
  // `routes` repeats the labels, but only up to a limit, and not from an older control plane.
  const wanted = [
    ...given.hosts
      .filter((host) => isUsable(host, HOSTNAME.test(host), named("VHOST")))
      .flatMap((host) => paths.map((path) => labelRoute({ host, path, port: index }))),
    ...routes.filter(
      ({ host, path }) => isUsable(host, isRouteHost(host), "rimrock.hosts") && isPath(path, omit),
    ),
  ];
  const addresses = claimHosts(service, wanted, routing, omit);
  const asked = label("PORT") ?? servicePort?.toString();
  const { from, to } = routing.ports;
  const isAllowed = /^\d+$/.test(asked ?? "") && Number(asked) >= from && Number(asked) <= to;
  if (asked !== undefined && !isAllowed)
    omit(`the proxy port ${quoted(asked)}`, `it is outside --ports ${from}-${to}`);
  if (asked === undefined && !hasHosts)
    omit(whole, `it has no proxy port or hostname; set ${named("PORT")} or ${named("VHOST")}`);
  const port = isAllowed && claim(Number(asked)) ? Number(asked) : undefined;
  if (port !== undefined && routing.warnsOfPorts)
    routing.problems.push(
      `service ${id}: the proxy opens port ${port} on all of this machine's addresses; choose an address with --bind, or name the services to expose`,
    );
  if (port === undefined && addresses.length === 0) return undefined;
  const name = PLAIN_ID.test(id) ? id.slice(1).replaceAll("/", "_") : `service__${service.number}`;
  const servers = serversOf(service, index, omit);
  return { name: `${name}_${index}`, mode, port, addresses, servers };
}

/** Returns the routes that the service gets. */
function claimHosts(
  service: ServiceEndpoints,
  wanted: readonly HostRoute[],
  { hosts }: Routing,
  omit: Omitter,
): readonly HostRoute[] {
  const distinct = new Map<string, HostRoute>();
  // An older control plane repeats a label's route without saying that it is a text prefix.
  for (const route of wanted)
    if (!distinct.has(routeText(route))) distinct.set(routeText(route), route);
  return [...distinct.values()].filter((route) => {
    const conflict = hosts.claim(service, route);
    if (conflict === undefined) return true;
    const what = conflict.code === "ROLE" ? `the hostname ${quoted(route.host)}` : routeText(route);
    return omit(what, conflictText(conflict.code, conflict.owner.id));
  });
}

function isPath(path: string, omit: Omitter): true | undefined {
  return PATH.test(path) || omit(`the path ${quoted(path)}`, `a path ${PATH_RULE}`);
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

function quoted(text: string): string {
  return JSON.stringify(cutText(text, 80));
}
