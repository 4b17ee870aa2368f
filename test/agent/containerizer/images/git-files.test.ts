/** In a checkout, git decides what is sent and removed, and the plan names what is not. */
import * as fs from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readIndex } from "../../../../agent/containerizer/images/project-archive.ts";
import { open, SQLITE } from "./checkout.ts";

const all = (names, text) => Object.fromEntries(names.map((it) => [it, text]));
const paths = (names) => names.map((it) => `/${it}`).sort();
const lastIndex = async ({ revisions }) => JSON.parse(await readIndex([revisions.at(-1)]));
const USERS = ["alice/thesis.py", "alice/build/report.pdf", "bob/vpn.conf", "config.php"];

test.for([
  ["at the top", "git init -q"],
  ["in a subfolder", "git init -q .."],
  ["with a split index", "git init -q; git config core.splitIndex true"],
  ["with an index of version 4", "git init -q; git config index.version 4"],
])("tracked files are sent and removed whatever their names, %s", async ([, init]) => {
  const names = ["db/init.sql", "api.json", "uploads/a.pdf", "a.log", "cache/.gitkeep", "x-wal"];
  const { apply, edit, read, sh } = open(all([...names, "old.csv", "state"], "1"));
  sh(`${init}; git add .`);
  await apply();
  edit({ ...all([...names, "state"], "2"), "old.csv": null });
  sh("git -c splitIndex.maxPercentChange=100 rm -q --cached -f data/state");
  expect(await apply()).toMatchObject({ remove: ["/old.csv"], skip: ["/state"], leave: [] });
  expect(read()).toEqual({ ...all(names, "2"), state: "1" });
  expect((await apply()).restarts).toBe(false);
});

test("a database is not sent, even if it is tracked, synced and read-only", async () => {
  const files = { "a.db": "1", "a.db-wal": "1", main: SQLITE, "main-journal": "1" };
  const tree = open({ ...files, "pg/PG_VERSION": "1", "pg/pg_hba.conf": "1", "a.ini": "1" });
  tree.commit();
  await tree.apply();
  const before = tree.read();
  tree.edit(all(Object.keys(before), SQLITE.repeat(2)));
  tree.edit({ "a.ini": "1", "main-journal": "2" });
  const synced = [tree.source, join(tree.source, "main")];
  const { restarts, databases } = await tree.apply({ synced, isReadOnly: () => true });
  expect([restarts, databases.length]).toEqual([false, 6]);
  tree.edit({ ...all(Object.keys(files), null), "a.ini": "2" });
  await tree.apply();
  expect(tree.read()).toEqual({ ...before, "a.ini": "2" });
});

test("text with a database's name is sent if sync names it", async () => {
  const { apply, edit, read, source } = open({ "zone.db": "1" });
  await apply();
  edit({ "zone.db": "2" });
  await apply({ synced: [join(source, "zone.db")] });
  expect(read()).toEqual({ "zone.db": "2" });
});

test("dependencies and builds are sent but never removed, unless they are users' files", async () => {
  const built = ["node_modules/a/data.json", "web/dist/a.png", "target/a.jar"];
  const others = ["files/build/report.pdf", "storage/dist/a.js", "new.js", ".env"];
  const tracked = all(["web/a.ts", "storage/.gitkeep"], "");
  const { apply, edit, read, sh } = open({ ...all([...built, ...others], "1"), ...tracked }, "app");
  sh("git init -q; git add app/web/a.ts app/storage/.gitkeep");
  await apply();
  edit(all([...built, ...others], "2"));
  expect((await apply()).skip).toEqual(paths(others));
  edit({ ...all(built, null), "web/a.ts": "2" });
  expect((await apply()).leave).toEqual(paths(built));
  expect(read()).toEqual({ ...all(built, "2"), ...all(others, "1"), ...tracked, "web/a.ts": "2" });
});

test.for(["apply", "applyOld"])("a clone leaves alone what %s has imported", async (first) => {
  const tree = open(all([...USERS, "a.ini"], "real"), "srv");
  await tree[first]();
  tree.edit({ alice: null, bob: null, "config.php": "laptop", "a.ini": "2" });
  tree.sh("git init -q; git add srv/a.ini");
  const { remove, leave, skip } = await tree.apply();
  expect([remove, skip, leave]).toEqual([[], ["/config.php"], expect.any(Array)]);
  expect(leave).toContain("/bob/vpn.conf");
  expect(tree.read()).toEqual({ ...all(USERS, "real"), "a.ini": "2" });
  expect((await tree.apply()).leave).toEqual([]);
});

