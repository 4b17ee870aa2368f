/** The URLs of services, and warnings about hosts that will get no requests. */

import { sightOf } from "../../../api/authorizer.ts";
import {
  INGRESS_SERVICE,
  LOCAL_DOMAIN,
  localHostOf,
  ROUTER_ATTRIBUTE,
  type RouterInfo,
  routerOf,
} from "../../../protocol/agents/router.ts";
import {
  dnsLabelOf,
  dnsNameOf,
  type HostRoute,
  teamOf,
} from "../../../protocol/services/endpoints.ts";
import { conflictText, defaultPortOf, routeText } from "../../../protocol/services/hosts.ts";
import { isPod, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { maySee } from "../../core/rights.ts";
import { HostClaims, type LostRoute } from "../core/deploying/host-claims.ts";
import { ownedOf } from "../core/selectors.ts";
import { routesOf } from "../model/hosts.ts";
import { shownPortsOf, speaksOtherProtocol } from "../model/ports.ts";
import { isRoutablePort } from "../model/private-network.ts";
import { NO_CHANGE, type TreeChange } from "../model/tree.ts";
import type { ServicesVisit } from "./asking.ts";

const ROUTERS_READ = 20;
const CONFLICTS_NAMED = 5;
const NO_ROUTER =
  "No agent has a router, so only 'rimrock service proxy' serves rimrock.hosts. " +
  "To add a router, start an agent with --router 127.0.0.1:8080.";

/** Undefined: they were not read. */
export type Routers = readonly RouterInfo[] | undefined;

/** Asks the master only if a router could serve one of the definitions. */
export async function readRouters(
  visit: ServicesVisit,
  specs: readonly RunSpec[],
): Promise<Routers> {
  const matter =
    specs.some((spec) => routesOf(spec).length > 0) || (specs.some(listens) && mayBeLocal(visit));
  if (!matter || sightOf(visit.caller)?.({ type: "VIEW_AGENT" }) === false) return undefined;
  try {
    const { agents } = await visit.operator.records.search("agents", {
      state: ["live", "away"],
      attribute: [ROUTER_ATTRIBUTE],
      fields: ["attributes"],
      limit: ROUTERS_READ,
    });
    return agents.flatMap(({ attributes }) => routerOf(attributes) ?? []);
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    return undefined;
  }
}

/** Before its first offer, the framework knows no agent. */
function mayBeLocal({ clusterUrl, state }: ServicesVisit): boolean {
  if (/^(?:127\.[\d.]+|localhost|\[::1\])$/.test(new URL(clusterUrl).hostname)) return true;
  return state()
    .agents.rows()
    .some(
      ({ attributes }) => ROUTER_ATTRIBUTE in attributes && routerOf(attributes)?.hasLocalNames,
    );
}

/** An app without ports gets one named `default`, which a background worker does not use. */
function listens(spec: RunSpec): boolean {
  const ports = shownPortsOf(spec);
  const index = defaultPortOf(ports) ?? -1;
  const port = ports[index];
  if (!isRoutablePort(spec, index)) return false;
  if (!port?.isHttp && speaksOtherProtocol(spec, index)) return false;
  if (port?.name !== "default" || port.isHttp || isPod(spec)) return port !== undefined;
  return spec.healthChecks.length > 0 || [spec.cmd, ...spec.args].join().includes("PORT");
}

export class ServiceUrls {
  readonly #visit: ServicesVisit;
  readonly #routers: Routers;
  readonly #claims: HostClaims;
  readonly #changed: ReadonlySet<string>;

  /** Describes the services as they are after `change`. */
  constructor(visit: ServicesVisit, routers: Routers, change: TreeChange = NO_CHANGE) {
    this.#visit = visit;
    this.#routers = routers;
    this.#claims = new HostClaims(visit.state(), change);
    this.#changed = new Set(change.specs.map(({ id }) => id));
  }

  /** Undefined if there are none. */
  of(spec: RunSpec): readonly string[] | undefined {
    const lost = new Set(this.#lostBy(spec).map(({ route }) => route));
    const own = routesOf(spec).flatMap((route) => (lost.has(route) ? [] : this.#urlOf(route)));
    const local = this.#routers?.find(({ hasLocalNames }) => hasLocalNames);
    const urls =
      local && listens(spec) && this.#hasLocalHost(spec)
        ? [httpUrl(localHostOf(spec.id), local), ...own]
        : own;
    return urls.length > 0 ? [...new Set(urls)] : undefined;
  }

  /** About the routes and the DNS name that older services keep from this one. */
  warnings(spec: RunSpec): readonly string[] {
    const [named = spec] = this.#claims.named(dnsLabelOf(spec.id));
    const routes = this.#lostBy(spec)
      .slice(0, CONFLICTS_NAMED)
      .map(
        ({ route, code, owner }) =>
          `Requests for ${routeText(route)} do not reach this service, because ${conflictText(code, this.#nameOf(owner.id))}.`,
      );
    if (named.id === spec.id) return routes;
    const name = `${dnsNameOf(spec.id)} leads to ${this.#nameOf(named.id)}, which has the same DNS name. Rename one of them.`;
    return [...routes, name];
  }

  /** Also about the routes that the change takes from younger services, and a missing router. */
  planWarnings(spec: RunSpec): readonly string[] {
    const stored = this.#visit.state().services.get(spec.id)?.spec;
    const had = new Set((stored ? routesOf(stored) : []).map(routeText));
    const taken = this.#conflictsOf(spec)
      .filter(({ loser, owner }) => stored && owner.id === spec.id && !this.#changed.has(loser.id))
      .filter(({ route }) => !had.has(routeText(route)))
      .slice(0, CONFLICTS_NAMED)
      .map(
        ({ loser, route }) =>
          `${routeText(route)} no longer reaches ${this.#nameOf(loser.id)}, because the older service wins a hostname.`,
      );
    const isUnserved = this.#routers?.length === 0 && spec.rimrock.hosts?.length;
    return [...this.warnings(spec), ...taken, ...(isUnserved ? [NO_ROUTER] : [])];
  }

  #urlOf({ host, path }: HostRoute): string {
    const routers = this.#routers ?? [];
    const local = routers.find(({ hasLocalNames }) => hasLocalNames);
    const direct = routers.find(({ ip }) => !ip.startsWith("127.")) ?? local;
    const suffix = path === "/" ? "" : path;
    if (host.endsWith(`.${LOCAL_DOMAIN}`)) return httpUrl(host, local ?? routers[0]) + suffix;
    const hasTunnel = this.#visit.state().services.get(INGRESS_SERVICE) !== undefined;
    // Only a tunnel or a TLS proxy on its machine can reach a router on loopback.
    const isSecure = hasTunnel || (routers.length > 0 && direct === undefined);
    return (isSecure ? `https://${host}` : httpUrl(host, direct)) + suffix;
  }

  #lostBy(spec: RunSpec): readonly LostRoute[] {
    return this.#conflictsOf(spec).filter(({ loser }) => loser.id === spec.id);
  }

  /** Those that it loses or wins. */
  #conflictsOf(spec: RunSpec): readonly LostRoute[] {
    const all = routesOf(spec).flatMap(({ host }) =>
      this.#claims
        .contestFor(host)
        .lost.filter((it) => [it.loser.id, it.owner.id].includes(spec.id)),
    );
    return [...new Map(all.map((lost) => [lost.route, lost])).values()];
  }

  /** Another service of its team may have the same name, or list it. */
  #hasLocalHost({ id, role }: RunSpec): boolean {
    const host = localHostOf(id);
    const takes = (other: RunSpec): boolean =>
      other.id !== id &&
      teamOf(other.role) === teamOf(role) &&
      routesOf(other).some((route) => routeText(route) === host);
    return (
      (this.#claims.localOwnerOf(host)?.id ?? id) === id && !this.#claims.listing(host).some(takes)
    );
  }

  #nameOf(id: string): string {
    const row = this.#visit.state().services.get(id);
    return row && !maySee(this.#visit.caller, ownedOf(row)) ? "another service" : id;
  }
}

/** Without a router, the port is the default of `rimrock service proxy`. */
function httpUrl(host: string, { port }: Pick<RouterInfo, "port"> = { port: 80 }): string {
  return port === 80 ? `http://${host}` : `http://${host}:${port}`;
}
