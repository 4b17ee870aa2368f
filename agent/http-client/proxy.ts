/**
 * Chooses a URL's proxy as curl does, from `http_proxy`, `https_proxy`, `all_proxy` and `no_proxy`.
 * Lowercase names take precedence.
 */
import { setDefaultResultOrder } from "node:dns";
import { BlockList, isIP, setDefaultAutoSelectFamilyAttemptTimeout } from "node:net";

/** The proxy's URL, including its password; undefined for a direct connection. */
export function proxyFor(url: URL): string | undefined {
  if (isThisMachine(url.hostname) || isExcepted(url)) return undefined;
  const named = variable(`${url.protocol.slice(0, -1)}_proxy`) ?? variable("all_proxy");
  // Most proxies speak plain HTTP, whatever the target's scheme.
  return named === undefined || named.includes("://") ? named : `http://${named}`;
}

/** Hides the password. */
export function proxyShown(proxy: string): string {
  if (!URL.canParse(proxy)) return proxy.replace(/\/\/.*@/, "//***@");
  const url = new URL(proxy);
  if (url.password !== "") url.password = "***";
  return url.href.replace(/\/$/, "");
}

/** Loopback always bypasses the proxy, which could not reach it. */
export function isThisMachine(hostname: string): boolean {
  return /^(localhost|.*\.localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

/** An empty variable counts as unset. */
function variable(name: string): string | undefined {
  return process.env[name]?.trim() || process.env[name.toUpperCase()]?.trim() || undefined;
}

const PORTS: Readonly<Record<string, string>> = {
  "http:": "80",
  "https:": "443",
  "ftp:": "21",
  "ftps:": "990",
};

/** Matches `no_proxy`: domains and subdomains, addresses, networks, each with an optional port. */
function isExcepted(url: URL): boolean {
  const port = url.port || PORTS[url.protocol];
  const host = plainHost(url.hostname);
  return (variable("no_proxy") ?? "").split(/[,\s]+/).some((entry) => {
    if (entry === "") return false;
    const [, before = "", onlyPort] = /^(.*[^:]|\[.*\]):(\d+)$/.exec(entry) ?? [];
    const hasPort = onlyPort !== undefined && isIP(entry) === 0;
    if (hasPort && onlyPort !== port) return false;
    return matches(host, plainHost(hasPort ? before : entry));
  });
}

/** `host`, `pattern`: without brackets, in lower case. */
function matches(host: string, pattern: string): boolean {
  if (pattern === "*") return true;
  const [address = "", bits] = pattern.split("/");
  if (isIP(address) !== 0) return isIP(host) !== 0 && isInNetwork(host, address, bits);
  if (pattern.startsWith("*")) return host.endsWith(pattern.slice(1));
  const domain = pattern.replace(/^\./, "");
  return host === domain || host.endsWith(`.${domain}`);
}

function isInNetwork(host: string, address: string, bits: string | undefined): boolean {
  const familyOf = (text: string) => (isIP(text) === 6 ? "ipv6" : "ipv4");
  const longest = familyOf(address) === "ipv6" ? 128 : 32;
  const prefix = bits === undefined ? longest : Number(bits);
  if (!/^\d{1,3}$/.test(bits ?? "0") || prefix > longest) return false;
  const network = new BlockList();
  network.addSubnet(address, prefix, familyOf(address));
  return network.check(host, familyOf(host));
}

function plainHost(host: string): string {
  return host
    .toLowerCase()
    .replace(/^\[(.*)\]/, "$1")
    .replace(/\.$/, "");
}

/** Longer than any round trip, even if the first packet is lost. */
const ADDRESS_MS = 5_000;

/**
 * Node tries a host's addresses in turn and gives each only 250 ms, too little for a distant host.
 * With a longer timeout IPv4 must come first, or broken IPv6 would delay every connection.
 */
export function waitForFarHosts(): void {
  setDefaultAutoSelectFamilyAttemptTimeout(ADDRESS_MS);
  setDefaultResultOrder("ipv4first");
}