test("a record of format 14 loses no file, also on an agent of that format", async () => {
  const tree = open(all(["thesis.py", "a.ini", "b.ini"], "1"));
  tree.applyOld();
  const sent = JSON.parse(fs.readFileSync(join(tree.volume, ".rimrock-sent.json"))).sent;
  for (const it of Object.values(sent)) it.kind = "INPUT";
  const record = JSON.stringify({ sent, versions: { data: "10" } });
  fs.writeFileSync(join(tree.volume, ".rimrock-sent.json"), record);
  tree.edit({ "thesis.py": null, "a.ini": "2" });
  tree.commit();
  await tree.apply();
  const { kept, entries } = await lastIndex(tree);
  expect([kept[0], entries.slice(1).every((it) => it.isIgnored)]).toEqual(["", true]);
  // That agent would not have recorded what git tracks.
  fs.writeFileSync(join(tree.volume, ".rimrock-sent.json"), record);
  tree.edit({ "b.ini": null });
  await tree.apply();
  expect(tree.read()).toEqual({ "thesis.py": "1", "a.ini": "2" });
});

test("an agent of format 14 may remove only the tracked files of a new volume", async () => {
  const tree = open({ "a.ini": "1", "b.ini": "1", "dist/a.js": "1" }, "app");
  tree.sh("git init -q; git add app/*.ini");
  await tree.apply();
  tree.edit({ "a.ini": "2" });
  tree.sh("git rm -qf --cached app/b.ini");
  await tree.apply();
  const { kept, entries } = await lastIndex(tree);
  const removable = entries.filter((it) => it.bytes && !it.isIgnored).map(({ path }) => path);
  expect([kept, removable]).toEqual([["/b.ini"], ["/a.ini"]]);
});

test("without git nothing is removed, and what it changed there stays for good", async () => {
  const tree = open(all(["a.json", "b.json", "c.json"], "1"));
  tree.commit();
  await tree.apply();
  tree.sh("rm -rf .git");
  tree.edit({ "a.json": null });
  for (const text of ["2", "3"]) {
    tree.edit({ "b.json": text });
    expect((await tree.apply()).leave).toEqual(text === "2" ? ["/a.json"] : []);
  }
  tree.edit({ "b.json": null, "c.json": null });
  tree.commit();
  expect(await tree.apply()).toMatchObject({ remove: ["/c.json"], leave: ["/b.json"] });
  expect(tree.read()).toEqual({ "a.json": "1", "b.json": "3" });
});

test("a repository that tracks nothing of the project is not its checkout", async () => {
  const { apply, edit, sh } = open({ "a.ini": "1" });
  sh("git init -q ..");
  await apply();
  edit({ "a.ini": "2" });
  expect((await apply()).replace).toEqual(["/a.ini"]);
});

test("a tracked file that the service has changed is neither replaced nor removed", async () => {
  const { apply, edit, app, read, commit } = open({ "a.json": "1", "b.json": "1" });
  commit();
  await apply();
  app(all(["a.json", "b.json"], "rows"));
  edit({ "a.json": "2", "b.json": null });
  expect((await apply()).conflicts).toEqual(["/a.json"]);
  edit({ "a.json": "1" });
  await apply();
  expect(read()).toEqual(all(["a.json", "b.json"], "rows"));
});

test.for(["apply", "applyOld"])("after %s, a new file conflicts with the app's", async (first) => {
  const tree = open({ "a.ini": "1", "../.gitignore": "passwd" });
  await tree[first]();
  tree.app({ "a.json": "rows", passwd: "theirs" });
  tree.edit({ "a.json": "1", passwd: "mine" });
  tree.commit();
  const { conflicts } = await tree.apply({ synced: [join(tree.source, "passwd")] });
  expect(conflicts).toEqual(["/a.json", "/passwd"]);
});

test("imported data that a tracked file replaces is set aside for good", async () => {
  const { apply, edit, read, commit, volume } = open({ "users.json": "real" });
  await apply();
  edit({ "users.json": "sample" });
  commit();
  await apply();
  expect(Object.values(read(join(volume, ".rimrock-removed")))).toEqual(["real"]);
});

