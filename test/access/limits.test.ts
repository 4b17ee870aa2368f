/** Limits per principal, and the variables that close a deployment. */
import { expect, test } from "vitest";
import { readConfig } from "../../worker/config/config.ts";
import { defaultSettings } from "../../worker/core/state/settings.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

test.each([
  [{ calls: 1 }, { type: "GET_WEIGHTS" }],
  [{ bytes: 1_000 }, '{"type":"GET_WEIGHTS"}'.padEnd(1_000)],
  [{ registrations: 1 }, { type: "SUBSCRIBE" }],
  [{ streams: 10 }, { type: "SUBSCRIBE" }],
])("beyond %j a principal gets 429 for a while, and others are served", async (limit, body) => {
  const site = await TestDeployment.start({
    principalLimits: { ...defaultSettings.principalLimits, ...limit },
  });
  const tokenOf = async (principal: string) =>
    (await site.token({ kind: "viewer", principal })).token;
  const [as, same, other] = [await tokenOf("a"), await tokenOf("a"), await tokenOf("b")];
  const readers = [];
  for (let n = 0; n < 10; n++) {
    const answer = await site.request("/api/v1", { as, body });
    expect(answer.status).toBe(200);
    readers.push(answer.body?.getReader());
    await site.settle(readers.at(-1)?.read());
  }
  const refused = await site.request("/api/v1", { as: same, body });
  expect([refused.status, await site.status("/api/v1", { as: other, body })]).toEqual([429, 200]);
  await readers[0]?.cancel();
  await site.clock.runUntil(site.clock.nowMs + Number(refused.headers.get("Retry-After")) * 1_000);
  expect(await site.status("/api/v1", { as, body })).toBe(200);
});

test("a flood of refusals is bounded in the audit, and pushes out no change", async () => {
  const site = await TestDeployment.start();
  await site.token({ kind: "viewer", principal: "a" });
  const plane = site.plane();
  for (let minute = 0; minute < 35; minute++) {
    for (let n = 0; n < 35; n++) await plane.cluster.master.loginFailed({ source: `192.0.2.${n}` });
    expect(plane.state.tables.audit.size).toBe(1 + Math.min(30 * (minute + 1), 1_000));
    await site.clock.runUntil(site.clock.nowMs + 60_000);
  }
  expect(plane.state.tables.audit.rows()[0]?.call).toBe("CREATE_TOKEN");
});

test("the newest two root secrets are valid, and no realm is open unless asked", () => {
  const [a, b, c] = ["a", "b", "c"].map((letter) => letter.repeat(32));
  const variables = { RIMROCK_SECRET: a, RIMROCK_SECRET_10: c, RIMROCK_SECRET_9: b };
  const config = readConfig(variables);
  expect(config.ok && config.value.secrets.map((secret) => secret.reveal())).toEqual([c, b]);
  expect(config.ok && config.value.master.openRealms).toEqual([]);
});

test.each([
  ["RIMROCK_SECRET", "short"],
  ["RIMROCK_OPEN", "false"],
  ["RIMROCK_OPEN", "agents,access"],
  ["RIMROCK_PRINCIPAL_LIMITS", "call:5"],
  ["RIMROCK_PRINCIPAL_LIMITS", "calls:0"],
  ["RIMROCK_JURISDICTION", "europe"],
])("%s=%s is refused", (variable, value) => {
  expect(readConfig({ [variable]: value })).toMatchObject({ error: [{ variable }] });
});
