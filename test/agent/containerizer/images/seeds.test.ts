/** What seeds a volume, and what the names of files decide without git. */
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { fingerprintOf } from "../../../../agent/compose/choose-files.ts";
import { inputsOf } from "../../../../agent/containerizer/images/file-kinds.ts";
import { readIndex } from "../../../../agent/containerizer/images/project-archive.ts";
import { preventSeed } from "../../../../worker/sdk/volume-operations/unseeded.ts";
import { open, SQLITE } from "./checkout.ts";

const DATA = {
  "app.db": SQLITE,
  config: SQLITE,
  "todos.json": "[]",
  "orders.csv": "a,b",
  "state.yaml": "a: 1",
  rows: "1",
  "uploads/invoice.pdf": "pdf",
  "uploads/page.html": "<p>",
  "pg/PG_VERSION": "16",
  "pg/postgresql.conf": "port = 1",
};
const rewritten = (files) =>
  Object.fromEntries(Object.entries(files).map(([k, v]) => [k, `${v}!`]));

test.for([false, true])("a local run changes and restarts nothing (in git: %s)", async (inGit) => {
  const { apply, edit, read, sh } = open({ ...DATA, "app.ini": "1" });
  if (inGit) sh("git init -q; git add data/app.* data/config data/pg");
  expect((await apply()).seed).toHaveLength(11);
  const run = { ...rewritten(DATA), "app.db-wal": "w", "app.db-shm": "s", "uploads/new.png": "p" };
  edit(run);
  if (inGit) sh("git add data/app.*");
  const { restarts, skip } = await apply();
  expect([restarts, skip.sort()]).toEqual([
    false,
    Object.keys(run)
      .map((it) => `/${it}`)
      .sort(),
  ]);
  edit({ "app.ini": "2" });
  expect(await apply()).toMatchObject({ replace: ["/app.ini"], add: [], remove: [] });
  expect(read()).toEqual({ ...DATA, "app.ini": "2" });
});

test.for(["apply", "applyOld"])("a fresh clone removes no data after %s", async (first) => {
  const tree = open({ ...DATA, "app.ini": "1", "old.conf": "1" });
  fs.mkdirSync(join(tree.source, "pg/pg_tblspc"));
  await tree[first]();
  expect((await tree.apply()).restarts).toBe(false);
  fs.rmSync(tree.source, { recursive: true });
  tree.edit({ "app.ini": "1", "new.conf": "1", "uploads/.gitkeep": "" });
  const lists = { add: ["/new.conf"], remove: [], removed: [], skip: [] };
  expect(await tree.apply()).toMatchObject(lists);
  expect(tree.read()).toEqual({ ...DATA, "app.ini": "1", "new.conf": "1", "old.conf": "1" });
  expect(fs.existsSync(join(tree.kept, "pg/pg_tblspc"))).toBe(true);
  // The data has left the definition, and an older agent removes nothing for it.
  const { entries, omitted } = JSON.parse(await readIndex([tree.revisions.at(-1)]));
  expect([entries.map(({ path }) => path), omitted]).toEqual([["", "/app.ini", "/new.conf"], [""]]);
});

test.for(["apply", "applyOld"])("the data of %s never returns", async (first) => {
  const tree = open({ ...DATA, "app.ini": "1" });
  const { apply, edit, app, read, start, wipe, revisions } = tree;
  await tree[first]();
  app({ rows: null, "todos.json": "[1]" });
  const before = read();
  edit({ "app.ini": "2" });
  await apply();
  await start(revisions[0]);
  expect(read()).toEqual(before);
  wipe();
  await start(revisions[0], { isSeeded: true });
  expect(read()).toEqual({ "app.ini": "1" });
});

test("a volume that a restore leaves empty gets no seed, whatever the launch says", async () => {
  const { apply, read, volume } = open({ rows: "1", "app.ini": "1" });
  const shared = { name: "data-1", subPath: "data", archive: ".rimrock-project/0-data" };
  const definition = { container: { volumes: [{ containerPath: "/data", shared }] } };
  const upload = (_, [input]) => execFileSync("tar", ["-x", "-C", volume], { input });
  const operator = { services: { get: () => ({ definition }) }, volumes: { upload } };
  await preventSeed({ operator }, { path: "data-1" }, ["/shop/web"]);
  await apply();
  expect(read()).toEqual({ "app.ini": "1" });
});

