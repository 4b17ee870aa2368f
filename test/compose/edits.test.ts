/** What the project's page changes, and what it says that the next `apply` does to that. */
import { expect, test } from "vitest";
import { referencesOf } from "../../worker/protocol/tasks/secrets.ts";
import { replaceSecret, secretUsers, setVariables } from "../../worker/sdk/service-settings.ts";
import { applyNote, secretApplyNote } from "../../worker/ui/text/project.ts";
import { open } from "./recorded.ts";

const FILE = `services:
  web:
    image: web
    environment: {MODE: file, OTHER: "a\\nb"}
    secrets: [key, outer]
    labels: {team: a}
    volumes: [data:/data, ./conf:/conf:ro]
    healthcheck: {test: "true", interval: 1500ms}
  worker: {image: worker, deploy: {replicas: 2}}
  plain: {image: plain}
volumes: {data: }
secrets: {key: {file: key}, outer: {external: true}}
`;
const UNDONE = "The next rimrock apply of the Compose file undoes this";
const bytes = (text) => new TextEncoder().encode(text);

async function openShop() {
  const shop = await open(FILE, { key: "from the file", "conf/app.ini": "1\n" });
  await shop.operator.secrets.set("outer", { value: bytes("outer") });
  const apply = async () => {
    const { code, err } = await shop.apply();
    expect(code, err).toBe(0);
  };
  await apply();
  const settled = async (change) => {
    const changed = await change;
    await shop.cluster.advance(60_000);
    return changed;
  };
  return { ...shop, apply, settled };
}

test("a variable changes alone, and apply restores the file's variables", async () => {
  const { operator, get, stored, apply, settled } = await openShop();
  const before = await get("web");
  const values = { MODE: "page", ADDED: "1" };
  const { plan } = await setVariables(operator, before, values, { plan: true });
  const fields = plan.services.flatMap((it) => it.fields.map(({ field }) => field));
  expect(fields.sort()).toEqual(["env.ADDED", "env.MODE"]);
  expect(await stored("web")).toEqual(before.definition);
  await settled(setVariables(operator, before, values));
  const env = { OTHER: "a\nb", ...values };
  expect(await stored("web")).toEqual({ ...before.definition, env });
  await settled(setVariables(operator, await get("web"), { OTHER: null }));
  expect((await stored("web")).env).toEqual(values);

  expect(applyNote(before, "variable")).toContain(
    `${UNDONE}: it restores the file's variables, and removes all others`,
  );
  await apply();
  expect(await stored("web")).toEqual(before.definition);
});

test("apply returns to deploy.replicas or to 1, and undoes a rollback", async () => {
  const { services, get, stored, apply, settled, write } = await openShop();
  for (const name of ["worker", "plain"]) await settled(services.scale(`/shop/${name}`, 3));
  expect(applyNote(await get("plain"), "instances")).toContain(
    `${UNDONE}: it returns to the file's deploy.replicas or scale, or to 1 if the file sets none`,
  );
  await apply();
  expect([(await stored("worker")).instances, (await stored("plain")).instances]).toEqual([2, 1]);

  write("compose.yaml", FILE.replace("{image: plain}", "{image: plain, environment: {NEW: x}}"));
  await apply();
  await settled(services.rollback("/shop/plain"));
  expect((await stored("plain")).env).toEqual({});
  expect(applyNote(await get("plain"), "rollback")).toContain(UNDONE);
  await apply();
  expect((await stored("plain")).env).toEqual({ NEW: "x" });
});

test("apply does not replace the password of backups", async () => {
  const { apply, services, settled, write } = await openShop();
  const secrets = { RESTIC_PASSWORD: "shop/key" };
  const rimrock = { backup: { schedule: "0 0 29 2 *", repository: "/a", secrets } };
  const volumes = [{ name: "data", size: 10 }];
  await settled(services.deploy({ id: "/db", cmd: "db", cpus: 0.1, volumes, rimrock }));
  write("key", "another");
  await expect(apply()).rejects.toThrow("password of the backups of /db");
});

test("apply replaces a secret of the file again, and keeps an external one", async () => {
  const { operator, cluster, apply, settled } = await openShop();
  const web = () => cluster.tasks().find(({ id }) => id.startsWith("shop_web"));
  const notes = [];
  for (const name of ["shop/key", "outer"]) {
    const [before, secret] = [web(), { name, group: "/shop" }];
    await settled(replaceSecret(operator, { ...secret, value: bytes("page") }));
    expect(web().id).not.toBe(before.id);
    notes.push(secretApplyNote(name, await secretUsers(operator, secret)));
  }
  // The task asks for the version that it was applied with, which must no longer be an old value.
  expect(referencesOf(web().info).map(({ name }) => name)).toContain("shop/key@1");
  expect((await operator.secrets.list()).secrets.flatMap((it) => it.old_versions ?? [])).toEqual(
    [],
  );
  await apply();
  const has = async (name, text) =>
    (await operator.secrets.compare({ name, value: bytes(text) })).same;
  expect([await has("shop/key", "from the file"), await has("outer", "page")]).toEqual([
    true,
    true,
  ]);
  expect(notes).toEqual([
    expect.stringContaining(UNDONE),
    expect.stringContaining("keeps the new"),
  ]);
});
