/** Secrets of tasks: who sets them, which task may use them, and which agent receives them. */
import { inspect } from "node:util";
import { expect, test } from "vitest";
import { realms } from "../../worker/api/realms.ts";
import { Keys, newRootSecret } from "../../worker/auth/keys.ts";
import { openSecret, sealSecret } from "../../worker/auth/sealing.ts";
import { signAdminToken } from "../../worker/auth/tokens.ts";
import { REMOVED_NAMES_KEPT } from "../../worker/core/state/secret-rows.ts";
import { OLD_VALUES_KEPT, SECRET_BYTES } from "../../worker/protocol/tasks/secrets.ts";
import type { TestDeployment } from "../control-plane/deployment.ts";
import {
  addAgent,
  addFramework,
  base64,
  commandWith,
  placesOf,
  reference,
  secretLab,
} from "./secret-lab.ts";

const command = commandWith(reference("db"));

async function tenant(site: TestDeployment) {
  const { token } = await site.token({ kind: "framework", principal: "shop", roles: ["web"] });
  return addFramework(site, token, { principal: "shop", role: "web" });
}

async function rotate(site: TestDeployment) {
  site.secrets = [newRootSecret(), ...site.secrets].slice(0, 2);
  site.admin = (await signAdminToken(new Keys(site.secrets))).reveal();
  site.newEdge();
}

test("a sealed value opens only unaltered, in its cluster and under its name", async () => {
  const keys = new Keys([newRootSecret()]);
  const place = { clusterId: "c", name: "n" };
  const value = Uint8Array.of(0, 255, 10);
  const sealed = await sealSecret(keys, place, value);
  expect(await openSecret(keys, place, sealed)).toEqual({ value, isCurrent: true });
  expect(await sealSecret(keys, place, value)).not.toBe(sealed);
  expect(await openSecret(keys, { ...place, name: "m" }, sealed)).toBeUndefined();
  expect(await openSecret(keys, { ...place, clusterId: "d" }, sealed)).toBeUndefined();
  for (const bad of ["", "!", sealed.slice(0, -4)])
    expect(await openSecret(keys, place, bad)).toBeUndefined();
});

test("a new value keeps the grants, and the audit log has versions instead of values", async () => {
  const { site, put } = await secretLab();
  await put("db", { allow: { roles: ["web"] } });
  await put("db", { value: base64("other") });
  expect((await site.json("/secrets")).secrets).toMatchObject([
    { name: "db", version: 2, updated_by: "admin", users: { roles: ["web"] } },
  ]);
  expect((await site.json("/audit")).entries[0].changes).toEqual([
    { subject: "secret db", field: "version", before: "1", after: "2" },
  ]);
});

test("bad names, sizes and grants are refused, and a value cannot be read", async () => {
  const { site, put } = await secretLab();
  const value = base64("x".repeat(SECRET_BYTES));
  await put("/a/b.c", { value });
  for (const name of ["", "a b", "-a", "a".repeat(255)])
    await expect(put(name, { value })).rejects.toThrow("400 A secret name");
  const bad = [
    {},
    { value: "" },
    { value: base64("x".repeat(SECRET_BYTES + 1)) },
    { allow: { roles: ["a b"] } },
    { allow: { principals: [""] } },
    { deny: { roles: ["web"] } },
  ];
  for (const body of bad) await expect(put("db", body)).rejects.toThrow(/^400/);
  await expect(put("none", { allow: { roles: ["web"] } })).rejects.toThrow(/^404/);
  await expect(site.json("/secrets/none", { method: "DELETE" })).rejects.toThrow(/^404/);
  await expect(site.json("/secrets/db")).rejects.toThrow("cannot be read");
});

test("a full cluster refuses a new secret, and still replaces a value", async () => {
  const { put } = await secretLab();
  const value = base64("x".repeat(SECRET_BYTES));
  for (let at = 0; at < 63; at++) await put(`s${at}`, { value });
  await expect(put("more", { value })).rejects.toThrow(/^409/);
  await put("s0", { value });
});

