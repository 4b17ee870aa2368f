/** Chronos' API among several callers, and with more jobs than one batch holds. */
import { expect, test } from "vitest";
import { startCluster } from "../../support/cluster.ts";

const job = { command: "./work", schedule: "R0//P" };

test("a team neither sees nor changes another team's jobs, and a viewer only reads", async () => {
  const cluster = await startCluster({ secure: true });
  const asker = (token: string) => (method: string, path: string, body?: object) =>
    cluster.request(method, `/chronos/v1/scheduler/${path}`, body, { token });
  const team = async (principal: string) =>
    asker(await cluster.token({ kind: "framework", principal, roles: [principal] }));
  const [bank, shop] = [await team("bank"), await team("shop")];
  const viewer = asker(await cluster.token({ kind: "viewer", principal: "monitor" }));
  await bank("POST", "iso8601", { ...job, name: "audit" });
  await shop("POST", "iso8601", { ...job, name: "stock" });
  const before = await viewer("GET", "job/audit");
  expect(before.status).toBe(200);

  const lists = "jobs jobs/summary jobs/search stats/mean graph/csv graph/dot ../../metrics";
  for (const path of lists.split(" ")) {
    const { text } = await shop("GET", path);
    expect([text.includes("stock"), text.includes("audit")], path).toEqual([true, false]);
  }
  for (const line of ["GET job", "PUT job", "DELETE job", "GET job/stat", "DELETE task/kill"]) {
    const [method = "", path] = line.split(" ");
    expect((await shop(method, `${path}/audit`)).status, line).toBe(400);
  }
  expect((await shop("PUT", "job/success/audit")).text).toMatch(/false$/);
  expect((await shop("POST", "iso8601", { name: "audit", command: "x" })).status).toBe(403);
  const json = { message: expect.any(String) };
  expect(await viewer("PUT", "job/audit")).toMatchObject({ status: 403, json });
  expect(await asker("")("GET", "jobs")).toMatchObject({ status: 401, json });
  expect((await bank("GET", "job/audit")).text).toBe(before.text);
});

test("a list of many jobs, some of them large, has each once and is one line", async () => {
  const cluster = await startCluster({ agents: 0 });
  const names = Array.from({ length: 120 }, (_, index) => `job-${100 + index}`);
  const jobs = names.map((name, index) => ({ name, cmd: "a\n".repeat(index < 4 ? 60_000 : 1) }));
  await cluster.request("POST", "/jobs", jobs);
  const all = names.map((name) => ({ name }));
  const { text, json } = await cluster.request("GET", "/scheduler/jobs");
  expect(json).toMatchObject(all);
  expect(text.includes("\n")).toBe(false);
  const found = await cluster.request("GET", "/scheduler/jobs/search?offset=98");
  expect(found.json).toMatchObject(all.slice(98, 108));
});

test("fields that are only given back count against a job's size", async () => {
  const cluster = await startCluster({ agents: 0 });
  const large = { ...job, name: "large", executorFlags: "é".repeat(140_000) };
  const { json } = await cluster.request("POST", "/scheduler/iso8601", large);
  expect(json).toEqual({ status: "400", message: expect.stringContaining("must not exceed") });
});
