/** Who may store and read built images, what the store accepts, and when it deletes them. */
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import {
  BLOB_BYTES,
  PART_BYTES,
  PARTS_MAX,
  STEP_PARTS,
  STORED_IMAGE,
} from "../../worker/protocol/files/blobs.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { app, openShell } from "../frameworks/api/shell.ts";
import { digestOf } from "../support/image-registry.ts";
import { MemoryBucket } from "../support/memory-bucket.ts";

const { signal } = new AbortController();

async function openStore(options = {}, uploadLimitBytes?: number) {
  const shell = await openShell({ secure: true, ...options });
  const { site, url, fetch } = shell.cluster;
  const bucket = new MemoryBucket();
  site.options = { blobs: bucket, uploadLimitBytes };
  site.newEdge();
  const client = (token = site.admin, prefix = "") => {
    const transport = inProcessTransport(fetch);
    const { blobs } = new Operator({ master: url + prefix, transport, credentials: { token } });
    const put = async (text, { layers = [], data = gzipSync(text), ...given } = {}) => {
      const [blob, part] = [{ digest: digestOf(text), signal, ...given }, digestOf(data)];
      await blobs.putPart(data, { ...blob, part });
      await blobs.commit({ parts: [part], layers }, blob);
      return blob.digest;
    };
    return { blobs, put, token };
  };
  const team = async (role: string) =>
    client(
      (await site.token({ kind: "framework", principal: role, roles: [role, `${role}/%`] })).token,
    );
  return { ...shell, ...client(), site, bucket, client, team };
}

test("a team can neither find, read nor replace another team's layers", async () => {
  const { team, site, bucket } = await openStore();
  const [red, blue] = [await team("red"), await team("blue")];
  const digest = await red.put("layer");
  expect(await red.blobs.check([digest])).toEqual([]);
  expect(await blue.blobs.check([digest])).toEqual([{ digest, parts: [], maxBytes: BLOB_BYTES }]);
  const denied = "Not authorized to use the role 'red'";
  await expect(blue.blobs.check([digest], { role: "red" })).rejects.toThrow(denied);
  await expect(blue.put("other", { digest, role: "red" })).rejects.toThrow(denied);
  await expect(blue.put("other", { role: "blue/../red" })).rejects.toThrow("not a valid role");
  const path = `/agent-link/v1/blob?role=red&digest=${digest}`;
  expect(await site.status(path, { as: blue.token })).toBe(403);
  await expect(blue.blobs.read({ digest, role: "red", signal })).rejects.toMatchObject({
    status: 403,
  });

  const index = bucket.objects.get(`default/red/${digest}/index`).data;
  await red.put("other", { digest });
  expect(bucket.objects.get(`default/red/${digest}/index`).data).toEqual(index);
});

test("a team's uploads stop at the limit, which status reports, until old ones expire", async () => {
  const { team, put, start, site, bucket, cluster } = await openStore({}, 10_000);
  const [red, blue] = [await team("red"), await team("blue")];
  const status = async () => (await start("status").end()).out;
  await red.put(randomBytes(4_000));
  expect(await status()).not.toContain("upload limit");
  await red.put(randomBytes(4_500), { role: "red/sub" });
  expect(await status()).toMatch(/Team red has used 8\d % of its upload limit/);
  const metrics = "/metrics/snapshot?prefix=rimrock/uploads/";
  expect(await site.json(metrics, { as: blue.token })).toEqual({});
  // Another isolate must find the same total.
  site.newEdge();
  await expect(red.put(randomBytes(4_000))).rejects.toThrow(/'red'.*RIMROCK_UPLOAD_LIMIT/);
  await blue.put(randomBytes(4_000));
  await put(randomBytes(4_000), { role: "red" });

  bucket.age(26);
  await cluster.advance(120_000);
  await red.put(randomBytes(4_000));
  expect(await status()).not.toContain("upload limit");
});

