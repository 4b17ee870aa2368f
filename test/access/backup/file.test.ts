/** Backup files: what they hold, who gets them, and which are refused. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { expect, test, vi } from "vitest";
import { Keys } from "../../../worker/auth/keys.ts";
import { openSecret } from "../../../worker/auth/sealing.ts";
import { writeLine } from "../../../worker/backup/file.ts";
import { Scene } from "./scene.ts";

const env = { RIMROCK_PASSPHRASE: "a long passphrase" };
const inline = btoa("inline value");
const password = ["batch", "its password"] as const;

async function begin() {
  const scene = await Scene.start();
  await scene.subscribe();
  const id = await scene.register("a");
  const variable = {
    name: "A",
    type: "SECRET",
    secret: { type: "VALUE", value: { data: inline } },
  };
  const uris = [{ value: "https://me:uri-password@example.com/file" }];
  await scene.launch(id, "t", { value: "true", uris, environment: { variables: [variable] } });
  return { scene, id };
}

async function addSecrets(scene: Scene): Promise<void> {
  await scene.site.json("/credentials", {
    body: { credentials: [{ principal: password[0], secret: password[1] }] },
  });
  await scene.json("secret set db", { input: "stored value" });
}

async function exported(scene: Scene, flags = ""): Promise<string> {
  await scene.json(`cluster export ${scene.backup}${flags}`, { env });
  return readFileSync(scene.backup, "utf8");
}

/** A file with valid digests. */
async function fileOf(parts: readonly object[]): Promise<string> {
  let [text, previous] = ["", ""];
  for (const part of parts) {
    const { line, digest } = await writeLine(JSON.stringify(part), { previous });
    [text, previous] = [`${text}${line}\n`, digest];
  }
  return text;
}

test("a plain export holds nothing secret, and importing it keeps the cluster's secrets", async () => {
  const { scene } = await begin();
  await addSecrets(scene);
  scene.file("older, and readable by all", "backup");
  const text = await exported(scene);
  expect(statSync(scene.backup).mode & 0o777).toBe(0o600);
  const stored = [
    scene.tables.credential.rows()[0]?.password?.hash,
    scene.tables.secret.get("db")?.sealed,
  ];
  for (const secret of [
    inline,
    "uri-password",
    btoa("stored value"),
    "session-a",
    scene.streamId,
    ...stored,
  ]) {
    expect(text).not.toContain(secret ?? "");
  }
  expect(scene.tables.audit.rows().at(-1)).toMatchObject({ call: "EXPORT", principal: "admin" });
  await scene.json(`cluster import ${scene.backup}`);
  expect(scene.tables.secret.get("db")?.sealed).toBe(stored[1]);
  expect((await scene.site.json("/tasks")).tasks).toHaveLength(1);
});

test("secrets move to another deployment under a passphrase, but revive no password", async () => {
  const { scene } = await begin();
  await addSecrets(scene);
  expect(await exported(scene, " --secrets")).not.toMatch(/"table"/);
  const other = await Scene.start();
  const { site } = other;
  await other.json("cluster create green");
  const line = `cluster import --cluster green ${scene.backup}`;
  expect(await other.refusal(line)).toContain("needs a passphrase");
  expect(await other.refusal(line, { env: { RIMROCK_PASSPHRASE: "x" } })).toContain(
    "passphrase is wrong",
  );
  const saved = other.file(Buffer.from(`\ufeff${env.RIMROCK_PASSPHRASE}\r\n`, "utf16le"));
  expect(await other.json(`${line} --passphrase-file ${saved}`)).toMatchObject({ tasks: 1 });
  const clusterId = [...site.planes.keys()].at(-1) ?? "";
  const sealed = site.plane(clusterId).state.tables.secret.get("db")?.sealed ?? "";
  const opened = await openSecret(new Keys(site.secrets), { clusterId, name: "db" }, sealed);
  expect(new TextDecoder().decode(opened?.value)).toBe("stored value");
  expect(await site.status("/c/green/whoami", { as: password })).toBe(200);
  for (const [user, cluster] of [
    [other, "green"],
    [scene, "default"],
  ] as const) {
    await user.json(`token revoke --cluster ${cluster} batch`);
    await user.json(`cluster import --cluster ${cluster} ${scene.backup}`, { env });
    expect(await user.site.status(`/c/${cluster}/whoami`, { as: password })).toBe(401);
  }
});

