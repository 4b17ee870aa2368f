/** HTTP Basic with the passwords of a Mesos credentials file. */
import { pbkdf2Sync } from "node:crypto";
import { inspect } from "node:util";
import { afterEach, expect, test, vi } from "vitest";
import { hashPassword } from "../../worker/auth/passwords.ts";
import { Secret } from "../../worker/std/secret.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const as = ["zoë", "pass:wörd"] as const;
const file = (secret: string) => ({ credentials: [{ principal: as[0], secret }] });
const from = (address: string) => ({ "CF-Connecting-IP": address });

async function withPassword() {
  const site = await TestDeployment.start();
  await site.json("/credentials", { body: file(as[1]) });
  return site;
}

test("a hash has exactly 100,000 iterations, the most that production allows", async () => {
  const { salt, hash } = await hashPassword(new Secret("s"));
  expect(hash).toBe(pbkdf2Sync("s", salt, 100_000, 32, "sha256").toString("base64"));
});

test("a secret does not print itself", () => {
  const secret = new Secret("hidden");
  expect([`${secret}`, JSON.stringify({ secret }), inspect(secret, true)].join()).not.toContain(
    "hidden",
  );
});

test("a password is hashed once per isolate, and reaches no object", async () => {
  const site = await withPassword();
  const hashes = vi.spyOn(crypto.subtle, "deriveBits");
  expect(await site.json("/whoami", { as })).toMatchObject({ kind: "mesos", principal: as[0] });
  const rpcs = site.rpcs.length;
  await site.json("/weights", { as });
  expect([hashes.mock.calls.length, site.rpcs.length - rpcs]).toEqual([1, 2]);
  expect(inspect(site.rpcs, { depth: null })).not.toContain(as[1]);
});

test("a remembered password outlives a repeated import, but not a change or a revocation", async () => {
  const site = await withPassword();
  const statuses = [await site.status("/whoami", { as })];
  for (const secret of [as[1], "new"]) {
    await site.json("/credentials", { body: file(secret) });
    statuses.push(await site.status("/whoami", { as }));
  }
  statuses.push(await site.status("/whoami", { as: [as[0], "new"] }));
  await site.json("/credentials", { body: { replace: true } });
  statuses.push(await site.status("/whoami", { as: [as[0], "new"] }));
  expect(statuses).toEqual([200, 200, 401, 200, 401]);
});

test.each([
  ["/whoami", undefined],
  ["/api/v1", { type: "GET_STATE" }],
])("a password that is set back to an earlier value works at once for %s", async (path, body) => {
  const site = await withPassword();
  expect(await site.status(path, { as, body })).toBe(200);
  for (const secret of ["new", as[1]]) await site.json("/credentials", { body: file(secret) });
  expect(await site.status(path, { as, body })).toBe(200);
});

test("an unknown principal looks like a wrong password, and stays out of the audit", async () => {
  const site = await withPassword();
  const wrong = await site.request("/state", { as: [as[0], ""] });
  const unknown = await site.request("/state", { as: ["typed-here-by-mistake", ""] });
  expect([unknown.status, await unknown.text()]).toEqual([401, await wrong.text()]);
  const { entries } = await site.json("/audit?limit=2");
  expect(entries).toMatchObject([
    { call: "LOGIN" },
    { principal: as[0], refusal: "CREDENTIALS_WRONG" },
  ]);
  expect(entries[0].principal).toBeUndefined();
});

test("failed logins slow their address, even for the right password, and no other address", async () => {
  const site = await withPassword();
  vi.setSystemTime(Date.now());
  const headers = from("192.0.2.1");
  for (let n = 0; n < 10; n++)
    expect(await site.status("/whoami", { as: [as[0], `${n}`], headers })).toBe(401);
  expect(await site.status("/whoami", { as, headers: from("192.0.2.2") })).toBe(200);
  const slowed = await site.request("/whoami", { as, headers });
  expect([slowed.status, slowed.headers.get("Retry-After")]).toEqual([429, "5"]);
  vi.setSystemTime(Date.now() + 5_000);
  expect(await site.status("/whoami", { as, headers })).toBe(200);
});

test("guesses from many addresses slow the principal, except where it has logged in before", async () => {
  const site = await withPassword();
  await site.json("/whoami", { as, headers: from("192.0.2.1") });
  const { master } = site.plane().cluster;
  for (let n = 0; n < 30; n++)
    await master.passwordOf({ value: as[0], source: `198.51.100.${n}` }, `${n}`);
  // Anything but 429 here would confirm a guess.
  expect(await site.status("/whoami", { as, headers: from("192.0.2.2") })).toBe(429);
  site.newEdge();
  expect(await site.status("/whoami", { as, headers: from("192.0.2.1") })).toBe(200);
});

test("another site's page cannot use the password that a browser remembers", async () => {
  const site = await withPassword();
  const pages: Record<string, string>[] = [
    { "Sec-Fetch-Site": "cross-site" },
    { "Sec-Fetch-Site": "same-site" },
    { Origin: "null" },
    { Referer: "https://other.example/" },
    { "Sec-Fetch-Site": "none" },
    { Origin: "http://master.example" },
  ];
  const statuses = [];
  for (const headers of pages) statuses.push(await site.status("/state?jsonp=f", { as, headers }));
  expect(statuses).toEqual([403, 403, 403, 403, 200, 200]);
});

test.each([
  '{"credentials":[{"principal":"p","secret":hidden}]}',
  { credentials: [{ principal: "p", secret: "hidden" }, { principal: "q" }] },
  { credentials: [{ principal: "p:q", secret: "hidden" }] },
  { ...file("hidden"), kind: "admin" },
  { credential: [] },
])("the import of %j is refused whole, without quoting a secret", async (body) => {
  const site = await TestDeployment.start();
  const answer = await site.request("/credentials", { as: site.admin, body });
  expect([answer.status, await answer.text()]).toEqual([
    400,
    expect.not.stringContaining("hidden"),
  ]);
  expect(await site.json("/tokens")).toEqual({});
});