test("a blob exists only once its parts have given its digest", async () => {
  const { put, blobs } = await openStore();
  const digest = digestOf("layer");
  await expect(put("other", { digest })).rejects.toThrow("does not have the digest");
  await expect(put("layer", { data: Buffer.from("layer") })).rejects.toThrow("is not gzip");
  await expect(put(Buffer.alloc(PART_BYTES + 1))).rejects.toThrow("at most 8000000 bytes");
  await expect(put("layer", { digest: "../index" })).rejects.toThrow("digest: must be sha256:");
  const absent = { parts: [digestOf("absent")], layers: [] };
  await expect(blobs.commit(absent, { digest, signal })).rejects.toThrow("is missing");
  expect(await blobs.check([digest])).toMatchObject([{ digest }]);
  expect(await blobs.check([await put("layer"), await put(Buffer.alloc(PART_BYTES))])).toEqual([]);
});

test("an upload repairs a blob that has lost a part", async () => {
  const { put, blobs, bucket } = await openStore();
  const digest = await put("layer");
  await bucket.delete([...bucket.objects.keys()][0]);
  expect(await blobs.check([digest])).toEqual([{ digest, parts: [], maxBytes: BLOB_BYTES }]);
  expect(await blobs.check([await put("layer")])).toEqual([]);
});

/** Uploads parts whose lengths are not multiples of SHA-256's block. */
async function openWithParts(count: number) {
  const store = await openStore();
  const pieces = Array.from({ length: count }, (_, at) => `${at % 40}`.repeat(1 + (at % 40)));
  const blob = { digest: digestOf(pieces.join("")), signal };
  const putPart = async (piece: string) => {
    const data = gzipSync(piece);
    await store.blobs.putPart(data, { ...blob, part: digestOf(data) });
    return digestOf(data);
  };
  for (const piece of new Set(pieces)) await putPart(piece);
  const contents = { parts: pieces.map((piece) => digestOf(gzipSync(piece))), layers: [] };
  const step = (given = {}) =>
    store.operator.call("POST /blobs/commit", blob, { ...contents, inSteps: true, ...given });
  const exists = async () => (await store.blobs.check([blob.digest])).length === 0;
  return { ...store, blob, contents, putPart, step, exists };
}

test.each([STEP_PARTS, STEP_PARTS + 1, 2 * STEP_PARTS, PARTS_MAX])(
  "a blob of %i parts is verified in requests of bounded size",
  async (count) => {
    const { blobs, blob, contents, bucket, exists } = await openWithParts(count);
    const [get, keys] = [vi.spyOn(bucket, "get"), [...bucket.objects.keys()]];
    await blobs.commit(contents, blob);
    // Each request first looks for the index.
    const reads = get.mock.calls.map(([key]) => key.split("/")[3]).join();
    const steps = reads.split("index").map((names) => names.split("sha256:").length - 1);
    expect(Math.max(...steps)).toBe(STEP_PARTS);
    expect(steps.reduce((sum, each) => sum + each)).toBe(count);
    expect(await exists()).toBe(true);
    expect(await (await blobs.read(blob)).json()).toEqual(contents.parts);
    expect([...bucket.objects.keys()]).toEqual([...keys, `default/*/${blob.digest}/index`]);
  },
);

test("a verification continues after a restart, a failed write and a concurrent one", async () => {
  const { step, site, bucket, exists, blobs, blob, contents } = await openWithParts(
    4 * STEP_PARTS + 1,
  );
  expect(await step()).toEqual({ remaining: 3 * STEP_PARTS + 1 });
  site.newEdge();
  vi.spyOn(bucket, "put").mockRejectedValueOnce(new Error("one write a second"));
  await expect(step()).rejects.toMatchObject({ status: 503 });
  expect(await step()).toEqual({ remaining: 2 * STEP_PARTS + 1 });
  expect(await exists()).toBe(false);
  await Promise.all([blobs.commit(contents, blob), blobs.commit(contents, blob)]);
  expect(await exists()).toBe(true);
});

