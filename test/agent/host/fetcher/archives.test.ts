/** Archives created by third-party tools and other systems. */
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeEach, describe, expect, test } from "vitest";
import { FetchCache } from "../../../../agent/host/fetcher/cache.ts";
import { fetchUris } from "../../../../agent/host/fetcher/fetcher.ts";
import { Outward } from "../../../../agent/http-client/outward.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { requirement } from "../../../support/require.ts";
import { cleanUp, temporaryDirectory } from "../agent-process.ts";

let sandbox: string;
let from: string;
const said: string[] = [];
beforeEach(() => {
  const folder = temporaryDirectory();
  [sandbox, from] = [join(folder, "sandbox"), join(folder, "from")];
  for (const path of [sandbox, from]) mkdirSync(path);
  said.length = 0;
});
afterAll(() => cleanUp());

/** Fetches the named files from `from`. Returns the error, or undefined. */
async function fetched(...names: (string | mesos.CommandInfoURI)[]): Promise<string | undefined> {
  const workDirectory = temporaryDirectory();
  const uris = names.map((name) =>
    typeof name === "string"
      ? { value: join(from, name) }
      : { ...name, value: join(from, name.value) },
  );
  const result = await fetchUris({
    ...{ uris, directory: sandbox, workDirectory, account: undefined },
    signal: new AbortController().signal,
    outward: new Outward({ keepAlive: false }),
    cache: new FetchCache(join(workDirectory, "cache"), 0),
    say: (line) => void said.push(line),
  });
  return result.ok ? undefined : result.error;
}

const run = (file: string, ...argv: string[]): void =>
  void execFileSync(file, argv, { cwd: from, stdio: "pipe" });
const read = (name: string): string => readFileSync(join(sandbox, name), "utf8");

describe("nothing gets outside through links", () => {
  /** Adds a link to `from/outside`, and then what the function makes in the place of the link. */
  function archiveThrough(pack: readonly [string, ...string[]], then: () => void): string {
    mkdirSync(join(from, "outside"));
    symlinkSync(join(from, "outside"), join(from, "x"));
    run(...pack, "x");
    rmSync(join(from, "x"));
    mkdirSync(join(from, "x"));
    then();
    run(...pack, "x/f");
    return join(from, "outside");
  }
  const writeMember = (): void => writeFileSync(join(from, "x/f"), "F");

  test("in the same archive: tar", async () => {
    const outside = archiveThrough(["tar", "-rf", "a.tar"], writeMember);
    expect(await fetched("a.tar")).toMatch(/'x\/f' points outside the sandbox through a link/);
    expect(readdirSync(outside)).toEqual([]);
    expect(readdirSync(sandbox)).toEqual(["a.tar"]);
  });

  const archivers = requirement("archivers");
  test.skipIf(archivers.missing)(archivers.title("in the same archive: zip"), async () => {
    const outside = archiveThrough(["zip", "-qy", "a.zip"], writeMember);
    expect(await fetched("a.zip")).toMatch(/'x\/f' points outside the sandbox through a link/);
    expect(readdirSync(outside)).toEqual([]);
  });

  test("from an earlier archive, via another archive or an output_file", async () => {
    mkdirSync(join(from, "outside"));
    symlinkSync(join(from, "outside"), join(from, "x"));
    symlinkSync(join(from, "precious"), join(from, "y"));
    writeFileSync(join(from, "precious"), "P");
    run("tar", "-cf", "links.tar", "x", "y");
    for (const name of ["x", "y"]) rmSync(join(from, name));
    mkdirSync(join(from, "x"));
    writeMember();
    writeFileSync(join(from, "y"), "Y");
    run("tar", "-cf", "folder.tar", "x/f");
    run("tar", "-cf", "file.tar", "y");
    expect(await fetched("links.tar")).toBeUndefined();
    expect(await fetched("folder.tar")).toMatch(/x already exists and is not a directory/);
    expect(await fetched({ value: "y", output_file: "x/y" })).toMatch(/EEXIST/);
    expect(readdirSync(join(from, "outside"))).toEqual([]);
    expect(await fetched("file.tar")).toBeUndefined();
    expect([read("y"), readFileSync(join(from, "precious"), "utf8")]).toEqual(["Y", "P"]);
  });
});

