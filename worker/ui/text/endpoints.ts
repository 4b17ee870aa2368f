/** The addresses that a service's page shows. */

import type { Service } from "../../protocol/services/answers.ts";
import type { Address, ServingInstance } from "../../protocol/services/endpoints.ts";
import { portsOf } from "../../protocol/services/run-spec.ts";
import { PRIVATE_NETWORK } from "../../protocol/tasks/networks.ts";

export function isPrivate({ definition }: Service): boolean {
  return definition.networks.some(({ name }) => name === PRIVATE_NETWORK);
}

/** An app that declares no port still gets one, named `default`. */
export function hasOwnPorts({ definition, urls }: Service): boolean {
  return urls !== undefined || portsOf(definition).some(({ name }) => name !== "default");
}

/** On the private network, an endpoint has its machine's address, and not the container's. */
export function ipOf(service: Service, { id, ip }: ServingInstance): string | undefined {
  return isPrivate(service) ? service.instances.find((it) => it.id === id)?.ip : ip;
}

/** A port that is only on the private network has the container's address. */
export function addressAt(
  service: Service,
  instance: ServingInstance,
  at: number,
): Address | undefined {
  const port = isPrivate(service) ? portsOf(service.definition)[at]?.containerPort : undefined;
  const ip = ipOf(service, instance);
  return instance.addresses[at] ?? (ip && port ? { ip, port } : undefined);
}
