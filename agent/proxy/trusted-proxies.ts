/** Finds the client behind the reverse proxies that `rimrock start --trusted-proxy` names. */
import type { IncomingHttpHeaders } from "node:http";
import { BlockList, isIP } from "node:net";
import { err, ok, type Result } from "../../worker/std/result.ts";

export interface Client {
  readonly address: string;
  /** Whether it reached the proxy over HTTPS. */
  readonly isSecure: boolean;
}

/** Each text is an IP address or a CIDR network. The error is the first text that is neither. */
export function parseTrustedProxies(texts: readonly string[]): Result<BlockList, string> {
  const proxies = new BlockList();
  for (const text of texts) {
    // A prefix of 0 would trust every client.
    const [, address = "", bits] = /^([\da-f.:]+)(?:\/([1-9]\d*))?$/i.exec(text) ?? [];
    const longest = isIP(address) === 6 ? 128 : 32;
    const prefix = Number(bits ?? longest);
    if (isIP(address) === 0 || prefix > longest) return err(text);
    proxies.addSubnet(address, prefix, familyOf(address));
  }
  return ok(proxies);
}

/**
 * Each proxy appends its peer to X-Forwarded-For, so everything to the left of the last untrusted
 * address may be forged.
 */
export function clientOf(
  peer: string,
  headers: IncomingHttpHeaders,
  proxies: BlockList | undefined,
): Client {
  const isTrusted = (address: string): boolean =>
    proxies !== undefined && isIP(address) !== 0 && proxies.check(address, familyOf(address));
  let address = plainAddress(peer);
  if (!isTrusted(address)) return { address, isSecure: false };
  for (const hop of entriesOf(headers["x-forwarded-for"]).map(plainAddress).reverse()) {
    if (!isTrusted(address) || isIP(hop) === 0) break;
    address = hop;
  }
  const scheme = entriesOf(headers["x-forwarded-proto"]).at(-1);
  return { address, isSecure: scheme === "https" };
}

/** Node joins repeated headers with commas. */
function entriesOf(header: string | readonly string[] = ""): readonly string[] {
  return String(header)
    .split(",")
    .map((entry) => entry.trim().toLowerCase());
}

/** Drops the port that some load balancers add, and the prefix of IPv4 addresses in IPv6. */
function plainAddress(text: string): string {
  const [, v6, v4] = /^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/.exec(text) ?? [];
  return (v6 ?? v4 ?? text).replace(/^::ffff:(?=\d+\.)/, "");
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return isIP(address) === 6 ? "ipv6" : "ipv4";
}
