import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import Provider from "oidc-provider";
import { expect, onTestFinished } from "vitest";
import { rimrock, startCluster, succeed } from "../../e2e/harness.ts";
import type { Journeys } from "../journey.ts";

/** A real OpenID provider on another site, at which everybody is carol. */
async function startProvider(callback: string): Promise<string> {
  const server = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  const issuer = `http://localhost:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [
      { client_id: "rimrock", token_endpoint_auth_method: "none", redirect_uris: [callback] },
    ],
    features: { devInteractions: { enabled: false } },
  });
  server.on("request", async (request, response) => {
    if (!request.url.startsWith("/interaction/")) return provider.callback()(request, response);
    if (request.method === "GET")
      return response
        .setHeader("Content-Type", "text/html")
        .end("<form method=post><button>I am carol");
    const grant = new provider.Grant({ accountId: "carol", clientId: "rimrock" });
    grant.addOIDCScope("openid");
    await provider.interactionFinished(request, response, {
      login: { accountId: "carol" },
      consent: { grantId: await grant.save() },
    });
  });
  return issuer;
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
    const issuer = await startProvider(`${url}/session/callback`);
    await admin(
      `issuer set staff --browser --issuer ${issuer} --audience rimrock --claim sub=carol --kind operator --principal {sub}`,
    );

    await page.goto((await admin("ui --print")).out[0]);
    await page.getByRole("link", { name: "Tokens" }).click();
    expect(await page.evaluate(() => document.cookie)).toBe("");
    await button("New token…").click();
    await page.getByLabel("Principal").fill("vera");
    await button("Create").click();
    const token = await page.getByText(/^eyJ/).innerText();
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
    await page.goto(`${url}/ui/roles?role=web`);
    await page.getByLabel("Weight").fill("2");
    await button("Save").click();
    await page.getByText(/Not saved.*not authorized/i).waitFor();
    await inspect("refused");

    await admin("token revoke vera");
    await page.getByRole("link", { name: "Sign in with staff" }).click();
    await button("I am carol").click();
    await button("Sign out carol").waitFor();
    expect(page.url()).toBe(`${url}/ui/roles?role=web`);
  },
};
