/** The field `files`, from the local disk to the task. */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { OfferPool } from "../../../worker/sdk/placement/offer-pool.ts";
import type { ClusterOptions } from "../support/cluster.ts";
import { app, openShell } from "./shell.ts";

const folder = mkdtempSync(join(tmpdir(), "files-"));
afterAll(() => rmSync(folder, { recursive: true }));

function write(name: string, content: string | Uint8Array, mode = 0o644): string {
  const path = join(folder, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, { mode });
  return path;
}

const BINARY = Buffer.from([0, 255, 13, 10, 128]);
write("conf/a.ini", "a");
write("conf/deep/empty", "");
write("run:me", BINARY, 0o755);
write("128k", randomBytes(128 * 1024));
write("768k", randomBytes(768 * 1024));
for (let n = 0; n < 257; n++) write(`many/${n}`, "");
for (const name of ["nothing", "loop", "broken", "back"]) mkdirSync(join(folder, name));
symlinkSync("conf/a.ini", join(folder, "link"));
symlinkSync("../back", join(folder, "loop/on"));
symlinkSync("../loop", join(folder, "back/again"));
symlinkSync("self", join(folder, "self"));
symlinkSync("../gone", join(folder, "broken/link"));
execFileSync("mkfifo", [join(folder, "pipe")]);

const COMMANDS = { service: "apply -f", job: "apply -f", run: "runs submit" };

async function open(options?: ClusterOptions) {
  const shell = await openShell(options);
  const { cluster, start } = shell;
  async function cli(line: string, input?: unknown) {
    const result = await start(line, { input }).end();
    await cluster.advance(3_000);
    return result;
  }
  function send(kind: keyof typeof COMMANDS, fields: object) {
    const named = kind === "service" ? app("a") : { kind, name: "a", command: "serve" };
    return cli(`${COMMANDS[kind]} ${write("a.json", JSON.stringify({ ...named, ...fields }))}`);
  }
  /** Of the newest task: each file's content, after a star if it is executable. */
  function sandbox() {
    const { uris = [] } = cluster.tasks().at(-1).info.command;
    const contentOf = ({ value }) => Buffer.from(value.split(",")[1], "base64").toString("latin1");
    return Object.fromEntries(
      uris.map((uri) => [uri.output_file, (uri.executable ? "*" : "") + contentOf(uri)]),
    );
  }
  return { ...shell, cli, send, sandbox };
}

test.for(["service", "job", "run"] as const)("a %s gets files and folders", async (kind) => {
  const { cli, send, sandbox } = await open();
  const inline = { name: "inline", base64: btoa("i") };
  const files = ["conf", "run:me", "link:etc/b", "conf/a.ini:etc/", "conf/deep:.", inline];
  expect(await send(kind, { files })).toMatchObject({ code: 0 });
  if (kind === "job") await cli("job run a");
  expect(sandbox()).toEqual({
    "conf/a.ini": "a",
    "conf/deep/empty": "",
    "run:me": `*${BINARY.toString("latin1")}`,
    "etc/b": "a",
    "etc/a.ini": "a",
    empty: "",
    inline: "i",
  });
});

test("an edited file rolls out and rolls back, and the plan names it", async () => {
  const { cli, send, sandbox } = await open();
  write("app.ini", "one");
  await send("service", { files: ["app.ini", "link"] });
  expect((await send("service", { files: ["link", "app.ini"] })).out).toContain("No changes");
  write("app.ini", "two");
  const { out } = await send("service", { files: ["app.ini", "conf/a.ini"] });
  expect(out.replace(/checksum \w{8}/g, "#").match(/files\..*/g)).toEqual([
    'files.app.ini: "3 B, #" → "3 B, #"  (restarts)',
    'files.link: "1 B, #" → (none)  (restarts)',
    'files.a.ini: (none) → "1 B, #"  (restarts)',
  ]);
  expect(out).toContain("@@ line 1\n      -one (no newline)\n      +two (no newline)\n");
  expect(sandbox()).toEqual({ "app.ini": "two", "a.ini": "a" });
  const shown = (await cli("service show a")).out;
  expect(shown).toMatch(/files +app.ini, a.ini\n.*files.app.ini, files.link/s);
  expect(out + shown).not.toContain("base64");
  expect((await cli("service rollback a")).out).toMatch(/-two.*\n *\+one/);
  expect(sandbox()).toEqual({ "app.ini": "one", link: "a" });
});

test.for([
  ["service", "768k"],
  ["job", "128k"],
] as const)("a %s takes %s of files, and its stored form applies unchanged", async ([kind, at]) => {
  const { cli, send } = await open();
  const fetch = [{ uri: "https://example.com/app.tgz" }];
  expect(await send(kind, { files: [at], fetch })).toMatchObject({ code: 0 });
  const stored = JSON.parse((await cli(`${kind} show a --definition`)).out);
  expect(stored.fetch).toMatchObject([...fetch, { destPath: at, extract: false }]);
  expect((await cli("apply -f -", stored)).out).toContain("No changes");
  expect((await cli(`${kind} show a`)).out).toMatch(new RegExp(`files +${at}\n`));
  expect((await send(kind, { files: [at, "link"] })).err).toMatch(
    new RegExp(
      `but the limit for a ${kind} is ${Number.parseInt(at, 10)} KB .* download .* 'fetch'`,
    ),
  );
});