test("steps that verified some parts do not count for others, and an upload repairs", async () => {
  const { step, putPart, contents, exists } = await openWithParts(STEP_PARTS + 1);
  const parts = contents.parts.with(0, await putPart("wrong"));
  expect(await step()).toEqual({ remaining: 1 });
  expect(await step({ parts })).toEqual({ remaining: 1 });
  await expect(step({ parts })).rejects.toThrow("does not have the digest");
  expect(await exists()).toBe(false);
  await step();
  expect(await exists()).toBe(true);
});

test("a part that vanishes after its step fails the last step", async () => {
  const { step, putPart, contents, bucket, blob, exists } = await openWithParts(STEP_PARTS + 1);
  await step();
  await bucket.delete(`default/*/${blob.digest}/${contents.parts[0]}`);
  await expect(step()).rejects.toThrow(`${contents.parts[0]} is missing`);
  await putPart("0");
  await step();
  expect(await exists()).toBe(true);
});

test("pruning deletes an abandoned verification", async () => {
  const { step, bucket, blobs } = await openWithParts(STEP_PARTS + 1);
  await step();
  bucket.age(26);
  expect(await blobs.prune({ signal })).toEqual({ deleted: 1 });
  expect([...bucket.objects.keys()]).toEqual(["default/pruned"]);
});

test("a client that does not ask for steps commits up to 250 parts in one request", async () => {
  const { step, contents, exists } = await openWithParts(250);
  const times = (count: number) => Array(count).fill(contents.parts[0]);
  await expect(step({ inSteps: undefined, parts: times(251) })).rejects.toThrow("need inSteps");
  await expect(step({ parts: times(PARTS_MAX + 1) })).rejects.toThrow("parts: Invalid length");
  expect(await step({ inSteps: undefined })).toBeUndefined();
  expect(await exists()).toBe(true);
});

test("pruning keeps what any version, job or run names, and what was checked within a day", async () => {
  const { put, blobs, bucket, deploy, operator } = await openStore();
  const image = async (name) =>
    STORED_IMAGE + (await put(name, { layers: [await put(`${name} layer`)] }));
  for (const name of ["old", "new"])
    expect(await deploy(app("/web", { image: await image(name) }))).toMatchObject({ code: 0 });
  await operator.call("POST /jobs", {}, { name: "job", image: await image("job") });
  const files = [{ name: "a", digest: await put("file") }];
  await operator.call("POST /runs", {}, { command: "true", files });
  const checked = await put("checked");
  const kept = [...bucket.objects.keys()];
  await image("unused");
  await expect(put("abandoned", { digest: digestOf("x") })).rejects.toThrow();

  bucket.age(23);
  expect(await blobs.prune({ signal })).toEqual({ deleted: 0 });
  await blobs.check([checked]);
  bucket.age(3);
  expect(await blobs.prune({ signal })).toEqual({ deleted: 3 });
  expect([...bucket.objects.keys()]).toEqual([...kept, "default/pruned"]);
});

test("pruning deletes nothing if the definitions cannot be read to the end", async () => {
  const { put, blobs, bucket, cluster } = await openStore();
  const digest = await put("layer");
  bucket.age(48);
  vi.spyOn(cluster.plane.cluster, "framework").mockReturnValue({
    request: async () => new Response("{}\n"),
  });
  await expect(blobs.prune({ signal })).rejects.toThrow("could not be read to the end");
  expect(await blobs.check([digest])).toEqual([]);
});

test("a cluster has blobs of its own, which are deleted with it", async () => {
  const { put, site, client, bucket } = await openStore();
  const digest = await put("layer");
  const kept = [...bucket.objects.keys()];
  await site.json("/clusters", { body: { name: "blue" } });
  const blue = client(site.admin, "/c/blue");
  expect(await blue.blobs.check([digest])).toHaveLength(1);
  for (const text of ["layer", "second", "third"]) await blue.put(text);
  await site.json("/clusters/blue", { method: "DELETE" });
  expect([...bucket.objects.keys()]).toEqual(kept);
});

