import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { gunzipSync, gzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { VolumeTransfers } from "../../../agent/api/volume-transfers.ts";
import { finishReplacements, makeVolume } from "../../../agent/host/volumes/volumes.ts";
import { BARE_ENVIRONMENT } from "../../../agent/system/programs.ts";
import { writeMember } from "../../../agent/system/tar-blocks.ts";
import { requirement } from "../../support/require.ts";
import { tarOf } from "../../support/tar.ts";

const NAME = { role: "a/b", persistence_id: "db#data" };
const [root, python3] = [requirement("root"), requirement("python")];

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

  /** Returns the folder of another volume, which has taken this one's files. */
  async function link() {
    const asked = { ...NAME, link: { id: "new", from_id: NAME.persistence_id } };
    await transfers.answer(asked, { signal: new AbortController().signal });
    return join(folder, "../new");
  }

  const isUntouched = () =>
    expect([
      fs.readdirSync(folder),
      fs.readFileSync(join(folder, "old"), "utf8"),
      fs.readdirSync(outside),
      fs.readFileSync(join(outside, "file"), "utf8"),
    ]).toEqual([["old"], "precious", ["file"], "untouched"]);
  return { workDirectory, facts, folder, outside, upload, download, link, isUntouched };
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

const python = (cwd: string, code: string): string =>
  execFileSync("python3", ["-c", `import os\n${code}`], { cwd, encoding: "utf8" });
const LIST_ATTRIBUTES = `for path in ['.'] + sorted(os.listdir('.')):
  for name in sorted(os.listxattr(path, follow_symlinks=False)):
    if name != 'security.selinux': print(path, name, os.getxattr(path, name).hex())`;
/** The owner and user 1234 may read. */
const ACL =
  "0200000001000400ffffffff02000400d204000004000000ffffffff10000400ffffffff20000000ffffffff";
const NET_RAW = "0100000200200000000000000000000000000000";
const RIGHTS = `os.chown('old', 1234, 1234); os.setxattr('old', 'trusted.x', b'y')
os.setxattr('old', 'security.capability', bytes.fromhex('${NET_RAW}'))`;

test.skipIf(python3.missing)(
  python3.title("attributes and ACLs survive an archive and a rename"),
  async () => {
    const { folder, upload, download, link } = setUp();
    python(
      folder,
      `os.mkdir('dir'); os.link('old', 'hard'); os.setxattr('.', 'user.empty', b'')
os.setxattr('dir', 'system.posix_acl_default', bytes.fromhex('${ACL}'))
os.setxattr('dir', 'user.a=b%3D', b'\\0\\xff\\n'); os.setxattr('old', 'user.type', b'image/jpeg')
os.setxattr('old', 'system.posix_acl_access', bytes.fromhex('${ACL}'))
${root.missing ? "" : RIGHTS}`,
    );
    const before = python(folder, LIST_ATTRIBUTES);
    expect(JSON.parse((await upload(await download())).body)).toMatchObject({ warnings: [] });
    expect(python(folder, LIST_ATTRIBUTES)).toBe(before);
    expect(python(await link(), LIST_ATTRIBUTES)).toBe(before);
  },
);

test.skipIf(root.missing || python3.missing)(
  root.title("a tenant's archive grants no capability"),
  async () => {
    const { folder, upload, download } = setUp();
    python(folder, `os.setxattr('old', 'user.a', b'b'); ${RIGHTS}`);
    const { body } = await upload(await download(), { keeps_set_id: false });
    expect(JSON.parse(body).incomplete).toMatch(/2 extended attributes.* of 'old'.*an operator/);
    expect(python(folder, LIST_ATTRIBUTES)).toBe("old user.a 62\n");
  },
);

/** Until the test ends, the agent runs `script` instead of `program`. */
function replaceProgram(folder: string, program: string, script: string): void {
  const { PATH } = BARE_ENVIRONMENT;
  fs.writeFileSync(join(folder, program), `#!/bin/sh\nPATH=${PATH}; ${script}`, { mode: 0o755 });
  BARE_ENVIRONMENT.PATH = `${folder}:${PATH}`;
  onTestFinished(() => void Object.assign(BARE_ENVIRONMENT, { PATH }));
}

test.each([
  ["XATTR support is not available", false],
  ["old: Warning: Cannot lgetxattrat: Permission denied", false],
  ["old: Warning: Cannot llistxattrat: Operation not supported", true],
])("if tar says '%s', the archive is whole: %s", async (warning, isWhole) => {
  const { outside, download } = setUp();
  replaceProgram(outside, "tar", `echo 'tar: ${warning}' >&2; exec tar "$@"`);
  const archive = await download();
  if (isWhole) expect(gunzipSync(archive).includes("precious")).toBe(true);
  else expect(() => gunzipSync(archive)).toThrow();
});

test("an upload is incomplete if Perl fails", async () => {
  const { outside, upload } = setUp();
  replaceProgram(outside, "perl", "exit 3");
  const { body } = await upload(
    withRecords(0, { "SCHILY.xattr.user.a": "", "SCHILY.xattr.user.b": "" }),
  );
  expect(JSON.parse(body).incomplete).toMatch(/2 extended attributes.*perl exited with status 3/);
});

const withRecords = (size: number, pax, ...content: Buffer[]): Buffer =>
  Buffer.concat([
    writeMember(
      {
        name: "f",
        type: "0",
        size,
        mode: 0o644,
        userId: process.getuid(),
        groupId: 0,
        modifiedS: 0,
      },
      pax,
    ),
    ...content,
    Buffer.alloc(1_024),
  ]);

test.each([
  ["SCHILY.xattr.com.apple.provenance", /'com.apple.provenance' of 'f'.*not supported/],
  ["SCHILY.acl.access", /of 'f'.*--xattrs/],
  ["SCHILY.xattr.security.selinux", /^$/],
])("an upload reports whether it has lost %s", async (key, reason) => {
  const { body } = await setUp().upload(withRecords(0, { [key]: "x" }));
  const { incomplete = "", warnings } = JSON.parse(body);
  expect([incomplete, warnings.join()]).toEqual([expect.stringMatching(reason), incomplete]);
});

test("a sparse file keeps its holes, which do not count toward the volume's size", async () => {
  const { folder, upload, download } = setUp();
  const path = Buffer.from(`${folder}/\xff${"n".repeat(200)}`, "latin1");
  const file = fs.openSync(path, "w");
  for (const at of [5_000, 12e6]) fs.writeSync(file, randomBytes(200_000), 0, 200_000, at);
  fs.ftruncateSync(file, 20e6);
  fs.closeSync(file);
  const before = fs.readFileSync(path);
  expect(await upload(await download())).toMatchObject({ status: 200 });
  expect(fs.readFileSync(path).equals(before)).toBe(true);
  expect(fs.statSync(path).blocks * 512).toBeLessThan(1e6);
});

const sparseFile = (map: number[], bytes: number): Buffer =>
  withRecords(
    bytes,
    { "GNU.sparse.size": "99000000", "GNU.sparse.map": `${map}` },
    Buffer.alloc(bytes),
  );
const SCATTERED = Array.from({ length: 4_096 }, (_, at) => [at * 8_192, 1]).flat();

const TWO_FILES = tarOf([{ name: "a", content: Buffer.alloc(2_048) }, { name: "b" }]);

test.each([
  ["is empty", () => Buffer.alloc(0), /is truncated/],
  ["is text", () => Buffer.alloc(2_000, "x"), /not a tar archive/],
  ["ends between two members", () => TWO_FILES.subarray(0, 2_560), /is truncated/],
  ["ends inside a file", () => TWO_FILES.subarray(0, 1_000), /is truncated/],
  ["lacks gzip's trailer", () => gzipSync(TWO_FILES).subarray(0, -4), /is truncated/],
  ["is too large", () => gzipSync(tarOf([{ name: "a", content: Buffer.alloc(11e6) }])), /10 M/],
  ["scatters bytes over too many blocks", () => sparseFile(SCATTERED, 4_096), /10 M/],
  ["has data beyond a sparse file's end", () => sparseFile([99e6, 512], 512), /sparse/],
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
