/**
 * Serves the machine's /etc/hosts to containers with their own network, which have a file of their
 * own. Copying the entries there would let a machine named `db` hide the service `db`.
 */

import { statSync } from "node:fs";
import { isIPv4 } from "node:net";
import { ignoreErrors, readIfReadable } from "../system/files.ts";
import type { Forward } from "./forwarder.ts";
import { decoded, replyMessage } from "./message.ts";
import { machineIps } from "./server.ts";

const PATH = "/etc/hosts";

export class HostsFile {
  #read: { readonly changedMs?: number; readonly ips: ReadonlyMap<string, string[]> } | undefined;

  /** `name` is in lower case. */
  readonly isListed = (name: string): boolean => this.#ipsOf(name).length > 0;

  before(forward: Forward): Forward {
    return async (query, transport) => {
      const { name = "", type } = decoded(query).questions?.[0] ?? {};
      const listed = type === "A" || type === "AAAA" ? this.#ipsOf(name.toLowerCase()) : [];
      if (listed.length === 0) return await forward(query, transport);
      // A name of the loopback network, such as the hostname on Debian, means this machine.
      const own = (): string[] => machineIps().filter(isRouted).slice(0, 1);
      const ips = listed.flatMap((ip) => (ip.startsWith("127.") ? own() : ip));
      const answers = type === "A" ? ips.map((data) => ({ type, name, data, ttl: 0 })) : [];
      return await replyMessage(query, transport, { flags: 0, answers });
    };
  }

  #ipsOf(name: string): readonly string[] {
    const changedMs = ignoreErrors(() => statSync(PATH).ctimeMs);
    const text = this.#read?.changedMs === changedMs ? undefined : readIfReadable(PATH);
    if (text !== undefined) this.#read = { changedMs, ips: parseHosts(text) };
    return this.#read?.ips.get(name) ?? [];
  }
}

function isRouted(ip: string): boolean {
  return !/^(?:127|169\.254)\./.test(ip);
}

function parseHosts(text: string): ReadonlyMap<string, string[]> {
  const ips = new Map<string, string[]>();
  for (const line of text.toLowerCase().split("\n")) {
    const [ip = "", ...names] = line.replace(/#.*/, "").trim().split(/\s+/);
    for (const name of isIPv4(ip) ? names : [])
      if (!name.includes("localhost")) ips.set(name, [...(ips.get(name) ?? []), ip]);
  }
  return ips;
}
