/** Who may use a transfer, what it may contain, and when it is deleted. */
import { gzipSync } from "node:zlib";
import { expect, test, vi } from "vitest";
import { PART_BYTES } from "../../worker/protocol/files/blobs.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { app, openShell } from "../frameworks/api/shell.ts";
import { digestOf } from "../support/image-registry.ts";
import { MemoryBucket } from "../support/memory-bucket.ts";
import { Machine } from "./machine.ts";

const [ID, OTHER_ID] = ["a".repeat(32), "b".repeat(32)];
const LINK = "/agent-link/v1/transfer";

async function openStore(edge = {}) {
  const shell = await openShell({ secure: true });
  const { site } = shell.cluster;
  const bucket = new MemoryBucket();
  site.options = { blobs: bucket, ...edge };
  site.newEdge();
  /** Returns the body, or the code of the error. */
  const client =
    (as: string | undefined, path = "/transfers") =>
    async (method: string, given = {}, body?: string) => {
      const { length = body?.length, ...query } = { role: "red", id: ID, part: "a", ...given };
      const search = new URLSearchParams(Object.entries(query).filter(([, it]) => it !== null));
      const headers = typeof length === "number" ? { "Content-Length": `${length}` } : {};
      const response = await site.request(`${path}?${search}`, { as, method, body, headers });
      const text = await response.text();
      return response.ok ? text : (response.headers.get("Rimrock-Error") ?? JSON.parse(text).code);
    };
  const team = async (role: string) =>
    client((await site.token({ kind: "framework", principal: role, roles: [role] })).token);
  const keys = () => [...bucket.objects.keys()].filter((key) => key.includes("/transfer-"));
  return { ...shell, site, bucket, client, team, keys, red: await team("red") };
}

test("a team deletes one part or a whole transfer, as often as it likes", async () => {
  const { red, keys } = await openStore();
  for (const part of ["a", "ab", "..", "index", "x".repeat(120)])
    expect(await red("PUT", { part }, part)).toBe("");
  await red("PUT", { id: OTHER_ID }, "other");
  for (const _ of [1, 2]) expect(await red("DELETE")).toBe("");
  expect([await red("GET"), await red("GET", { part: "ab" })]).toEqual(["BLOB_NOT_FOUND", "ab"]);
  for (const _ of [1, 2]) expect(await red("DELETE", { part: null })).toBe("");
  expect(keys()).toEqual([`default/red/transfer-${OTHER_ID}/part-a`]);
});

test("another team, a viewer and an agent without a task in the role are refused", async () => {
  const { red, team, client, site } = await openStore();
  await red("PUT", {}, "secret");
  const blue = await team("blue");
  const viewer = client((await site.token({ kind: "viewer", principal: "viewer" })).token);
  const agent = client((await Machine.joined(site)).token, LINK);
  for (const [method, body] of [["GET"], ["PUT", "other"], ["DELETE"]]) {
    expect(await blue(method, {}, body)).toBe("BLOB_ROLE_DENIED");
    expect(await viewer(method, {}, body)).toBe("NOT_AUTHORIZED");
    const code = method === "DELETE" ? "METHOD_NOT_ALLOWED" : "BLOB_ROLE_DENIED";
    expect(await agent(method, {}, body)).toBe(code);
  }
  expect(await blue("GET", { role: "blue" })).toBe("BLOB_NOT_FOUND");
  expect(await red("GET")).toBe("secret");
});

test("a malformed name, or a length that is missing or too large, stores nothing", async () => {
  const { red, keys } = await openStore();
  const ids = [null, "", ID.slice(1), `${ID}a`, ID.toUpperCase(), digestOf("a")];
  const parts = ["", "a/b", "é", "a\n", "x".repeat(121)];
  for (const given of [...ids.map((id) => ({ id })), ...parts.map((part) => ({ part }))]) {
    for (const [method, body] of [["GET"], ["PUT", "a"], ["DELETE"]])
      expect(await red(method, given, body), JSON.stringify(given)).toBe("BLOB_INVALID");
  }
  expect(await red("PUT", { part: null }, "a")).toBe("BLOB_INVALID");
  expect(await red("PUT", { length: null }, "a")).toBe("BLOB_INVALID");
  expect(await red("PUT", {}, "a".repeat(PART_BYTES + 1))).toBe("BODY_TOO_LARGE");
  expect(keys()).toEqual([]);
});

