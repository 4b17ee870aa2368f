/**
 * Which proxy the environment names for a URL, by the variables that curl and most programs of a
 * machine read: `http_proxy`, `https_proxy`, `all_proxy` and `no_proxy`, in lower case first.
 */
import { setDefaultResultOrder } from "node:dns";
import { BlockList, isIP, setDefaultAutoSelectFamilyAttemptTimeout } from "node:net";

/** The proxy for this URL as a URL, its password included; undefined: none. */
export function proxyFor(url: URL): string | undefined {
  if (isThisMachine(url.hostname) || isExcepted(url)) return undefined;
  const named = variable(`${url.protocol.slice(0, -1)}_proxy`) ?? variable("all_proxy");
  // Whatever is reached through it: most proxies are asked in the clear.
  return named === undefined || named.includes("://") ? named : `http://${named}`;
}

/** A proxy as it may be shown: without its password. */
export function proxyShown(proxy: string): string {
  if (!URL.canParse(proxy)) return proxy.replace(/\/\/.*@/, "//***@");
  const url = new URL(proxy);
  if (url.password !== "") url.password = "***";
  return url.href.replace(/\/$/, "");
}

/**
 * No proxy could reach what is on this machine, and whoever sets one for the world does not mean
 * 127.0.0.1.
 */
export function isThisMachine(hostname: string): boolean {
  return /^(localhost|.*\.localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

/** An empty one counts as none. */
function variable(name: string): string | undefined {
  return process.env[name]?.trim() || process.env[name.toUpperCase()]?.trim() || undefined;
}

const PORTS: Readonly<Record<string, string>> = {
  "http:": "80",
  "https:": "443",
  "ftp:": "21",
  "ftps:": "990",
};

/** Whether `no_proxy` has it: hosts with all below them, addresses, networks; each with a port. */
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

/** More than any way around the earth takes, also when the first packet is lost. */
const ADDRESS_MS = 5_000;

/**
 * Hosts that are far away, of whose addresses only some can be reached from here.
 *
 * Node gives each address of a host 250 ms to answer when there are others, and all of them have
 * failed then. It tries one after the other, so those of IPv4 come first: where IPv6 is broken,
 * nobody answers, and that would be waited for.
 */
export function waitForFarHosts(): void {
  setDefaultAutoSelectFamilyAttemptTimeout(ADDRESS_MS);
  setDefaultResultOrder("ipv4first");
}