test("a framework needs a grant wherever the reference is, and learns no names", async () => {
  const { site, put } = await secretLab();
  const { launch } = await tenant(site);
  const everywhere = async () => {
    const outcomes = [
      await launch({ command }, { type: "DEFAULT" }),
      await launch({}, { type: "CUSTOM", command }),
    ];
    for (const parts of placesOf(reference("db"))) outcomes.push(await launch(parts));
    return outcomes;
  };
  await put("db", { allow: { roles: ["*", "web/%"], principals: ["sho"] } });
  for (const outcome of await everywhere())
    expect(outcome).toMatch(/^TASK_ERROR: .*'shop' has no permission to use it in role 'web'/);
  expect((await site.json("/audit")).entries[0].refusal).toBe("NOT_AUTHORIZED USE_SECRET db");
  const missing = await launch({ command: commandWith(reference("none")) });
  expect(missing.replace("none", "db")).toBe(await launch({ command }));
  await put("db", { allow: { principals: ["sh*"] } });
  expect(new Set(await everywhere())).toEqual(new Set(["launched"]));
});

test("a claimed principal counts for nothing, but a fully open cluster needs no grant", async () => {
  for (const [openRealms, outcome] of [
    [["frameworks"], "an anonymous framework"],
    [realms, "launched"],
  ] as const) {
    const { site, put } = await secretLab({ openRealms });
    await put("db", { allow: { principals: ["shop", "*"] } });
    const { launch } = await addFramework(site, undefined, { principal: "shop" });
    expect(await launch({ command })).toContain(outcome);
  }
});

test("an older agent gets no task with a reference", async () => {
  const { site } = await secretLab({}, { resolves_secrets: undefined });
  const { launch } = await addFramework(site, site.admin);
  expect(await launch({ command })).toMatch(/^TASK_ERROR: Agent .* upgrade/);
  expect(await launch({})).toBe("launched");
});

test("an agent receives only what its own live tasks refer to and may still use", async () => {
  const { site, put, agent } = await secretLab();
  const web = { roles: ["web"] };
  await put("db", { allow: web });
  await put("unused", { value: base64("x"), allow: web });
  const { id, launch } = await tenant(site);
  expect(await agent.fetch(id, ["db"])).toEqual({});
  await launch({ command });
  expect(await agent.fetch(id, ["db", "unused"])).toEqual({ db: "swordfish" });
  expect(await agent.fetch({ value: "other" }, ["db"])).toEqual({});
  const other = await addAgent(site);
  expect(await other.fetch(id, ["db"])).toEqual({});
  const body = { ...agent.sender, framework_id: id, names: ["db"] };
  const status = (as: string, more = {}) =>
    site.status("/agent-link/v1/secrets", { as, body: { ...body, ...more } });
  expect([
    await status(other.as),
    await status(agent.as, { session_id: "old" }),
    await status(site.admin),
  ]).toEqual([409, 409, 403]);
  await put("db", { deny: web });
  expect(await agent.fetch(id, ["db"])).toEqual({});
  await put("db", { allow: web });
  site.plane().master.evict();
  expect(await agent.fetch(id, ["db"])).toEqual({ db: "swordfish" });
  await site.json("/api/v1", { body: { type: "TEARDOWN", teardown: { framework_id: id } } });
  expect(await agent.fetch(id, ["db"])).toEqual({});
  expect(inspect(site.rpcs, { depth: null, maxArrayLength: null })).not.toMatch(
    new RegExp(`swordfish|${base64("swordfish")}`),
  );
});

test("an agent with a key needs it for secrets, even in an open realm, until it is revoked", async () => {
  const { site, agent } = await secretLab({ openRealms: ["agents"] });
  const { id, launch } = await addFramework(site, site.admin);
  await launch({ command });
  const { sender, keyId } = agent;
  for (const session_id of [sender.session_id, `${keyId}/${sender.session_id}`]) {
    const body = { ...sender, session_id, framework_id: id, names: ["db"] };
    expect(await site.status("/agent-link/v1/secrets", { body })).toBe(409);
  }
  await site.json(`/tokens/${keyId}`, { method: "DELETE" });
  await expect(agent.fetch(id, ["db"])).rejects.toThrow(/^401/);
});

test("resealing carries secrets over rotations, and names those that missed one", async () => {
  const { site } = await secretLab();
  const reseal = () => site.json("/secrets/reseal", { method: "POST" });
  for (let round = 0; round < 2; round++) {
    await rotate(site);
    expect([await reseal(), await reseal()]).toEqual([{ resealed: 1 }, { resealed: 0 }]);
  }
  await rotate(site);
  await rotate(site);
  expect(await reseal()).toEqual({ resealed: 0, unopened: ["db"] });
});

