/** The rules for checks that apps and pods share. */

import type { Check, CheckedPort, Probe } from "../../../protocol/services/checks.ts";
import { below, isExactlyOne, type Problems } from "../../task/refusal.ts";

type Ports = readonly { readonly name?: string }[];

export function* checkProblems(check: Check | undefined, ports: Ports): Problems {
  yield* probeProblems(check, ports);
  if (check?.http?.scheme === "HTTPS")
    yield ["/http/scheme", "HTTPS is only supported in health checks"];
}

export function* probeProblems(probe: Probe | undefined, ports: Ports): Problems {
  if (probe === undefined) return;
  const { http, tcp, exec } = probe;
  if (!isExactlyOne(http, tcp, exec))
    yield ["", "Only one of http, tcp, or command may be specified"];
  if (http !== undefined) yield* below("/http", checkedPortProblems(http, ports));
  if (tcp !== undefined) yield* below("/tcp", checkedPortProblems(tcp, ports));
}

export function* checkedPortProblems(
  { endpoint, port, portIndex }: CheckedPort,
  ports: Ports,
): Problems {
  if (!isExactlyOne(endpoint, port, portIndex)) {
    yield ["", "must specify either a port or a portIndex, or in a pod an endpoint"];
  }
  if (endpoint !== undefined && !ports.some(({ name }) => name === endpoint)) {
    yield ["/endpoint", "must be contained in the container endpoints"];
  }
  if (portIndex !== undefined && portIndex >= ports.length) {
    yield [
      "",
      "Health check port indices must address an element of the ports array or container port mappings.",
    ];
  }
}