test("an older command's changes to data are reported, not written", async () => {
  const [production, laptop] = [
    open({ rows: "1", "a.ini": "1" }),
    open({ rows: "2", "a.ini": "2" }),
  ];
  for (const it of [production, laptop]) it.applyOld();
  expect((await production.start(laptop.revisions[0])).skipped).toEqual(["/rows"]);
  expect(production.read()).toEqual({ rows: "1", "a.ini": "2" });
});

test("a seed is not mixed with the data that a volume has", async () => {
  const { apply, app, read } = open({ "app.db": "mine", "app.db-wal": "mine", "app.ini": "1" });
  app({ "app.db": "theirs" });
  await apply();
  expect(read()).toEqual({ "app.db": "theirs", "app.ini": "1" });
});

test("edits of a program arrive, but not what it writes", async () => {
  const names = [
    ...["server.js", "package.json", "Caddyfile", ".env", "src/cache/index.ts", "src/db/pool.js"],
    ...[
      "public/logo.png",
      "views/home.html",
      "config/users",
      "locales/en.json",
      "data/config.json",
    ],
    "node_modules/cache/data.json",
  ];
  const code = Object.fromEntries(names.map((it) => [it, "1"]));
  const data = { "db.json": "1", "public/uploads/a.png": "1", "config/app.db": "1", "a.log": "1" };
  const { apply, edit, read } = open({ ...code, ...data }, "project");
  await apply({ path: "." });
  edit(rewritten({ ...code, ...data }));
  await apply({ path: "." });
  expect(read()).toEqual({ ...rewritten(code), ...data });
});

test("a declared file is sent, and stays when it counts as data again", async () => {
  const { apply, edit, read, source } = open({ rows: "1", "app.ini": "1" });
  await apply();
  edit({ rows: "2" });
  await apply({ synced: [source] });
  for (const text of ["2", "3"]) {
    edit({ "app.ini": text });
    await apply();
    expect(read()).toEqual({ rows: "2", "app.ini": text });
  }
});

test("the last ten updates keep what they replaced", async () => {
  const { apply, edit, read, volume } = open({ "app.ini": "a" });
  for (const text of "abcdefghijklm") {
    edit({ "app.ini": text });
    await apply();
  }
  const replaced = Object.values(read(join(volume, ".rimrock-replaced")));
  expect(replaced.sort().join("")).toBe("cdefghijkl");
});

test("only the executable bit of a mode is a change, also if the index cannot be read", async () => {
  const { apply, choose, source, kept } = open({ "run.sh": "", rows: "1" });
  const previous = { file: { name: `0-data${fingerprintOf((await choose()).files)}` } };
  await apply();
  for (const [mode, restarts] of [
    [0o664, false],
    [0o600, false],
    [0o700, true],
  ]) {
    fs.chmodSync(join(source, "run.sh"), mode);
    expect([(await apply()).restarts, !(await choose({ previous })).unchanged]).toEqual([
      restarts,
      restarts,
    ]);
  }
  expect(fs.statSync(join(kept, "run.sh")).mode & 0o777).toBe(0o755);
});

test("a canceled update leaves nothing behind, and the next one seeds", async () => {
  const files = Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`${at}.pdf`, "1"]));
  const { choose, pack, start, read, volume, scratch } = open(files);
  const archive = pack((await choose()).files);
  const abort = new AbortController();
  const { signal } = abort;
  const check = signal.throwIfAborted.bind(signal);
  signal.throwIfAborted = () => {
    if (fs.readdirSync(scratch, { recursive: true }).length > 20) abort.abort();
    check();
  };
  await expect(start(archive, { signal })).rejects.toThrow("aborted");
  expect([fs.readdirSync(volume), fs.readdirSync(scratch)]).toEqual([[], []]);
  await start(archive);
  expect(read()).toEqual(files);
});

