/**
 * Answers on the tasks' addresses. Unlike `--dns`, it forwards other names to the machine's
 * resolver, so it serves only this machine and the agent's own containers.
 */

import { BlockList } from "node:net";
import type { Answer } from "dns-packet";
import type { Address } from "../../worker/protocol/services/endpoints.ts";
import { Recent } from "../../worker/std/recent.ts";
import type { RoutedNetwork } from "../containerizer/resolvers.ts";
import { ignoreErrors } from "../system/files.ts";
import { type Forward, forwarderOf, type Transport } from "./forwarder.ts";
import { HostResolver } from "./host-resolver.ts";
import { HostsFile } from "./hosts-file.ts";
import { CODES, decoded, refuseMessage, replyMessage } from "./message.ts";
import { resolverIps } from "./own-address.ts";
import { typedNameOf } from "./search-domain.ts";
import { answerTask, type Upstream } from "./task-answer.ts";
import type { ProjectNames } from "./task-server.ts";
import type { Find } from "./zone.ts";

const HOSTS_KEPT = 1_000;

export class TaskQueries {
  projects: readonly ProjectNames[] = [];
  readonly #address: () => Address | undefined;
  readonly #host = new HostResolver(() => resolverIps(this.#address()));
  readonly #file = new HostsFile();
  readonly #hosts = new Recent<string, "HOST" | "WILDCARD">(HOSTS_KEPT);
  /** By their servers. */
  readonly #forwarders = new Map<string, Forward>();
  #sources: (readonly [BlockList, RoutedNetwork])[] = [];

  constructor(address: () => Address | undefined) {
    this.#address = address;
  }

  admit(networks: readonly RoutedNetwork[]): void {
    const byName = new Map<string, readonly [BlockList, RoutedNetwork]>();
    for (const network of networks) {
      const list = byName.get(network.name)?.[0] ?? new BlockList();
      byName.set(network.name, [list, network]);
      for (const subnet of network.subnets) {
        const [ip = "", bits = "32"] = subnet.split("/");
        // Skips IPv6, on which the server does not listen.
        ignoreErrors(() => list.addSubnet(ip, Number(bits)));
      }
    }
    this.#sources = [...byName.values()];
  }

  async answer(
    bytes: Buffer,
    transport: Transport,
    from: string,
    find: Find,
  ): Promise<Buffer | undefined> {
    const project = this.projects.find(({ clients }) => clients.includes(from));
    const reply = project && projectReply(project, bytes);
    if (reply) return await replyMessage(bytes, transport, reply);
    const network = this.#sources.find(([list]) => list.check(from))?.[1];
    const address = this.#address();
    return network || ["127.0.0.1", address?.ip, ...resolverIps(address)].includes(from)
      ? await answerTask(bytes, transport, find, this.#upstreamOf(network))
      : refuseMessage(bytes);
  }

  #upstreamOf(network: RoutedNetwork | undefined): Upstream {
    const { servers, search = this.#host.settings.search } = network?.dns ?? {};
    const key = servers?.join() ?? "";
    const forward =
      this.#forwarders.get(key) ?? forwarderOf(() => servers ?? this.#host.settings.servers);
    this.#forwarders.set(key, forward);
    const plain = { forward, search, hosts: this.#hosts };
    if (network === undefined || network.triesBareNamesFirst) return plain;
    return { ...plain, forward: this.#file.before(forward), isListed: this.#file.isListed };
  }
}

/** Undefined for other names. nginx's own resolver asks without a search domain. */
function projectReply(
  { names, hidden, isInternal }: ProjectNames,
  query: Buffer,
): { readonly flags: number; readonly answers?: Answer[] } | undefined {
  const { name = "", type } = decoded(query).questions?.[0] ?? {};
  const typed = typedNameOf(name.toLowerCase()) ?? name.toLowerCase();
  const data = names.find(([own]) => own === typed)?.[1];
  if (data) return { flags: 0, answers: type === "A" ? [{ type, name, data, ttl: 5 }] : [] };
  return isInternal || hidden?.includes(typed) ? { flags: CODES.NXDOMAIN } : undefined;
}
