/** `rimrock.hosts`: its schema, its rules, and the routes that a definition asks for. */

import * as v from "valibot";
import type { HostRoute } from "../../../protocol/services/endpoints.ts";
import {
  defaultPortOf,
  HOSTNAME,
  isRouteHost,
  isWildcard,
  labelRoute,
  PATH,
  PATH_RULE,
  portLabelsOf,
  ROUTES_MAX,
  routeText,
} from "../../../protocol/services/hosts.ts";
import type { HostOptions } from "../../../protocol/services/policies.ts";
import { type Port, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { textHash } from "../../../std/text-hash.ts";
import type { Problems } from "../../task/refusal.ts";
import { fields, listOf, text, textThat, textUpTo, whole } from "../../task/schema.ts";
import { shownPortsOf } from "./ports.ts";
import type { Reading } from "./tree.ts";

const LABEL = /^(?!-).{1,63}(?<!-)$/;
const HOST_RULE =
  "must be a hostname such as shop.example.com: at most 253 letters, digits, dots and hyphens, " +
  "in labels of 1 to 63 that do not start or end with a hyphen";

/** DNS ignores case and a final dot, so each host has one stored spelling. */
function normalHost(host: string): string {
  return host.replace(/[A-Z]/g, (letter) => letter.toLowerCase()).replace(/\.$/, "");
}

function hostMistake(given: string): string | undefined {
  const host = normalHost(given);
  if (host.includes("://")) return "must be a hostname such as shop.example.com, not a URL";
  if (/^[\d.]+(?::\d+)?$|^\[|:.*:/.test(host)) return "must be a hostname, not an IP address";
  if (/:\d*$/.test(host))
    return "must not include a port, because the router has its own; to choose one of the service's ports, write {host: HOST, port: NAME}";
  if (/[^ -~]/.test(host) && /\p{L}/u.test(host.replace(/[ -~]/g, "")))
    return "must be ASCII; write an international name in Punycode, such as xn--bcher-kva.example for bücher.example";
  if (host.includes("*") && !/^\*\.[^*.]+\.[^*]+$/.test(host))
    return "can have a wildcard only as the whole first label before a domain, as in *.example.com";
  if (!isRouteHost(host) || host.length > 253 || !host.split(".").every((it) => LABEL.test(it)))
    return HOST_RULE;
  return undefined;
}

function split(entry: string): { host: string; path: string } {
  const at = entry.includes("://") ? -1 : entry.indexOf("/");
  return at < 0 ? { host: entry, path: "/" } : { host: entry.slice(0, at), path: entry.slice(at) };
}

function textWithout(mistake: (given: string) => string | undefined) {
  return v.pipe(
    text,
    v.check(
      (given) => mistake(given) === undefined,
      ({ input }) => mistake(input) ?? "",
    ),
  );
}

const shortEntry = v.pipe(
  textWithout((entry) => {
    const { host, path } = split(entry);
    return hostMistake(host) ?? (PATH.test(path) ? undefined : `its path ${PATH_RULE}`);
  }),
  v.transform((entry) => routeText({ ...split(entry), host: normalHost(split(entry).host) })),
);

const longEntry = fields({
  host: v.pipe(textWithout(hostMistake), v.transform(normalHost)),
  path: v.optional(textThat((path) => PATH.test(path), PATH_RULE)),
  port: v.optional(
    v.lazy((given) => (typeof given === "string" ? textUpTo(63) : whole(1, 65_535))),
  ),
});

export const hostsSchema = listOf(
  v.lazy((given) => (typeof given === "object" ? longEntry : shortEntry)),
  ROUTES_MAX,
);

interface Entry extends HostOptions {
  readonly path: string;
}

function entriesOf(spec: RunSpec | undefined): Entry[] {
  return (spec?.rimrock.hosts ?? []).map((entry) =>
    typeof entry === "string" ? split(entry) : { ...entry, path: entry.path ?? "/" },
  );
}

/** Whether `rimrock.hosts` has it, and not only a label. */
export function namesHost(spec: RunSpec, host: string): boolean {
  return entriesOf(spec).some((entry) => entry.host === host);
}

/** The number that the program listens on, if the definition fixes it. */
export function numberOf({ containerPort, hostPort }: Port): number | undefined {
  return containerPort || hostPort || undefined;
}

function portFinder(spec: RunSpec): (entry: Entry) => number | undefined {
  const [ports, usual] = [portsOf(spec), defaultPortOf(shownPortsOf(spec))];
  return ({ port }) => {
    if (port === undefined) return usual;
    const index = ports.findIndex(
      (each) => each.protocols.includes("tcp") && [each.name, numberOf(each)].includes(port),
    );
    return index < 0 ? undefined : index;
  };
}

/** A name in `rimrock.hosts` by which visitors reach the port at `index`, or else the service. */
export function visitedHost(spec: RunSpec, index: number): string | undefined {
  const portOf = portFinder(spec);
  const own = entriesOf(spec).filter((entry) => portOf(entry) === index);
  const hosts = (own.length > 0 ? own : entriesOf(spec)).map(({ host }) => host);
  return hosts.find((host) => !isWildcard(host)) ?? hosts[0]?.replace("*", "www");
}

export function* hostProblems(spec: RunSpec, { tree, clusterHost = "" }: Reading): Problems {
  const entries = entriesOf(spec);
  if (entries.length === 0) return;
  const portOf = portFinder(spec);
  const tcp = portsOf(spec).filter(({ protocols }) => protocols.includes("tcp"));
  if (tcp.length === 0) {
    yield ["/rimrock/hosts", "needs a TCP port to send requests to; add one to the service"];
    return;
  }
  // A cluster can get a new hostname, and the service must remain scalable then.
  const stored = entriesOf(tree.spec(spec.id)).map(({ host }) => host);
  const texts = entries.map(routeText);
  for (const [index, entry] of entries.entries()) {
    const path = `/rimrock/hosts(${index})`;
    if (texts.indexOf(routeText(entry)) < index) yield [path, `repeats ${routeText(entry)}`];
    if (entry.host === normalHost(clusterHost) && !stored.includes(entry.host))
      yield [
        path,
        `${entry.host} is the cluster's own hostname, where the service's scripts could act as a logged-in user; choose another hostname`,
      ];
    if (portOf(entry) !== undefined) continue;
    const known = tcp.flatMap((port) => port.name ?? numberOf(port) ?? []).slice(0, 20);
    const choice = known.length > 0 ? `use one of: ${known.join(", ")}` : "give the port a name";
    yield [`${path}/port`, `the service has no TCP port ${JSON.stringify(entry.port)}; ${choice}`];
  }
}

/** Definitions are immutable, and the endpoints are read at every change of an instance. */
const knownRoutes = new WeakMap<RunSpec, readonly HostRoute[]>();

/** From `rimrock.hosts`, then from valid labels. Another service may own some of them. */
export function routesOf(spec: RunSpec): readonly HostRoute[] {
  const known = knownRoutes.get(spec);
  if (known !== undefined) return known;
  const routes = new Map<string, HostRoute>();
  for (const route of askedRoutes(spec)) {
    if (!routes.has(routeText(route))) routes.set(routeText(route), route);
    if (routes.size === ROUTES_MAX) break;
  }
  knownRoutes.set(spec, [...routes.values()]);
  return routesOf(spec);
}

/** The index of services by host has this many buckets. A set for each host would take 7 MB. */
const HOST_BUCKETS = 4_093;

export function bucketOf(host: string): number {
  return textHash(host) % HOST_BUCKETS;
}

/** Where the hosts below a wildcard are filed. No other host has any below it. */
export function bucketBelow(host: string): number {
  return host.startsWith("*") ? HOST_BUCKETS + bucketOf(host) : -1;
}

export function hostBucketsOf(spec: RunSpec): number[] {
  const mayHaveRoutes = spec.rimrock.hosts || Object.keys(spec.labels).length > 0;
  const routes = mayHaveRoutes ? routesOf(spec) : [];
  return routes.flatMap(({ host }) => [
    bucketOf(host),
    bucketBelow(`*${host.replace(/^[^.]+/, "")}`),
  ]);
}

function* askedRoutes(spec: RunSpec): Iterable<HostRoute> {
  const portOf = portFinder(spec);
  for (const entry of entriesOf(spec)) {
    const port = portOf(entry);
    if (port !== undefined) yield { host: entry.host, path: entry.path, port };
  }
  for (const [port, { protocols }] of portsOf(spec).entries()) {
    const { isEnabled, mode = "http", hosts, paths } = portLabelsOf(spec.labels, port);
    if (!isEnabled || mode !== "http" || !protocols.includes("tcp")) continue;
    const valid = paths.filter((path) => PATH.test(path));
    for (const host of hosts.filter((each) => HOSTNAME.test(each)))
      for (const path of valid) yield labelRoute({ host, path, port });
  }
}
