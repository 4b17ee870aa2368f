/** Runs the recipes of the single sign-on guide, with tokens as each provider documents them. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { promisify } from "node:util";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { Browser, CLIENT_SECRET, Provider } from "./provider.ts";
import { SITE, User } from "./user.ts";

afterEach(() => void vi.useRealTimers());

const guide = readFileSync(new URL("../../docs/guides/single-sign-on.md", import.meta.url), "utf8");

async function follow(name: string): Promise<User> {
  const admin = await User.admin();
  const [, line] = new RegExp(`^rimrock (issuer set ${name} [^\`]*)`, "m").exec(guide);
  const words = line.replace(/[\\']/g, "").trim().split(/\s+/);
  const placed = words.map((word) => (word === "client-secret" ? admin.file(CLIENT_SECRET) : word));
  await admin.json(placed.join(" "), { input: CLIENT_SECRET });
  return admin;
}

const recipes = {
  google: {
    issuer: "https://accounts.google.com",
    client: "CLIENT_ID",
    scopes: ["openid", "email", "profile"],
    isOffline: (query: URLSearchParams) =>
      query.get("access_type") === "offline" &&
      query.get("prompt") === "consent" &&
      !query.get("scope").includes("offline_access"),
    claims: {
      sub: "10769150350006150715113082367",
      azp: "CLIENT_ID",
      email: "alice@example.com",
      email_verified: true,
      hd: "example.com",
    },
    stranger: { hd: undefined },
    caller: "viewer alice@example.com",
  },
  entra: {
    issuer: "https://login.microsoftonline.com/TENANT_ID/v2.0",
    client: "CLIENT_ID",
    scopes: ["openid", "profile", "email", "offline_access"],
    isOffline: (query: URLSearchParams) =>
      query.get("scope").includes("offline_access") && !query.has("prompt"),
    claims: {
      ver: "2.0",
      sub: "AAAAAAAAAAAAAAAAAAAAAIkzqFVrSaSaFHy782bbtaQ",
      oid: "00000000-0000-0000-66f3-3332eca7ea81",
      tid: "TENANT_ID",
      email: "alice@example.com",
      preferred_username: "alice@example.com",
      roles: ["Rimrock.Operator"],
    },
    stranger: { roles: undefined },
    caller: "operator alice@example.com",
  },
  keycloak: {
    issuer: "https://id.example.com/realms/acme",
    client: "rimrock",
    scopes: ["openid", "profile", "email", "roles", "offline_access"],
    isOffline: (query: URLSearchParams) => !query.get("scope").includes("offline_access"),
    claims: {
      sub: "f1b0c1de-5d0c-4a3e-9f0e-2f4f6d1c7a11",
      typ: "ID",
      azp: "rimrock",
      email_verified: false,
      preferred_username: "alice",
      realm_access: { roles: ["default-roles-acme", "rimrock-operator"] },
    },
    stranger: { realm_access: { roles: ["default-roles-acme"] } },
    caller: "operator alice",
  },
};

test.each(Object.entries(recipes))(
  "the recipe for %s signs in and refreshes",
  async (name, recipe) => {
    const { issuer, client, scopes, isOffline, claims, stranger, caller } = recipe;
    const metadata = {
      scopes_supported: scopes,
      token_endpoint_auth_methods_supported: ["client_secret_post", "client_secret_basic"],
    };
    const provider = new Provider(issuer, client);
    Object.assign(provider, { metadata, claims, isOffline, method: "post" });
    const browser = new Browser((await follow(name)).site);
    await browser.signIn(provider, `/session/begin?issuer=${name}`);
    vi.setSystemTime(Date.now() + 2 * 3_600_000);
    expect(await browser.whoami()).toBe(caller);
    provider.claims = { ...claims, ...stranger };
    const refused = await browser.signIn(provider, `/session/begin?issuer=${name}`);
    expect(await refused.text()).toContain("none of this cluster's login rules");
  },
);

test("the recipe for GitHub Actions deploys from the main branch only", async () => {
  const provider = new Provider("https://token.actions.githubusercontent.com");
  provider.claims = {
    sub: "repo:acme/shop:ref:refs/heads/main",
    repository: "acme/shop",
    repository_id: "74",
    repository_owner_id: "65",
    ref: "refs/heads/main",
    event_name: "push",
  };
  const runner = createServer(async ({ url, headers }, response) => {
    const aud = new URL(url, SITE).searchParams.get("audience");
    response.statusCode = headers.authorization === "Bearer request-token" ? 200 : 401;
    response.end(JSON.stringify({ value: await provider.sign({ aud }) }));
  });
  await once(runner.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void runner.close());
  const [, RIMROCK_MASTER, script] = /RIMROCK_MASTER: (\S+)[^|]*\|\n([^`]*)/.exec(guide);
  const env = {
    PATH: process.env.PATH,
    RIMROCK_MASTER,
    ACTIONS_ID_TOKEN_REQUEST_TOKEN: "request-token",
    ACTIONS_ID_TOKEN_REQUEST_URL: `http://127.0.0.1:${runner.address().port}/?api-version=2.0`,
  };
  // The step's last command runs in this process, where the cluster is.
  const recorded = `rimrock() { printenv RIMROCK_TOKEN; echo "$*"; }\n${script}`;
  const { stdout } = await promisify(execFile)("bash", ["-ec", recorded], { env });
  const [RIMROCK_TOKEN, line] = stdout.split("\n");
  const job = new User((await follow("github")).site);
  const file = job.file("id: /web\ncmd: sleep 1000\nrole: web\n", "web.yaml");
  const given = { env: { RIMROCK_MASTER, RIMROCK_TOKEN } };
  // This cluster has no agents.
  await job.json(`${line.replace("web.yaml", file)} --anyway`, given);
  expect(await job.json("service list", given)).toMatchObject([{ id: "/web" }]);
  expect(await job.json("whoami", given)).toMatchObject({ principal: "github/acme/shop" });
  for (const other of [{ ref: "refs/pull/1/merge" }, { repository_id: "75" }]) {
    const as = await provider.sign({ aud: RIMROCK_MASTER, ...other });
    expect(await job.site.status("/whoami", { as })).toBe(401);
  }
});
