/** Restores on a fake of the platform's two calls, with every step failing in turn. */
import { afterEach, expect, test, vi } from "vitest";
import { MemoryStore } from "../../../agent/testing/hosts/store.ts";
import { Scene } from "./scene.ts";

afterEach(() => void vi.restoreAllMocks());

/** A token and the policy `drf` at the mark; the policy `random` now. */
async function begin() {
  const scene = await Scene.start();
  const { site } = scene;
  const { token } = await site.token({ kind: "operator", principal: "ops" });
  const back = scene.mark();
  await scene.json("policy set random");
  const facts = async () => [
    (await site.json("/policy")).policy,
    await site.status("/whoami", { as: token }),
  ];
  return { scene, site, plane: site.plane(), back, facts };
}

test("an undo returns to the moment before the restore, but undoes no revocation", async () => {
  const { scene, back, facts } = await begin();
  expect(await scene.refusal("cluster restore --undo")).toContain("no restore to undo");
  await scene.json(back);
  expect(await facts()).toEqual(["drf", 200]);
  await scene.json("token revoke ops");
  await scene.json("cluster restore --undo");
  expect(await facts()).toEqual(["random", 401]);
});

test("a master that cannot load its state is restored, and keeps its credentials", async () => {
  const { scene, site, plane, back, facts } = await begin();
  site.expectsErrors = true;
  plane.store.save([{ table: "agent", key: "x", before: undefined, after: { seq: 7 } }], []);
  const broken = scene.mark();
  plane.master.evict();
  await expect(plane.cluster.master.passwordOf({}, "")).rejects.toThrow();
  expect(await scene.refusal(broken)).toContain("cannot load its stored state");
  await scene.json(back);
  expect(await facts()).toEqual(["drf", 200]);
});

test("if the credentials cannot be read, none of the past works", async () => {
  const { scene, site, back, facts } = await begin();
  await site.clock.runUntil(site.clock.nowMs + 1);
  vi.spyOn(MemoryStore.prototype, "scan").mockImplementationOnce(() => {
    throw new Error("malformed");
  });
  await scene.json(back);
  expect(await facts()).toEqual(["drf", 401]);
});

test.each([
  ["before the life is stored", 1, false, "random"],
  ["before the platform is asked", 1, true, "random"],
  ["before the undo is stored", 2, false, "drf"],
  ["before the carried tables are dropped", 3, false, "drf"],
])(
  "a restore that fails %s reports the truth, and revives nothing",
  async (_, call, arrives, policy) => {
    const { scene, site, plane, back, facts } = await begin();
    site.expectsErrors = true;
    const { setLife } = site.directory;
    let calls = 0;
    site.directory.setLife = async (...asked) => {
      if (++calls !== call || arrives) await setLife(...asked);
      if (calls === call) throw new Error("the connection broke");
    };
    expect((await scene.run(back)).code).toBe(policy === "drf" ? 0 : 1);
    expect(await facts()).toEqual([policy, 200]);
    await scene.json("token revoke ops");
    plane.master.evict();
    expect(await facts()).toEqual([policy, 401]);
  },
);

test("a master asks the directory once per start, and lets nobody in without it", async () => {
  const { site, plane } = await begin();
  site.expectsErrors = true;
  const call = () => plane.cluster.master.passwordOf({}, "");
  const lifeOf = vi.spyOn(site.directory, "lifeOf").mockRejectedValue(new Error("away"));
  await call();
  plane.master.evict();
  await expect(call()).rejects.toThrow("away");
  lifeOf.mockReset();
  await Promise.all([call(), call()]);
  expect(lifeOf).toHaveBeenCalledOnce();
});

test("a time that is unclear or out of reach is refused, and nothing restarts", async () => {
  const { scene, plane } = await begin();
  const { state } = plane;
  const refusals = {
    "2026-12-24T18:00": "with a time zone",
    "2026-02-30T18:00Z": "with a time zone",
    "15": "with a time zone",
    "31d": "at most 30 days ago",
    "2999-01-01T00:00+01:00": "and now",
    "2h": "no history of that time",
    "2h --undo": "either",
  };
  for (const [to, why] of Object.entries(refusals))
    expect(await scene.refusal(`cluster restore --to ${to}`)).toContain(why);
  expect(plane.state).toBe(state);
});