describe("a tar", () => {
  test("whose owners have blanks in their names", async () => {
    writeFileSync(join(from, "f"), "F");
    const owner = ["--owner=jane doe:1000", "--group=domain users:1000"];
    run("tar", ...owner, "-cf", "a.tar", "f");
    expect(await fetched("a.tar")).toBeUndefined();
    expect(read("f")).toBe("F");
  });

  test("with names that are not UTF-8, also in a folder that is there", async () => {
    const name = Buffer.from("caf\xe9", "latin1");
    const inFolder = (...folder: string[]): Buffer =>
      Buffer.concat([Buffer.from(`${join(...folder)}/`), name]);
    mkdirSync(join(from, "d"));
    mkdirSync(inFolder(from, "d"));
    writeFileSync(Buffer.concat([inFolder(from, "d"), Buffer.from("/f")]), "F");
    run("tar", "-cf", "a.tar", "d");
    mkdirSync(join(sandbox, "d"));
    mkdirSync(inFolder(sandbox, "d"));
    expect(await fetched("a.tar")).toBeUndefined();
    expect(readdirSync(join(sandbox, "d"), { encoding: "buffer" })).toEqual([name]);
    expect(readdirSync(inFolder(sandbox, "d"))).toEqual(["f"]);
  });

  test.each(["gnu", "pax"])("with long names, hard links and holes (%s)", async (format) => {
    const deep = join(...Array.from({ length: 4 }, () => "long".repeat(20)));
    mkdirSync(join(from, "in", deep), { recursive: true });
    writeFileSync(join(from, "in", deep, "f"), "F");
    run("ln", join("in", deep, "f"), "in/hard");
    run("ln", "-s", join(deep, "f"), "in/soft");
    run("truncate", "-s", "5M", "in/holes");
    run("tar", `--format=${format}`, "-S", "-cf", "a.tar", "in");
    expect(await fetched("a.tar")).toBeUndefined();
    expect([read("in/hard"), read("in/soft")]).toEqual(["F", "F"]);
    expect(statSync(join(sandbox, "in/hard")).nlink).toBe(2);
    expect(statSync(join(sandbox, "in/holes"))).toMatchObject({ size: 5 * 1024 ** 2, blocks: 0 });
  });

  test("with a sticky, read-only folder", async () => {
    mkdirSync(join(from, "in/deep"), { recursive: true });
    writeFileSync(join(from, "in/deep/f"), "F");
    for (const name of ["in/deep", "in"]) chmodSync(join(from, name), 0o1555);
    run("tar", "-cf", "a.tar", "in");
    expect(await fetched("a.tar")).toBeUndefined();
    expect(read("in/deep/f")).toBe("F");
    expect(statSync(join(sandbox, "in")).mode & 0o777).toBe(0o555);
    // Otherwise only root could remove them.
    run("chmod", "-R", "u+w", "in", join(sandbox, "in"));
  });

  test("whose gzip is in several pieces", async () => {
    writeFileSync(join(from, "f"), "F".repeat(100_000));
    run("tar", "-cf", "a.tar", "f");
    const bytes = readFileSync(join(from, "a.tar"));
    const halves = [bytes.subarray(0, 50_000), bytes.subarray(50_000)];
    writeFileSync(join(from, "a.tar.gz"), Buffer.concat(halves.map((half) => gzipSync(half))));
    expect(await fetched("a.tar.gz")).toBeUndefined();
    expect(read("f")).toBe("F".repeat(100_000));
  });

  test("that cannot be read reports the cause, not just the failure", async () => {
    writeFileSync(join(from, "a.tar.gz"), gzipSync("no archive ".repeat(100)));
    expect(await fetched("a.tar.gz")).toMatch(/tar exited with status 2 \(tar: This does not look/);
  });
});

test("a multi-member .gz with trailing data is unpacked", async () => {
  const pieces = [gzipSync("one "), gzipSync("two"), Buffer.from("no more of it")];
  writeFileSync(join(from, "f.gz"), Buffer.concat(pieces));
  expect(await fetched("f.gz")).toBeUndefined();
  expect(read("f")).toBe("one two");
});

const archivers = requirement("archivers");
describe.skipIf(archivers.missing)(archivers.title("with zstd and zip"), () => {
  test("a .tar.zst is unpacked and kept, or left to its task if it cannot be unpacked", async () => {
    writeFileSync(join(from, "f"), "F");
    run("tar", "--zstd", "-cf", "a.tar.zst", "f");
    writeFileSync(join(from, "b.tar.zst"), "none");
    expect(await fetched({ value: "a.tar.zst", cache: true }, "b.tar.zst")).toBeUndefined();
    expect(readdirSync(sandbox)).toEqual(["a.tar.zst", "b.tar.zst", "f"]);
    expect(said).toEqual([expect.stringMatching(/b\.tar\.zst' was not extracted: tar exited/)]);
  });

  /** A DOS-style zip with an empty file for each name; fields are set by byte offset. */
  function zipOf(names: readonly string[]): Buffer {
    const locals: Buffer[] = [];
    const entries: Buffer[] = [];
    let at = 0;
    for (const name of names) {
      const bytes = Buffer.from(name, "latin1");
      const local = Buffer.alloc(30);
      local.write("PK\x03\x04");
      local.writeUInt16LE(20, 4);
      local.writeUInt16LE(bytes.length, 26);
      const entry = Buffer.alloc(46);
      entry.write("PK\x01\x02");
      entry.writeUInt16LE(20, 4);
      entry.writeUInt16LE(20, 6);
      entry.writeUInt16LE(bytes.length, 28);
      entry.writeUInt32LE(at, 42);
      locals.push(local, bytes);
      entries.push(entry, bytes);
      at += local.length + bytes.length;
    }
    const directory = Buffer.concat(entries);
    const end = Buffer.alloc(22);
    end.write("PK\x05\x06");
    end.writeUInt16LE(names.length, 8);
    end.writeUInt16LE(names.length, 10);
    end.writeUInt32LE(directory.length, 12);
    end.writeUInt32LE(at, 16);
    return Buffer.concat([...locals, directory, end]);
  }

  test("a Windows zip: backslashes, no modes or times, a name in a code page", async () => {
    const names = ["app\\bin\\run.txt", "app\\empty\\", "caf\x82.txt"];
    writeFileSync(join(from, "a.zip"), zipOf(names));
    expect(await fetched("a.zip")).toBeUndefined();
    expect(readdirSync(join(sandbox, "app/bin"))).toEqual(["run.txt"]);
    // Its owner can go into it.
    expect(statSync(join(sandbox, "app/empty")).mode & 0o700).toBe(0o700);
    expect(readdirSync(sandbox)).toHaveLength(3);
  });

  test("a self-extracting zip", async () => {
    const program = Buffer.from("#!/bin/sh\nexit 1\n");
    writeFileSync(join(from, "a.zip"), Buffer.concat([program, zipOf(["f"])]));
    expect(await fetched("a.zip")).toBeUndefined();
    expect(readdirSync(sandbox)).toEqual(["a.zip", "f"]);
  });

  test("a zip with a file that unzip skips is a failure", async () => {
    for (const name of ["f", "g"]) writeFileSync(join(from, name), name);
    run("zip", "-q", "a.zip", "f");
    run("zip", "-q", "-P", "secret", "a.zip", "g");
    expect(await fetched("a.zip")).toMatch(/unzip exited .*skipping: g/);
  });

  test("links in a zip keep their place", async () => {
    symlinkSync("/usr/bin/env", join(from, "python3"));
    run("zip", "-qy", "a.zip", "python3");
    expect(await fetched("a.zip")).toBeUndefined();
    expect(readlinkSync(join(sandbox, "python3"))).toBe("/usr/bin/env");
  });
});
