/** A project's local folder, packed by the CLI, updates a volume in which containers write too. */
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { archiveOf, ChangedFileError, listLocal } from "../../../../agent/compose/local-folder.ts";
import { withArchive } from "../../../../agent/containerizer/images/project-archive.ts";
import { updateFiles } from "../../../../agent/containerizer/images/update-files.ts";

function open(files) {
  const top = mkdtempSync(join(tmpdir(), "rimrock-tree-"));
  onTestFinished(() => rmSync(top, { recursive: true }));
  const [project, volume] = [join(top, "project"), join(top, "volume")];
  const [local, kept] = [join(project, "data"), join(volume, "data")];
  mkdirSync(volume);
  /** Null deletes. */
  const writer = (folder) => (changes) => {
    for (const [path, text] of Object.entries(changes)) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      if (text === null) rmSync(join(folder, path), { recursive: true });
      else writeFileSync(join(folder, path), text);
    }
  };
  writer(local)(files);
  // Every file counts as a tracked input here, unless it is ignored. `seeds.test.ts` has the data.
  const list = (below = "", skipped = []) => {
    const { entries, omitted } = listLocal({ source: local + below, project, skipped }).value;
    const tracked = entries.map((it) => ({ ...it, isTracked: !it.isIgnored }));
    return { entries: tracked, omitted, deleted: [] };
  };
  let versions = 0;
  const send = (listing = list(), { below = "", version = ++versions } = {}) => {
    writeFileSync(join(top, "archive"), Buffer.concat([...archiveOf(listing).read()]));
    const account = { userId: process.getuid(), groupId: process.getgid() };
    const update = { volume, scratch: top, subPath: `data${below}`, account };
    return withArchive(top, { ...update, name: "archive" }, (it) =>
      updateFiles(it, { ...update, version: `${version}` }),
    );
  };
  const read = (folder = kept) =>
    Object.fromEntries(
      readdirSync(folder, { recursive: true })
        .filter((path) => statSync(join(folder, path)).isFile())
        .map((path) => [path, readFileSync(join(folder, path), "utf8")]),
    );
  const [edit, container] = [writer(local), writer(kept)];
  return { top, volume, local, kept, list, send, read, edit, container };
}

test("local changes arrive, and a container's own changes stay", async () => {
  const { send, read, edit, container } = open({ a: "1", b: "1", c: "1", "d/e": "1" });
  await send();
  container({ b: "theirs", c: null, upload: "photo" });
  edit({ a: "2", "d/f": "new" });
  expect(await send()).toEqual({ conflicts: [], removed: [] });
  expect(read()).toEqual({ a: "2", b: "theirs", "d/e": "1", "d/f": "new", upload: "photo" });
});

test("modes and links arrive as they are, except setuid, and later only the executable bit", async () => {
  const { send, local, kept } = open({ key: "", "private/a": "", program: "" });
  const modes = { key: 0o600, private: 0o2770, program: 0o4755 };
  for (const [path, mode] of Object.entries(modes)) chmodSync(join(local, path), mode);
  symlinkSync("/etc/passwd", join(local, "link"));
  await send();
  const modeOf = (path) => statSync(join(kept, path)).mode & 0o7777;
  expect(Object.keys(modes).map(modeOf)).toEqual([0o600, 0o2770, 0o755]);
  expect(readlinkSync(join(kept, "link"))).toBe("/etc/passwd");
  chmodSync(join(local, "key"), 0o640);
  chmodSync(join(local, "program"), 0o664);
  await send();
  expect([modeOf("key"), modeOf("program")]).toEqual([0o600, 0o644]);
});

test.for([
  ["changed on both sides", { a: "theirs" }, { a: "mine" }, "/a"],
  ["created on both sides", { new: "theirs" }, { new: "mine" }, "/new"],
  ["a container's folder", { "new/x": "theirs" }, { new: "mine" }, "/new"],
  ["a container's file in a folder's place", { new: "theirs" }, { "new/x": "mine" }, "/new"],
])("a path that is %s stops the whole update", async ([, theirs, mine, path]) => {
  const { send, read, edit, container } = open({ a: "1", b: "1", c: "1" });
  await send();
  container(theirs);
  const before = read();
  edit({ ...mine, b: "2", c: null });
  expect([(await send()).conflicts, read()]).toEqual([[path], before]);
  container({ [path]: null });
  container(mine);
  expect([(await send()).conflicts, read().b]).toEqual([[], "2"]);
});

