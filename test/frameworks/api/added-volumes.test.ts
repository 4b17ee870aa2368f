/** A service gains a volume. */
import { describe, expect, test } from "vitest";
import { openProject } from "./project.ts";
import { app } from "./shell.ts";

describe.each([
  ["a second volume", ["data"], {}],
  ["a first volume", [], {}],
  ["a set's second volume", ["data"], { set: {} }],
  ["a set's first volume", [], { set: {} }],
  ["a first volume on every agent", [], { everyAgent: true }],
])("%s", (_, had, rimrock) => {
  const db = (names, more = {}) =>
    app("/shop/db", {
      ...(!rimrock.everyAgent && { instances: 2 }),
      volumes: names.map((name) => ({ name, size: 10 })),
      rimrock: { ...rimrock, ...more },
    });
  const idsIn = (holders) =>
    holders
      .flatMap(({ resources = [] }) => resources.flatMap(({ disk }) => disk?.persistence?.id ?? []))
      .sort();
  async function gain(more) {
    const it = await openProject();
    const mounted = () => idsIn(it.cluster.tasks().map(({ info }) => info));
    await it.apply(db(had));
    const before = mounted();
    await it.apply(db(["wal", ...had], more));
    await it.cluster.advance(20_000);
    const listed = async () => (await it.volumes()).map(({ id }) => id);
    return { ...it, before, mounted, listed };
  }

  test("is added to each instance, and cannot be left out again", async () => {
    const it = await gain();
    expect(await it.get("db")).toMatchObject({ state: "running", counts: { running: 2 } });
    expect(it.mounted()).toHaveLength(it.before.length + 2);
    expect(it.mounted()).toEqual(expect.arrayContaining(it.before));
    expect(await it.listed()).toEqual(it.mounted());
    expect((await it.deploy(db(had))).err).toContain("not removed or renamed");
    await it.run("delete /shop/db");
    expect(idsIn(it.cluster.agents)).toEqual([]);
  });

  test.each(["cancel", "rollback"])(
    "is kept after a %s, and returns with the next update",
    async (verb) => {
      const it = await gain({ proofSeconds: verb === "cancel" ? 99 : 0 });
      const all = idsIn(it.cluster.agents);
      expect(all.length).toBeGreaterThan(it.before.length);
      expect(await it.run(`${verb} /shop/db`)).toMatchObject({ code: 0 });
      await it.cluster.advance(20_000);
      expect(await it.get("db")).toMatchObject({ state: "running", counts: { running: 2 } });
      expect([it.mounted(), idsIn(it.cluster.agents), await it.listed()]).toEqual([
        it.before,
        all,
        all,
      ]);
      await it.apply(db(["wal", ...had]));
      await it.cluster.advance(20_000);
      expect(it.mounted()).toEqual(expect.arrayContaining(all));
    },
  );
});
