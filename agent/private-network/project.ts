/** The names, stable addresses and instances of one project's services. Pure. */

import { halvesOf, type PeerMember } from "../../worker/protocol/link/peers.ts";
import { projectOf } from "../../worker/protocol/networks.ts";
import { addressIn, rangeOf } from "../../worker/std/subnets.ts";
import { textHash } from "../../worker/std/text-hash.ts";
import type { Listed } from "../endpoints/copy.ts";

/** Down: it is not ready, whatever the endpoints say. */
export type Known = PeerMember & { readonly isDown?: boolean | undefined };

export interface Project {
  readonly range: string;
  /** The addresses of its members. */
  readonly peers: readonly string[];
  /** By stable address. */
  readonly backends: ReadonlyMap<string, readonly string[]>;
  /** The stable address of each name, which is in lower case. */
  readonly names: ReadonlyMap<string, string>;
}

/** `listed`: all services, oldest first. It says which of the members are ready. */
export function describeProject(
  project: string,
  members: readonly Known[],
  listed: readonly Listed[],
  range: string,
): Project {
  const stable = halvesOf(range).services;
  const services = listed.filter((it) => it.private && projectOf(it) === project);
  const ready = new Set(services.flatMap((it) => it.private?.ready ?? []));
  const running = new Set(services.flatMap((it) => it.private?.running ?? []));
  const backends = new Map<string, readonly string[]>();
  const names = new Map(members.flatMap(({ name, ip }) => (name ? [[name, ip] as const] : [])));
  // The instances of a deleted service still run for a while.
  for (const id of new Set([
    ...services.map((it) => it.id),
    ...members.flatMap((it) => it.service ?? []),
  ])) {
    if (backends.size > rangeOf(stable).last - rangeOf(stable).first) break;
    // An address means something only within its project, so it needs no registry.
    let index = textHash(id);
    while (backends.has(addressIn(stable, index))) index++;
    const address = addressIn(stable, index);
    const all = members.filter(({ service }) => service === id);
    const up = all.filter(({ isDown }) => !isDown);
    const tiers = [ready, running].map((tier) => up.filter(({ launch }) => tier.has(launch)));
    // A first instance may connect to its own service before it is reported as running.
    backends.set(address, ipsOf([...tiers, up].find(({ length }) => length > 0) ?? all));
    names.set(id.slice(id.lastIndexOf("/") + 1), address);
    for (const alias of services.find((it) => it.id === id)?.private?.aliases ?? [])
      if (!names.has(alias.toLowerCase())) names.set(alias.toLowerCase(), address);
  }
  return { range, peers: ipsOf(members), backends, names };
}

function ipsOf(members: readonly Known[]): readonly string[] {
  return members.map(({ ip }) => ip);
}
