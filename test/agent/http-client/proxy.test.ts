/** Which proxy the environment selects for a URL. The libraries are held to the same table. */
import { afterEach, expect, test, vi } from "vitest";
import { proxyFor, proxyShown } from "../../../agent/http-client/proxy.ts";
import { CASES, NO_PROXIES } from "../../compat/outward/cases.ts";

afterEach(() => vi.unstubAllEnvs());

test.each(CASES.proxies)("$url with $env has the proxy $proxy", ({ url, env, proxy }) => {
  for (const [name, value] of Object.entries({ ...NO_PROXIES, ...env })) vi.stubEnv(name, value);
  expect(proxyFor(new URL(url)) ?? null).toBe(proxy);
});

test("a proxy is shown without its password", () => {
  expect(proxyShown("http://me:secret@p:1")).toBe("http://me:***@p:1");
  expect(proxyShown("http://me:se#cret@p:1")).toBe("http://***@p:1");
});
