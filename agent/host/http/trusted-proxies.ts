/** Finds the client behind the reverse proxies that an operator trusts. */
import type { IncomingHttpHeaders } from "node:http";
import { BlockList, isIP } from "node:net";
import { HEADER_NAME } from "../../../worker/protocol/services/http-rules.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";

export interface Client {
  readonly address: string;
  /** Whether it reached the proxy over HTTPS. */
  readonly isSecure: boolean;
}

export interface Trust {
  /** IP addresses and CIDR networks. */
  readonly proxies: readonly string[];
  /** What they write besides X-Forwarded-For and X-Forwarded-Proto, in lowercase. */
  readonly headers: readonly string[];
}

/** What a proxy says about its client. CGI and its heirs read an underscore as a hyphen. */
export const FORWARDING =
  /^(?:(?:x[-_](?:original[-_])?)?forwarded(?:[-_].*)?|x[-_]scheme|(?:x[-_]real|cf[-_]connecting|(?:(?:true|fastly|x|x[-_]cluster)[-_])?client)[-_]ip)$/;

/** Reads the values of the flags `PREFIX-proxy` and `PREFIX-header`. The error is a sentence. */
export function readTrust(prefix: string, given: Trust): Result<Trust, string> {
  const split = (texts: readonly string[]) => [
    ...new Set(texts.flatMap((text) => text.toLowerCase().match(/[^\s,]+/g) ?? [])),
  ];
  const [proxies, headers] = [split(given.proxies), split(given.headers)];
  const parsed = parseTrustedProxies(proxies);
  if (!parsed.ok)
    return err(
      `${prefix}-proxy must be an IP address or a network like 10.0.0.0/24, not '${parsed.error}'`,
    );
  const wrong = headers.find(
    (it) => !HEADER_NAME.test(it) || !FORWARDING.test(it) || it.includes("_"),
  );
  if (wrong !== undefined)
    return err(
      `${prefix}-header must be a forwarding header like X-Forwarded-Host, not '${wrong}'`,
    );
  if (headers.length > 0 && proxies.length === 0)
    return err(
      `${prefix}-header needs ${prefix}-proxy, with the address of the proxy that writes it`,
    );
  return ok({ proxies, headers: headers.filter((it) => !/^x-forwarded-(?:for|proto)$/.test(it)) });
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

export function isAmong(address: string, proxies: BlockList | undefined): boolean {
  return proxies !== undefined && isIP(address) !== 0 && proxies.check(address, familyOf(address));
}

export function clientOf(
  peer: string,
  headers: IncomingHttpHeaders,
  proxies: BlockList | undefined,
): Client {
  const address = plainAddress(peer);
  return isAmong(address, proxies)
    ? clientBehind(address, headers, (hop) => isAmong(hop, proxies))
    : { address, isSecure: false };
}

/**
 * Each proxy appends its peer to X-Forwarded-For, so everything to the left of the last untrusted
 * address may be forged.
 */
export function clientBehind(
  trustedPeer: string,
  headers: IncomingHttpHeaders,
  isTrusted: (address: string) => boolean,
): Client {
  let address = trustedPeer;
  for (const hop of entriesOf(headers["x-forwarded-for"]).map(plainAddress).reverse()) {
    if (isIP(hop) === 0) break;
    address = hop;
    if (!isTrusted(address)) break;
  }
  const scheme = entriesOf(headers["x-forwarded-proto"]).at(-1);
  return { address, isSecure: scheme === "https" };
}

/** Node joins repeated headers with commas. */
function entriesOf(header: string | readonly string[] | undefined): readonly string[] {
  if (header === undefined) return [];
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
