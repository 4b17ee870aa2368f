/**
 * Where webhooks may point: https on public addresses, and what RIMROCK_HOOK_ALLOW adds.
 *
 * This checks what a URL shows. A name may resolve to anything at any time, so the network must
 * enforce the same when it connects: see `agent/dev/hook-network.ts`.
 */
import ipaddr from "ipaddr.js";
import { err, ok, type Result } from "../std/result.ts";

export interface HookReach {
  readonly allowsHttp: boolean;
  /** In CIDR notation. */
  readonly ranges: readonly string[];
}

export const PUBLIC_HTTPS: HookReach = { allowsHttp: false, ranges: [] };

/** Neither has link-local addresses, where clouds serve a machine's credentials. */
const NAMED_RANGES = new Map([
  ["private", ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"]],
  ["loopback", ["127.0.0.0/8", "::1/128"]],
]);

const INTERNAL_NAME = /^[^.]*$|\.(?:localhost|localdomain|local|internal|lan|home\.arpa)$/;
const URL_LENGTH = 2_000;

/** The error follows the variable's name. */
export function parseHookReach(text: string): Result<HookReach, string> {
  const words = text.toLowerCase().split(/[\s,]+/);
  const ranges: string[] = [];
  for (const word of words.filter((each) => each !== "" && each !== "http")) {
    const found = NAMED_RANGES.get(word) ?? rangeOf(word);
    if (found === undefined)
      return err(
        `contains the invalid entry '${word}'; valid entries are http, private, loopback, ` +
          "and addresses like 10.1.0.0/16.",
      );
    ranges.push(...found);
  }
  return ok({ allowsHttp: words.includes("http"), ranges });
}

function rangeOf(word: string): readonly [string] | undefined {
  const isV4 = ipaddr.IPv4.isValidFourPartDecimal(word.replace(/\/.*/, ""));
  const range = word.includes("/") ? word : `${word}/${isV4 ? 32 : 128}`;
  const isValid = (isV4 ? ipaddr.IPv4 : ipaddr.IPv6).isValidCIDR(range) && !word.includes("%");
  return isValid ? [ipaddr.parseCIDR(range).join("/")] : undefined;
}

/** The error is a clause that quotes nothing but the host. */
export function checkHookUrl({ allowsHttp, ranges }: HookReach, text: string): Result<URL, string> {
  if (text.length > URL_LENGTH) return err(`the URL has more than ${URL_LENGTH} characters`);
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol !== "https:" && url?.protocol !== "http:")
    return err("the URL must look like https://example.com/path");
  const lacking = [
    ...(url.protocol === "http:" && !allowsHttp ? ["http"] : []),
    ...(isReachable(ranges, url) ? [] : [`the address of ${url.hostname}`]),
  ];
  if (lacking.length === 0) return ok(url);
  return err(
    "webhooks must use HTTPS and a public address; to allow this URL, add " +
      `${lacking.join(" and ")} to RIMROCK_HOOK_ALLOW on the master`,
  );
}

/** The URL parser has already turned octal, hexadecimal and short addresses into the usual form. */
function isReachable(ranges: readonly string[], { hostname }: URL): boolean {
  const host = hostname.replace(/^\[|\]$|\.+$/g, "");
  if (!ipaddr.isValid(host)) return ranges.length > 0 || !INTERNAL_NAME.test(host);
  const address = ipaddr.process(host);
  const isIn = (range: string): boolean => {
    const [base, bits] = ipaddr.parseCIDR(range);
    return base.kind() === address.kind() && address.match(base, bits);
  };
  // The library also calls unassigned IPv6 addresses unicast, such as ::7f00:1.
  const isPublic = address.range() === "unicast" && (address.kind() === "ipv4" || isIn("2000::/3"));
  return isPublic || ranges.some(isIn);
}