test.for(["apply", "applyOld"])(
  "a rollback to %s keeps data that became tracked",
  async (first) => {
    const tree = open({ rows: "1", "a.ini": "1" });
    if (first === "apply") tree.sh("git init -q; git add data/a.ini");
    await tree[first]();
    tree.edit({ "a.ini": "2" });
    await tree.apply();
    tree.commit();
    await tree.apply();
    // The mark is for an agent of format 14.
    expect((await lastIndex(tree)).entries.at(-1)).toMatchObject({
      path: "/rows",
      isIgnored: true,
    });
    await tree.start(tree.revisions[1]);
    expect(tree.read()).toEqual({ rows: "1", "a.ini": "2" });
  },
);

test("an archive of format 14 removes nothing, which the agent says once", async () => {
  const { apply, choose, commit, pack, read, start } = open({ "a.ini": "1", "b.ini": "1" });
  commit();
  await apply();
  const archive = pack({ entries: (await choose()).files.entries.slice(0, 2), omitted: [] });
  expect([(await start(archive)).kept, (await start(archive)).kept]).toEqual([
    ["/b.ini"],
    undefined,
  ]);
  expect(read()).toEqual({ "a.ini": "1", "b.ini": "1" });
});

const MODULE = "git init -q ../lib; echo 1 >../lib/a.csv; (cd ../lib; git add .; git commit -qm a)";

test.for(["data/lib", "data"])("the submodule %s is sent, and may be absent", async (at) => {
  const { apply, edit, read, sh } = open({ "../a": "" });
  sh(`${MODULE}; git init -q; git submodule -q add "$PWD/../lib" ${at}; git commit -qm a`);
  await apply();
  const file = `${at}/a.csv`.slice("data/".length);
  edit({ [file]: "2" });
  await apply();
  sh(`git submodule -q deinit -f ${at}; echo 1 >data/b.csv; git add data/b.csv || true`);
  await apply();
  expect(read()[file]).toBe("2");
});

test("a sparse checkout deletes nothing", async () => {
  const { apply, edit, read, sh } = open(all(["a/a.csv", "b/b.csv"], "1"));
  sh("git init -q; git add .; git commit -qm a");
  await apply();
  sh("git sparse-checkout set --sparse-index data/a");
  edit({ "a/a.csv": "2" });
  await apply();
  expect(read()).toEqual({ "a/a.csv": "2", "b/b.csv": "1" });
});

test("a repository among the data is data", async () => {
  const { apply, edit, read, sh } = open({ "wiki/home.md": "1", "a.ini": "1" });
  sh("git init -q; git add data/a.ini; cd data/wiki; git init -q; git add .");
  await apply();
  edit({ "wiki/home.md": "2" });
  expect((await apply()).skip).toEqual(["/wiki/home.md"]);
  edit({ wiki: null, "a.ini": "2" });
  await apply();
  expect(read()).toEqual({ "wiki/home.md": "1", "a.ini": "2" });
});

test("an unsent file is named only while it differs, long after the seed", async () => {
  const secrets = { "cert.pem": "1", passwd: "1", "old.key": "1" };
  const { apply, edit, read, sh, source } = open({ ...secrets, "a.ini": "1" });
  sh("git init -q; git add data/a.ini");
  await apply();
  for (const text of ["2", "3"]) {
    edit({ ...secrets, "a.ini": text });
    expect(await apply()).toMatchObject({ skip: [], leave: [] });
  }
  edit({ "cert.pem": "2", "new.pem": "1", "old.key": null });
  const unsent = { skip: ["/cert.pem", "/new.pem"], leave: ["/old.key"] };
  expect(await apply()).toMatchObject({ ...unsent, restarts: false });
  const synced = unsent.skip.map((it) => source + it);
  expect((await apply({ synced })).skip).toEqual([]);
  expect((await apply({ synced })).leave).toEqual([]);
  expect(read()).toMatchObject({ "cert.pem": "2", "new.pem": "1", "old.key": "1" });
});

test("a single mounted database is not named while it is unchanged", async () => {
  const { apply, choose, pack, start } = open({ "../app.db": SQLITE }, "app.db");
  await apply();
  await start(pack((await choose()).files));
  expect((await apply()).skip).toEqual([]);
});