test("an agent that cannot download blobs gets no task that needs one", async () => {
  const { deploy, put } = await openStore({ agents: [{ lacks: ["blobs"] }] });
  const digest = await put("content");
  for (const fields of [{ image: STORED_IMAGE + digest }, { files: [{ name: "a", digest }] }])
    expect((await deploy(app("/web", fields))).err).toContain("too old to download built images");
});

test("without R2, build asks for a registry, and other definitions work", async () => {
  const { deploy, services } = await openShell();
  const built = app("/web", { build: "." });
  expect((await deploy(built)).err).toContain("cannot store images; use --registry");
  expect((await deploy(built, "--registry example.com/web --plan")).code).toBe(0);
  expect((await deploy(built, "--registry example.com/web:1")).err).toContain("without a tag");
  await expect(services.deploy(built)).rejects.toThrow("build: needs Docker on your computer");
  expect((await deploy(app("/web", { image: "nginx" }))).code).toBe(0);
});

test.each([
  [{ build: 1 }, "/web: build: must be a folder"],
  [{ build: "absent" }, "absent is not a folder"],
  [{ build: { dockerFile: "x" } }, "did you mean 'dockerfile'?"],
  [{ build: { args: ["A=1"] } }, "build.args: must be a map of strings"],
  [{ build: ".", image: "nginx" }, "either 'build' or 'image'"],
  [{ build: ".", replicas: 2 }, "did you mean 'instances'?"],
  [{ build: "." }, "'build' needs the docker command"],
])("%j changes nothing, and says why", async (fields, message) => {
  const { run, services } = await openStore();
  const result = await run("deploy -", {
    input: app("/web", fields),
    environment: { PATH: "/absent" },
  });
  expect(result).toMatchObject({ code: 1, err: expect.stringContaining(message) });
  expect((await services.list()).services).toEqual([]);
});

test("an export brings images and files to a new cluster, or names what cannot start", async () => {
  const folder = fs.mkdtempSync(`${tmpdir()}/rimrock-export-`);
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const { put, deploy, operator, start, cluster } = await openStore();
  const layers = [await put("layer", { role: "red" })];
  const config = await put(JSON.stringify({ rootfs: { diff_ids: layers } }), {
    layers,
    role: "red",
  });
  const [image, file] = [STORED_IMAGE + config, await put("file")];
  await deploy(app("/web", { image, role: "red" }));
  await operator.call("POST /jobs", {}, { name: "foreign", image, role: "blue" });
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  await operator.runs.create({
    command: "a",
    files: [{ name: "a", digest: file }],
    secrets: { A: "key" },
  });
  const lacking = [
    "job foreign cannot start without its built image",
    expect.stringMatching(/^run a-\w+ cannot start without the secret 'key'$/),
  ];
  const missing = async (command) => {
    const { code, out, err } = await command.end();
    expect(code, err).toBe(0);
    return JSON.parse(out).missing;
  };
  for (const name of ["1", "2"])
    expect(await missing(start(`cluster export --json ${folder}/${name}`))).toEqual(lacking);
  const saved = fs.readdirSync(`${folder}/2.blobs`).map((name) => `${folder}/2.blobs/${name}`);
  expect(saved.map((path) => fs.statSync(path).nlink)).toEqual([2, 2, 2]);

  fs.writeFileSync(`${folder}/key`, "a passphrase that is long enough", { mode: 0o600 });
  const encrypted = start(`cluster export --secrets --passphrase-file ${folder}/key ${folder}/1`);
  expect((await encrypted.end()).err).toContain("1.blobs are not encrypted");

  const next = await openStore({ agents: 0 });
  expect(await missing(next.start(`cluster import --json ${folder}/2`))).toEqual(lacking);
  expect(await next.blobs.check([config, ...layers], { role: "red" })).toEqual([]);
  expect(await next.blobs.check([file])).toEqual([]);

  fs.writeFileSync(
    saved.find((path) => path.includes(layers[0].slice(7))),
    gzipSync("damaged"),
  );
  const last = await openStore({ agents: 0 });
  for (const command of ["import --check", "import"])
    expect((await last.start(`cluster ${command} ${folder}/2`).end()).err).toContain(
      "service /web cannot start without its built image",
    );
});
