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
