/** Finds the instances for a request, in the agent's copy of the endpoints. */

import type { IncomingMessage } from "node:http";
import { localHostOf } from "../../worker/protocol/agents/router.ts";
import {
  type Address,
  addressText,
  type PortKey,
  teamOf,
} from "../../worker/protocol/services/endpoints.ts";
import { type Claim, defaultPortOf, HostTable } from "../../worker/protocol/services/hosts.ts";
import { DOT_SEGMENT } from "../../worker/protocol/services/http-rules.ts";
import { overlaps } from "../../worker/std/subnets.ts";
import { type Listed, UNKNOWN } from "../endpoints/copy.ts";
import { isLocalVisitor } from "./headers.ts";
import { Traffic, type TrafficSample } from "./traffic.ts";

export interface Target {
  /** Its service's. */
  readonly traffic: Traffic;
  readonly addresses: readonly Address[];
  /** The index of the instance that was chosen last. */
  turn: number;
}

/** By ID. Undefined: the agent has no copy. */
export type Services = ReadonlyMap<string, Listed> | undefined;

/** Undefined: the agent has no copy. */
export type TableChange =
  { readonly changed: readonly Listed[]; readonly removed: readonly string[] } | undefined;

/** The copy keeps a service's object until the service changes. */
export function changeBetween(before: Services, now: Services): TableChange {
  if (now === undefined) return undefined;
  return {
    changed: [...now.values()].filter((service) => before?.get(service.id) !== service),
    removed: [...(before?.keys() ?? [])].filter((id) => !now.has(id)),
  };
}

interface Tables {
  readonly named: HostTable<Listed>;
  readonly local: ReadonlyMap<string, Claim<Listed>>;
  readonly published: ReadonlyMap<PortKey, readonly Address[]>;
  readonly targets: Map<Claim<Listed>, Target>;
}

export class RouteTable {
  #hasLocalNames: boolean;
  #services: Map<string, Listed> | undefined;
  #tables: Tables | undefined;
  /** By service ID, for those that have had a request. */
  readonly #traffic = new Map<string, Traffic>();
  #avoided: readonly string[] = [];

  constructor({ hasLocalNames }: { readonly hasLocalNames: boolean }) {
    this.#hasLocalNames = hasLocalNames;
  }

  get services(): Services {
    return this.#services;
  }

  setLocalNames(hasLocalNames: boolean): void {
    this.#hasLocalNames = hasLocalNames;
    this.#tables = undefined;
  }

  /** Instances in these subnets are used only if a route has no others. */
  avoid(subnets: readonly string[]): void {
    this.#avoided = subnets;
    this.#tables = undefined;
  }

  apply(change: TableChange): void {
    this.#tables = undefined;
    if (change === undefined) this.#services = undefined;
    else {
      this.#services ??= new Map();
      for (const id of change.removed) this.#services.delete(id);
      for (const service of change.changed) this.#services.set(service.id, service);
    }
  }

  find(request: IncomingMessage): Target | "NO_TABLE" | "NO_ROUTE" | "DOT_SEGMENT" {
    const tables = this.#current();
    if (tables === undefined) return "NO_TABLE";
    const { headers, url = "/" } = request;
    const host = (headers.host ?? "").toLowerCase().replace(/\.?(?::\d{0,5})?$/, "");
    const local = tables.local.get(host);
    const named = tables.named.find(host, url);
    const isLocal = local !== undefined && !(named && mayShare(named, local));
    const claim = isLocal ? (isLocalVisitor(request) ? local : undefined) : named;
    if (claim?.route.path !== "/" && DOT_SEGMENT.test(url)) return "DOT_SEGMENT";
    if (claim === undefined) return "NO_ROUTE";
    const { service } = claim.service;
    if (service === UNKNOWN) return "NO_TABLE";
    const known = tables.targets.get(claim);
    if (known !== undefined) return known;
    const addresses = addressesOf(claim.service, claim.route.port, this.#avoided);
    const traffic = this.#traffic.get(claim.service.id) ?? new Traffic();
    this.#traffic.set(claim.service.id, traffic);
    // In a cluster that keeps changing, a fixed start would favor the first instances.
    const target = { traffic, addresses, turn: Math.floor(Math.random() * addresses.length) };
    tables.targets.set(claim, target);
    return target;
  }

  /** By service ID: the requests since the last call. */
  takeTraffic(): Record<string, TrafficSample> {
    const samples: Record<string, TrafficSample> = {};
    for (const [id, traffic] of this.#traffic) {
      const [taken, listed] = [traffic.take(), this.#services?.get(id)];
      if (listed === undefined) this.#traffic.delete(id);
      else if (taken && listed.service !== UNKNOWN) {
        const { address, ...common } = taken.origin ?? {};
        const origin = taken.origin && { ...common, instanceId: instanceAt(listed, address) };
        samples[id] = { ...taken, origin, hasInstances: listed.service.instances.length > 0 };
      }
    }
    return samples;
  }

  hasHost(host: string): boolean {
    return this.#current()?.named.has(host.toLowerCase()) === true;
  }

  published(key: PortKey): readonly Address[] {
    return this.#current()?.published.get(key) ?? [];
  }

  /** Built at the first request after a change. */
  #current(): Tables | undefined {
    if (this.#tables !== undefined || this.#services === undefined) return this.#tables;
    const services = [...this.#services.values()].sort((a, b) => a.number - b.number);
    this.#tables = {
      named: HostTable.of(services),
      local: localClaims(this.#hasLocalNames ? services : []),
      published: new Map(services.flatMap((it) => publishedTargets(it, this.#avoided))),
      targets: new Map(),
    };
    return this.#tables;
  }
}

/** Only a service of the same team can take over a local URL, and only by listing exactly that. */
function mayShare(named: Claim<Listed>, local: Claim<Listed>): boolean {
  const isSameTeam = teamOf(named.service.role) === teamOf(local.service.role);
  return isSameTeam && named.route.host === local.route.host;
}

/** `/a.b` and `/b/a` have the same name, and the older service gets it. */
function localClaims(services: readonly Listed[]): Map<string, Claim<Listed>> {
  const claims = new Map<string, Claim<Listed>>();
  for (const listed of services) {
    const host = localHostOf(listed.id);
    const port = listed.service === UNKNOWN ? undefined : defaultPortOf(listed.service.ports);
    if (port !== undefined && !claims.has(host))
      claims.set(host, { service: listed, route: { host, path: "/", port } });
  }
  return claims;
}

function publishedTargets(
  listed: Listed,
  avoided: readonly string[],
): [PortKey, readonly Address[]][] {
  const { published = [], bound = [] } = listed.private ?? {};
  return [...published, ...bound].map(({ key, port }) => [key, addressesOf(listed, port, avoided)]);
}

function instanceAt({ service, tunneled }: Listed, address: string | undefined) {
  if (service === UNKNOWN || address === undefined) return undefined;
  return service.instances.find(({ id, addresses }) =>
    (tunneled?.[id] ?? addresses).some((it) => it && addressText(it) === address),
  )?.id;
}

function addressesOf(
  { service, tunneled }: Listed,
  port: number,
  avoided: readonly string[],
): readonly Address[] {
  if (service === UNKNOWN) return [];
  const all = service.instances.flatMap((it) => (tunneled?.[it.id] ?? it.addresses)[port] ?? []);
  const responding = all.filter(({ ip }) => !avoided.some((subnet) => overlaps(ip, subnet)));
  return responding.length > 0 ? responding : all;
}
