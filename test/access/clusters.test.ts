/** How a request finds its cluster. */
import { afterEach, expect, test, vi } from "vitest";
import { TestDeployment } from "../control-plane/deployment.ts";

afterEach(() => void vi.useRealTimers());

async function withProd() {
  const site = await TestDeployment.start();
  await site.json("/clusters", { body: { name: "prod", hosts: ["Prod.Example."] } });
  return site;
}

test.each([
  ["/whoami", "default"],
  ["/c/default/whoami", "default"],
  ["/c/prod/whoami/", "prod"],
  ["/c/prod/master/whoami?x=/c/default/", "prod"],
  ["http://prod.example:5050/whoami", "prod"],
  ["http://prod.example./whoami", "prod"],
  ["http://prod.example/c/default/whoami", "default"],
  ["http://[::1]:5050/c/prod/whoami", "prod"],
])("%s leads to the cluster %s", async (path, cluster) => {
  expect(await (await withProd()).json(path)).toMatchObject({ cluster });
});

test("the redirect to the leader stays in the cluster", async () => {
  const site = await withProd();
  const { headers } = await site.request("/c/prod/redirect", { as: site.admin });
  expect(headers.get("Location")).toBe("//master.example/c/prod");
});

test("unknown names create no objects, and give 404 only to the administrator", async () => {
  const site = await withProd();
  const { token } = await site.token({ kind: "operator", principal: "ops" });
  vi.setSystemTime(Date.now() + 1_000);
  const [planes, directoryCalls] = [site.planes.size, site.directoryCalls];
  const statuses = [];
  for (const as of [undefined, "text", ["p", "s"] as const, token, site.admin]) {
    statuses.push(await site.status(`/c/missing-${statuses.length}/state`, { as }));
  }
  expect(statuses).toEqual([401, 401, 401, 401, 404]);
  expect([site.planes.size, site.directoryCalls]).toEqual([planes, directoryCalls + 1]);
});

test("another edge finds a new cluster within a second", async () => {
  const site = await withProd();
  const other = site.edge;
  site.newEdge();
  await site.json("/clusters", { body: { name: "new" } });
  site.edge = other;
  vi.setSystemTime(Date.now() + 1_000);
  expect(await site.json("/c/new/whoami")).toMatchObject({ cluster: "new" });
});

test.each([
  [{ name: "prod" }, 409],
  [{ name: "default" }, 409],
  [{ name: "Prod" }, 400],
  [{ name: "a/relay-1" }, 400],
  [{ name: "a".repeat(64) }, 400],
  [{ name: "b", hosts: ["prod.example"] }, 409],
  [{ name: "b", hosts: ["https://b.example"] }, 400],
])("the cluster %j is refused with %i", async (body, status) => {
  const site = await withProd();
  expect(await site.status("/clusters", { as: site.admin, body })).toBe(status);
  expect((await site.json("/clusters")).clusters).toHaveLength(2);
});
