/** Runs the commands that Compose plans advise, as printed, on real agents, and reads the data. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { TestBed } from "../network/bed.ts";
import { requirement } from "../support/require.ts";
import { startDocker } from "./laptop.ts";
import { MAKE_IMAGES } from "./random-project.ts";

const needs = (["test-bed", "cni", "compose"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "a Compose project's data");

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  const bed = new TestBed({ reboots: true });
  const write = (folder, source, volumes = "") =>
    bed.sh(`mkdir -p /srv/${folder}; cat >/srv/${folder}/compose.yaml <<END
services:
  db:
    image: plain
    command: sleep 3600
    stop_grace_period: 1s
    volumes: [${source}:/data]
    x-rimrock: {proofSeconds: 0, drainSeconds: 0}
volumes: {${volumes}}
END`);
  const apply = (folder, flags = "--timeout 2m") =>
    bed.sh(`rimrock apply -f /srv/${folder}/compose.yaml ${flags} 2>&1`);
  const rowsOf = (project) => bed.sh(`rimrock exec /${project}/db -- cat /data/rows`);
  const runAdvice = (printed) => {
    const commands = printed.match(/rimrock volume rename .*/g);
    expect(commands, printed).toHaveLength(1);
    return bed.sh(commands[0]);
  };

  beforeAll(async () => {
    await bed.open();
    await startDocker(bed.control);
    await bed.sh(`iptables -P FORWARD ACCEPT; ${MAKE_IMAGES}`);
    await write("shop", "data", "data: ");
    await apply("shop");
    await bed.sh("rimrock exec /shop/db -- sh -c 'echo 42 >/data/rows'");
  }, 600_000);
  afterAll(() => bed.close());

  test.each([
    ["a renamed volume", "shop", "rows", "rows: "],
    ["another kind of mount", "shop", "./files", ""],
    ["a file that has moved into a folder of the same name", "shop/shop", "../files", ""],
    ["a file that has moved, and so renamed its project", "shop/a/ops", "../../files", ""],
  ])(
    "follows %s",
    async (_, folder, source, volumes) => {
      await write(folder, source, volumes);
      await runAdvice(await apply(folder, "--plan"));
      await apply(folder);
      expect(await rowsOf(folder.split("/").at(-1))).toBe("42");
    },
    240_000,
  );

  test("follows a renamed project that has already started empty", async () => {
    await write("store", "db", "db: ");
    await bed.sh("rimrock service delete /shop --wait");
    await runAdvice(await apply("store"));
    expect(await rowsOf("store")).toBe("42");
  }, 240_000);

  test("is taken over by its name, once its project is deleted", async () => {
    await write("market", "old", "old: {name: store_db, external: true}");
    await expect(apply("market")).rejects.toThrow("is mounted by /store/db");
    await bed.sh("rimrock service delete /store --wait");
    expect(await apply("market")).toContain("takes over the volume");
    expect([await rowsOf("market"), await apply("market")]).toEqual([
      "42",
      expect.stringContaining("No changes"),
    ]);
  }, 240_000);
});
