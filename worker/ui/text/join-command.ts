/** The command that makes a machine an agent. */
import { pathOf } from "../../sdk/paths.ts";
import { shellLine } from "../../std/shell-words.ts";

export interface Joining {
  /** The cluster's URL. */
  readonly master: string;
  /** Undefined if the cluster admits any agent. */
  readonly token?: string;
  readonly name?: string;
  readonly attributes?: string;
}

/** Other machines cannot reach such an address. */
export function isLocal(master: string): boolean {
  return /^((.+\.)?localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(master).hostname);
}

/** For a local cluster it starts an agent from the checkout, and installs no service. */
export function joinCommand({ master, token, name, attributes }: Joining): string {
  const options = Object.entries({
    join: token,
    [isLocal(master) ? "hostname" : "name"]: name,
    attributes,
  }).flatMap(([flag, value]) => (value ? [`--${flag}`, value] : []));
  if (isLocal(master)) return shellLine(["npx", "rimrock-agent", "--master", master, ...options]);
  const shell = ["sudo", "sh", ...(options.length > 0 ? ["-s", "--", ...options] : [])];
  const script = master + pathOf("GET /agent/install", {});
  return `${shellLine(["curl", "-fsSL", script])} | ${shellLine(shell)}`;
}