test("instances with large files start a few at a time, because each carries a copy", async () => {
  const { cluster, send } = await open({ agents: 2 });
  const launch = vi.spyOn(OfferPool.prototype, "launch");
  onTestFinished(() => launch.mockRestore());
  await send("service", { files: ["768k"], instances: 10, cpus: 0.1 });
  await cluster.advance(10_000);
  expect(cluster.tasks().length).toBe(10);
  const pools = launch.mock.contexts;
  expect(Math.max(...pools.map((pool) => pools.filter((it) => it === pool).length))).toBe(4);
});

test("a plan shows nothing of a definition that its owner may change but not read", async () => {
  const { cluster } = await open({ secure: true });
  const token = await cluster.token({ kind: "operator", principal: "ci" });
  const holding = (text: string) =>
    app("a", { env: { A: text }, files: [{ name: "f", base64: btoa(text) }] });
  const plan = () => cluster.request("POST", "/services?plan=true", holding("other"), { token });
  await cluster.request("POST", "/services", holding("private"), { token });
  expect((await plan()).text).toContain("-private");
  const view_tasks = [{ principals: { values: ["ci"] }, users: { type: "NONE" } }];
  await cluster.site.json("/acls", { method: "PUT", body: { view_tasks } });
  const read = await cluster.request("GET", "/services/definition?id=/a", undefined, { token });
  expect(read.status).toBe(404);
  expect(await plan()).toMatchObject({ status: 200, text: expect.not.stringContaining("private") });
});

test("a job's plan quotes an edited text file, but not a binary one", async () => {
  const { send } = await open();
  const files = ["edited"];
  const edit = (text: string) =>
    ["text", "\0binary"].map((it, at) => write(`edited/${at}`, `${it}${text}\n`));
  edit("1");
  await send("job", { files });
  edit("\x1b2");
  const { out } = await send("job", { files });
  expect(out).toMatch(
    /files.edited\/0: .*\n +@@ line 1\n +-text1\n +\+text.+2\n +files.edited\/1: /,
  );
  expect(out).not.toMatch(/binary|base64/);
  expect(out).not.toContain("\x1b");
});

test("a folder of many files is one archive, which rolls out only when its content changes", async () => {
  const { cli, cluster, send } = await open();
  const files = ["many", "conf"];
  await send("service", { files });
  expect(cluster.tasks()[0].info.command.uris).toMatchObject([
    { output_file: expect.stringMatching(/^\.rimrock-files\/many\/\w+\.tgz$/), extract: true },
    { output_file: "conf/a.ini" },
    { output_file: "conf/deep/empty" },
  ]);
  expect((await cli("service show a")).out).toContain("many (archive), conf/a.ini");
  write("many/0", "");
  expect((await send("service", { files })).out).toContain("No changes");
  // As if another version of zlib had compressed it.
  const stored = JSON.parse((await cli("service show a --definition")).out);
  const tar = gunzipSync(Buffer.from(stored.fetch[0].uri.split(",")[1], "base64"));
  stored.fetch[0].uri = `data:;base64,${gzipSync(tar, { level: 1 }).toString("base64")}`;
  expect((await cli("apply -f -", stored)).out).toContain("No changes");
  write("many/0", "edited");
  expect((await send("service", { files })).out).toMatch(/files.many \(archive\): "[^"]{9,40}" → /);
});

test("a pod's containers have files of their own", async () => {
  const { cli, sandbox } = await open();
  const pod = (files: unknown[]) => {
    const container = { name: "c", resources: { cpus: 0.1 }, exec: { command: { shell: "a" } } };
    return write("pod.json", JSON.stringify({ id: "p", containers: [{ ...container, files }] }));
  };
  write("pod.ini", "one\n");
  expect(await cli(`apply -f ${pod(["pod.ini"])}`)).toMatchObject({ code: 0 });
  expect(sandbox()).toEqual({ "pod.ini": "one\n" });
  write("pod.ini", "two\n");
  const { out } = await cli(`apply -f ${pod(["pod.ini"])}`);
  expect(out).toMatch(/containers\[0\].files.pod.ini: .*\(restarts\)\n.*\n +-one\n +\+two\n/);
  expect((await cli("service show p")).out).toMatch(/files +pod.ini\n/);
  const stored = JSON.parse((await cli("service show p --definition")).out);
  expect((await cli("apply -f -", stored)).out).toContain("No changes");
  const twice = pod(["pod.ini", { name: "pod.ini", base64: "" }]);
  expect((await cli(`apply -f ${twice}`)).err).toContain("two are named 'pod.ini'");
});

