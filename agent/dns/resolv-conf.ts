/**
 * A container's resolv.conf: the agent's server first, then the machine's, which answer while the
 * gateway is down.
 *
 * musl (Alpine) asks all servers at once and takes the first response, which could be the machine's
 * NXDOMAIN for a service. It skips lines of 256 bytes or more (`resolvconf.c`), so the machine's
 * servers are padded with tabs. When the gateway ends, `WATCHDOG_SCRIPT` turns those into newlines.
 *
 * After one slow response, c-ares stays with the next server, and finds no service again. In a
 * service's tasks, which run for long, the machine's servers are therefore comments until then.
 */

import type { ResolvConf } from "./host-resolver.ts";

export const HEADER = "# Written by rimrock-agent";
const PADDING = "\t".repeat(256);

/**
 * Waits for the end of its input, and then takes the agent out of the files that have the gateway's
 * mark. The length of a file stays the same, so no reader finds it empty.
 * Arguments: the directory of the containers' directories, and the mark.
 */
export const WATCHDOG_SCRIPT = `read -r _
for file in "$1"/*/resolv.conf; do
  read -r first <"$file" && [ "$first" = "${HEADER} $2" ] &&
    sed '2s/^n/#/' <"$file" | tr '\\t' '\\n' 1<>"$file"
done`;

export interface AgentServer {
  readonly ip: string;
  /** Identifies the gateway. */
  readonly mark: string;
  /** No resolver sees the machine's servers while the gateway runs. */
  readonly isOnly: boolean;
}

/** `agent`: undefined if the container cannot reach it. */
export function resolvConfText(host: ResolvConf, agent: AgentServer | undefined): string {
  // With `rotate`, every other lookup would bypass the agent.
  const options = host.options.filter((option) => option !== "rotate");
  const lines = [
    ...(agent ? [`${HEADER} ${agent.mark}`, `nameserver ${agent.ip}`] : [HEADER]),
    ...(host.search.length > 0 ? [`search ${host.search.join(" ")}`] : []),
    ...(options.length > 0 ? [`options ${options.join(" ")}`] : []),
    ...host.otherLines,
    ...host.servers.map((ip) =>
      agent?.isOnly ? `#\tnameserver ${ip}` : `nameserver ${ip}${agent ? PADDING : ""}`,
    ),
  ];
  return `${lines.join("\n")}\n`;
}
