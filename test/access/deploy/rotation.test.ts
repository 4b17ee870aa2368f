import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { saveContext } from "../../../agent/cli/toolkit/connection/contexts.ts";
import { rootSecretNames } from "../../../worker/protocol/deployment.ts";
import { ADDRESS, Checkout } from "./checkout.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"] }));
afterEach(() => void vi.useRealTimers());

/** Two clusters with one secret of tasks each. */
async function withSecrets(): Promise<Checkout> {
  const checkout = await Checkout.deployed();
  await checkout.deployment.json("/clusters", { body: { name: "blue" } });
  for (const cluster of ["default", "blue"]) {
    await checkout.deployment.json(`/c/${cluster}/secrets/db`, {
      method: "PUT",
      body: { value: btoa("pw") },
    });
  }
  return checkout;
}

async function passMinute({ deployment: { clock } }: Checkout): Promise<void> {
  await clock.runUntil(clock.nowMs + 60_000);
  vi.setSystemTime(clock.nowMs);
}

const rootsOf = ({ platform }: Checkout) => rootSecretNames(Object.keys(platform.environment()));
const unopenedIn = async ({ deployment }: Checkout) =>
  (await deployment.json("/c/blue/secrets/reseal", { body: {} })).unopened ?? [];

test("a rotation reseals every cluster, and the older secret works until it is retired", async () => {
  const checkout = await withSecrets();
  const { deployment } = checkout;
  const old = { as: deployment.admin };
  expect(await checkout.unchanged("--retire-secret")).toContain("no older root secret");
  await checkout.unchanged("--rotate-secret --dry-run", 0);
  expect(await checkout.run("--rotate-secret")).toMatch(/'default': 1 secret.*'blue': 1 secret/s);
  expect(await deployment.status("/clusters", old)).toBe(200);
  expect(await checkout.unchanged("--rotate-secret")).toContain(
    "the previous one (RIMROCK_SECRET)",
  );
  await checkout.unchanged("--retire-secret --dry-run", 0);
  await checkout.run("--retire-secret");
  expect(await deployment.status("/clusters", old)).toBe(401);
  expect(await unopenedIn(checkout)).toEqual([]);
  await checkout.run();
  await checkout.run("--rotate-secret");
  expect(rootsOf(checkout)).toEqual(["RIMROCK_SECRET_3", "RIMROCK_SECRET_2"]);
});

test("a rotation of a mistyped name creates nothing", async () => {
  expect(await new Checkout().unchanged("--rotate-secret --location oc")).toContain("Check --name");
});

test("a secret is not retired while a cluster cannot be resealed", async () => {
  const checkout = await withSecrets();
  checkout.intercept = ({ url }) =>
    url.includes("/c/blue/") ? new Response("down", { status: 503 }) : undefined;
  expect(await checkout.run("--rotate-secret", 1)).toMatch(/eyJ.*nothing is lost/s);
  expect(await checkout.unchanged("--retire-secret")).toContain("Nothing was removed");
  checkout.intercept = () => undefined;
  await checkout.run("--retire-secret");
  expect(await unopenedIn(checkout)).toEqual([]);
});

test("only live tokens from before the rotation hold up the retirement", async () => {
  const checkout = await withSecrets();
  const { deployment } = checkout;
  const oldAdmin = deployment.admin;
  const { id } = await deployment.token({ kind: "framework", principal: "marathon" }, "/c/blue");
  await deployment.token({ kind: "viewer", principal: "expired", lifetime_seconds: 30 });
  await deployment.json("/credentials", {
    body: { credentials: [{ principal: "p", secret: "s" }] },
  });
  await passMinute(checkout);
  await checkout.run("--rotate-secret");
  await passMinute(checkout);
  await deployment.token({ kind: "framework", principal: "marathon" }, "/c/blue");
  expect(await checkout.unchanged("--retire-secret")).toContain(
    `${id} of 'marathon' in the cluster 'blue'`,
  );
  await deployment.json(`/c/blue/tokens/${id}`, { method: "DELETE" });
  checkout.environment.RIMROCK_TOKEN = oldAdmin;
  expect(await checkout.unchanged("--retire-secret")).toContain("token that you are using");
  checkout.environment.RIMROCK_TOKEN = deployment.admin;
  await checkout.run("--retire-secret");
});

test("a lost token is replaced, even with two root secrets", async () => {
  const checkout = await withSecrets();
  const loseToken = () => rmSync(join(checkout.home, ".config"), { recursive: true });
  loseToken();
  await checkout.run("--rotate-secret");
  loseToken();
  expect(await checkout.unchanged("--retire-secret")).toContain(
    "log in with the admin token first",
  );
  await checkout.run("--retire-secret --force");
  await checkout.run("--rotate-secret");
  expect(await unopenedIn(checkout)).toEqual([]);
});

test("a rotation sends and keeps the headers for an access policy", async () => {
  const checkout = await Checkout.deployed();
  const headers = { "cf-access-client-id": "ci" };
  saveContext(checkout.environment, {
    name: "prod",
    url: ADDRESS,
    token: checkout.deployment.admin,
    headers,
  });
  checkout.intercept = (request) =>
    request.headers.has("cf-access-client-id") ? undefined : new Response("", { status: 403 });
  await checkout.run("--rotate-secret");
  expect(checkout.context).toMatchObject({
    name: "prod",
    headers,
    token: checkout.deployment.admin,
  });
});

test("retiring does not bring back a secret that a rotation by hand has pushed out", async () => {
  const checkout = await Checkout.deployed();
  const added = ["2", "3"].map((n) => ({
    name: `RIMROCK_SECRET_${n}`,
    type: "secret_text",
    text: n.repeat(64),
  }));
  checkout.worker.bindings = [...checkout.worker.bindings, ...added];
  expect(await checkout.run("--retire-secret --force")).toMatch(
    /remove RIMROCK_SECRET\n.*remove RIMROCK_SECRET_2/,
  );
  expect(rootsOf(checkout)).toEqual(["RIMROCK_SECRET_3"]);
});

test("resealing reads its request, so that workerd keeps the connection for the next call", async () => {
  const checkout = await Checkout.deployed();
  const requests: Request[] = [];
  checkout.intercept = (request) => void requests.push(request);
  await checkout.run("--rotate-secret");
  expect(requests.find(({ url }) => url.endsWith("/reseal"))?.bodyUsed).toBe(true);
});