test("without a readable archive, a file's time says whether it differs", async () => {
  const tree = open({ rows: "1", "a.ini": "1" });
  tree.commit();
  await tree.apply();
  tree.sh("git rm -qf --cached data/rows");
  const previous = { file: { name: "0-data" } };
  const { ctimeMs } = fs.statSync(join(tree.source, "rows"));
  expect((await tree.choose({ previous, seededMs: ctimeMs - 1 })).changes.skip).toEqual(["/rows"]);
  expect((await tree.apply({ previous, seededMs: ctimeMs })).skip).toEqual([]);
  expect(tree.read()).toEqual({ rows: "1", "a.ini": "1" });
});

test("a rollback removes the tracked files that were added since", async () => {
  const { apply, commit, edit, read, revisions, start } = open({ "a.json": "1" });
  commit();
  await apply();
  edit({ "b.json": "1" });
  commit();
  await apply();
  await start(revisions[0]);
  expect(read()).toEqual({ "a.json": "1" });
});

test("a repository that is mounted by itself keeps its files under an outer mount", async () => {
  const { apply, choose, commit, edit, pack, read, sh, source, start } = open({ "a.ini": "1" });
  commit();
  await apply();
  edit({ "theme/a.json": "1", "a.ini": "2" });
  sh("cd data/theme; git init -q; git add .");
  const [outer, inner] = [await choose(), await choose({ source: `${source}/theme` })];
  await start(pack(inner.files), { subPath: "data/theme", version: "20" });
  await start(pack(outer.files), { version: "21" });
  expect(read()).toEqual({ "theme/a.json": "1", "a.ini": "2" });
});

test("a file that git has stopped tracking is not removed by a clone that lacks it", async () => {
  const { apply, edit, read, sh, commit } = open({ "a.ini": "1", "config.php": "real" });
  commit();
  await apply();
  sh("git rm -qf --cached data/config.php");
  await apply();
  edit({ "config.php": null, "a.ini": "2" });
  await apply({ previous: undefined });
  expect(read()).toEqual({ "a.ini": "2", "config.php": "real" });
});

test("a file that git has stopped tracking survives an apply under another name", async () => {
  const { apply, edit, read, sh, commit } = open({ "a.ini": "1", "config.php": "real" });
  commit();
  await apply();
  sh("git rm -qf --cached data/config.php");
  edit({ "a.ini": "2" });
  await apply({ previous: undefined });
  expect(read()).toEqual({ "a.ini": "2", "config.php": "real" });
});

test.for([
  ["is empty now", {}],
  ["has only local data now", { "conf.d/own.conf": "1", "conf.d/more/own.conf": "1" }],
])("an apply under another name removes a deleted file whose folder %s", async ([, data]) => {
  const { apply, edit, read, sh } = open({ "a.ini": "1", "conf.d/old.conf": "1", ...data });
  sh("git init -q; git add data/a.ini data/conf.d/old.conf");
  await apply();
  edit({ "conf.d/old.conf": null });
  expect(await apply({ previous: undefined })).toMatchObject({ removed: ["/conf.d/old.conf"] });
  expect(read()).toEqual({ "a.ini": "1", ...data });
});

test("a folder that git has stopped tracking survives an apply under another name", async () => {
  const files = { "a.ini": "1", "conf.d/own.conf": "1", "conf.d/more/own.conf": "1" };
  const { apply, edit, read, sh, commit } = open(files);
  commit();
  await apply();
  sh("git rm -qrf --cached data/conf.d");
  await apply({ previous: undefined });
  expect(read()).toEqual(files);
  edit({ "conf.d": null, "a.ini": "2" });
  await apply();
  expect(read()).toEqual({ ...files, "a.ini": "2" });
});

/** A tenant cannot read the index of an uploaded archive. */
const AS_TENANT = { previous: { file: { name: "" } } };

test.for([0, 1_000])(
  "a tenant's clone does not remove what git has stopped tracking, beside %d files of data",
  async (count) => {
    const { apply, edit, read, sh, commit } = open({ "a.ini": "1", "conf.d/own.conf": "1" });
    commit();
    await apply();
    sh("git rm -qrf --cached data/conf.d");
    edit(Object.fromEntries(Array.from({ length: count }, (_, at) => [`conf.d/${at}`, ""])));
    await apply(AS_TENANT);
    edit({ "conf.d": null, "a.ini": "2" });
    await apply(AS_TENANT);
    expect(read()).toEqual({ "a.ini": "2", "conf.d/own.conf": "1" });
  },
);

