/**
 * The agent's copy of all services' endpoints, which the link keeps up to date (decision 33). It
 * stays as it is while the control plane is unreachable.
 */

import {
  type Entry,
  type EntryChange,
  type InstanceEntry,
  NO_VERSION,
  PARTIAL,
  PEER_KEY,
  SERVICE_KEY,
  type ServiceEntry,
} from "../../worker/protocol/link/endpoint-log.ts";
import type { EndpointChanges } from "../../worker/protocol/link/messages.ts";
import type { Peer } from "../../worker/protocol/link/peers.ts";
import {
  addressText,
  dnsLabelOf,
  type ServiceEndpoints,
} from "../../worker/protocol/services/endpoints.ts";
import { overlaps } from "../../worker/std/subnets.ts";
import type { EndpointFollower } from "../host/ports.ts";
import { Departed } from "./departed.ts";

export type Service = Omit<ServiceEndpoints, "labels" | "ignoredLabels">;

/** The copy cannot say: it is not there yet, or had no room for the service. */
export const UNKNOWN = "UNKNOWN";

const READS =
  "DNS reads them instead, which costs up to one request a second for each name, and a router responds with 503";

export interface Listed extends Pick<Service, "id" | "number" | "role" | "routes"> {
  readonly service: Service | typeof UNKNOWN;
  readonly private?: ServiceEntry["private"];
  /** By instance: the addresses that this agent reaches on the private network. */
  readonly tunneled?: Readonly<Record<string, InstanceEntry["tunneled"]>>;
}

export class EndpointCopy implements EndpointFollower {
  version: string | undefined;
  onFollow: (() => void) | undefined;
  /** It shows what an earlier agent process stored, which may be outdated. */
  isRestored = false;
  /** The agents on the private network. */
  peers: readonly Peer[] = [];
  /** The private network's, if this agent has WireGuard. Set it before the first entries. */
  tunnelRange: string | undefined;
  /** Whether an agent with this address is on this machine, whose members need no tunnel. */
  isLocal: (agentIp: string) => boolean = () => false;
  readonly #log: (line: string) => void;
  /** By service and key, as of `version`. */
  readonly #entries = new Map<string, Map<string, Entry>>();
  /** By DNS label and service, as of the last version that was not partial. */
  #named: Map<string, Map<string, Listed>> | undefined;
  /** The services in which the two differ. */
  readonly #changed = new Set<string>();
  readonly #listeners = new Set<() => void>();
  /** One entry for each caller of `showDeparted` that still sees an outage. */
  readonly #showing = new Set<() => void>();
  /** During `keepEmptied`: the services that are shown with their earlier instances. */
  #emptied: Set<string> | undefined;
  readonly #departed = new Departed<Listed>();
  #isPushed = true;
  #isFollowing = false;

  /** `waitsForNeed`: it stays empty and costs nothing until `follow`. */
  constructor(log: (line: string) => void, { waitsForNeed = false } = {}) {
    this.#log = log;
    if (!waitsForNeed) this.follow();
  }

