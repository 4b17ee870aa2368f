/** Tokens: what admits a caller, and what ends its access. */
import { inspect } from "node:util";
import { decodeJwt, SignJWT, UnsecuredJWT } from "jose";
import { afterEach, expect, test, vi } from "vitest";
import { Keys, newRootSecret } from "../../worker/auth/keys.ts";
import { signAdminToken } from "../../worker/auth/tokens.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

afterEach(() => void vi.useRealTimers());

const operator = { kind: "operator", principal: "ops" };
const framework = { kind: "framework", principal: "batch" };
const framework_info = { user: "u", name: "n", principal: "batch" };
const subscribe = { type: "SUBSCRIBE", subscribe: { framework_info } };

test("a request without credentials gets Mesos' challenge and reaches no object", async () => {
  const site = await TestDeployment.start();
  const challenges = [];
  for (const path of ["/state", "/api/v1", "/c/other/api/v1/scheduler"]) {
    const { status, headers } = await site.request(path);
    challenges.push(`${status} ${headers.get("WWW-Authenticate")}`);
  }
  expect(challenges).toEqual(
    ["readonly", "readwrite", "scheduler"].map(
      (realm) => `401 Basic realm="mesos-master-${realm}"`,
    ),
  );
  for (const path of ["/health", "/master/version"]) expect(await site.status(path)).toBe(200);
  expect(await (await site.request("/version?jsonp=f")).text()).toMatch(
    /^f\(.*"version":"1.12.0"}\)/,
  );
  expect(await site.status("/redirect")).toBe(307);
  expect([site.directoryCalls, site.plane().turns]).toEqual([0, 0]);
});

test("a token works as a bearer token, and as its own principal's secret", async () => {
  const site = await TestDeployment.start();
  const { token, id } = await site.token({ ...framework, principal: "ci:main", roles: ["a/%"] });
  const caller = {
    kind: "framework",
    principal: "ci:main",
    roles: ["a/%"],
    credential: id,
    cluster: "default",
  };
  expect(await site.json("/whoami", { as: token })).toEqual(caller);
  expect(await site.json("/whoami", { as: ["ci:main", token] })).toEqual(caller);
  expect(await site.status("/whoami", { as: ["other", token] })).toBe(401);
});

test("an authenticated call costs one call to an object, which never sees the token", async () => {
  const site = await TestDeployment.start();
  const { token } = await site.token(operator);
  const [rpcs, directoryCalls] = [site.rpcs.length, site.directoryCalls];
  await site.json("/weights", { as: token });
  // One entry for the arguments, one for the result.
  expect([site.rpcs.length - rpcs, site.directoryCalls]).toEqual([2, directoryCalls]);
  expect(inspect(site.rpcs, { depth: null })).not.toContain(token.split(".")[2]);
});

test("altered, unsigned and foreign tokens are refused", async () => {
  const site = await TestDeployment.start();
  const { token } = await site.token({ kind: "viewer", principal: "v" });
  const [header, , signature] = token.split(".");
  const claims = { ...decodeJwt(token), kind: "admin", aud: "*" };
  const keys = await new Keys(site.secrets).of("signing", { scope: "default", purpose: "viewer" });
  const wrong = [
    [header, Buffer.from(JSON.stringify(claims)).toString("base64url"), signature].join("."),
    new UnsecuredJWT(claims).encode(),
    ...(await Promise.all(
      keys.map((key) => new SignJWT(claims).setProtectedHeader({ alg: "HS256" }).sign(key)),
    )),
    (await TestDeployment.start()).admin,
    token.slice(0, -5),
    `${token}!`,
    `e30${token.slice(token.indexOf("."))}`,
    "a.b.c",
  ];
  for (const as of wrong) expect(await site.status("/whoami", { as }), as).toBe(401);
});

test.each([
  [operator, "/api/v1", { type: "SUBSCRIBE" }],
  [framework, "/api/v1/scheduler", subscribe],
])("revocation and expiry end the streams of %j, for good", async (terms, path, body) => {
  const site = await TestDeployment.start();
  const revoked = await site.token(terms);
  const expiring = await site.token({ ...terms, lifetime_seconds: 60 });
  const first = (await site.request(path, { as: revoked.token, body })).text();
  const second = (await site.request(path, { as: expiring.token, body })).text();
  await site.json(`/tokens/${revoked.id}`, { method: "DELETE" });
  expect(await site.settle(first)).toContain("SUBSCRIBED");
  const { stream, subscriber, completedFramework } = site.plane().state.tables;
  expect(stream.size + subscriber.size).toBe(1);
  await site.clock.runUntil(Date.now() + 77_000);
  await site.settle(second);
  // The frameworks may return with new tokens, although they have no failover timeout.
  expect(completedFramework.size).toBe(0);
  site.plane().master.evict();
  for (const { token: as } of [revoked, expiring]) {
    expect([await site.status(path, { as, body }), await site.status("/help", { as })]).toEqual([
      401, 401,
    ]);
  }
  expect(await site.json("/tokens")).toEqual({});
});

