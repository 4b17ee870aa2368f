/** Converts a Compose service's networks, names and ports. */

import { PRIVATE_NETWORK } from "../../../../worker/protocol/networks.ts";
import { type Conversion, idOf } from "./model.ts";

interface Networking {
  readonly networks?: readonly object[];
  readonly ports: readonly object[];
  readonly rimrock?: object;
}

/** `isRouted`: the service has hostnames, so the routers need one of its ports. */
export function networkOf(
  conversion: Conversion,
  { isRouted }: { readonly isRouted: boolean },
): Networking {
  const { project, name, service, warn, reject } = conversion;
  const { network_mode: mode = "bridge" } = service;
  if (mode === "host") {
    if (service.ports.length > 0) warn("ports", "has no effect with network_mode: host");
    if (Object.keys(project.services).length > 1)
      warn("network_mode", "it may run on another machine, and reaches only published ports");
    return { ports: [] };
  }
  if (mode !== "bridge")
    reject("network_mode", `${mode} is not supported; remove it, and connect by service name`);
  const ports = new Map<string, object>();
  const publish = new Map<string, object>();
  for (const { target, published = "0", host_ip = "::", protocol = "tcp" } of service.ports) {
    if (host_ip !== "::" && host_ip !== "0.0.0.0") {
      const forward = `rimrock port-forward /${idOf(project.name)}/${idOf(name)} ${target}`;
      warn(
        "ports",
        `port ${target} is not published, because it is limited to ${host_ip}; use ${forward}`,
      );
      continue;
    }
    // Of a range for one port, the first serves all instances.
    const port = Number.parseInt(published, 10);
    ports.set(`${target}/${protocol}`, { port: target, hostPort: 0, protocol });
    if (port > 0) publish.set(`${port}/${protocol}`, { port, containerPort: target, protocol });
  }
  if (isRouted && ports.size === 0) {
    const port = service.ports[0]?.target ?? Number.parseInt(service.expose?.[0] ?? "", 10);
    if (port > 0) ports.set("", { port, hostPort: 0 });
    else reject("x-rimrock.hosts", "needs the service's port; add one like expose: [8000]");
  }
  const aliases = aliasesOf(conversion);
  return {
    networks: [{ name: PRIVATE_NETWORK }],
    ports: [...ports.values()],
    rimrock: {
      ...(aliases.length > 0 && { aliases }),
      ...(publish.size > 0 && { publish: [...publish.values()] }),
    },
  };
}

function aliasesOf({ project, name, service }: Conversion): readonly string[] {
  const links = Object.values(project.services).flatMap(({ links }) => links ?? []);
  const names = [
    name,
    service.container_name,
    service.hostname,
    ...Object.values(service.networks).flatMap((network) => network?.aliases ?? []),
    ...links.map((link) => link.split(":")).map(([to, alias]) => (to === name ? alias : undefined)),
  ];
  const unique = new Set(names.flatMap((each) => each?.toLowerCase() ?? []));
  return [...unique].filter((each) => each !== idOf(name));
}