test("no file is written through an archive's own link", async () => {
  const { choose, pack, start, scratch } = open({ "a/b.ini": "1" });
  const { entries } = (await choose()).files;
  const linked = entries.map((it) =>
    it.path === "/a" ? { ...it, content: `link:${scratch}` } : it,
  );
  await expect(start(pack({ entries: linked, omitted: [] }))).rejects.toThrow(/ELOOP|ENOTDIR/);
  expect(fs.readdirSync(scratch)).toEqual([]);
});

test.for([
  ["applyOld", "www", "files/a.pdf"],
  ["applyOld", "config", "a.zip"],
  ["apply", "public", "images/u1.png"],
  ["apply", "public", "files/contract.txt"],
  ["apply", "data", "users.yaml"],
  ["apply", "data", "notes/README.md"],
  ["apply", "data", "uploads/a.ini"],
])("after %s, a clone that lacks %s/%s removes nothing", async ([first, folder, path]) => {
  const tree = open({ [path]: "mine", "app.ini": "1" }, folder);
  await tree[first]();
  tree.edit({ [path]: null, "app.ini": "2" });
  expect((await tree.apply()).remove).toEqual([]);
  expect(tree.read()).toEqual({ [path]: "mine", "app.ini": "2" });
});

test("a file that git tracked is removed with its commit", async () => {
  const { apply, commit, edit, read } = open({ "logo.png": "1", "a.png": "1" }, "public");
  commit();
  await apply();
  edit({ "logo.png": null });
  await apply();
  expect(read()).toEqual({ "a.png": "1" });
});

test.for([
  ["data", { "vendor/app.db": SQLITE, "vendor/list.json": "1" }, {}],
  ["wiki", { "pages/home.html": "1", "users.yml": "1" }, {}],
  ["data", { "app.db": SQLITE }, { isReadOnly: () => true }],
])("a local run in an ignored %s replaces none of %j", async ([folder, files, more]) => {
  const { apply, commit, edit, read } = open({ ...files, "../.gitignore": `/${folder}` }, folder);
  commit();
  await apply();
  edit(rewritten(files));
  await apply(more);
  expect(read()).toEqual(files);
});

test("a file that the app generates everywhere does not block other edits", async () => {
  const tree = open({ "app.ini": "1", "../.gitignore": "settings.json" });
  await tree.apply();
  tree.app({ "settings.json": "production" });
  for (const text of ["2", "3"]) {
    tree.edit({ "settings.json": `laptop ${text}`, "app.ini": text });
    expect((await tree.apply()).skipped).toEqual(["/settings.json"]);
    expect(tree.read()).toEqual({ "settings.json": "production", "app.ini": text });
  }
});

test("the last configuration file of a folder is removed at once", async () => {
  const { apply, edit, read, commit } = open({ "conf.d/a.conf": "1", "conf.d/.gitkeep": "" });
  commit();
  await apply();
  edit({ "conf.d/a.conf": null });
  expect((await apply()).remove).toEqual(["/conf.d/a.conf"]);
  expect(Object.keys(read())).not.toContain("conf.d/a.conf");
});

test("tracked inputs are also sent from an export without git, and roll back", async () => {
  const tree = open({ "motd.txt": "1", "config/database.json": "1" }, "app");
  tree.applyOld();
  tree.commit();
  tree.edit({ "motd.txt": "2", "config/database.json": "2" });
  await tree.apply();
  fs.rmSync(join(tree.source, "../.git"), { recursive: true });
  tree.edit({ "motd.txt": "3" });
  await tree.apply();
  expect(tree.read()).toEqual({ "motd.txt": "3", "config/database.json": "2" });
  await tree.start(tree.revisions[0]);
  expect(tree.read()).toEqual({ "motd.txt": "1", "config/database.json": "1" });
});

test.for(["build/app.db", "config/app.log"])("a single mounted %s is data", (top) => {
  const file = { path: "", isFolder: false, head: () => "" };
  expect([...inputsOf([file], { top, isCheckout: false }).inputs]).toEqual([]);
});
