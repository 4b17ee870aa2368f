/**
 * Which service gets the requests for a hostname. The control plane, the agents' routers and
 * `rimrock service proxy` share these rules.
 */

import type { HostRoute, ServiceEndpoints, ServicePort } from "./endpoints.ts";

/** For one service, because every agent with a copy of the endpoints gets them. */
export const ROUTES_MAX = 100;
export const HOSTNAME = /^(?=.{1,253}$)[a-z\d][a-z\d-]*(?:\.[a-z\d][a-z\d-]*)*$/;
export const PATH = /^\/[\w./~-]{0,200}$/;
export const PATH_RULE = "must start with /, followed by at most 200 letters, digits and . _ ~ - /";
/** The values that marathon-lb reads as true. */
const TRUE = /^(?:true|t|yes|y)$/i;

/** `*.example.com` stands for exactly one more label, as in a TLS certificate. */
export function isWildcard(host: string): boolean {
  return host.startsWith("*.");
}

export function isRouteHost(host: string): boolean {
  return HOSTNAME.test(isWildcard(host) ? host.slice(2) : host);
}

/** The wildcard that covers a host. */
export function wildcardOf(host: string): string {
  return host.replace(/^[^.]+\./, "*.");
}

export function routeText({ host, path }: Pick<HostRoute, "host" | "path">): string {
  return path === "/" ? host : host + path;
}

export function labelRoute(route: HostRoute): HostRoute {
  return route.path === "/" ? route : { ...route, isTextPrefix: true };
}

/** The text that a request's path must start with. */
export function prefixOf({ path, isTextPrefix }: Pick<HostRoute, "path" | "isTextPrefix">): string {
  return !isTextPrefix && path.endsWith("/") ? path.slice(0, -1) : path;
}

/** `target` may have a query. */
function matches(route: HostRoute, target: string): boolean {
  if (route.path === "/") return true;
  const prefix = prefixOf(route);
  return (
    target.startsWith(prefix) && (route.isTextPrefix ?? "/?".includes(target.charAt(prefix.length)))
  );
}

/** The index of the port that gets requests unless a route names another. */
export function defaultPortOf(ports: readonly ServicePort[]): number | undefined {
  const tcp = [...ports.entries()].filter(([, { protocols }]) => protocols.includes("tcp"));
  return (tcp.find(([, { isHttp }]) => isHttp) ?? tcp[0])?.[0];
}

/** What marathon-lb's labels say about the port at `index`. Nothing in it is checked. */
export function portLabelsOf(
  labels: ServiceEndpoints["labels"],
  index: number,
): { isEnabled: boolean; mode?: string; hosts: string[]; paths: string[] } {
  const label = (name: string) => labels[`HAPROXY_${index}_${name}`];
  return {
    isEnabled: TRUE.test(label("ENABLED")?.trim() ?? "true"),
    mode: label("MODE"),
    hosts: commaList(label("VHOST")?.toLowerCase()),
    paths: [...new Set((label("PATH")?.trim() || "/").split(/\s+/))],
  };
}

export function commaList(text = ""): string[] {
  return [...new Set(text.split(",").map((word) => word.trim()))].filter((word) => word !== "");
}

export type Claimant = Pick<ServiceEndpoints, "id" | "role">;

export interface Claim<Service> {
  readonly service: Service;
  readonly route: HostRoute;
}

/** ROLE: the owner has the hostname, and is in another role. PATH: it has this very path. */
export interface Conflict<Service> {
  readonly code: "ROLE" | "PATH";
  readonly owner: Service;
}

export function conflictText(code: Conflict<unknown>["code"], owner: string): string {
  const rule = ", and only services in the same team can share a hostname";
  return `${owner} already uses it${code === "ROLE" ? rule : ""}`;
}

/** The routes that are in effect. Claim them in the order of the services' age, oldest first. */
export class HostTable<Service extends Claimant> {
  /** By host, the longest path first. */
  readonly #claims = new Map<string, Claim<Service>[]>();

  /** `services`: oldest first. */
  static of<Service extends Claimant & Pick<ServiceEndpoints, "routes">>(
    services: Iterable<Service>,
  ): HostTable<Service> {
    const table = new HostTable<Service>();
    for (const service of services)
      for (const route of service.routes ?? []) table.claim(service, route);
    return table;
  }

  /** Undefined: the service has got the route. */
  claim(service: Service, route: HostRoute): Conflict<Service> | undefined {
    const claims = this.#claims.get(route.host) ?? [];
    const user = (claims[0] ?? this.#claims.get(wildcardOf(route.host))?.[0])?.service;
    // Otherwise another team could take over /login of an existing site.
    if (user !== undefined && user.role !== service.role) return { code: "ROLE", owner: user };
    const same = claims.find((claim) => claim.route.path === route.path);
    if (same !== undefined) return { code: "PATH", owner: same.service };
    claims.push({ service, route });
    claims.sort((a, b) => b.route.path.length - a.route.path.length);
    this.#claims.set(route.host, claims);
    return undefined;
  }

  /** Wildcards do not count. */
  has(host: string): boolean {
    return !host.startsWith("*") && this.#claims.has(host);
  }

  /** `host`: in lowercase, without a port. A host that has routes never falls to a wildcard. */
  find(host: string, path: string): Claim<Service> | undefined {
    const claims = this.#claims.get(host) ?? this.#claims.get(wildcardOf(host));
    const found = claims?.find(({ route }) => matches(route, path));
    if (found === undefined || path.startsWith(found.route.path)) return found;
    // `/api/` also gets `/api`, unless that is a route of its own.
    return claims?.find(({ route }) => route.path === prefixOf(found.route)) ?? found;
  }
}