  follow(): void {
    if (this.#isFollowing) return;
    this.#isFollowing = true;
    this.version = NO_VERSION;
    this.onFollow?.();
  }

  /** All entries, as a list of changes. Undefined unless it has a whole version. */
  text(): string | undefined {
    if (!this.version || this.version.endsWith(PARTIAL)) return undefined;
    const changes = [...this.#entries].flatMap(([id, entries]) =>
      [...entries].map(([key, entry]): EntryChange => [id, key, entry]),
    );
    return JSON.stringify(changes);
  }

  /** Shows a `text` until the control plane has sent all entries again. False if it is damaged. */
  restore(text: string): boolean {
    const changes = parse([text]);
    if (changes === undefined) return false;
    this.follow();
    for (const change of changes) this.#apply(change);
    this.#publish();
    this.isRestored = true;
    return true;
  }

  /** The oldest service with this DNS label that `accepts`. Undefined: there is none. */
  find(
    label: string,
    accepts: (service: Listed) => boolean = () => true,
  ): Service | typeof UNKNOWN | undefined {
    if (this.#named === undefined) return UNKNOWN;
    const listed = [...(this.#named.get(label)?.values() ?? [])];
    return listed.sort((a, b) => a.number - b.number).find(accepts)?.service;
  }

  /** All services, oldest first. Undefined: there is no copy. */
  list(): readonly Listed[] | undefined {
    if (this.#named === undefined) return undefined;
    const listed = [...this.#named.values()].flatMap((services) => [...services.values()]);
    return listed.sort((a, b) => a.number - b.number);
  }

  /** Calls `listener` whenever `list` and `find` may have changed. Returns the way to stop that. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  take({ base, version, changes: texts = [] }: EndpointChanges): void {
    const changes = parse(texts);
    if (changes === undefined || (base !== this.version && base !== NO_VERSION)) {
      // The relay would answer every poll at once with the same changes.
      this.#log(
        `the control plane pushed invalid service endpoints; please report this bug; until the agent restarts, ${READS}`,
      );
      this.#reset(undefined);
      return;
    }
    if (!this.#isPushed) this.#log("the control plane now pushes service endpoints to this agent");
    this.#isPushed = true;
    if (base === NO_VERSION) this.#clear();
    for (const change of changes) this.#apply(change);
    this.version = version;
    if (version !== NO_VERSION && !version.endsWith(PARTIAL)) this.#publish();
  }

  keepEmptied(): () => void {
    const emptied = new Set(this.#emptied);
    this.#emptied = emptied;
    return () => {
      if (this.#emptied !== emptied) return;
      this.#emptied = undefined;
      for (const id of emptied) this.#changed.add(id);
      this.#publishIfWhole();
      // The next outage has begun meanwhile.
      if (this.#showing.size > 0) this.#restoreDeparted();
    };
  }

  showDeparted(): () => void {
    this.#restoreDeparted();
    const hide = (): void => {
      if (this.#showing.delete(hide) && this.#showing.size === 0) this.#publishIfWhole();
    };
    this.#showing.add(hide);
    return hide;
  }

  #restoreDeparted(): void {
    const emptied = this.#departed.services().filter((it) => isEmptied(it, this.#listed(it.id)));
    // Its requests must not reach the next holder of an address.
    const used = new Set(emptied.length > 0 ? this.list()?.flatMap(addressesIn) : []);
    for (const listed of emptied) {
      if (addressesIn(listed).some((address) => used.has(address))) continue;
      for (const address of addressesIn(listed)) used.add(address);
      this.#named?.get(dnsLabelOf(listed.id))?.set(listed.id, listed);
      // The next version shows the truth again.
      this.#changed.add(listed.id);
    }
    if (emptied.some(({ id }) => this.#changed.has(id))) {
      this.peers = this.#departed.withMembers(this.peers);
      for (const listener of this.#listeners) listener();
    }
  }

  #listed(id: string): Listed | undefined {
    return this.#named?.get(dnsLabelOf(id))?.get(id);
  }

  #publishIfWhole(): void {
    if (this.#changed.size > 0 && this.version && !this.version.endsWith(PARTIAL)) this.#publish();
  }

  drop(): void {
    if (this.version === undefined) return;
    if (this.#isPushed)
      this.#log(
        `the control plane does not push service endpoints to this agent, because it runs an older release or the agent has no key; ${READS}`,
      );
    this.#isPushed = false;
    this.#reset(NO_VERSION);
  }

  #reset(version: string | undefined): void {
    this.version = version;
    this.isRestored = false;
    this.#entries.clear();
    this.#changed.clear();
    if (this.#named === undefined) return;
    this.#named = undefined;
    for (const listener of this.#listeners) listener();
  }

  #clear(): void {
    for (const id of this.#entries.keys()) this.#changed.add(id);
    this.#entries.clear();
  }

  #apply([id, key, entry]: EntryChange): void {
    const entries = this.#entries.get(id) ?? new Map();
    if (entry === null) entries.delete(key);
    else entries.set(key, entry);
    if (entries.size > 0) this.#entries.set(id, entries);
    else this.#entries.delete(id);
    this.#changed.add(id);
  }

  #publish(): void {
    this.isRestored = false;
    if (this.#named !== undefined && this.#changed.size === 0) return;
    this.#named ??= new Map();
    if (this.peers.length > 0 || [...this.#changed].some((id) => id.startsWith(PEER_KEY))) {
      this.peers = [...this.#entries.values()].flatMap((entries) => {
        const entry = entries.get(PEER_KEY);
        return entry && "subnet" in entry ? entry : [];
      });
      this.#departed.notePeers(this.peers);
    }
    for (const id of this.#changed) {
      const label = dnsLabelOf(id);
      const services = this.#named.get(label) ?? new Map<string, Listed>();
      const listed = listedOf(id, this.#entries.get(id), this);
      this.#departed.noteService(id, listed, instancesIn(listed) ?? 0);
      if (listed === undefined) services.delete(id);
      else if (this.#emptied && isEmptied(services.get(id), listed)) this.#emptied.add(id);
      else services.set(id, listed);
      if (services.size > 0) this.#named.set(label, services);
      else this.#named.delete(label);
    }
    this.#changed.clear();
    for (const listener of this.#listeners) listener();
  }
}

function isEmptied(before: Listed | undefined, now: Listed | undefined): boolean {
  return before?.number === now?.number && Boolean(instancesIn(before)) && instancesIn(now) === 0;
}

function addressesIn({ service, tunneled = {} }: Listed): readonly string[] {
  const outer = service === UNKNOWN ? [] : service.instances.map(({ addresses }) => addresses);
  const all = [...outer, ...Object.values(tunneled)].flatMap((addresses) => addresses ?? []);
  return all.flatMap((address) => (address ? addressText(address) : []));
}

function instancesIn(listed: Listed | undefined): number | undefined {
  return listed?.service === UNKNOWN ? undefined : listed?.service.instances.length;
}

function listedOf(
  id: string,
  entries: ReadonlyMap<string, Entry> | undefined,
  { tunnelRange: range, isLocal }: Pick<EndpointCopy, "tunnelRange" | "isLocal">,
): Listed | undefined {
  const own = entries?.get(SERVICE_KEY);
  if (entries === undefined || own === undefined || !("number" in own)) return undefined;
  const { number, role, ports, routes } = own;
  const outline = { id, number, role, ...(routes && { routes }) };
  if (ports === undefined) return { ...outline, service: UNKNOWN, private: own.private };
  const instances: Service["instances"][number][] = [];
  const members: Service["members"][number][] = [];
  const tunneled: Record<string, InstanceEntry["tunneled"]> = {};
  for (const [key, entry] of entries) {
    if ("number" in entry || "subnet" in entry) continue;
    const { addresses, isMember, tunneled: all, ...host } = entry;
    const local = own.private?.local;
    const inner = all?.map((it, at) => (local?.includes(at) && !isLocal(host.agentIp) ? null : it));
    const isTunneled = range && inner?.some((it) => it && overlaps(it.ip, range));
    const lacksHostPort = inner?.some((it, at) => it && !addresses?.[at]);
    if (isTunneled || (lacksHostPort && isLocal(host.agentIp))) tunneled[key] = inner;
    if (addresses !== undefined) instances.push({ id: key, ...host, addresses });
    if (isMember) members.push({ id: key, ...host });
  }
  const service = { ...outline, ports, instances, members };
  return { ...outline, service, ...(own.private && { private: own.private, tunneled }) };
}

/** Undefined if a text is not a list of changes. */
function parse(texts: readonly string[]): EntryChange[] | undefined {
  try {
    const changes: EntryChange[] = texts.flatMap((text) => JSON.parse(text));
    const isValid = changes.every(
      ([id, key, entry]) =>
        typeof id === "string" && typeof key === "string" && typeof entry === "object",
    );
    return isValid ? changes : undefined;
  } catch {
    return undefined;
  }
}