test("the edge refuses an expired token that it has remembered", async () => {
  const site = await TestDeployment.start();
  const { token: as } = await site.token({ ...operator, lifetime_seconds: 60 });
  await site.json("/whoami", { as });
  vi.setSystemTime(Date.now() + 62_000);
  await expect(site.json("/whoami", { as })).rejects.toThrow("401 The token has expired");
});

test("during a rotation both secrets verify, and the new one signs", async () => {
  const site = await TestDeployment.start();
  const old = [site.admin, (await site.token(operator)).token];
  site.secrets = [newRootSecret(), ...site.secrets];
  site.newEdge();
  const fresh = [
    (await signAdminToken(new Keys(site.secrets))).reveal(),
    (await site.token(operator)).token,
  ];
  const statuses = () =>
    Promise.all([...old, ...fresh].map((as) => site.status("/whoami", { as })));
  expect(await statuses()).toEqual([200, 200, 200, 200]);
  site.secrets = site.secrets.slice(0, 1);
  site.newEdge();
  expect(await statuses()).toEqual([401, 401, 200, 200]);
});

test.each([
  [{ kind: "admin", principal: "a" }, "kind must be one of"],
  [{ kind: "agent", principal: "a" }, "kind must be one of"],
  [{ kind: "viewer" }, "needs a name"],
  [{ kind: "viewer", principal: "a\nb" }, "printable"],
  [{ ...operator, roles: ["a"] }, "only on credentials of kind 'framework'"],
  [{ ...framework, roles: ["a b"] }, "is not valid"],
  [{ ...operator, uses: 1 }, "only on join tokens"],
  [{ kind: "join", lifetime_seconds: 0 }, "must expire"],
  [{ kind: "join", uses: 0 }, "at least one use"],
])("a token for %j is refused", async (terms, why) => {
  const site = await TestDeployment.start();
  await expect(site.token(terms)).rejects.toThrow(new RegExp(`^400 .*${why}`));
  expect(await site.json("/tokens")).toEqual({});
});

test("an open realm ignores passwords, honours tokens, and opens no other realm", async () => {
  const site = await TestDeployment.start({ openRealms: ["readwrite"] });
  const { token } = await site.token(operator);
  expect(await site.json("/whoami", { as: ["any", "thing"] })).toMatchObject({ kind: "anonymous" });
  expect(await site.json("/whoami", { as: token })).toMatchObject(operator);
  for (const path of [
    "/state",
    "/tokens",
    "/clusters",
    "/api/v1/scheduler",
    "/agent-link/v1/register",
  ]) {
    expect(await site.status(path), path).toBe(401);
  }
});

test("a closed master refuses what an edge of an older release passes on", async () => {
  const { master } = (await TestDeployment.start()).plane().cluster;
  expect(await master.read({}, { type: "GET_WEIGHTS" })).toEqual({
    refused: { code: "CREDENTIALS_MISSING" },
  });
});

test("the audit names principal, address and token, and logs a repeated refusal once", async () => {
  const site = await TestDeployment.start();
  const { token: as, id } = await site.token(operator);
  const sent = {
    as,
    method: "PUT",
    body: [{ role: "a", weight: 2 }],
    headers: { "CF-Connecting-IP": "192.0.2.7" },
  };
  await site.json("/weights", sent);
  await site.json(`/tokens/${id}`, { method: "DELETE" });
  for (let n = 0; n < 3; n++) await site.status("/weights", sent);
  const caller = { principal: "ops", source: "192.0.2.7", credential: id, call: "UPDATE_WEIGHTS" };
  expect((await site.json("/audit")).entries).toMatchObject([
    { ...caller, refusal: "CREDENTIALS_REVOKED" },
    { principal: "admin", call: "REVOKE_TOKEN" },
    caller,
    { principal: "admin", call: "CREATE_TOKEN" },
  ]);
});