test("a tenant can remove a file that another mount has covered", async () => {
  const { apply, edit, read, commit, source } = open({ "a.ini": "1", "b.ini": "1" });
  commit();
  await apply();
  await apply({ ...AS_TENANT, skipped: [join(source, "b.ini")] });
  edit({ "b.ini": null });
  await apply(AS_TENANT);
  expect(read()).toEqual({ "a.ini": "1" });
});

test("a deleted file is removed from a tracked folder that has replaced a file of data", async () => {
  const { apply, edit, read, sh, commit } = open({ "a.ini": "1", x: "data" });
  sh("git init -q; git add data/a.ini");
  await apply();
  edit({ x: null });
  edit({ "x/a": "1", "x/b": "1" });
  commit();
  expect(await apply()).toMatchObject({ add: ["/x/a", "/x/b"], leave: [] });
  edit({ "x/a": null });
  expect(await apply()).toMatchObject({ remove: ["/x/a"], removed: ["/x/a"] });
  expect(read()).toEqual({ "a.ini": "1", "x/b": "1" });
});

test("an apply under another name spares a large folder of data, and names it", async () => {
  const tree = open({ "a.ini": "1", "big/own": "1", "big/old": "1", "small/old": "1" });
  tree.commit();
  await tree.apply();
  tree.sh("git rm -qf data/big/old data/small/old; git rm -q --cached data/big/own");
  const many = Array.from({ length: 1_000 }, (_, at) => `big/${at}`);
  tree.edit({ ...all(many, ""), "small/x": "", "small/y": "" });
  const result = await tree.apply({ previous: undefined });
  expect(result).toMatchObject({ removed: ["/small/old"], spare: ["/big"] });
  expect(tree.read()).toEqual({ "a.ini": "1", "big/own": "1", "big/old": "1" });
  expect((await lastIndex(tree)).kept.sort()).toEqual(["", "/big", "/small/x", "/small/y"]);
});

test("an export without git does not replace what a checkout sent as data", async () => {
  const { apply, edit, read, sh } = open({ "a.ini": "1", "config.php": "real" });
  sh("git init -q; git add data/a.ini");
  await apply();
  edit({ "a.ini": "2" });
  await apply();
  sh("rm -rf .git");
  edit({ "a.ini": "3", "config.php": "laptop" });
  expect((await apply()).skip).toEqual(["/config.php"]);
  expect(read()).toEqual({ "a.ini": "3", "config.php": "real" });
});

test("data in or beside a folder with a build's name is not sent", async () => {
  const names = ["dist/uploads/a.jpg", "next/alice.txt", ".next/cache/x", "files/build/report.pdf"];
  const { apply, edit, sh } = open({ ...all(names, "1"), "a.ts": "", "files/.gitkeep": "" }, "app");
  sh("git init -q; git add app/a.ts app/files/.gitkeep");
  await apply();
  edit(all(names, "2"));
  expect(await apply()).toMatchObject({ restarts: false, skip: paths(names) });
});

test("a sparse checkout with a split index removes nothing", async () => {
  const { apply, edit, read, sh, commit } = open({ "a/x": "1", "b/y": "1", "c/z": "1" });
  commit();
  sh(
    "git config core.splitIndex true; git config splitIndex.maxPercentChange 100; git update-index --split-index",
  );
  await apply();
  sh("git sparse-checkout set data/a data/c");
  edit({ "a/x": "2" });
  await apply();
  expect(read()).toEqual({ "a/x": "2", "b/y": "1", "c/z": "1" });
});

test("a synced folder sends DNS zones, but not an empty database", async () => {
  const { apply, edit, read, source } = open({ "zone.db": "1", "app.db": SQLITE });
  await apply();
  edit({ "zone.db": "2", "app.db": "" });
  await apply({ synced: [source] });
  expect(read()).toEqual({ "zone.db": "2", "app.db": SQLITE });
});

test("a tracked file that a container has changed is named when the project moves it", async () => {
  const tree = open({ "users.json": "[]" });
  tree.commit();
  await tree.apply();
  fs.writeFileSync(join(tree.volume, "data/users.json"), "[1]");
  tree.sh("git mv data/users.json data/people.json");
  expect(await tree.apply()).toMatchObject({ changed: ["/users.json"] });
});
