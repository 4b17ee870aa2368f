/** What `--file FOLDER` sends, and what an agent's fetcher makes of it. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { FetchCache } from "../../../../agent/host/fetcher/cache.ts";
import { fetchUris } from "../../../../agent/host/fetcher/fetcher.ts";
import { Outward } from "../../../../agent/http-client/outward.ts";
import { pack } from "../../../../agent/publish/files/pack.ts";
import { commandInfo } from "../../../../worker/sdk/run-task.ts";
import { namesIn, read, tree } from "./tree.ts";

async function sandboxWith(...texts: string[]): Promise<string> {
  const [directory, workDirectory] = [tree({}), tree({})];
  const { uris = [] } = commandInfo({ command: "x", files: read(...texts) }, undefined);
  const fetched = await fetchUris({
    ...{ uris, directory, workDirectory, account: undefined, say: () => {} },
    signal: new AbortController().signal,
    outward: new Outward({ keepAlive: false }),
    cache: new FetchCache(join(workDirectory, "cache"), 0),
  });
  expect(fetched).toEqual({ ok: true });
  return directory;
}

function contentOf(root: string, folder = ""): Record<string, string> {
  const entries = readdirSync(join(root, folder)).flatMap((child) => {
    const [name, path] = [folder + child, join(root, folder, child)];
    const facts = lstatSync(path);
    if (facts.isSymbolicLink()) return [[name, `-> ${readlinkSync(path)}`]];
    if (facts.isFile())
      return [[name, (facts.mode & 0o100 ? "*" : "") + readFileSync(path, "hex")]];
    return [[`${name}/`, ""], ...Object.entries(contentOf(root, `${name}/`))];
  });
  return Object.fromEntries(entries);
}

const LONG = `${"é".repeat(120)}/`.repeat(5);
const ODD = {
  "bin/run": "#!/bin/sh\n",
  "日本語 \\ -> x\n.tgz": Buffer.from([0, 255, 13, 10]),
  [`${LONG}file`]: "long",
  ["n".repeat(100)]: "x".repeat(512),
  "empty/inner/": "",
  far: `-> ${LONG}file`,
  "bin/up": "-> ..",
  dangling: "-> not/built/yet",
};

test.for([
  ["file by file", {}],
  ["compressed", { large: "text\n".repeat(400_000) }],
] as const)("a folder arrives as it is, %s", async ([, more]) => {
  const root = tree({ ...ODD, ...more });
  chmodSync(join(root, "bin/run"), 0o700);
  const sandbox = await sandboxWith(`${root}:app`);
  expect(contentOf(join(sandbox, "app"))).toEqual(contentOf(root));
  expect(lstatSync(join(sandbox, "app/bin/run")).mtime.getFullYear()).toBeGreaterThan(2000);
});

test("the same content gives the same bytes, wherever and whenever it was written", () => {
  const [first, second] = [tree(ODD), tree(Object.fromEntries(Object.entries(ODD).reverse()))];
  utimesSync(join(second, LONG, "file"), 1, 1);
  chmodSync(join(second, LONG, "file"), 0o600);
  tree({ "cache/.gitignore": "*", ".git/HEAD": "" }, second);
  expect(read(`${second}:.`)).toEqual(read(`${first}:.`));
});

test("a link that depends on the folder's own path is rewritten", async () => {
  const root = tree({ "app/a/file": "", "app/a/back": "-> ../../app/a/file" });
  tree({ "app/absolute": `-> ${root}/app/a` }, root);
  const sent = contentOf(await sandboxWith(`${root}/app:.`));
  expect(sent).toMatchObject({ "a/back": "-> file", absolute: "-> a" });
});

test("a named file or folder is sent even if it is ignored", () => {
  const root = tree({
    ".git/info/exclude": "*.log\n",
    ".gitignore": "\ufeff.env\r\ndist/\r\n*.js\r\n",
    ...{ ".env": "", "dist/a.js": "", "src/a.js": "", "src/b.js": "", "src/a.log": "" },
    "src/.gitignore": "!b.js\n",
    ...{ "src/module/.git": "gitdir: nowhere", "src/module/c.js": "" },
  });
  const sources = ["src/.gitignore", "src/b.js", "src/module/c.js"];
  expect(namesIn(`${root}/src`)).toEqual(sources);
  const all = namesIn(`${root}/.`, `${root}/.env`, `${root}/dist`, `${root}/.gitignore`);
  expect(all).toEqual([...sources, ".env", "dist/a.js", ".gitignore"]);
});

test("what cannot be sent is named, unless it is ignored", async () => {
  const root = tree({ "link/a": "-> ../outside", outside: "", "socket/a": "", "name/a": "" });
  tree({ "hop/here": "-> .", "hop/up": "-> here/.." }, root);
  const server = createServer().listen(join(root, "socket/s"));
  onTestFinished(() => void server.close());
  await once(server, "listening");
  writeFileSync(Buffer.concat([Buffer.from(`${root}/name/`), Buffer.from([255])]), "");
  expect(() => read(`${root}/link`)).toThrow(
    `link to ${root}/outside, which is outside the folder`,
  );
  expect(() => read(`${root}/hop`)).toThrow(`hop/up is a symbolic link to ${root}, which is`);
  expect(() => read(`${root}/socket`)).toThrow("socket/s is not a regular file but a socket");
  expect(() => read(`${root}/name`)).toThrow("is not valid UTF-8");
  tree({ "socket/.gitignore": "s\n" }, root);
  expect(namesIn(`${root}/socket`)).toEqual(["socket/.gitignore", "socket/a"]);
  expect(namesIn(`${root}/link`, `${root}/link/a:link/a`).length).toBe(1);
});

test("a damaged git index is named", () => {
  const root = tree({ ".git/index": "DIRC\0\0\0\x02\0\0\0\x01", a: "" });
  expect(() => read(root)).toThrow(".git/index cannot be read (damaged git index)");
});

test("a folder that is too large is rejected unread, with its largest entries", () => {
  const root = tree({ "data/a": "", "data/b": "", "main.py": "x" });
  // Node cannot even read a file of this size.
  truncateSync(join(root, "data/a"), 5 * 1024 ** 3);
  expect(() => read(`${root}:.`)).toThrow(
    /total 5 GB, but the limit for a run is 1 MB .*Largest: data\/ \(5 GB in 2 files\), main.py \(1 B\)\..*\.gitignore.*image/,
  );
  const file = { kind: "FILE", local: "", name: "lib/x", bytes: 0, executable: false } as const;
  const many = new Map([[".", new Array(10_001).fill(file)]]);
  expect(pack(many, "run", expect.unreachable)).toMatchObject({
    error: expect.stringMatching(/more than 10,000 files.*lib\/ \(0 B in 10,001 files\)/),
  });
});

test("--file reads a named pipe, and stops reading one that never ends", () => {
  const pipe = join(tree({}), "pipe");
  const feed = (command: string) =>
    execFileSync("sh", ["-c", `rm -f "$0"; mkfifo "$0"; ${command} >"$0" &`, pipe], {
      stdio: "ignore",
    });
  feed("printf hi");
  expect(read(pipe)).toEqual([{ name: "pipe", base64: btoa("hi"), executable: false }]);
  feed("yes");
  expect(() => read(pipe)).toThrow("16 MB before");
});
