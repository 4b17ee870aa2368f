import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { gunzipSync, gzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { VolumeTransfers } from "../../../agent/api/volume-transfers.ts";
import { finishReplacements, makeVolume } from "../../../agent/host/volumes.ts";
import { requirement } from "../../support/require.ts";
import { tarOf } from "../../support/tar.ts";

const NAME = { role: "a/b", persistence_id: "db#data" };
const root = requirement("root");

function setUp() {
  const workDirectory = fs.mkdtempSync(join(tmpdir(), "rimrock-volumes-"));
  onTestFinished(() => fs.rmSync(workDirectory, { recursive: true, force: true, maxRetries: 5 }));
  const facts = { state: "IDLE" };
  const transfers = new VolumeTransfers({ workDirectory, log() {}, stateOf: () => facts.state });
  const folder = makeVolume(workDirectory, { role: "a/b", persistenceId: "db#data" }).value;
  fs.writeFileSync(join(folder, "old"), "precious");
  const outside = join(workDirectory, "outside");
  fs.mkdirSync(outside);
  fs.writeFileSync(join(outside, "file"), "untouched");

  async function upload(bytes: Buffer, part = {}, { isCut = false } = {}) {
    const caller = new AbortController();
    async function* body() {
      for (let at = 0; at < bytes.length; at += 100_000) yield bytes.subarray(at, at + 100_000);
      if (isCut) caller.abort();
    }
    const upload = { key: "k", offset: 0, size_mb: 10, keeps_set_id: true, ...part };
    return await transfers.answer({ ...NAME, upload }, { body: body(), signal: caller.signal });
  }

  async function download(asked = {}, afterHead = () => {}) {
    const { signal } = new AbortController();
    const answer = await transfers.answer({ ...NAME, ...asked }, { signal });
    afterHead();
    return answer.pieces ? await buffer(answer.pieces(signal)) : answer;
  }

  const isUntouched = () =>
    expect([
      fs.readdirSync(folder),
      fs.readFileSync(join(folder, "old"), "utf8"),
      fs.readdirSync(outside),
      fs.readFileSync(join(outside, "file"), "utf8"),
    ]).toEqual([["old"], "precious", ["file"], "untouched"]);
  return { workDirectory, facts, folder, outside, upload, download, isUntouched };
}

test("a volume comes back from its archive with modes, times and links", () => expectRoundTrip());

test.skipIf(root.missing)(root.title("a volume comes back with its owners"), () =>
  expectRoundTrip("1234:3000000"),
);

async function expectRoundTrip(owner?: string): Promise<void> {
  const { folder, upload, download } = setUp();
  const long = "n".repeat(200);
  fs.writeFileSync(join(folder, "random"), randomBytes(1_000_000));
  const script = `mkdir -p pg/${long} empty; echo x > pg/${long}/${long}; echo y > "$(printf 'a\\377\\nb')"
    ln -s /etc/passwd absolute; ln -s ../old pg/relative; ln random hard; mkfifo pipe
    ${owner ? `chown -hR ${owner} pg` : ""}
    chmod 700 pg .; chmod 4750 random; chmod 1777 empty; touch -d 1960-01-02 old`;
  execFileSync("sh", ["-ec", script], { cwd: folder });
  const list = `find . -printf '%p %y %m %U %G %n %l %Ts\\n' | sort; cksum random`;
  const listing = () => execFileSync("sh", ["-c", list], { cwd: folder, encoding: "latin1" });
  const before = listing();
  const archive = await download();
  fs.writeFileSync(join(folder, "newer"), "");
  expect(await upload(archive.subarray(0, 300_001), { more: true })).toMatchObject({ status: 200 });
  expect(fs.existsSync(join(folder, "newer"))).toBe(true);
  const { body } = await upload(archive.subarray(300_001), { offset: 300_001 });
  expect(JSON.parse(body)).toEqual({ received: archive.length, entries: 11, warnings: [] });
  expect(listing()).toBe(before);
}

const TWO_FILES = tarOf([{ name: "a", content: Buffer.alloc(2_048) }, { name: "b" }]);

test.each([
  ["is empty", () => Buffer.alloc(0), /is truncated/],
  ["is text", () => Buffer.alloc(2_000, "x"), /not a tar archive/],
  ["ends between two members", () => TWO_FILES.subarray(0, 2_560), /is truncated/],
  ["ends inside a file", () => TWO_FILES.subarray(0, 1_000), /is truncated/],
  ["lacks gzip's trailer", () => gzipSync(TWO_FILES).subarray(0, -4), /is truncated/],
  ["is too large", () => gzipSync(tarOf([{ name: "a", content: Buffer.alloc(11e6) }])), /10 M/],
  ["names a parent", () => tarOf([{ name: "../../../outside/file" }]), /outside the volume/],
  [
    "writes through its link",
    (link) => tarOf([{ name: "l", type: "2", link }, { name: "l/file" }]),
    /under 'l'/,
  ],
  [
    "makes its link a folder",
    (link) =>
      tarOf([
        { name: "l", type: "2", link },
        { name: "l", type: "5" },
      ]),
    /under 'l'/,
  ],
  [
    "hard-links through its link",
    (link) =>
      tarOf([
        { name: "l", type: "2", link },
        { name: "h", type: "1", link: "l/file" },
      ]),
    /does not point to a file/,
  ],
])("an archive that %s is refused, and changes nothing", async (_, make, message) => {
  const { outside, upload, isUntouched } = setUp();
  expect(await upload(make(outside))).toMatchObject({
    status: 422,
    body: expect.stringMatching(message),
  });
  isUntouched();
});

test("a tenant's archive makes no device or set-user-id file, and follows no link", async () => {
  const { folder, outside, upload } = setUp();
  const archive = tarOf([
    { name: "disk", type: "4" },
    { name: "same", type: "2", link: join(outside, "file") },
    { name: "/same", content: "new", mode: 0o6755 },
  ]);
  const { warnings } = JSON.parse((await upload(archive, { keeps_set_id: false })).body);
  expect(warnings.join()).toMatch(/1 device file.*set-user-id/);
  expect(fs.readdirSync(folder)).toEqual(["same"]);
  expect(fs.lstatSync(join(folder, "same")).mode).toBe(0o100755);
  expect(fs.readFileSync(join(outside, "file"), "utf8")).toBe("untouched");
});

test("an upload that is cut off, out of order or overtaken by a task changes nothing", async () => {
  const { workDirectory, facts, upload, isUntouched } = setUp();
  const [first, rest] = [TWO_FILES.subarray(0, 700), TWO_FILES.subarray(700)];
  expect((await upload(TWO_FILES, {}, { isCut: true })).status).not.toBe(200);
  await upload(first, { more: true });
  expect((await upload(rest, { offset: 701 })).status).toBe(409);
  expect((await upload(rest, { offset: 700, key: "other" })).status).toBe(409);
  facts.state = "IN_USE";
  expect((await upload(rest, { offset: 700 })).body).toMatch(/A task is using/);
  isUntouched();
  await expect.poll(() => fs.readdirSync(join(workDirectory, "volumes/removed"))).toEqual([]);
});

test("a volume in use is only downloaded live, and a start meanwhile spoils the archive", async () => {
  const { facts, download } = setUp();
  const spoiled = await download({}, () => Object.assign(facts, { state: "IN_USE" }));
  expect(() => gunzipSync(spoiled)).toThrow();
  expect((await download()).status).toBe(409);
  expect(gunzipSync(await download({ is_live: true })).includes("precious")).toBe(true);
});

test.each(["before", "after"])("a crash %s the old content is gone is finished", (when) => {
  const { workDirectory, folder } = setUp();
  const incoming = join(workDirectory, "volumes/incoming/a b/db#data");
  fs.mkdirSync(incoming, { recursive: true });
  fs.writeFileSync(join(incoming, "new"), "");
  if (when === "after") fs.rmSync(folder, { recursive: true });
  finishReplacements(workDirectory);
  expect(fs.readdirSync(folder)).toEqual(["new"]);
});
