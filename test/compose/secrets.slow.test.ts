/** What `apply` says about the secrets that it replaces, and which value a task then asks for. */
import { describe, expect, test } from "vitest";
import { referencesOf } from "../../worker/protocol/tasks/secrets.ts";
import { requirement } from "../support/require.ts";
import { open, web } from "./in-memory.ts";

const compose = requirement("compose");
const FILE = web("secrets: [key]", "secrets: {key: {file: key}}");
const askedBy = (cluster) =>
  cluster.tasks().flatMap(({ info }) => referencesOf(info).map(({ name }) => name));

describe.skipIf(compose.missing)(compose.title("a Compose project's secret"), () => {
  test("is named by the plan and the apply that replace it, and a rollback undoes that", async () => {
    const { apply, write, run, cluster } = await open(FILE, { key: "production" });
    expect((await apply()).err + (await apply("--plan")).err).toBe("");
    write("key", "development");
    for (const flags of ["--plan", ""]) {
      const { out, err } = await apply(flags);
      expect(err).toContain("replaces the secret shop/key");
      expect(out + err).not.toMatch(/production|development|No changes/);
    }
    expect(askedBy(cluster)).toEqual(["shop/key@2"]);
    await run("service rollback /shop/web");
    expect(askedBy(cluster)).toEqual(["shop/key@1"]);
    expect((await apply()).err).toContain("an older version of the secret shop/key in /shop/web");
    expect((await apply()).err).toBe("");
  });

  test.for(["apply", "secret set"])("that was removed gets a new version from %s", async (by) => {
    const { apply, write, run, cluster, folder, launched } = await open(FILE, { key: "leaked" });
    await apply();
    expect((await run("secret delete shop/key -y")).code).toBe(0);
    write("key", "new");
    if (by !== "apply") await run(`secret set shop/key --from-file ${folder}/key`);
    for (const flags of ["--plan", ""])
      expect((await apply(flags)).err).toMatch(/replaces .*secret shop\/key/);
    expect([launched.length, askedBy(cluster)]).toEqual([2, ["shop/key@2"]]);
  });

  test("has its own version beside external secrets, also one with the project's prefix", async () => {
    const { apply, cluster, write, run, folder } = await open(
      web(
        "secrets: [a, b, key]",
        "secrets: {key: {file: key}, a: {external: true}, b: {external: true, name: shop/b}}",
      ),
      { key: "1" },
    );
    for (const name of ["a", "shop/b"]) await run(`secret set ${name} --from-file ${folder}/key`);
    await apply();
    write("key", "2");
    await apply();
    expect(askedBy(cluster)).toEqual(["a", "shop/b", "shop/key@2"]);
  });

  test("keeps its old value in a service that is left out, which needs no restart", async () => {
    const file = FILE.replace("secrets: {", "  db: {image: db, secrets: [key]}\nsecrets: {");
    const { apply, write, get, run, cluster } = await open(file, { key: "1" });
    await apply();
    write("key", "2");
    await apply("--service web");
    expect((await get("db")).warnings).toBeUndefined();
    await run("service restart /shop/db");
    expect(askedBy(cluster).sort()).toEqual(["shop/key@1", "shop/key@2"]);
  });
});
