/**
 * Which services lose a route to an older one, and the changes that are rejected because a name of
 * one team would lead to another's service. The cost depends on a host's services, not on all.
 */

import { INGRESS_SERVICE, LOCAL_DOMAIN, localHostOf } from "../../../../protocol/agents/router.ts";
import {
  dnsLabelOf,
  dnsNameOf,
  type HostRoute,
  type PortKey,
  portKeyOf,
  readPortKey,
  teamOf,
} from "../../../../protocol/services/endpoints.ts";
import {
  type Conflict,
  HostTable,
  routeText,
  wildcardOf,
} from "../../../../protocol/services/hosts.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { CLOUDFLARED_PORT, TUNNEL_PORT } from "../../../../protocol/tasks/networks.ts";
import { memoized } from "../../../../std/memoized.ts";
import { SetIndex } from "../../../core/set-index.ts";
import { bucketBelow, bucketOf, hostBucketsOf, namesHost, routesOf } from "../../model/hosts.ts";
import { NO_CHANGE, type TreeChange } from "../../model/tree.ts";
import type { State } from "../state.ts";

/** By port and protocol: what needs it. */
const RESERVED_PORTS: Readonly<Record<string, string>> = {
  [`${TUNNEL_PORT}/udp`]: "the private network",
  [`${TUNNEL_PORT}/tcp`]: "the private network",
  [`${CLOUDFLARED_PORT}/tcp`]: "Cloudflare Tunnel",
};

export interface LostRoute extends Conflict<RunSpec> {
  readonly loser: RunSpec;
  readonly route: HostRoute;
}

interface Contest {
  /** The services that get the host's requests. */
  readonly winners: readonly RunSpec[];
  readonly lost: readonly LostRoute[];
}

/** The services' hosts and names as they are after a change. */
export class HostClaims {
  readonly #state: State;
  /** With its place among the new services. Undefined: the change removes it. */
  readonly #changed = new Map<string, { spec: RunSpec; place: number } | undefined>();
  readonly #changedOf = new SetIndex<string | number>();

  constructor(state: State, change: TreeChange) {
    this.#state = state;
    const file = this.#changedOf.follower((it: RunSpec) => [
      dnsLabelOf(it.id),
      ...hostBucketsOf(it),
    ]);
    for (const [place, spec] of change.specs.entries()) {
      this.#changed.set(spec.id, { spec, place });
      file(spec.id, undefined, spec);
    }
    for (const id of change.removedSpecs) this.#changed.set(id, undefined);
  }

  /** For a wildcard, `lost` also covers the hosts below it. */
  readonly contestFor = memoized((host): Contest => {
    const wildcard = wildcardOf(host);
    const table = new HostTable<RunSpec>();
    const [exact, covering, lost]: [RunSpec[], RunSpec[], LostRoute[]] = [[], [], []];
    for (const spec of this.#servicesIn([bucketOf(host), bucketOf(wildcard), bucketBelow(host)])) {
      for (const route of routesOf(spec)) {
        if (route.host !== host && route.host !== wildcard && wildcardOf(route.host) !== host)
          continue;
        const conflict = table.claim(spec, route);
        if (conflict) lost.push({ ...conflict, loser: spec, route });
        else if (route.host === host) exact.push(spec);
        else if (route.host === wildcard) covering.push(spec);
      }
    }
    return { winners: exact.length > 0 ? exact : covering, lost };
  });

  /** The services with this DNS label, oldest first. */
  named(label: string): RunSpec[] {
    const ids = [...this.#state.index.servicesOfName.get(label), ...this.#changedOf.get(label)];
    return this.#oldestFirst(ids);
  }

  /** The service whose local URL has this host. */
  localOwnerOf(host: string): RunSpec | undefined {
    if (!host.endsWith(`.${LOCAL_DOMAIN}`)) return undefined;
    const label = dnsLabelOf(host.slice(0, -LOCAL_DOMAIN.length - 1));
    return this.named(label).find(({ id }) => localHostOf(id) === host);
  }

  /** The services that list exactly this host, and get it. */
  listing(host: string): RunSpec[] {
    const { winners } = this.contestFor(host);
    return winners.filter((spec) => routesOf(spec).some((route) => route.host === host));
  }

  #servicesIn(buckets: readonly number[]): RunSpec[] {
    const { servicesOfHost } = this.#state.index;
    return this.#oldestFirst(
      buckets.flatMap((bucket) => [...servicesOfHost.get(bucket), ...this.#changedOf.get(bucket)]),
    );
  }

  /** A stored service keeps its place, and new ones follow. */
  #oldestFirst(ids: readonly string[]): RunSpec[] {
    const services = [...new Set(ids)].flatMap((id) => {
      const [row, changed] = [this.#state.services.get(id), this.#changed.get(id)];
      const spec = this.#changed.has(id) ? changed?.spec : row?.spec;
      return spec ? { spec, seq: row?.seq ?? Number.MAX_VALUE, place: changed?.place ?? 0 } : [];
    });
    return services.sort((a, b) => a.seq - b.seq || a.place - b.place).map(({ spec }) => spec);
  }
}

