/** Which proxy the environment selects for a URL; curl is the reference. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { proxyFor, proxyShown } from "../../../agent/http-client/proxy.ts";

beforeEach(() => {
  for (const name of ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "ALL_PROXY"]) {
    vi.stubEnv(name, "");
    vi.stubEnv(name.toLowerCase(), "");
  }
});
afterEach(() => vi.unstubAllEnvs());

const of = (url: string): string | undefined => proxyFor(new URL(url));

test.each<[noProxy: string, direct: string, proxied: string]>([
  ["10.0.0.0/8", "10.1.2.3", "11.1.2.3"],
  ["10.0.0.7", "10.0.0.7", "10.0.0.8"],
  ["192.168.1.77/24", "192.168.1.1", "192.168.2.1"],
  ["fd00::/8", "[fd12:3456::1]", "[fe80::1]"],
  ["[2001:db8:0::1]", "[2001:db8::1]", "[2001:db8::2]"],
  ["corp.example", "repo.corp.example", "mycorp.example"],
  ["corp.example", "corp.example", "corp.example.org"],
  [".corp.example", "a.repo.corp.example", "mycorp.example"],
  [".corp.example", "corp.example", "example"],
  ["*.corp.example", "repo.corp.example", "corp.example"],
  ["Corp.Example.", "REPO.corp.example", "corp"],
  ["repo:8443", "repo:8443", "repo"],
  ["repo:443", "repo", "repo:8443"],
  ["10.0.0.0/8:443", "10.1.2.3", "10.1.2.3:8443"],
  ["a, b  c,,d", "c", "e"],
  ["10.0.0.0/99,10.0.0.0/,1.2.3.4/x", "localhost", "1.2.3.4"],
])("'%s' excepts %s, and not %s", (noProxy, direct, proxied) => {
  vi.stubEnv("https_proxy", "http://p:1");
  vi.stubEnv("NO_PROXY", noProxy);
  expect(of(`https://${direct}`)).toBeUndefined();
  expect(of(`https://${proxied}`)).toBe("http://p:1");
});

test("a star exempts everything, and this machine is never proxied", () => {
  vi.stubEnv("all_proxy", "http://p:1");
  const here = [
    "http://localhost:5050",
    "http://127.0.0.1",
    "https://[::1]:1",
    "http://a.localhost",
  ];
  expect(here.map(of)).toEqual(here.map(() => undefined));
  vi.stubEnv("no_proxy", "*");
  expect(of("https://anywhere.example")).toBeUndefined();
});

test("lower case overrides upper case, and a scheme's variable overrides the general one", () => {
  vi.stubEnv("ALL_PROXY", "http://all:1");
  expect(of("http://a.example")).toBe("http://all:1");
  vi.stubEnv("HTTP_PROXY", "http://upper:1");
  expect(of("http://a.example")).toBe("http://upper:1");
  vi.stubEnv("http_proxy", "http://lower:1");
  expect(of("http://a.example")).toBe("http://lower:1");
  expect(of("https://a.example")).toBe("http://all:1");
  vi.stubEnv("NO_PROXY", "a.example");
  vi.stubEnv("no_proxy", "b.example");
  expect(of("http://a.example")).toBe("http://lower:1");
});

test("a proxy without a scheme speaks plain HTTP, whatever it is asked for", () => {
  vi.stubEnv("HTTPS_PROXY", "proxy.corp.example:3128");
  expect(of("https://a.example")).toBe("http://proxy.corp.example:3128");
});

test("a proxy is shown without its password", () => {
  expect(proxyShown("http://me:secret@p:1")).toBe("http://me:***@p:1");
  expect(proxyShown("http://me:se#cret@p:1")).toBe("http://***@p:1");
});
