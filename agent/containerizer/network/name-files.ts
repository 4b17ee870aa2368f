/** The name resolution files of a container on CNI networks. Source: Mesos' `network/cni`. */
import { chmodSync, writeFileSync } from "node:fs";
import { isIPv4 } from "node:net";
import { networkInterfaces } from "node:os";
import { basename, join } from "node:path";
import { hostsLines } from "../../../worker/protocol/docker/image-overrides.ts";
import { segmentationOf } from "../../../worker/protocol/tasks/segments.ts";
import { ok, type Result } from "../../../worker/std/result.ts";
import { readIfReadable, tryFile } from "../../system/files.ts";
import type { FileError } from "../../system/types.ts";
import type { ContainerSpec } from "../containerizer.ts";
import { objectOf, strings, text } from "../docker/json.ts";
import type { Resolvers } from "../resolvers.ts";
import type { AttachmentRecord } from "./attachments.ts";
import { addressesIn, defaultGatewayIn } from "./plugin-messages.ts";
import type { PreparedNetwork } from "./spec.ts";

/** The second has the upstream servers of systemd-resolved. */
const HOST_RESOLVERS = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];
const LOOPBACK_SERVER = /^[ \t]*nameserver[ \t]+(?:127\.|::1\b).*\n?/gm;

/**
 * Gives the container the agent's DNS server, unless a plugin has named servers, or the container's
 * default route does not lead through this machine.
 */
export async function withResolver(
  spec: ContainerSpec,
  record: AttachmentRecord,
  resolvers: Resolvers | undefined,
): Promise<Result<ContainerSpec, FileError>> {
  const plain = { ...spec, resolver: undefined };
  if (resolvers === undefined || resolverOf(record) !== undefined) return ok(plain);
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map((it) => it.address));
  const routed = record.networks.find(({ result }) => own.includes(defaultGatewayIn(result) ?? ""));
  if (routed === undefined) return ok(plain);
  // If several networks set a default route, queries may come from any of them.
  const addresses = record.networks.flatMap(({ result }) => addressesIn(result));
  const subnets = addresses.flatMap((it) => (isIPv4(it) ? `${it}/32` : []));
  return await resolvers.inNetwork(plain, { name: routed.name, subnets });
}

/** Each container has its own, because the tasks of a group may have different hostnames. */
export function writeNameFiles(
  folder: string,
  { containerId, hostname, resolver, image, network }: ContainerSpec,
  record: AttachmentRecord,
): Result<PreparedNetwork["files"], FileError> {
  const name = hostname ?? record.id;
  const [address = "127.0.1.1"] = record.networks.flatMap(({ result }) => addressesIn(result));
  const [gateway] = record.networks.flatMap(({ result }) => defaultGatewayIn(result) ?? []);
  const added = hostsLines(image?.overrides, gateway);
  const domain = segmentationOf(network?.networks[0])?.domain;
  const names = domain ? `${name}.${domain} ${name}` : name;
  const contents = {
    "/etc/hosts": `127.0.0.1 localhost\n::1 localhost ip6-localhost\n${address} ${names}\n${added}`,
    "/etc/hostname": `${name}\n`,
    ...(resolver === undefined && { "/etc/resolv.conf": resolverOf(record) ?? hostResolver() }),
  };
  return tryFile("write to", folder, () =>
    Object.entries(contents).map(([target, content]) => {
      const source = join(folder, `${containerId}.${basename(target)}`);
      writeFileSync(source, content);
      // Override the agent's umask.
      chmodSync(source, 0o644);
      return [target, source] as const;
    }),
  );
}

/** Merges the results that name servers. The last `domain` wins. */
function resolverOf({ networks }: AttachmentRecord): string | undefined {
  const all = networks
    .map(({ result }) => objectOf(result?.dns))
    .filter(({ nameservers }) => strings(nameservers).length > 0);
  if (all.length === 0) return undefined;
  const merged = (field: string): readonly string[] => all.flatMap((dns) => strings(dns[field]));
  const lines = [
    ["domain", ...all.flatMap(({ domain }) => text(domain) || []).slice(-1)],
    ["search", ...merged("search")],
    ["options", ...merged("options")],
    ...merged("nameservers").map((server) => ["nameserver", server]),
  ];
  return lines.map((words) => (words.length > 1 ? `${words.join(" ")}\n` : "")).join("");
}

/** A container cannot reach a server on the host's loopback interface. */
function hostResolver(): string {
  const texts = HOST_RESOLVERS.map((path) => readIfReadable(path) ?? "");
  const usable = texts.map((content) => content.replace(LOOPBACK_SERVER, ""));
  return usable.find((content) => /^\s*nameserver/m.test(content)) ?? usable[0] ?? "";
}