test("a deleted file is set aside, unless a container has changed it", async () => {
  const { send, read, edit, container, volume } = open({ keep: "", "old/a": "1", b: "1" });
  await send();
  container({ b: "theirs" });
  edit({ old: null, b: null });
  expect([(await send()).removed, read()]).toEqual([["/old/a"], { keep: "", b: "theirs" }]);
  expect(Object.values(read(join(volume, ".rimrock-removed")))).toEqual(["1"]);
});

test("what git ignores, or what was left out, is not taken for deleted", async () => {
  const files = { ".gitignore": "uploads", "uploads/photo": "1", "big/film": "1" };
  const { send, read, edit, list, local } = open(files);
  await send();
  edit({ uploads: null });
  await send(list("", [join(local, "big")]));
  expect(read()).toEqual(files);
});

test("a mode that a container has set stays", async () => {
  const { send, edit, local, kept } = open({ key: "1", "db/a": "" });
  await send();
  for (const path of ["key", "db"]) chmodSync(join(kept, path), 0o700);
  for (const path of ["key", "db"]) chmodSync(join(local, path), 0o775);
  edit({ key: "2" });
  await send();
  expect(["key", "db"].map((it) => statSync(join(kept, it)).mode & 0o777)).toEqual([0o700, 0o700]);
});

test("a service gets the files that another service of the same version leaves out", async () => {
  const { send, read, list, local } = open({ a: "1", "static/b": "1" });
  await send(list("", [join(local, "static")]), { version: 1 });
  await send(list(), { version: 1 });
  expect(read()).toEqual({ a: "1", "static/b": "1" });
});

test("an older version that restarts does not undo a newer one's files", async () => {
  const { send, read, edit, list } = open({ "conf/a": "1", b: "1" });
  const [whole, part] = [list(), list("/conf")].map((it) => ({
    ...it,
    entries: it.entries.map((entry) => ({
      ...entry,
      read: entry.read && (() => Buffer.from("1")),
    })),
  }));
  await send(whole, { version: 1 });
  edit({ "conf/a": "2" });
  await send(list("/conf"), { below: "/conf", version: 3 });
  await send(part, { below: "/conf", version: 2 });
  await send(whole, { version: 2 });
  expect(read()).toEqual({ "conf/a": "2", b: "1" });
  await send(whole, { version: 4 });
  expect(read()).toEqual({ "conf/a": "1", b: "1" });
});

test("an update that was interrupted before its record is finished without a conflict", async () => {
  const { send, read, edit, container } = open({ a: "1", b: "1" });
  await send();
  edit({ a: "2", b: "2", c: "2" });
  container({ a: "2", c: "2" });
  expect([(await send()).conflicts, read()]).toEqual([[], { a: "2", b: "2", c: "2" }]);
});

test("no write follows a container's link out of the volume", async () => {
  const { send, read, edit, container, kept, top } = open({ "conf/a": "1" });
  await send();
  mkdirSync(join(top, "host"));
  container({ conf: null });
  symlinkSync(join(top, "host"), join(kept, "conf"));
  edit({ "conf/a": "2" });
  expect([(await send()).conflicts, read(join(top, "host"))]).toEqual([["/conf/a"], {}]);
});

test("what was saved from a container is only the volume's first content", async () => {
  const { send, read, list, container } = open({ saved: "1", gone: "1" });
  const entries = list().entries.map((it) => ({ ...it, local: null }));
  await send({ entries, omitted: [] });
  container({ saved: "2", gone: null });
  expect([await send({ entries, omitted: [] }), read()]).toEqual([
    { conflicts: [], removed: [] },
    { saved: "2" },
  ]);
});

test.for([{ path: "/../x" }, { path: "x" }, { bytes: 99 }, { owner: [-1, 0] }])(
  "an archive with %j is rejected",
  async (fields) => {
    const { send, list } = open({ a: "1" });
    const [root, file] = list().entries;
    const damaged = { entries: [root, { ...file, ...fields }], omitted: [] };
    await expect(send(damaged)).rejects.toThrow("the archive is damaged");
  },
);

test("a file that changes while it is packed is noticed", () => {
  const { list, edit } = open({ a: "1" });
  const listing = list();
  edit({ a: "2" });
  expect(() => archiveOf(listing)).toThrow(ChangedFileError);
});