test("resealing keeps a value that was set meanwhile", async () => {
  const { site, put } = await secretLab();
  await rotate(site);
  const { master } = site.plane().cluster;
  const { ask } = master;
  master.ask = async (...asked) => {
    const answer = await ask(...asked);
    await put("db", { value: base64("newer") });
    return answer;
  };
  await site.json("/secrets/reseal", { method: "POST" });
  const sealed = site.plane().state.tables.secret.get("db")?.sealed ?? "";
  const opened = await openSecret(
    new Keys(site.secrets),
    { clusterId: "default", name: "db" },
    sealed,
  );
  expect(Buffer.from(opened?.value ?? []).toString()).toBe("newer");
});

test("a later grant does not reach an old value", async () => {
  const { site, put } = await secretLab();
  await put("db", { value: base64("for tests"), keep_old: true });
  await put("db", { allow: { roles: ["web"] } });
  const { launch } = await tenant(site);
  expect(await launch({ command: commandWith(reference("db@1")) })).toContain("has no permission");
});

test("an old value is delivered by its version, while the secret has its grants", async () => {
  const { site, put, agent } = await secretLab();
  await put("db", { value: base64("second"), allow: { roles: ["web"] } });
  await put("db", { value: base64("third"), keep_old: true, deny: { roles: ["web"] } });
  const { id, launch } = await tenant(site);
  const launchWith = (name) => launch({ command: commandWith(reference(name)) });
  expect(await launchWith("db@1")).toContain("has no permission");
  await put("db", { allow: { roles: ["web"] } });
  const names = ["db@1", "db@2", "db@3", "db"];
  for (const name of names) await launchWith(name);
  const values = async () => Object.values(await agent.fetch(id, names));
  await rotate(site);
  expect(await site.json("/secrets/reseal", { method: "POST" })).toEqual({ resealed: 2 });
  expect(await values()).toEqual(["second", "second", "third", "third"]);
  await put("db", { value: base64("after a leak") });
  expect(await values()).toEqual(names.map(() => "after a leak"));
  expect(site.plane().state.tables.secret.rows()).toHaveLength(1);
});

test("old values are limited, spare those in use, and go with their secret", async () => {
  const { site, put, agent } = await secretLab();
  const { id, launch } = await addFramework(site, site.admin);
  await launch({ command: commandWith(reference("db@1")) });
  for (let n = 0; n < 30; n++) await put("db", { value: base64(`${n}`), keep_old: true });
  const { secrets } = await site.json("/secrets");
  expect(secrets.map((it) => it.old_versions.length)).toEqual([OLD_VALUES_KEPT]);
  expect(await agent.fetch(id, ["db@1"])).toEqual({ "db@1": "swordfish" });
  expect(await launch({ command: commandWith(reference("db@2")) })).toContain("is older than");
  await site.json("/secrets/db", { method: "DELETE" });
  expect(site.plane().state.tables.secret.rows()).toEqual([]);
});

test("a removed secret's versions are never used again, however many others follow", async () => {
  const { site, put } = await secretLab();
  const set = async (name) => {
    await put(name, { value: base64("new") });
    return (await site.json("/secrets")).secrets.find((it) => it.name === name).version;
  };
  const remove = (name) => site.json(`/secrets/${name}`, { method: "DELETE" });
  await remove("db");
  expect([await set("db"), await set("other")]).toEqual([2, 1]);
  await remove("db");
  for (let n = 0; n <= REMOVED_NAMES_KEPT; n++) {
    await put(`s${n}`, { value: base64("new") });
    await remove(`s${n}`);
  }
  const { removedSecrets } = site.plane().state.tables.cluster.get("cluster");
  expect(removedSecrets.last).toHaveLength(REMOVED_NAMES_KEPT);
  expect(await set("db")).toBe(3);
});

test("only a manager of secrets can compare a value", async () => {
  const { site } = await secretLab();
  const asking = (name, value) => ({ body: { name, value: base64(value) } });
  const same = async (...what) => (await site.json("/secrets/compare", asking(...what))).same;
  expect([await same("db", "swordfish"), await same("db", "x"), await same("no", "x")]).toEqual([
    true,
    false,
    false,
  ]);
  const { token: as } = await site.token({ kind: "framework", principal: "shop", roles: ["web"] });
  expect(await site.status("/secrets/compare", { as, ...asking("db", "swordfish") })).toBe(403);
});