test("an agent that needs no credentials still needs a valid role", async () => {
  const agent = (await openStore({ openRealms: ["agents"] })).client(undefined, LINK);
  expect(await agent("PUT", { role: "red/../blue" }, "a")).toBe("BLOB_INVALID");
});

test("without a bucket, or with one that fails, users and agents learn why", async () => {
  const broken = {
    put: () => Promise.reject(new Error("down")),
    list: async () => ({ objects: [] }),
    get: async () => null,
  };
  for (const [blobs, code] of [
    [undefined, "NO_BLOB_STORE"],
    [broken, "BLOB_STORE_FAILED"],
  ]) {
    const { red, client } = await openStore({ blobs, openRealms: ["agents"] });
    for (const each of [red, client(undefined, LINK)])
      expect(await each("PUT", {}, "a")).toBe(code);
  }
});

test("deleted transfers count neither toward the limit nor in its report", async () => {
  const { red, site, bucket } = await openStore({ uploadLimitBytes: 100 });
  const reported = async () =>
    Object.values(await site.json("/metrics/snapshot?prefix=rimrock/uploads/percent/"));
  for (const _ of [1, 2, 3]) {
    expect(await red("PUT", {}, "a".repeat(45))).toBe("");
    expect(await reported()).toEqual([]);
    await red("DELETE");
  }
  await red("PUT", {}, "a".repeat(90));
  expect(await reported()).toEqual([90]);
  expect(await red("PUT", { part: "b" }, "a".repeat(11))).toBe("UPLOAD_LIMIT_REACHED");
  vi.spyOn(bucket, "put").mockRejectedValueOnce(new Error("one write a second"));
  site.newEdge();
  await red("DELETE");
  expect(await reported()).toEqual([]);
});

test("deleting a transfer prunes those without an upload for 25 hours, and no blob", async () => {
  const { red, bucket, keys, cluster, site, deploy } = await openStore();
  const [transport, credentials] = [inProcessTransport(cluster.fetch), { token: site.admin }];
  const { blobs } = new Operator({ master: cluster.url, transport, credentials });
  const [data, digest] = [gzipSync("file"), digestOf("file")];
  const blob = { role: "red", digest, signal: new AbortController().signal };
  await blobs.putPart(data, { ...blob, part: digestOf(data) });
  await blobs.commit({ parts: [digestOf(data)], layers: [] }, blob);
  await deploy(app("/web", { role: "red", files: [{ name: "a", digest }] }));
  await red("PUT", { id: digest.slice(-32) }, "ends like the blob's digest");
  await red("PUT", { id: OTHER_ID }, "old, but its transfer is in use");
  bucket.age(2);
  await red("PUT", { id: OTHER_ID, part: "b" }, "newer");
  bucket.age(24);
  await red("DELETE", { part: null });
  expect(keys()).toEqual(["a", "b"].map((it) => `default/red/transfer-${OTHER_ID}/part-${it}`));
  expect(await blobs.check([digest], { role: "red" })).toEqual([]);
});

test("a cluster has transfers of its own, which are deleted with it", async () => {
  const { red, site, client, keys } = await openStore();
  await site.json("/clusters", { body: { name: "second" } });
  expect(await client(site.admin, "/c/second/transfers")("PUT", {}, "a")).toBe("");
  expect(await red("GET")).toBe("BLOB_NOT_FOUND");
  await site.json("/clusters/second", { method: "DELETE" });
  expect(keys()).toEqual([]);
});
