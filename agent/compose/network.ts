/** Converts a Compose service's networks, names and ports. */

import type { AppFile } from "../../worker/protocol/services/app.ts";
import { portKeyOf } from "../../worker/protocol/services/endpoints.ts";
import type { PublishedPort } from "../../worker/protocol/services/network-options.ts";
import type { Network } from "../../worker/protocol/services/task-fields.ts";
import { PRIVATE_NETWORK } from "../../worker/protocol/tasks/networks.ts";
import { NUMBERED } from "../../worker/protocol/tasks/segments.ts";
import { type Conversion, idOf } from "./model.ts";

interface Port {
  readonly port: number;
  readonly protocol: PublishedPort["protocol"];
  readonly hostPort?: 0;
}

type Networking = Pick<AppFile, "networks" | "rimrock"> & { readonly ports: readonly Port[] };

/** `isRouted`: the service has hostnames, so the routers need one of its ports. */
export function networkOf(
  conversion: Conversion,
  { isRouted }: { readonly isRouted: boolean },
): Networking {
  const { project, service, image, warn, reject } = conversion;
  const { network_mode: mode = "bridge" } = service;
  if (mode === "host") {
    if (service.ports.length > 0) warn("ports", "has no effect with network_mode: host");
    if (service.domainname) warn("domainname", "has no effect with network_mode: host");
    if (Object.keys(project.services).length > 1)
      warn("network_mode", "it may run on another machine, and reaches only published ports");
    return { ports: [] };
  }
  if (mode !== "bridge" && mode !== "none")
    reject("network_mode", `${mode} is not supported; remove it, and connect by service name`);
  const network = privateNetworkOf(conversion);
  if (network.internal && service.ports.length > 0)
    warn("ports", "has no effect, as in Docker: the service is on no network that is not internal");
  const { ports, publish } = network.internal ? { ports: [], publish: [] } : portsOf(conversion);
  if (isRouted && mode === "none") reject("x-rimrock.hosts", "conflicts with network_mode: none");
  if (isRouted && !ports.some(({ protocol }) => protocol === "tcp")) {
    const listed = service.ports.map(({ target, protocol }) => `${target}/${protocol}`);
    // An image with several ports does not say which one serves HTTP.
    const exposed = [
      ...listed,
      ...(service.expose ?? (image?.ports.length === 1 ? image.ports : [])),
    ];
    const port = Number.parseInt(exposed.find((it) => !it.endsWith("/udp")) ?? "", 10);
    if (port > 0) ports.push({ port, protocol: "tcp" });
    else reject("x-rimrock.hosts", "needs the service's port; add one like expose: [8000]");
  }
  const aliases = aliasesOf(conversion, network);
  const rimrock = {
    ...(aliases.length > 0 && { aliases }),
    ...(publish.length > 0 && { publish }),
  };
  return { networks: [network], ports, rimrock };
}

/** For tasks without segments, whose agents may not know of segments either. */
function aliasesOf({ project, name }: Conversion, { segments = [] }: Network): string[] {
  const links = Object.values(project.services).flatMap(({ links }) => links ?? []);
  const linked = links.map((it) => it.split(":")).flatMap(([to, as]) => (to === name && as) || []);
  const names = [...segments.flatMap((it) => it.aliases ?? []), ...linked];
  const unique = new Set(names.map((it) => it.toLowerCase()));
  return [...unique].filter((it) => it !== idOf(name) && !it.endsWith(NUMBERED));
}

/** Each of Docker's networks becomes a segment with the same name. */
function privateNetworkOf({ project, name, service }: Conversion): Network {
  const { container_name = `${project.name}-${name}-${NUMBERED}`, network_mode: mode } = service;
  const joined = Object.entries(service.networks).map(([key, settings]) => {
    const names = [name, container_name, service.hostname, ...(settings?.aliases ?? [])];
    const unique = new Set(names.flatMap((each) => each?.toLowerCase() || []));
    return {
      name: project.networks[key]?.name ?? `${project.name}_${key}`,
      aliases: [...unique].filter((each) => each !== idOf(name)),
    };
  });
  const isInternal = (key: string): boolean => project.networks[key]?.internal === true;
  const links = (service.links ?? []).flatMap((link) => {
    const [linked = "", alias] = link.split(":");
    return alias ? [[alias, idOf(linked)]] : [];
  });
  return {
    mode: "container",
    name: PRIVATE_NETWORK,
    segments: mode === "bridge" ? [{ name: mode }] : joined,
    ...(mode !== "bridge" && Object.keys(service.networks).every(isInternal) && { internal: true }),
    ...(links.length > 0 && { links: Object.fromEntries(links) }),
    ...(service.domainname && { domain: service.domainname }),
  };
}

function portsOf({ service, reject }: Conversion): { ports: Port[]; publish: PublishedPort[] } {
  const ports = new Map<string, Port>();
  const publish = new Map<string, PublishedPort>();
  const ipOf = (ip = "::") => (ip === "::" || ip === "0.0.0.0" ? undefined : ip);
  // Hostnames lead to the first port, and one that is limited to an address is not meant for all.
  const open = service.ports.filter((it) => !ipOf(it.host_ip));
  const listed = new Set([...open, ...service.ports]);
  for (const { target, published, host_ip, protocol = "tcp" } of listed) {
    if (protocol !== "tcp" && protocol !== "udp") {
      reject("ports", `${protocol} is not supported; use network_mode: host`);
      continue;
    }
    const hostIp = ipOf(host_ip);
    // Of a range for one port, the first serves all instances.
    const port = Number.parseInt(published || "0", 10);
    const key = `${target}/${protocol}`;
    // Like Docker, the agent chooses a port for an entry that names none.
    ports.set(key, { ...ports.get(key), port: target, protocol, ...(!port && { hostPort: 0 }) });
    if (!port && hostIp)
      reject("ports", `a port on ${hostIp} needs a number, like ${hostIp}:8080:${target}`);
    const entry = { port, containerPort: target, protocol, ...(hostIp && { hostIp }) } as const;
    if (port > 0) publish.set(portKeyOf(entry), entry);
  }
  return { ports: [...ports.values()], publish: [...publish.values()] };
}