test("a volume mounts what files has sent", async () => {
  const { cluster, send } = await open();
  const volumes = ["./conf/a.ini:/etc/a.ini:ro", "./many/:/srv"];
  expect(await send("service", { files: ["conf", "many"], volumes })).toMatchObject({ code: 0 });
  expect(cluster.tasks()[0].info.container.volumes).toEqual([
    { host_path: "./conf/a.ini", container_path: "/etc/a.ini", mode: "RO" },
    { host_path: "./many/", container_path: "/srv", mode: "RW" },
  ]);
  const { err } = await send("run", { files: ["many:."], volumes: ["./../x:/x"] });
  expect(err).toContain("'./../x' is not in 'files'");
});

test("paths on standard input are relative to the current directory, also in a group", async () => {
  const { cli, sandbox } = await open();
  const files = [relative(process.cwd(), join(folder, "link"))];
  await cli("service deploy -", { id: "/shop", apps: [app("web", { files })] });
  expect(sandbox()).toEqual({ link: "a" });
});

test("files from outside the definition's folder are named, also in a dry run", async () => {
  const { cli } = await open();
  write("project/site/index.html", "");
  symlinkSync("../../conf", join(folder, "project/site/assets"));
  const files = ["site", "../run:me", `${folder}/link`];
  const path = write("project/a.json", JSON.stringify(app("a", { files })));
  const named = (err: string) => err.match(/(?<=files: includes )\S+(?=, which is outside)/g);
  const outside = ["conf", "run:me", "conf/a.ini"].map((it) => join(realpathSync(folder), it));
  for (const line of [`apply -f ${path} --dry-run`, `apply -f ${path}`])
    expect(named((await cli(line)).err)).toEqual(outside);
  const own = write("project/b.json", JSON.stringify(app("b", { files: ["site/index.html"] })));
  expect((await cli(`apply -f ${own}`)).err).not.toContain("includes");
  const piped = await cli("apply -f - --dry-run", app("c", { files: ["package.json"] }));
  expect(piped.err).toContain(`standard input: files: includes ${realpathSync("package.json")}\n`);
});

test("a definition sends what git ignores, unless it names a whole repository", async () => {
  const { send, sandbox } = await open();
  write("repo/.git/HEAD", "");
  write("repo/.gitignore", "*.ini\n");
  write("repo/conf/generated.ini", "g");
  write("repo/conf/tracked", "t");
  await send("service", { files: ["repo/conf"] });
  expect(sandbox()).toEqual({ "conf/generated.ini": "g", "conf/tracked": "t" });
  await send("service", { files: ["repo:."] });
  expect(sandbox()).toEqual({ ".gitignore": "*.ini\n", "conf/tracked": "t" });
});

test("a file that cannot be shipped is named, and nothing is saved", async () => {
  const { cluster, send } = await open();
  const volumes = [{ name: "data", size: 1 }];
  for (const [files, message] of [
    [["none"], `a.json: files: "none": ${folder}/none does not exist`],
    [["broken"], `broken/link is a symbolic link to ${folder}/gone, which does not exist`],
    [[""], "the path is empty"],
    [["nothing:."], "the folder contains no files"],
    [["loop"], "back/again is a symbolic link that forms a loop"],
    [["self"], "self is a symbolic link that forms a loop"],
    [["pipe"], "pipe is not a regular file"],
    [["link:../x"], "the name ../x is not a relative path inside the sandbox"],
    [["conf:/etc"], "the name /etc is not a relative path inside the sandbox"],
    [["link:stdout"], "the name stdout is reserved for the logs"],
    [["conf:stderr"], "the name stderr is reserved for the logs"],
    [["conf", "link:conf/a.ini"], "two are named 'conf/a.ini'"],
    [["conf", "link:conf"], "'conf' cannot be both a file and the folder of 'conf/a.ini'"],
    [["link:data/x"], "'data/x' conflicts with the volume at 'data'"],
    [["many:data"], "'data/0' conflicts with the volume at 'data'"],
    [["768k", "768k:b"], "the limit for a service is 768 KB after compression. Largest: 768k"],
    ["conf", "files: must be a list"],
  ]) {
    const { code, err } = await send("service", { files, volumes });
    expect([code, err]).toEqual([1, expect.stringContaining(message)]);
  }
  expect(cluster.tasks()).toEqual([]);
});

test.for(["/services", "/jobs", "/runs"])("POST %s takes content, not paths", async (path) => {
  const { cluster } = await open();
  for (const [file, message] of [
    ["app.ini", "files[0]: is a path, which the cluster cannot read"],
    [{ name: "../x", base64: "" }, "files[0].name: must be a relative path inside the sandbox"],
    [{ name: "x", base64: "?" }, "files[0].base64: must be base64"],
  ]) {
    const { text } = await cluster.request("POST", path, {
      name: "a",
      command: "a",
      files: [file],
    });
    expect(text).toContain(message);
  }
});