test("an operator may export, but only without secrets", async () => {
  const { site } = await Scene.start();
  const { token: as } = await site.token({ kind: "operator", principal: "ops" });
  const statuses = [];
  for (const body of [{}, { salt: "s", key: btoa("k".repeat(32)) }, { salt: "s" }]) {
    statuses.push(await site.status("/export", { as, body }));
  }
  expect(statuses).toEqual([200, 403, 400]);
});

test("a cut or altered file is refused by command and server, and changes nothing", async () => {
  const { scene } = await begin();
  const text = await exported(scene);
  const [header = "", records = "", end = ""] = text.split("\n");
  const { state } = scene.site.plane();
  const files = [
    ["", "the backup is empty"],
    ["{}", "is not a Rimrock backup"],
    [text.slice(0, -200), "truncated or was modified (line 2)"],
    [`${header}\n${records}\n`, "its end marker is missing"],
    [`${header}\n${end}\n`, "was modified (line 2)"],
    [text.replace("drf", "dra"), "was modified (line 2)"],
    [text + text, "after its end"],
    [Buffer.from(`\ufeff${text}`, "utf16le"), "UTF-16"],
    [await fileOf([{ ...JSON.parse(header).part, version: 2 }]), "version 2"],
  ] as const;
  for (const [file, why] of files)
    expect(await scene.refusal(`cluster import ${scene.file(file)}`)).toContain(why);
  const send = (line: string, before?: string) =>
    scene.site.status("/import", {
      as: scene.site.admin,
      body: { line, previous: before && JSON.parse(before).sha256 },
    });
  expect(await send(header)).toBe(200);
  expect(await send(records.replace("drf", "dra"), header)).toBe(400);
  expect(await send(end, records)).toBe(409);
  await scene.json(`cluster import --check ${scene.backup}`);
  expect(scene.site.plane().state).toBe(state);
  await scene.json(`cluster import ${scene.file(`\ufeff${text.replaceAll("\n", "\r\n")}\r\n`)}`);
});

test("a file whose records do not load changes no row", async () => {
  const { scene } = await begin();
  scene.site.expectsErrors = true;
  const [header, part, end] = (await exported(scene))
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line).part);
  const before = scene.tables.agent.rows();
  const wrong = [null, { table: "other", row: { seq: 5 } }, { table: "task", row: { seq: 5 } }];
  for (const records of [[], ...wrong.map((record) => [...part.records, record])]) {
    const file = scene.file(await fileOf([header, { ...part, records }, end]));
    expect(await scene.refusal(`cluster import ${file}`)).toContain(
      "cannot load its stored records",
    );
    expect(scene.tables.agent.rows()).toEqual(before);
  }
});

test("a long export shows the moment at which it began", async () => {
  const { scene, id } = await begin();
  for (const name of "abcd") await scene.launch(id, name, { value: "é".repeat(350_000) });
  const { site } = scene;
  const answer = await site.request("/export", { as: site.admin, body: {} });
  await scene.call("TEARDOWN");
  const file = scene.file(await site.settle(answer.text()));
  expect(await scene.json(`cluster import ${file}`)).toMatchObject({ frameworks: 1, tasks: 5 });
  const last = scene.tables.task.rows().at(-1)?.seq ?? 0;
  expect(site.plane().store.cold.get("taskBody", last)?.length).toBeGreaterThan(350_000);
});

test("an export that breaks off leaves the older file, and no other", async () => {
  const scene = await Scene.start();
  const older = await exported(scene);
  vi.spyOn(scene.site.plane().cluster.master, "readExport").mockResolvedValue(
    new Response('{"table":"ag'),
  );
  expect(await scene.refusal(`cluster export ${scene.backup}`)).toContain("the export failed");
  expect(readFileSync(scene.backup, "utf8")).toBe(older);
  expect(readdirSync(scene.home)).toEqual([".config", "backup"]);
});
