import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import Provider from "oidc-provider";
import { expect, onTestFinished } from "vitest";
import { rimrock, startCluster, succeed } from "../../e2e/harness.ts";
import type { Journeys } from "../journey.ts";

/** A real OpenID provider on another site, at which everybody is carol. */
async function startProvider(
  callback: string,
  client: object = { token_endpoint_auth_method: "none" },
) {
  const server = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  const issuer = `http://localhost:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [{ client_id: "rimrock", redirect_uris: [callback], ...client }],
    features: { devInteractions: { enabled: false }, revocation: { enabled: true } },
    // A second use of a refresh token revokes the whole grant.
    rotateRefreshToken: true,
  });
  const state = { isDown: false, refreshes: 0, revoked: 0 };
  provider.on("refresh_token.consumed", () => state.refreshes++);
  provider.on("grant.revoked", () => state.revoked++);
  server.on("request", async (request, response) => {
    if (state.isDown) return response.writeHead(502).end();
    if (!request.url.startsWith("/interaction/")) return provider.callback()(request, response);
    if (request.method === "GET")
      return response
        .setHeader("Content-Type", "text/html")
        .end("<form method=post><button>I am carol");
    const grant = new provider.Grant({ accountId: "carol", clientId: "rimrock" });
    grant.addOIDCScope("openid offline_access");
    await provider.interactionFinished(request, response, {
      login: { accountId: "carol" },
      consent: { grantId: await grant.save() },
    });
  });
  return { issuer, state };
}

export const journeys: Journeys = {
  "a code, a token and an issuer sign in, and a viewer is refused a change": async ({
    page,
    inspect,
  }) => {
    const { url, dataDir } = await startCluster({ agents: 0, env: { RIMROCK_OPEN: "no" } });
    const admin = (line: string) =>
      succeed(
        rimrock([
          ...line.split(" "),
          "--master",
          url,
          "--token-file",
          join(dataDir, "admin-token"),
        ]),
      );
    const button = (name: string) => page.getByRole("button", { name, exact: true });
    const { issuer } = await startProvider(`${url}/session/callback`);
    await admin(
      `issuer set staff --browser --issuer ${issuer} --audience rimrock --claim sub=carol --kind operator --principal {sub}`,
    );

    await page.goto((await admin("ui --print")).out[0]);
    await page.getByRole("link", { name: "Tokens" }).click();
    expect(await page.evaluate(() => document.cookie)).toBe("");
    await button("New token…").click();
    await page.getByLabel("User or program name").fill("vera");
    await button("Create").click();
    const token = await page.getByText(/^eyJ/).innerText();
    await button("Done").click();
    await button("New token…").click();
    await page.getByLabel("Kind").selectOption("team");
    await page.getByLabel("Team", { exact: true }).fill("physics");
    await inspect("team-token");
    await button("Create").click();
    const line = await page.getByText(/^echo eyJ/).innerText();
    expect(line).toContain(` | rimrock login ${url}`);
    await inspect("team-login");
    await button("Done").click();
    await inspect("tokens");
    await button("Sign out admin").click();

    await page.getByLabel("Token or password").fill("wrong");
    await button("Sign in").click();
    await page.locator(".problem").filter({ hasNotText: "session has ended" }).waitFor();
    await inspect("sign-in");
    await page.getByLabel("Token or password").fill(token);
    await button("Sign in").click();
    await page.getByText("Could not load the credentials").waitFor();
    await page.getByTitle("Switch cluster").click();
    await page.getByText("Only the deployment's administrator can list clusters.").waitFor();
    await page.goto(`${url}/ui/roles?role=web`);
    await page.getByLabel("Weight").fill("2");
    await button("Save").click();
    await page.getByText(/Not saved.*not authorized/i).waitFor();
    await inspect("refused");

    await admin("token revoke vera");
    await page.getByRole("link", { name: "Sign in with staff" }).click();
    await button("I am carol").click();
    await button("Sign out carol").waitFor();
    expect(page.url()).toBe(`${url}/ui/teams/web?tab=settings`);
  },

  "tabs share one refresh, which outlasts the provider's outage but not the issuer": async ({
    page,
    inspect,
  }) => {
    const { url, dataDir } = await startCluster({ agents: 0, env: { RIMROCK_OPEN: "no" } });
    const access = ["--master", url, "--token-file", join(dataDir, "admin-token")];
    const admin = (line: string) => succeed(rimrock([...line.split(" "), ...access]));
    const client = {
      client_secret: "a+b c%",
      grant_types: ["authorization_code", "refresh_token"],
    };
    const { issuer, state } = await startProvider(`${url}/session/callback`, client);
    const file = join(dataDir, "client-secret");
    writeFileSync(file, client.client_secret);
    // A change of the rules makes a session stale, as the expiry of its ID token does.
    const nameUsers = (prefix: string) =>
      admin(
        `issuer set staff --browser --issuer ${issuer} --audience rimrock --client-secret-file ${file} --scope offline_access --claim sub=carol --kind operator --principal ${prefix}{sub}`,
      );
    const signIn = async () => {
      await page.getByRole("link", { name: "Sign in with staff" }).click();
      await page.getByRole("button", { name: "I am carol" }).click();
    };
    const tabs = [page, await page.context().newPage(), await page.context().newPage()];
    const reload = () => Promise.all(tabs.map((tab) => tab.goto(`${url}/ui/tasks`)));
    const allShow = (text: string | RegExp) =>
      Promise.all(tabs.map((tab) => tab.getByText(text).first().waitFor()));
    await nameUsers("a-");
    await page.goto(`${url}/ui/`);
    await signIn();
    await page.getByText("Sign out a-carol").waitFor();

    await nameUsers("b-");
    await reload();
    await allShow("Sign out b-carol");
    expect(state).toMatchObject({ refreshes: 1, revoked: 0 });

    state.isDown = true;
    await nameUsers("c-");
    await reload();
    await allShow(/identity provider staff is unavailable/);
    await inspect("provider-unavailable");
    state.isDown = false;
    await allShow("Sign out c-carol");
    expect(state).toMatchObject({ refreshes: 2, revoked: 0 });

    await page.getByText("Sign out c-carol").click();
    await signIn();
    await page.getByText("Sign out c-carol").waitFor();
    expect(state.revoked).toBe(1);
    await admin("issuer delete staff");
    await page.getByText(/no longer accepts the identity provider staff/).waitFor();
    await inspect("session-ended");
  },
};
