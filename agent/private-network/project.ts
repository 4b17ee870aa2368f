/** The names, stable addresses and instances of one project's services. Pure. */

import { projectOf } from "../../worker/protocol/networks.ts";
import { textHash } from "../../worker/std/text-hash.ts";
import { addressIn, SERVICE_SUBNET } from "../containerizer/network/default-bridge.ts";
import type { Member } from "../containerizer/network/projects.ts";
import type { Listed } from "../endpoints/copy.ts";

export interface Project {
  /** The addresses of its members. */
  readonly peers: readonly string[];
  /** By stable address. */
  readonly backends: ReadonlyMap<string, readonly string[]>;
  /** The stable address of each name, which is in lower case. */
  readonly names: ReadonlyMap<string, string>;
}

/**
 * `listed`: all services, oldest first. It says which instances are ready. Their addresses come
 * from `members`, because an outdated one may belong to another project by now.
 */
export function describeProject(
  project: string,
  members: readonly Member[],
  listed: readonly Listed[],
): Project {
  const services = listed.filter((it) => it.private && projectOf(it) === project);
  const ready = new Set(services.flatMap((it) => it.private?.ready ?? []));
  const backends = new Map<string, readonly string[]>();
  const names = new Map<string, string>();
  // The instances of a deleted service still run for a while.
  for (const id of new Set([...services.map((it) => it.id), ...members.map((it) => it.service)])) {
    // An address means something only within its project, so it needs no registry.
    let index = textHash(id);
    while (backends.has(addressIn(SERVICE_SUBNET, index))) index++;
    const address = addressIn(SERVICE_SUBNET, index);
    const running = members.filter(({ service }) => service === id);
    const serving = running.filter(({ launch }) => ready.has(launch));
    backends.set(address, ipsOf(serving.length > 0 ? serving : running));
    names.set(id.slice(id.lastIndexOf("/") + 1), address);
    for (const alias of services.find((it) => it.id === id)?.private?.aliases ?? [])
      if (!names.has(alias.toLowerCase())) names.set(alias.toLowerCase(), address);
  }
  return { peers: ipsOf(members), backends, names };
}

function ipsOf(members: readonly Member[]): readonly string[] {
  return members.map(({ ip }) => ip);
}
