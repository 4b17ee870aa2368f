/** The ports of a task once an agent has been chosen. */

import type { PortVariable } from "../../protocol/services/policies.ts";
import type { Port } from "../../protocol/services/run-spec.ts";
import type { HostPort } from "../../protocol/services/task-fields.ts";

export interface BoundPort extends Port {
  /** The number on which the task listens, in its own network. */
  readonly listening: number;
}

/** For a port with neither a number nor a host port. Below the kernel's ephemeral range. */
const FIRST_SPARE_PORT = 20_000;

export function portOnHost({ port, protocol, name }: HostPort): Port {
  return { name, hostPort: port, protocols: protocol.split(","), labels: {} };
}

/** `hostPorts` has a number for each port that takes one of the agent. */
export function bindPorts(ports: readonly Port[], hostPorts: readonly number[]): BoundPort[] {
  const given = hostPorts.values();
  const taken = new Set([...hostPorts, ...ports.map(({ containerPort }) => containerPort)]);
  let spare = FIRST_SPARE_PORT;
  return ports.map((port) => {
    const hostPort = port.hostPort === undefined ? undefined : given.next().value;
    while (taken.has(spare)) spare++;
    return { ...port, hostPort, listening: port.containerPort || hostPort || spare++ };
  });
}

/** For questions that come before placement, where the numbers do not matter. */
export function bindAnyPorts(ports: readonly Port[]): BoundPort[] {
  return bindPorts(
    ports,
    ports.map(() => 1),
  );
}

/** `meaning` is that of `PORT`. Programs announce their address with the other variables. */
export function portVariables(
  ports: readonly BoundPort[],
  meaning: PortVariable,
): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const [
    index,
    { name, hostPort, containerPort, servicePort, listening },
  ] of ports.entries()) {
    const number = String(hostPort ?? listening);
    variables.PORT ??= meaning === "host" ? number : String(listening);
    variables.PORTS = index === 0 ? number : `${variables.PORTS},${number}`;
    variables[`PORT${index}`] = number;
    variables[`PORT_${(containerPort ?? servicePort) || number}`] = number;
    if (name !== undefined) variables[`PORT_${name.toUpperCase()}`] = number;
  }
  return variables;
}
