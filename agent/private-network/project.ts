/** A project as one of its members sees it: whom it reaches, and by which names. Pure. */

import type { PrivateEntry } from "../../worker/protocol/link/endpoint-log.ts";
import { halvesOf, type PeerMember, type ProbeState } from "../../worker/protocol/link/peers.ts";
import type { InstanceHost } from "../../worker/protocol/services/endpoints.ts";
import { projectOf } from "../../worker/protocol/tasks/networks.ts";
import { NUMBERED, type OpenPort } from "../../worker/protocol/tasks/segments.ts";
import { addressIn, rangeOf } from "../../worker/std/subnets.ts";
import { textHash } from "../../worker/std/text-hash.ts";
import type { Membership } from "../containerizer/network/spec.ts";
import { type Listed, UNKNOWN } from "../endpoints/copy.ts";

export interface Known extends PeerMember {
  /** It is not ready, whatever the endpoints say. */
  readonly isDown?: boolean;
  /** Of the link to its machine. */
  readonly link?: ProbeState;
}
type Viewer = PeerMember & Pick<Membership, "links">;

export interface Project {
  readonly range: string;
  /** The addresses of the members that it reaches. */
  readonly peers: readonly string[];
  /** By stable address. */
  readonly backends: ReadonlyMap<string, readonly string[]>;
  /** The services' members that do not respond, and so have left their services' addresses. */
  readonly abandoned: ReadonlyMap<string, "SUSPECT" | "DEAD">;
  /** The address of each name, which is in lower case. */
  readonly names: ReadonlyMap<string, string>;
  /** The names of the services that it does not reach. */
  readonly hidden: readonly string[];
  /** Its ports to which the machine redirects clients. */
  readonly publicPorts: readonly OpenPort[];
  /** Its ports that other machines may use. */
  readonly sharedPorts: readonly OpenPort[];
}

/** A service, or only one of its instances. */
interface Target {
  readonly service: string;
  /** Tells the instance's address from the service's others. It outlasts the instance. */
  readonly place?: string;
  readonly instance?: string;
}

/**
 * `listed`: all services, oldest first. It says which of the members are ready. Members that have
 * no segments and are in no set all see the same, and need no `viewer`.
 */
export function describeProject(
  project: string,
  all: readonly Known[],
  listed: readonly Listed[],
  range: string,
  viewer?: Viewer,
): Project {
  const stable = halvesOf(range).services;
  const entries = new Map(
    listed.flatMap((it) => (it.private && projectOf(it) === project ? [[it.id, it.private]] : [])),
  );
  const members = all.filter((it) => it.ip === viewer?.ip || meets(viewer, it.segments));
  const tiers = (["ready", "running"] as const).map(
    (tier) => new Set([...entries.values()].flatMap((it) => it[tier])),
  );
  const backends = new Map<string, readonly string[]>();
  const addresses = new Map<string, string>();
  const addressOf = (targets: readonly Target[]): string | undefined => {
    const key = targets.map(({ service, place }) => [service, place].join(" ").trim()).join();
    const isFull = backends.size > rangeOf(stable).last - rangeOf(stable).first;
    if (addresses.has(key) || isFull) return addresses.get(key);
    // An address means something only within its project, so it needs no registry.
    let index = textHash(key);
    while (backends.has(addressIn(stable, index))) index++;
    const own = members.filter((member) => targets.some((it) => includes(it, member)));
    const up = own.filter(({ isDown }) => !isDown);
    const listedAs = tiers.map((tier) => up.filter(({ launch }) => tier.has(launch)));
    // A first instance may connect to its own service before it is reported as running.
    const chosen = [...listedAs, up].find(({ length }) => length > 0) ?? own;
    backends.set(addressIn(stable, index), ipsOf(chosen));
    return addresses.set(key, addressIn(stable, index)).get(key);
  };
  const names = new Map(
    members.flatMap(({ name, host, ip }) => [name, host].flatMap((it) => (it ? [[it, ip]] : []))),
  );
  const addName = (name: string, targets: readonly Target[], self: Viewer | undefined): void => {
    const isOwn = self && targets.some((it) => includes(it, self));
    const address = isOwn ? self.ip : addressOf(targets);
    if (address) names.set(name, address);
  };
  const segmented = viewer?.segments && viewer;
  for (const [name, targets] of targetsByName(entries, members, viewer))
    addName(name, targets, segmented);
  const used = new Set([...backends.values()].flat());
  const abandoned = new Map(
    members.flatMap(({ ip, link, service }) =>
      service && !used.has(ip) && (link === "SUSPECT" || link === "DEAD") ? [[ip, link]] : [],
    ),
  );
  const reached = listed.filter(({ id }) => entries.has(id) && names.has(shortName(id)));
  for (const [name, target] of reached.flatMap(setNamesOf)) addName(name, [target], viewer);
  const own = entries.get(segmented?.service ?? "");
  return {
    ...{ range, peers: ipsOf(members), backends, abandoned, names },
    hidden: [...entries.keys()].map(shortName).filter((name) => !names.has(name)),
    sharedPorts: own?.shared ?? [],
    publicPorts: (own?.redirected ?? []).map((it) => ({
      port: it.containerPort,
      protocol: it.protocol,
    })),
  };
}

