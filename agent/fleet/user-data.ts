/** The script that turns a new machine into an agent. cloud-init runs it once, as root. */

import type { StartOrder } from "../../worker/protocol/fleets/fleets.ts";
import { pathOf } from "../../worker/sdk/paths.ts";
import { shellCommand } from "../../worker/std/shell-words.ts";

/**
 * `url`: where the machine reaches the cluster. The script's own arguments go to the installer. It
 * retries for as long as it takes, because the master stops a machine that does not join.
 */
export function userData({ name, token, attributes }: StartOrder, url: string): string {
  const installer = shellCommand([url + pathOf("GET /agent/install", {})]);
  const options = [
    ...["--name", name],
    ...(attributes ? ["--attributes", attributes] : []),
    ...(token ? ["--join", token] : []),
  ];
  return `#!/bin/sh
# Installs the Rimrock agent, and retries while the network comes up.
installer=$(mktemp) || exit
trap 'rm -f "$installer"' EXIT
download() {
  if command -v curl >/dev/null; then
    curl -fsSL --connect-timeout 10 --max-time 60 -o "$installer" "$1"
  else
    wget -nv --tries 1 --timeout 20 -O "$installer" "$1"
  fi
}
until download ${installer} && sh "$installer" ${shellCommand(options)} "$@"; do
  sleep 5
done
`;
}
