/** Browser sessions: what the cookie admits, and what ends it. */
import { afterEach, expect, test, vi } from "vitest";
import { type Sent, TestDeployment } from "../control-plane/deployment.ts";

afterEach(() => void vi.useRealTimers());

async function signedIn() {
  const site = await TestDeployment.start();
  const { id, token } = await site.token({ kind: "viewer", principal: "vera" });
  const signIn = (sent: Sent) => site.request("/session", { method: "POST", ...sent });
  const header = (await signIn({ as: token })).headers.get("Set-Cookie") ?? "";
  const [Cookie = ""] = header.split(";");
  const status = (path: string, headers = {}) =>
    site.status(path, { headers: { Cookie, ...headers } });
  return { site, id, token, header, Cookie, status, signIn };
}

test("the cookie hides its token, has its rights, and ends with it", async () => {
  const { site, id, token, header, status } = await signedIn();
  expect(header).toMatch(/^__Host-.*HttpOnly; Secure; SameSite=Strict/);
  expect(header).not.toContain(token.split(".")[2]);
  expect([await status("/roles"), await status("/tokens")]).toEqual([200, 403]);
  await site.json(`/tokens/${id}`, { method: "DELETE" });
  expect(await status("/roles")).toBe(401);
});

test.each([
  { "Sec-Fetch-Site": "cross-site" },
  { "Sec-Fetch-Site": "same-site" },
  { Origin: "http://other.example" },
])("a page with %o can neither use nor set the cookie", async (headers) => {
  const { status, signIn, token } = await signedIn();
  expect([
    await status("/state?jsonp=f", headers),
    (await signIn({ as: token, headers })).status,
  ]).toEqual([403, 403]);
});

test("a cookie is no code, buys none, and fails when it is altered or in another cluster", async () => {
  const { site, Cookie, status, signIn } = await signedIn();
  await site.json("/clusters", { body: { name: "other" } });
  expect([
    (await signIn({ headers: { "Rimrock-Code": Cookie.split("=")[1] } })).status,
    await site.status("/session/code", { method: "POST", headers: { Cookie } }),
    await status("/roles", { Cookie: Cookie.slice(0, -4) }),
    await status("/c/other/roles"),
  ]).toEqual([401, 401, 401, 401]);
});

test("a code lasts a minute, and a session twelve hours", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const { site, status, signIn } = await signedIn();
  const headers = { "Rimrock-Code": (await site.json("/session/code", { method: "POST" })).code };
  const after = async (seconds: number) => {
    vi.setSystemTime(Date.now() + seconds * 1_000);
    return [(await signIn({ headers })).status, await status("/roles")];
  };
  expect([await after(58), await after(3), await after(12 * 3_600)]).toEqual([
    [200, 200],
    [401, 200],
    [401, 401],
  ]);
});

test("only browsers are sent to the UI, and only its pages are spared the Basic dialog", async () => {
  const site = await TestDeployment.start();
  const header = async (name: string, path: string, headers = {}) =>
    (await site.request(path, { headers })).headers.get(name);
  expect(await header("Location", "/c/blue", { Accept: "text/html,application/xhtml+xml" })).toBe(
    "/c/blue/ui/",
  );
  expect(await site.status("/")).toBe(404);
  expect(await header("WWW-Authenticate", "/state")).toMatch(/^Basic/);
  expect(await header("WWW-Authenticate", "/state", { "Sec-Fetch-Site": "same-origin" })).toBe(
    "Bearer",
  );
});