/** Otherwise any team could take another's visitors and connections. */
export function takeoverRefusal(state: State, change: TreeChange): string | undefined {
  const [before, after] = [new HostClaims(state, NO_CHANGE), new HostClaims(state, change)];
  const changedIds = new Set([...change.specs.map(({ id }) => id), ...change.removedSpecs]);
  for (const spec of change.specs) {
    const stored = state.services.get(spec.id)?.spec;
    const isForeign = (other: RunSpec): boolean => teamOf(other.role) !== teamOf(spec.role);
    const clash = stored === undefined && nameClash(spec, after, isForeign);
    if (clash)
      return `${spec.id} would have the name ${clash}, which a service in another team has. Choose another name for the service.`;
    for (const published of spec.rimrock.publish ?? []) {
      const [key, user] = [
        portKeyOf(published),
        RESERVED_PORTS[`${published.port}/${published.protocol}`],
      ];
      // A service that already has the port can still be changed.
      if (user && !stored?.rimrock.publish?.map(portKeyOf).includes(key))
        return `${spec.id} cannot publish port ${key}, because ${user} needs it. Choose another port.`;
    }
    const had = new Set((stored?.role === spec.role ? routesOf(stored) : []).map(routeText));
    for (const { host } of routesOf(spec).filter((route) => !had.has(routeText(route)))) {
      const local = after.localOwnerOf(host);
      if (local && isForeign(local))
        return `${spec.id} would take ${host}, the local URL of a service in another team. Choose another host.`;
      // A new service is the youngest, and so wins nothing.
      if (stored === undefined) continue;
      const { winners, lost } = after.contestFor(host);
      const won = lost.flatMap(({ owner, route }) => (owner.id === spec.id ? route.host : []));
      const taken = [...won, ...(winners.includes(spec) ? [host] : [])].find((each) =>
        before
          .contestFor(each)
          .winners.some(
            (other) =>
              other.role !== spec.role &&
              !changedIds.has(other.id) &&
              shareProxy([spec, other], each),
          ),
      );
      if (taken !== undefined)
        return `${spec.id} would take ${taken}, which a service in another team has. Remove the host from that service first, or choose another.`;
    }
  }
  return portClash(state, change, changedIds);
}

function portClash(
  state: State,
  { specs }: TreeChange,
  changedIds: ReadonlySet<string>,
): string | undefined {
  if (!specs.some((spec) => fixedPortsOf(spec).length > 0)) return undefined;
  const kept = state.services.rows().flatMap(({ id, spec }) => (changedIds.has(id) ? [] : spec));
  const owners = new Map<string, { spec: RunSpec; ip: string | undefined }[]>();
  for (const spec of [...kept, ...specs]) {
    for (const key of fixedPortsOf(spec)) {
      const { hostIp: ip, port, protocol } = readPortKey(key);
      const others = owners.get(port + protocol) ?? [];
      owners.set(port + protocol, [...others, { spec, ip }]);
      const isOwn = ({ role }: RunSpec): boolean => teamOf(role) === teamOf(spec.role);
      // Placement does not keep two services apart, and `localhost` stands for several addresses.
      const owner = others.find((it) => !it.ip || !ip || it.ip === ip || !isOwn(it.spec))?.spec;
      if (owner === undefined) continue;
      const name = isOwn(owner) ? owner.id : "a service in another team";
      return `${spec.id} cannot publish port ${key}, because ${name} does. Choose another port, or give both services hostnames with rimrock.hosts.`;
    }
  }
  return undefined;
}

/** Caddy's machine has a router, and so opens every published port. */
function fixedPortsOf({ id, labels, rimrock }: RunSpec): readonly PortKey[] {
  const isCaddy = id === INGRESS_SERVICE && labels["ingress.agent"] !== undefined;
  const caddy: readonly PortKey[] = isCaddy ? ["80/tcp", "443/tcp"] : [];
  return [...caddy, ...(rimrock.publish?.map(portKeyOf) ?? [])];
}

/** `/db-shop` and `/shop/db` have the same DNS name. */
function nameClash(
  { id }: RunSpec,
  claims: HostClaims,
  isForeign: (other: RunSpec) => boolean,
): string | undefined {
  if (claims.named(dnsLabelOf(id)).some(isForeign)) return dnsNameOf(id);
  return claims.listing(localHostOf(id)).some(isForeign) ? localHostOf(id) : undefined;
}

/** Proxies of different `HAPROXY_GROUP`s may each serve a host that is only in labels. */
function shareProxy(specs: readonly [RunSpec, RunSpec], host: string): boolean {
  if (specs.some((it) => namesHost(it, host) || namesHost(it, wildcardOf(host)))) return true;
  const [own = [], others = []] = specs.map(({ labels }) =>
    Object.entries(labels).flatMap(([name, value]) =>
      /^HAPROXY_(?:\d+_)?GROUP$/.test(name) ? value.split(/\s*,\s*/) : [],
    ),
  );
  return own.length === 0 || others.length === 0 || own.some((group) => others.includes(group));
}
