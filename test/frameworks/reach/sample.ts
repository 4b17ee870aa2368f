import type { EndpointCopy } from "../../../agent/endpoints/copy.ts";
import type { Address, ServiceEndpoints } from "../../../worker/protocol/services/endpoints.ts";

/** A service with one port, named `http`, and an instance at each address. */
export function sample(
  id: string,
  addresses: readonly Address[],
  more: Partial<ServiceEndpoints> = {},
): ServiceEndpoints {
  const instances = addresses.map((address, index) => {
    const { ip } = address;
    return { id: `i${index}`, hostname: "host", agentIp: ip, ip, addresses: [address] };
  });
  const ports = [{ name: "http", protocols: ["tcp"], isHttp: true }];
  return { id, number: 1, labels: {}, ports, instances, members: [], ...more };
}

/** For comparing a service in an agent's copy with the API's, which has another order. */
export function textOf(service: ReturnType<EndpointCopy["find"]>): string {
  if (typeof service !== "object") return String(service);
  const { id, number, role, ports, routes, instances, members } = service;
  const sorted = (hosts: readonly object[]) =>
    hosts.map((host) => JSON.stringify(host, Object.keys({ ...host, port: 0 }).sort())).sort();
  const outline = JSON.stringify([id, number, role, ports, routes]);
  return [outline, sorted(instances), sorted(members)].join(" ");
}
