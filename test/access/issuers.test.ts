/** OpenID Connect, against an issuer on this machine whose keys rotate. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { exportJWK, generateKeyPair, type JWK, SignJWT } from "jose";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { DIRECTORY_STALE_MS } from "../../worker/directory/cache.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { User } from "./user.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const job = { repository: "acme/shop", ref: "refs/heads/main" };
const rules = [
  {
    claims: { ...job, repository: "acme/*" },
    kind: "framework",
    principal: "ci/{repository}",
    roles: ["ci"],
  },
  { claims: { groups: "ops" }, kind: "operator", principal: "{email}" },
];
const pass = (ms: number) => vi.setSystemTime(Date.now() + ms);

async function trusted(alg = "ES256") {
  const published = { keys: [] as JWK[], issuer: "", jwks_uri: "" };
  const server = createServer((_, response) => response.end(JSON.stringify(published)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  const iss = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  Object.assign(published, { issuer: iss, jwks_uri: `${iss}/keys` });
  /** Publishes a new key, and returns what signs with it. */
  const rotate = async () => {
    const { publicKey, privateKey } = await generateKeyPair(alg);
    const kid = crypto.randomUUID();
    published.keys.push({ ...(await exportJWK(publicKey)), kid });
    return (claims: object) =>
      new SignJWT({ iss, aud: ["rimrock"], exp: Math.floor(Date.now() / 1_000) + 3_600, ...claims })
        .setProtectedHeader({ alg, kid })
        .sign(privateKey);
  };
  const site = await TestDeployment.start();
  const entry = { name: "corp", issuer: iss, audience: "rimrock", rules };
  await site.json("/issuers", { method: "PUT", body: entry });
  return { site, entry, published, rotate, sign: await rotate() };
}

test("the first matching rule gives kind, principal and roles, in its own cluster only", async () => {
  const { site, sign } = await trusted("RS256");
  const as = await sign(job);
  expect(await site.json("/whoami", { as })).toMatchObject({
    kind: "framework",
    principal: "ci/acme/shop",
    roles: ["ci"],
  });
  const headers = {
    "Cf-Access-Jwt-Assertion": await sign({ groups: ["dev", "ops"], email: "a@example.com" }),
  };
  expect(await site.json("/whoami", { as: undefined, headers })).toMatchObject({
    kind: "operator",
    principal: "a@example.com",
  });
  await site.json("/clusters", { body: { name: "other" } });
  for (const name of ["other", "missing"])
    expect(await site.status(`/c/${name}/whoami`, { as })).toBe(401);
});

test.each([
  [{ ...job, aud: "another-service" }, "aud"],
  [{ ...job, exp: 1 }, "expired"],
  [{ ...job, exp: undefined }, "exp"],
  [{ ...job, iss: "https://unknown.example" }, "not valid"],
  [{ ...job, repository: "not-acme/shop" }, "none of this cluster's login rules"],
  [{ ...job, ref: "refs/heads/main2" }, "none of this cluster's login rules"],
  [{ groups: "ops" }, "claim 'email'"],
  [{ groups: "ops", email: "a@example.com", email_verified: false }, "not verified"],
])("a token with %j is refused", async (claims, why) => {
  const { site, sign } = await trusted();
  await expect(site.json("/whoami", { as: await sign(claims) })).rejects.toThrow(
    new RegExp(`^401 .*${why}`),
  );
});

test("a new key is fetched, and a withdrawn key stops working", async () => {
  const { site, sign, rotate, published } = await trusted();
  const old = await sign(job);
  await site.json("/whoami", { as: old });
  const fresh = await (await rotate())(job);
  pass(1_001);
  expect(await site.status("/whoami", { as: fresh })).toBe(200);
  published.keys.shift();
  pass(600_001);
  expect([
    await site.status("/whoami", { as: old }),
    await site.status("/whoami", { as: fresh }),
  ]).toEqual([401, 200]);
});

test("a removed issuer's streams end, and even a stale edge admits its tokens no more", async () => {
  const { site, sign } = await trusted();
  const as = await sign({ groups: "ops", email: "a@example.com" });
  const stream = (await site.request("/api/v1", { as, body: { type: "SUBSCRIBE" } })).text();
  const other = site.edge;
  site.newEdge();
  await site.json("/issuers/corp", { method: "DELETE" });
  expect(await site.status("/whoami", { as })).toBe(401);
  await site.settle(stream);
  expect((await site.json("/audit?limit=1")).entries).toMatchObject([
    { call: "REMOVE_ISSUER", principal: "admin" },
  ]);
  site.edge = other;
  expect(await site.status("/whoami", { as })).toBe(503);
  pass(DIRECTORY_STALE_MS);
  expect(await site.status("/whoami", { as })).toBe(401);
});