/** Empty unless the service is a set. */
export function setMembersOf({ service }: Listed): readonly InstanceHost[] {
  return service === UNKNOWN ? [] : service.members;
}

/**
 * For programs that resolve a member once, or before it runs. Its other names stay with its own
 * address, which some programs compare with the source of a connection.
 */
function setNamesOf(listed: Listed): readonly (readonly [string, Target])[] {
  const { id: service } = listed;
  return setMembersOf(listed).map(({ id: instance, member }) => [
    `${member}.${shortName(service)}.stable`,
    { service, place: `#${member}`, instance },
  ]);
}

/** In segments, services share a name, as in Docker. Otherwise its own name wins, then its age. */
function targetsByName(
  entries: ReadonlyMap<string, PrivateEntry>,
  members: readonly Known[],
  viewer: Viewer | undefined,
): ReadonlyMap<string, readonly Target[]> {
  const named = new Map<string, readonly Target[]>();
  // The instances of a deleted service still run for a while, and so do those in its old segments.
  const running = new Set(members.flatMap((it) => it.service ?? []));
  const services = [...new Set([...entries.keys(), ...running])].filter((id) => {
    const segments = entries.get(id)?.segments?.map(({ name }) => name);
    return running.has(id) || meets(viewer, segments);
  });
  for (const service of services) {
    named.set(shortName(service), [{ service }]);
    const { aliases = [], segments } = entries.get(service) ?? {};
    // Between two tasks in segments, only the segments' own aliases count.
    for (const alias of viewer?.segments && segments ? [] : aliases)
      if (!named.has(alias.toLowerCase())) named.set(alias.toLowerCase(), [{ service }]);
  }
  const share = (name: string, target: Target): void => {
    const others = named.get(name.toLowerCase())?.filter((it) => it.service !== target.service);
    named.set(name.toLowerCase(), [...(others ?? []), target]);
  };
  for (const service of services) {
    const { segments = [], numbered = [] } = entries.get(service) ?? {};
    for (const segment of segments.filter(({ name }) => meets(viewer, [name]))) {
      for (const alias of [shortName(service), ...(segment.aliases ?? [])]) {
        const targets: readonly Target[] =
          alias.endsWith(NUMBERED) && numbered.length > 1
            ? numbered.map((instance, at) => ({ service, place: String(at + 1), instance }))
            : [{ service }];
        for (const target of targets) {
          const name = alias.replace(NUMBERED, target.place ?? "1");
          for (const each of [name, `${name}.${segment.name}`]) share(each, target);
        }
      }
    }
  }
  for (const [name, linked] of viewer?.links ?? []) {
    const service = services.find((id) => shortName(id) === linked);
    if (service) named.set(name.toLowerCase(), [{ service }]);
  }
  return named;
}

/** Symmetric. A task without segments is in all of them. */
function meets(viewer: Viewer | undefined, segments: readonly string[] | undefined): boolean {
  const own = viewer?.segments;
  return own === undefined || segments === undefined || own.some((it) => segments.includes(it));
}

function includes({ service, instance }: Target, member: PeerMember): boolean {
  const isInstance = instance === undefined || member.launch.startsWith(`${instance}.`);
  return member.service === service && isInstance;
}

function shortName(id: string): string {
  return id.slice(id.lastIndexOf("/") + 1);
}

function ipsOf(members: readonly Known[]): readonly string[] {
  return members.map(({ ip }) => ip);
}
