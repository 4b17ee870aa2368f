/** Deleting clusters. What becomes of real objects is in `test/worker/storage/clusters.ts`. */
import { afterEach, expect, test, vi } from "vitest";
import { FakeKeyboard } from "../../sdk/cli/fake-cli.ts";
import { Scene } from "./scene.ts";

afterEach(() => void vi.restoreAllMocks());

async function begin() {
  const scene = await Scene.start();
  await scene.json("cluster create blue --host blue.example");
  const { site } = scene;
  return { scene, site, blue: site.plane([...site.planes.keys()].at(-1)) };
}

test("a cluster with tasks is deleted only by force, and its successor inherits nothing", async () => {
  const { scene, site, blue } = await begin();
  await scene.subscribe();
  await scene.launch(await scene.register("a"), "t");
  await scene.json(`cluster export ${scene.backup}`);
  await scene.json(`cluster import --cluster blue ${scene.backup}`);
  const { token } = await site.token({ kind: "viewer", principal: "v" }, "/c/blue");
  for (const [name, clusters] of Object.entries({ one: ["blue"], both: ["blue", "default"] })) {
    const rules = clusters.map((cluster) => ({
      cluster,
      claims: { sub: "x" },
      kind: "viewer",
      principal: "v",
    }));
    await site.json("/issuers", {
      method: "PUT",
      body: { name, issuer: "https://issuer.example", audience: name, rules },
    });
  }
  expect(await scene.refusal("cluster delete blue")).toContain("still has active tasks (1)");
  await scene.json("cluster delete blue --force");
  expect(Object.values(blue.store.load()).flat()).toEqual([]);
  expect(scene.tables.audit.rows().at(-1)).toMatchObject({
    call: "DELETE_CLUSTER",
    principal: "admin",
  });
  expect((await site.json("/issuers")).issuers).toMatchObject([
    { name: "both", rules: [{ cluster: "default" }] },
  ]);
  await scene.json("cluster create blue --host blue.example");
  expect(await site.status("/c/blue/state", { as: token })).toBe(401);
});

test("an interrupted deletion keeps the name, and finishes when it is repeated", async () => {
  const { scene, blue } = await begin();
  vi.spyOn(console, "error").mockImplementation(() => {});
  vi.spyOn(blue.cluster.master, "wipe").mockRejectedValueOnce(new Error("the edge crashed"));
  await scene.refusal("cluster delete blue --cluster blue");
  expect((await scene.run("cluster list")).err).toContain("rimrock cluster delete blue");
  expect(await scene.refusal("cluster create blue")).toContain("not finished");
  await scene.json("cluster delete blue --cluster blue");
  expect(Object.values(blue.store.load()).flat()).toEqual([]);
  expect(await scene.refusal("cluster delete blue")).toContain("no cluster 'blue'");
});

test("an edge with a stale directory does not bring the master back", async () => {
  const { scene, site, blue } = await begin();
  const stale = site.edge;
  site.newEdge();
  await scene.json("cluster delete blue");
  site.edge = stale;
  expect(await site.status("/c/blue/state", { as: site.admin })).toBe(404);
  expect(Object.values(blue.store.load()).flat()).toEqual([]);
});

test("the default cluster stays, and so does one whose deletion is not confirmed", async () => {
  const { scene } = await begin();
  expect(await scene.refusal("cluster delete default --force")).toContain("cannot be deleted");
  const keyboard = Object.assign(new FakeKeyboard(), {
    isTerminal: true,
    window: { rows: 24, columns: 80 },
  });
  expect(await scene.refusal("cluster delete blue", { keyboard, input: "n\n" })).toContain(
    "/c/blue and all",
  );
  expect(await scene.json("cluster list")).toHaveLength(2);
});