test("a discovery document that names another issuer gives 503 and a line in the log", async () => {
  const { site, sign, published } = await trusted();
  const log = vi.spyOn(console, "error").mockImplementation(() => {});
  published.issuer = "https://other.example";
  expect(await site.status("/whoami", { as: await sign(job) })).toBe(503);
  expect(log.mock.calls.join()).toContain("belongs to a different issuer");
});

test.each([
  [{ issuer: "http://issuer.example" }, "HTTPS"],
  [{ audience: "" }, "audience"],
  [{ name: "twin" }, "already has this URL and audience"],
  [{ rules: [{ kind: "viewer", principal: "p" }] }, "every user"],
  [{ rules: [{ ...rules[1], kind: "admin" }] }, "kind must be"],
  [{ rules: [{ ...rules[1], cluster: "missing" }] }, "no cluster"],
])("an issuer with %j is refused", async (change, why) => {
  const { site, entry } = await trusted();
  await expect(
    site.json("/issuers", { method: "PUT", body: { ...entry, ...change } }),
  ).rejects.toThrow(why);
  expect(await site.json("/issuers")).toEqual({ issuers: [entry] });
});

test.each([
  ["realm_access.roles", { realm_access: { roles: ["dev", "ops"] } }, 200],
  ["resource_access.my.app.roles", { resource_access: { "my.app": { roles: ["ops"] } } }, 200],
  ["https://example.com/roles", { "https://example.com/roles": ["ops"] }, 200],
  ["https://example.com/app.team", { "https://example.com/app": { team: "ops" } }, 200],
  ["a.b", { "a.b": "dev", a: { b: "ops" } }, 401],
  ["a.0", { a: ["ops"] }, 401],
  ["a.b", { a: null }, 401],
])("the claim %s in %j gives %d", async (name, claims, status) => {
  const { site, entry, sign } = await trusted();
  const rule = { claims: { [name]: "ops" }, kind: "viewer", principal: "{user.name}" };
  await site.json("/issuers", { method: "PUT", body: { ...entry, rules: [rule] } });
  const as = await sign({ ...claims, user: { name: "ann" } });
  expect(await site.status("/whoami", { as })).toBe(status);
});

test("a rule on email needs email_verified, unless it opts out or was stored without that", async () => {
  const { site, entry, sign } = await trusted();
  const rule = { claims: { email: "*@example.com" }, kind: "viewer", principal: "p" };
  const put = (change: object, issuer = {}) =>
    site.json("/issuers", {
      method: "PUT",
      body: { ...entry, ...issuer, rules: [{ ...rule, ...change }] },
    });
  const token = (email_verified: unknown) => sign({ email: "a@example.com", email_verified });
  const statuses = () =>
    Promise.all(
      [true, "true", undefined, false].map(async (it) =>
        site.status("/whoami", { as: await token(it) }),
      ),
    );
  await put({});
  expect(await statuses()).toEqual([200, 200, 401, 401]);
  await expect(site.json("/whoami", { as: await token(undefined) })).rejects.toThrow(
    /no email_verified claim.*--allow-unverified-email/,
  );
  await put({ allow_unverified_email: true });
  expect(await statuses()).toEqual([200, 200, 200, 200]);
  await put({});
  expect(await statuses()).toEqual([200, 200, 401, 401]);
  // As earlier releases stored it.
  await site.directory.change({ type: "SET_ISSUER", issuer: { ...entry, rules: [rule] } });
  site.newEdge();
  expect(await statuses()).toEqual([200, 200, 200, 401]);
  await put({});
  expect(await statuses()).toEqual([200, 200, 200, 401]);
  const user = await User.admin(site);
  const set = `issuer set ${entry.name} --issuer ${entry.issuer} --audience ${entry.audience} --kind viewer --principal p --claim email=*@example.com`;
  for (const line of ["issuer list", set])
    expect((await user.run(line)).err).toContain("--claim email_verified=true");
  expect(await user.run(`${set} --claim email_verified=true`)).toMatchObject({ code: 0, err: "" });
  await put({ allow_unverified_email: false });
  expect(await statuses()).toEqual([200, 200, 401, 401]);
  await put({}, { issuer: "https://team.cloudflareaccess.com" });
  expect((await site.json("/issuers")).issuers[0].rules).toEqual([rule]);
});
