/** Single sign-on with a client secret and refresh tokens, in a browser and at the command line. */
import { randomUUID } from "node:crypto";
import { chmodSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { inspect } from "node:util";
import { afterEach, expect, test, vi } from "vitest";
import { withSignOn } from "../../agent/cli/toolkit/connection/sign-on.ts";
import { Keys, newRootSecret } from "../../worker/auth/keys.ts";
import { signAdminToken } from "../../worker/auth/tokens.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { Machine } from "./machine.ts";
import { Browser, CLIENT_SECRET, Provider, refusal } from "./provider.ts";
import { SITE, User } from "./user.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const SET = "issuer set staff --browser --issuer https://id.example --audience rimrock";
const RULE = "--claim groups=ops --kind operator --principal {sub}";
const passMinutes = (minutes: number) => vi.setSystemTime(Date.now() + minutes * 60_000);

async function configured(site?: TestDeployment) {
  const [admin, provider] = [await User.admin(site), new Provider()];
  const input = `${CLIENT_SECRET}\n`;
  const printed = await admin.json(`${SET} ${RULE} --client-secret-file -`, { input });
  return { admin, site: admin.site, provider, printed, browser: new Browser(admin.site) };
}

async function signedIn() {
  const scene = await configured();
  expect((await scene.browser.signIn(scene.provider)).status).toBe(303);
  return scene;
}

test("a client secret is in no output, object or export, and outlasts an import", async () => {
  const { admin, site, provider, browser, printed } = await configured();
  const file = join(admin.home, "backup");
  await admin.json(`cluster export ${file}`);
  await admin.json(`cluster import ${file} --yes`);
  const [listed, audit] = [await admin.json("issuer list"), await admin.json("audit")];
  const listing = await site.directory.listing();
  const shown = inspect([printed, listed, audit, site.rpcs, readFileSync(file, "utf8")], {
    depth: null,
    maxArrayLength: null,
    maxStringLength: null,
  });
  expect(shown + JSON.stringify(listing)).not.toContain(CLIENT_SECRET);
  expect(shown).not.toContain(listing.issuers[0].clientSecret.sealed);
  expect(listed).toMatchObject([{ has_client_secret: true }]);
  expect(JSON.stringify(audit)).toContain("client secret of issuer staff");
  await browser.signIn(provider);
  expect(await browser.whoami()).toBe("operator u1");
});

test("a client secret stays with its client, and a new one disturbs no session", async () => {
  const { admin, provider, browser } = await configured();
  await admin.json(`${SET} --claim email=* --kind viewer --principal {sub} --scope extra`);
  provider.claims = { sub: "u1", email: "a@example.com", email_verified: true };
  await browser.signIn(provider);
  provider.secret = "new";
  await admin.json(`issuer set staff --client-secret-file ${admin.file("new\r\n")}`);
  expect((await browser.send("/whoami")).status).toBe(200);
  expect((await admin.site.json("/audit?limit=1")).entries[0].changes).toMatchObject([
    { subject: "client secret of issuer staff" },
  ]);
  passMinutes(6);
  expect(await browser.whoami()).toBe("viewer u1");
  const moved = await admin.run(`${SET.replace("id.example", "other.example")} ${RULE}`);
  expect(moved.err).toContain("the client secret was removed");
  expect(await browser.whoami()).toMatch(/^401 .*no longer accepts the identity provider staff/);
});

test.each([
  [`${SET} ${RULE} --client-secret-file -`, "", "is empty"],
  [`${SET} ${RULE} --client-secret-file -`, "two\nlines", "one line"],
  [`${SET} ${RULE} --client-secret-file ${CLIENT_SECRET}`, "", "--client-secret-file"],
  [`${SET} ${RULE} --client-secret=${CLIENT_SECRET}`, "", "--client-secret-file"],
  [`${SET.replace(" --browser", "")} ${RULE} --client-secret-file -`, "s", "Add --browser"],
  [`${SET} ${RULE} --scope a"b`, "", "one word"],
  ["issuer set staff --client-secret-file -", "s", "there is no issuer staff"],
  ["issuer set staff --client-secret-file - --no-client-secret", "s", "not both"],
])("%s with the input %j is refused", async (line, input, why) => {
  const admin = await User.admin();
  const message = await admin.refusal(line, { input });
  expect(message).toContain(why);
  expect(message).not.toContain(CLIENT_SECRET);
  expect(await admin.json("issuer list")).toEqual([]);
});

test("resealing carries a client secret over rotations, and names one that missed it", async () => {
  const { admin, site, provider, browser } = await configured();
  const rotate = async () => {
    site.secrets = [newRootSecret(), site.secrets[0]];
    site.newEdge();
    await admin.json(`login ${SITE}`, {
      input: (await signAdminToken(new Keys(site.secrets))).reveal(),
    });
  };
  for (let round = 0; round < 2; round++) {
    await rotate();
    expect(await admin.json("secret reseal")).toEqual({ resealed: 1, unopened: [] });
  }
  expect((await browser.signIn(provider)).status).toBe(303);
  await rotate();
  await rotate();
  expect(await admin.run("secret reseal")).toMatchObject({
    code: 1,
    err: expect.stringContaining("rimrock issuer set staff --client-secret-file"),
  });
  expect(await (await browser.signIn(provider)).text()).toContain("store it again");
});

test.each([
  [undefined, "basic", 1],
  [["client_secret_post"], "post", 1],
  [["client_secret_basic", "client_secret_post"], "post", 1],
  [["client_secret_basic", "client_secret_post"], "basic", 2],
] as const)("with the methods %j, a client for %s signs in", async (supported, method, calls) => {
  const { provider, browser } = await configured();
  provider.metadata = { token_endpoint_auth_methods_supported: supported };
  provider.method = method;
  await browser.signIn(provider);
  expect([await browser.whoami(), provider.forms.length]).toEqual(["operator u1", calls]);
});

test("a session outlives its ID tokens on any edge, refreshes each once, and lasts 12 hours", async () => {
  const { site, provider, browser } = await signedIn();
  for (let round = 1; round <= 3; round++) {
    passMinutes(239);
    site.newEdge();
    const stale = await Promise.all([1, 2, 3].map(() => browser.send("/whoami")));
    expect(stale.map(({ status }) => status)).toEqual([401, 401, 401]);
    for (const _ of stale) await browser.send("/session/refresh", { method: "POST" });
    expect([await browser.whoami(), provider.forms.length]).toEqual(["operator u1", 1 + round]);
  }
  passMinutes(4);
  expect(await browser.whoami()).toMatch(/^401 .*at most 12 hours/);
});

test("rules apply again after a refresh, and at once when they change", async () => {
  const { admin, site, provider, browser } = await signedIn();
  const staleEdge = site.edge;
  site.newEdge();
  await admin.json(`${SET} ${RULE.replace("operator", "viewer")}`);
  expect(await browser.whoami()).toBe("viewer u1");
  site.edge = staleEdge;
  expect((await browser.send("/whoami")).status).toBe(200);
  provider.claims = { sub: "u1" };
  passMinutes(6);
  expect(await browser.whoami()).toMatch(
    /^401 .*login rules \(claims that the token lacks: groups/,
  );
});

test.each([
  ["a lost connection", () => Promise.reject(new TypeError("fetch failed"))],
  ["a proxy's page", () => new Response("<html>", { status: 403 })],
  ["a page with status 200", () => new Response("<html>")],
  ["a server error", () => refusal("unknown_error", "database", 500)],
  ["a rate limit", () => refusal("too_many_requests", "slow down", 429)],
  ["temporarily_unavailable", () => refusal("temporarily_unavailable", "busy")],
])("%s at the provider pauses a session, and does not end it", async (_, failure) => {
  const { provider, browser } = await signedIn();
  vi.spyOn(console, "warn").mockImplementation(() => {});
  provider.failure = failure;
  expect(await browser.whoami()).toBe("operator u1");
  passMinutes(6);
  expect(await browser.whoami()).toMatch(/^503 The identity provider staff is unavailable/);
  provider.failure = undefined;
  expect(await browser.whoami()).toBe("operator u1");
});

test.each([
  ["Session not active", (provider: Provider) => provider.refreshTokens.clear()],
  ["another user", (provider: Provider) => Object.assign(provider.claims, { sub: "u2" })],
  [
    "no new ID token",
    (provider: Provider) => {
      provider.failure = () => Response.json({ access_token: "a", token_type: "Bearer" });
    },
  ],
])(
  "a refresh that ends with '%s' ends the session, and every tab learns why",
  async (why, harm) => {
    const { provider, browser } = await signedIn();
    harm(provider);
    passMinutes(6);
    for (const _tab of [1, 2]) expect(await browser.whoami()).toMatch(new RegExp(`^401 .*${why}`));
    expect(provider.forms).toHaveLength(2);
  },
);

test("removing the issuer ends a session at once, and signing out revokes its copies", async () => {
  const { admin, site, provider, browser } = await signedIn();
  const copy = new Browser(site);
  for (const [name, value] of browser.cookies) copy.cookies.set(name, value);
  await browser.send("/session", { method: "DELETE" });
  expect(await browser.whoami()).toMatch(/^401/);
  passMinutes(6);
  expect(await copy.whoami()).toMatch(/^401 .*invalid_grant/);
  await browser.signIn(provider);
  await admin.json("issuer delete staff");
  expect(await browser.whoami()).toMatch(/^401 .*no longer accepts/);
});

test("adding a removed issuer again does not bring its sessions back", async () => {
  const { admin, provider, browser } = await signedIn();
  await admin.json("issuer delete staff");
  await admin.json(`${SET} ${RULE} --client-secret-file -`, { input: CLIENT_SECRET });
  expect(await browser.whoami()).toMatch(/^401 .*no longer accepts/);
  await browser.signIn(provider);
  await admin.json(`${SET} ${RULE}`);
  expect((await browser.send("/whoami")).status).toBe(200);
});

test("a session serves neither other sites nor other clusters, and a page cannot read it", async () => {
  const { admin, site, browser } = await signedIn();
  await admin.json("cluster create blue");
  const headers = { "Sec-Fetch-Site": "cross-site" };
  const [, as] = [...browser.cookies.values()].at(-1).split("=");
  expect([
    (await browser.send("/whoami", { headers })).status,
    (await browser.send("/session/refresh", { method: "POST", headers })).status,
    (await browser.send("/session/token", { method: "POST" })).status,
    await site.status("/c/blue/whoami", { as }),
  ]).toEqual([403, 403, 401, 401]);
});

test.each([
  [3_300, /^operator u1/, 0],
  [5_000, /^401 .*no refresh token/, 1],
])("a cookie fits with 200 groups and a refresh token of %d bytes", async (length, after, logs) => {
  const { provider, browser } = await configured();
  const log = vi.spyOn(console, "error").mockImplementation(() => {});
  const groups = ["ops", ...Array.from({ length: 199 }, () => randomUUID())];
  Object.assign(provider, { claims: { sub: "u1", groups }, refreshTokenLength: length });
  await browser.signIn(provider);
  expect(await browser.whoami()).toBe("operator u1");
  passMinutes(6);
  expect(await browser.whoami()).toMatch(after);
  expect(log).toHaveBeenCalledTimes(logs);
});

test.each([
  ["invalid_client", `Wrong secret ${CLIENT_SECRET}`, "--audience is the client ID"],
  ["invalid_request", "client_secret is missing.", "requires a client secret"],
  ["invalid_client", "AADSTS7000215: Invalid client secret.\r\nTrace ID: 1", "not its Secret ID"],
  ["invalid_client", "AADSTS7000222: The provided client secret keys are expired.", "has expired"],
  ["invalid_request", "AADSTS9002327: Tokens issued for the 'Single-Page Application'", '"Web"'],
])("the provider's %s (%s) reaches the user with a remedy", async (error, description, remedy) => {
  const { provider, browser } = await configured();
  provider.failure = () => refusal(error, description, 401);
  const text = await (await browser.signIn(provider)).text();
  expect(text).toContain(`Signing in with staff failed: the provider responded with "${error}`);
  expect(text).toContain(remedy);
  expect(text).not.toMatch(/Trace ID|s3cr3t/);
});

test("a denied sign-in, a foreign state and a wrong issuer URL are explained", async () => {
  const { provider, browser } = await configured();
  const begun = await browser.send("/session/begin?issuer=staff");
  const callback = provider.authorize(begun.headers.get("Location"));
  const text = async (url: string) => (await browser.send(url)).text();
  expect(await text(callback.replace("code=c", "error=access_denied"))).toContain("allow access");
  expect(await text(`${callback}x`)).toContain("another sign-in was started");
  provider.metadata = { issuer: "https://id.example/v2.0" };
  expect(await text("/session/begin?issuer=staff")).toContain("itself https://id.example/v2.0");
});

/** Runs `rimrock login --issuer`. `watch` sees the URL that the browser brings to the command. */
async function logIn(
  { site, provider, browser }: Awaited<ReturnType<typeof configured>>,
  watch = async (_url: URL) => {},
) {
  const user = new User(site);
  const BROWSER = user.file('#!/bin/sh\necho "$1" > "$0.new" && mv "$0.new" "$0.url"\n');
  chmodSync(BROWSER, 0o700);
  const running = user.run(`login ${SITE} --issuer staff`, { env: { BROWSER } });
  const url = await vi.waitFor(() => readFileSync(`${BROWSER}.url`, "utf8").trim(), 60_000);
  const loopback = new URL((await browser.signIn(provider, url)).headers.get("Location"));
  await watch(loopback);
  await (await fetch(loopback)).text();
  return { user, ...(await running) };
}

test("rimrock login signs in through a browser, and parallel commands refresh once", async () => {
  const scene = await configured();
  const { site, provider } = scene;
  const { user, out } = await logIn(scene, async ({ origin, searchParams }) => {
    expect((await fetch(`${origin}/favicon.ico`)).status).toBe(404);
    const headers = { "Rimrock-Code": searchParams.get("code"), "Rimrock-Verifier": "guess" };
    expect(await site.status("/session/token", { method: "POST", headers })).toBe(401);
  });
  expect(out).toContain("as u1 (operator)");
  passMinutes(6);
  const callers = await Promise.all([1, 2, 3].map(() => user.json("whoami")));
  expect(callers.map(({ principal }) => principal)).toEqual(["u1", "u1", "u1"]);
  expect(provider.forms).toHaveLength(2);
  expect(await user.json("ui")).toEqual({ url: `${SITE}/session/begin?issuer=staff` });
  // No process has this ID, so its lock is that of a command that was killed.
  const [{ tokenFile }] = JSON.parse(readFileSync(user.contextsFile, "utf8")).contexts;
  writeFileSync(`${tokenFile}.lock`, String(2 ** 30));
  await user.json("logout");
  expect(provider.refreshTokens.size).toBe(0);
  expect(readdirSync(dirname(user.contextsFile))).toEqual(["contexts.json"]);
});

test("a login of the command also counts in an API that needs no credentials", async () => {
  const scene = await configured(await TestDeployment.start({ openRealms: ["readwrite"] }));
  const { out, err } = await logIn(scene);
  expect(out).toContain("as u1 (operator)");
  expect(err).not.toContain("not verified");
});

test("rimrock logout warns if the provider has not revoked the session", async () => {
  const scene = await configured();
  const { user } = await logIn(scene);
  vi.spyOn(console, "error").mockImplementation(() => {});
  vi.spyOn(console, "warn").mockImplementation(() => {});
  scene.provider.failure = () => refusal("unknown_error", "database", 500);
  expect(await user.run("logout")).toMatchObject({
    code: 0,
    err: expect.stringMatching(/not revoked at staff.*HTTP status 500/s),
  });
  expect(readdirSync(dirname(user.contextsFile))).toEqual(["contexts.json"]);
  await scene.browser.signIn(Object.assign(scene.provider, { failure: undefined }));
  scene.provider.failure = () => refusal("unknown_error", "database", 500);
  expect((await scene.browser.send("/session", { method: "DELETE" })).ok).toBe(true);
  expect(await scene.browser.whoami()).toMatch(/^401/);
});

test("rimrock login reports why a sign-in or a session has failed", async () => {
  const scene = await configured();
  const { user } = await logIn(scene);
  scene.provider.refreshTokens.clear();
  passMinutes(6);
  expect(await user.refusal("whoami")).toMatch(
    /Session not active.*rimrock login .* --issuer staff/s,
  );
  expect(await user.refusal(`login ${SITE} --issuer typo`)).toContain("use one of: staff");
  scene.provider.secret = "other";
  expect(await logIn(scene)).toMatchObject({
    code: 1,
    err: expect.stringContaining("invalid_client"),
  });
  const begin = `/session/begin?issuer=staff&challenge=${"c".repeat(43)}&port=`;
  for (const port of ["0", "65536", "80@other.example"])
    expect(await scene.site.status(begin + port)).toBe(400);
});

const HEALTHY = {
  last: true,
  content_type: "application/json",
  data: Buffer.from(JSON.stringify({ type: "GET_HEALTH" })),
};

test.each(["disabled", "demoted"])(
  "a stream outlasts its ID token, until its user is %s",
  async (how) => {
    const scene = await configured();
    const { admin, site, provider } = scene;
    const rules = [
      { claims: { groups: "ops" }, kind: "operator", principal: "{sub}" },
      { claims: { sub: "u1" }, kind: "viewer", principal: "{sub}" },
    ];
    await admin.json(`${SET} --rules ${admin.file(JSON.stringify(rules))}`);
    const { user } = await logIn(scene);
    const machine = await Machine.joined(site);
    const [{ tokenFile }] = JSON.parse(readFileSync(user.contextsFile, "utf8")).contexts;
    const reply = async (call_id: string, fields: object) =>
      (await machine.send("call-reply", { ...machine.sender, call_id, status: 200, ...fields })).ok;
    const calls: string[] = [];
    // The agent keeps the first call open, and completes the others.
    const edge = inProcessTransport(async (request) => {
      const response = site.settle(Promise.resolve(site.edge.fetch(request)));
      if (!request.url.includes("/agent/")) return await response;
      const polled = await machine.poll();
      calls.push(polled.value.commands.at(-1).call.call_id);
      await reply(calls.at(-1), { sequence: 0, ...(calls.length > 1 && HEALTHY) });
      return await response;
    });
    const timers = vi.spyOn(globalThis, "setTimeout");
    const takeRenewals = () => {
      const due = timers.mock.calls.flatMap(([renew, , id], at) => {
        if (id !== machine.agentId) return [];
        clearTimeout(timers.mock.results[at].value);
        return [() => renew(id)];
      });
      timers.mockClear();
      return due;
    };
    const transport = withSignOn(edge, { url: SITE }, tokenFile);
    await new Operator({ master: SITE, transport }).openAgentStream(
      machine.agentId,
      { type: "GET_HEALTH" },
      new AbortController().signal,
    );
    let sequence = 1;
    const lasts = async (minutes: number): Promise<boolean> => {
      for (let left = minutes; left > 0; left -= 0.25) {
        passMinutes(0.25);
        await site.clock.runUntil(Date.now());
        await machine.report();
        for (const renew of takeRenewals()) await renew();
        if (!(await reply(calls[0], { sequence: sequence++ }))) return false;
      }
      return true;
    };
    expect([await lasts(17), calls.length]).toEqual([true, 4]);
    if (how === "disabled") provider.refreshTokens.clear();
    else provider.claims = { sub: "u1" };
    expect(await lasts(6)).toBe(false);
    // Renewals repeat until the process ends, so later files would count one among their timers.
    takeRenewals();
  },
);
