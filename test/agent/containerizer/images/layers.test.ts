/**
 * Unpacking layers from archives, including hostile ones, and the merged view of several layers.
 */
import { execFileSync } from "node:child_process";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { LayerMembers } from "../../../../agent/containerizer/images/layer-members.ts";
import {
  LayeredTree,
  makeMountPoint,
} from "../../../../agent/containerizer/images/layered-tree.ts";
import { ImageStore } from "../../../../agent/containerizer/images/store.ts";
import { unpackLayer } from "../../../../agent/containerizer/images/unpack.ts";
import type { Result } from "../../../../worker/std/result.ts";
import { digestOf } from "../../../support/image-registry.ts";
import { requirement } from "../../../support/require.ts";
import { type TarMember, tarOf } from "../../../support/tar.ts";

const root = requirement("root");
const archivers = requirement("archivers");
let directory: string;
let store: ImageStore;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "rimrock-layers-"));
  store = new ImageStore(join(directory, "store"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

async function unpack(
  archive: Buffer,
  { bytes = archive, diffId = digestOf(archive) }: { bytes?: Buffer; diffId?: string } = {},
): Promise<Result<void, string>> {
  const path = join(directory, "layer");
  writeFileSync(path, bytes);
  return await unpackLayer(path, diffId, { store, signal: new AbortController().signal });
}

/** Returns why a layer is refused; it must leave nothing behind. */
async function refusal(...members: readonly TarMember[]): Promise<string> {
  const archive = tarOf(members);
  const unpacked = await unpack(archive);
  expect(store.layer(digestOf(archive))).toBeUndefined();
  return unpacked.ok ? "" : unpacked.error;
}

/** Unpacks archives into layers, lowest first, and builds their tree. */
async function treeOf(...layers: readonly (readonly TarMember[])[]): Promise<LayeredTree> {
  const found = [];
  for (const members of layers) {
    const archive = tarOf(members);
    expect(await unpack(archive)).toEqual({ ok: true, value: undefined });
    found.push(store.layer(digestOf(archive)));
  }
  return new LayeredTree(found.flatMap((layer) => layer ?? []).toReversed());
}

const file = (name: string, content = name): TarMember => ({ name, content });
const folder = (name: string): TarMember => ({ name, type: "5" });
const link = (name: string, to: string): TarMember => ({ name, type: "2", link: to });

describe.skipIf(root.missing)(root.title("a layer"), () => {
  test("is kept with owners, modes, links and pipes, and without devices", async () => {
    const archive = tarOf([
      folder("./"),
      { ...file("bin/tool"), mode: 0o4755, userId: 12, groupId: 34 },
      { name: "bin/other", type: "1", link: "bin/tool" },
      link("lib", "usr/lib"),
      link("outside", "/etc/../../root"),
      { name: "pipe", type: "6" },
      { name: "dev/kmem", type: "3" },
      { name: "dev/sda", type: "4" },
    ]);
    expect(await unpack(archive)).toMatchObject({ ok: true });
    const path = store.layer(digestOf(archive))?.path ?? "";
    const tool = lstatSync(join(path, "bin/tool"));
    expect([tool.mode & 0o7777, tool.uid, tool.gid, tool.nlink]).toEqual([0o4755, 12, 34, 2]);
    expect(lstatSync(join(path, "lib")).isSymbolicLink()).toBe(true);
    expect(lstatSync(join(path, "outside")).isSymbolicLink()).toBe(true);
    expect(lstatSync(join(path, "pipe")).isFIFO()).toBe(true);
    expect(existsSync(join(path, "dev/kmem"))).toBe(false);
    expect(existsSync(join(path, "dev/sda"))).toBe(false);
  });

  test("is identified by its uncompressed content, whatever the compression", async () => {
    const archive = tarOf([file("a")]);
    expect(await unpack(archive, { bytes: gzipSync(archive) })).toMatchObject({ ok: true });
    expect(store.layer(digestOf(archive))?.bytes).toBe(1);
  });

  test.skipIf(archivers.missing)(archivers.title("may be compressed by zstd, too"), async () => {
    const archive = tarOf([file("b")]);
    const bytes = execFileSync("zstd", ["-q", "-c"], { input: archive });
    expect(await unpack(archive, { bytes })).toMatchObject({ ok: true });
    expect(store.layer(digestOf(archive))?.bytes).toBe(1);
  });

  test("with wrong or invalid content is refused", async () => {
    const archive = tarOf([file("a")]);
    const wanted = digestOf(tarOf([file("b")]));
    expect(await unpack(archive, { diffId: wanted })).toMatchObject({
      error: expect.stringContaining(`expected ${wanted}, got`),
    });
    const half = gzipSync(archive).subarray(0, 60);
    expect(await unpack(archive, { bytes: half })).toMatchObject({ ok: false });
    const torn = archive.subarray(0, 700);
    expect(await unpack(archive, { bytes: torn })).toMatchObject({
      error: "a layer: the archive is truncated",
    });
    const noise = Buffer.alloc(2_048, 7);
    expect(await unpack(noise)).toMatchObject({ error: "a layer: the data is not a tar archive" });
    expect(store.layer(wanted)).toBeUndefined();
  });

  test.each([
    ["a path upwards", [file("../x")]],
    ["a path upwards further on", [file("a/../../x")]],
    ["a hard link to what is above", [{ name: "x", type: "1", link: "../../etc/passwd" }]],
    ["a path upwards in an extended header", [{ ...file("x"), pax: { path: "../x" } }]],
    [
      "a target upwards in an extended header",
      [{ name: "x", type: "1", link: "y", pax: { linkpath: "../y" } }],
    ],
    ["a name with a NUL byte", [{ ...file("x"), pax: { path: "a\0b" } }]],
  ] as const)("with %s is refused", async (_, members) => {
    expect(await refusal(...members)).toContain("points outside the layer");
  });

  test("with a file behind a link that leads out is refused", async () => {
    const target = join(directory, "target");
    expect(await refusal(link("a", directory), file("a/target"))).toContain(
      "under the symlink 'a'",
    );
    expect(await refusal(link("a", "../.."), file("a/b/target"))).toContain(
      "under the symlink 'a'",
    );
    expect(existsSync(target)).toBe(false);
  });

  test("cannot reach a host file through a chain of links, or a hard link", async () => {
    writeFileSync(join(directory, "target"), "host");
    const out = link("a", directory);
    for (const members of [
      [link("b", "a"), file("b/target")],
      [{ name: "b", type: "1", link: "a" }, file("b/target")],
      [{ name: "b", type: "1", link: "a/target" }],
      [link("b", "b"), file("b/target")],
    ])
      expect(await refusal(out, ...members)).toContain("is under the symlink");
    const hard = { name: "b", type: "1", link: join(directory, "target") };
    expect(await refusal(hard)).toContain("is not a file in its layer");
    await treeOf([out, file("a/.wh.target"), file("a/.wh..wh..opq")]);
    expect(readFileSync(join(directory, "target"), "utf8")).toBe("host");
  });

  test("that ends inside a header or a file is refused, even with the right digest", async () => {
    for (const bytes of [100, 514]) {
      const unpacked = await unpack(tarOf([file("content")]).subarray(0, bytes));
      expect(unpacked).toMatchObject({ error: "a layer: the archive is truncated" });
    }
  });

  test("cannot fill the agent's memory with attributes", async () => {
    const member = tarOf([{ ...folder("a"), pax: { comment: "x".repeat(1_000_000) } }]);
    const layer = Readable.from(Array(300).fill(member.subarray(0, -1_024)));
    await expect(new LayerMembers().files(layer, 1).next()).rejects.toThrow("names and attributes");
  });

  test("may mark a directory by a slash, and delete both a directory and its content", async () => {
    const tree = await treeOf([file("d/", ""), file("d/x")], [file("d/.wh.x"), file(".wh.d")]);
    expect(tree.resolve("d")).toEqual({ names: ["d"], found: undefined });
  });

  test("with an absolute path keeps it inside the layer", async () => {
    const archive = tarOf([file("/etc/rimrock-test-absolute")]);
    expect(await unpack(archive)).toMatchObject({ ok: true });
    const path = store.layer(digestOf(archive))?.path ?? "";
    expect(existsSync(join(path, "etc/rimrock-test-absolute"))).toBe(true);
    expect(existsSync("/etc/rimrock-test-absolute")).toBe(false);
  });

  test("that deletes an invalid name is refused", async () => {
    expect(await refusal(file("a/.wh..."))).toContain("has an invalid file name");
    expect(await refusal(file("a/.wh.."))).toContain("has an invalid file name");
    expect(await refusal(file("a/.wh."))).toContain("has an invalid file name");
  });

  test("that two programs could read in two ways is refused", async () => {
    expect(await refusal({ ...file("x"), pax: { "GNU.sparse.name": "y" } })).toContain("sparse");
    expect(await refusal({ name: "x", type: "S" })).toContain("sparse");
    expect(await refusal({ name: "x", type: "V" })).toContain("unknown type 'V'");
    expect(await refusal({ name: "x", type: "5", content: "y" })).toContain(
      "is not a regular file",
    );
    expect(await refusal({ ...file("x"), pax: { size: "-1" } })).toContain("size is '-1'");
  });

  test("left unfinished by a crash is ignored, and removed at the next start", async () => {
    const made = await store.temporaryFolder();
    writeFileSync(join(made, "half"), "");
    const archive = tarOf([file("a")]);
    await unpack(archive);
    const path = store.layer(digestOf(archive))?.path ?? "";
    rmSync(`${path}.json`);
    const next = new ImageStore(store.directory);
    expect(next.layer(digestOf(archive))).toBeUndefined();
    await next.sweep();
    expect([existsSync(made), existsSync(path)]).toEqual([false, false]);
  });

  test("whose description is torn counts as missing", async () => {
    const archive = tarOf([file("a")]);
    await unpack(archive);
    const path = `${store.layer(digestOf(archive))?.path}.json`;
    writeFileSync(path, readFileSync(path, "utf8").slice(0, -5));
    expect(store.layer(digestOf(archive))).toBeUndefined();
    expect(await unpack(archive)).toMatchObject({ ok: true });
    expect(store.layer(digestOf(archive))).toBeDefined();
  });
});

describe.skipIf(root.missing)(root.title("a tree of layers"), () => {
  const kindAt = (tree: LayeredTree, path: string): string => {
    const resolved = tree.resolve(path);
    if ("why" in resolved) return resolved.why;
    return `${resolved.names.join("/")} ${resolved.found?.kind ?? "NOTHING"}`;
  };

  test("has the upper one's files, and merges folders", async () => {
    const tree = await treeOf(
      [folder("etc"), file("etc/a", "low"), file("etc/b"), file("kept")],
      [folder("etc"), file("etc/a", "high")],
    );
    expect(tree.read("/etc/a", 100)).toBe("high");
    expect(kindAt(tree, "etc/b")).toBe("etc/b FILE");
    expect(kindAt(tree, "/kept")).toBe("kept FILE");
    expect(kindAt(tree, "/")).toBe(" FOLDER");
  });

  test("lacks what an upper one deletes, and what an opaque folder hides", async () => {
    const tree = await treeOf(
      [folder("a"), file("a/x"), folder("b"), file("b/y"), file("c/d/e"), folder("f"), file("f/g")],
      [
        ...[folder("a"), file("a/.wh.x"), folder("b"), file("b/.wh..wh..opq"), file("b/z")],
        ...[file(".wh.c"), file(".wh.f"), folder("f"), file("f/h")],
      ],
    );
    expect(kindAt(tree, "a/x")).toBe("a/x NOTHING");
    expect(kindAt(tree, "b/y")).toBe("b/y NOTHING");
    expect(kindAt(tree, "b/z")).toBe("b/z FILE");
    expect(kindAt(tree, "c/d/e")).toBe("c/d/e NOTHING");
    // Deleted and made anew in one layer.
    expect(kindAt(tree, "f/g")).toBe("f/g NOTHING");
    expect(kindAt(tree, "f/h")).toBe("f/h FILE");
  });

  test("lacks what was in a folder that is deleted and made anew without being a member", async () => {
    const tree = await treeOf(
      [folder("app"), file("app/old"), file("file"), folder("deep/er"), file("deep/er/old")],
      // In any order, as image-spec has it.
      [file("app/new"), file(".wh.app"), file(".wh.file"), file("file/new"), file("deep/.wh.er")],
    );
    expect(kindAt(tree, "app/old")).toBe("app/old NOTHING");
    expect(kindAt(tree, "app/new")).toBe("app/new FILE");
    expect(kindAt(tree, "file/new")).toBe("file/new FILE");
    expect(kindAt(tree, "deep/er/old")).toBe("deep/er/old NOTHING");
  });

  test("begins anew with a layer that deletes everything", async () => {
    const layers = [[file("low")], [file(".wh..wh..opq"), file("high")], [file("higher")]];
    await treeOf(...layers);
    const diffIds = layers.map((members) => digestOf(tarOf(members)));
    expect(store.layersOf({ config: { diffIds } })?.map(({ diffId }) => diffId)).toEqual(
      diffIds.slice(1).toReversed(),
    );
  });

  test("keeps a folder's owner and mode where an upper layer only has something in it", async () => {
    const home = { ...folder("srv/app"), mode: 0o700, userId: 7 };
    const tree = await treeOf([home], [file("srv/app/a")], [file("srv/app/.wh..wh..opq")]);
    const found = tree.resolve("/srv/app");
    const stat = "why" in found ? undefined : found.found?.stat;
    expect([stat?.uid, (stat?.mode ?? 0) & 0o7777]).toEqual([7, 0o700]);
    expect(kindAt(tree, "srv/app/a")).toBe("srv/app/a NOTHING");
  });

  test("takes a folder's owner from the top layer, even if a layer below only implies it", async () => {
    const tree = await treeOf([folder("a")], [file("a/x")], [{ ...folder("a"), userId: 7 }]);
    expect(tree.resolve("a")).toMatchObject({ found: { stat: { uid: 7 } } });
  });

  test("follows links inside of the image only", async () => {
    const tree = await treeOf([
      ...[folder("usr/lib"), file("usr/lib/so"), link("lib", "usr/lib"), link("abs", "/usr")],
      ...[link("up", "../../../../usr/lib"), link("loop", "loop"), link("far", "/lib/so/x")],
    ]);
    expect(kindAt(tree, "/lib/so")).toBe("usr/lib/so FILE");
    expect(kindAt(tree, "/abs/lib/so")).toBe("usr/lib/so FILE");
    expect(kindAt(tree, "/up/so")).toBe("usr/lib/so FILE");
    expect(kindAt(tree, "/../../../etc/passwd")).toBe("etc/passwd NOTHING");
    expect(kindAt(tree, "/loop")).toContain("too many levels of symlinks");
    expect(tree.resolve("/loop", { steps: 5 })).toEqual({ why: "the path is too long" });
    expect(kindAt(tree, "/far")).toContain("is not a directory in the image");
    expect(kindAt(tree, "/lib/new/folder")).toBe("usr/lib/new/folder NOTHING");
  });

  test("gets mount points whose paths cross none of the image's links", async () => {
    const tree = await treeOf([
      { ...folder("usr/"), mode: 0o711, userId: 7 },
      ...[folder("usr/lib"), link("lib", "usr/lib"), link("evil", "/../../../../../../tmp")],
      file("file"),
    ]);
    const upper = await store.temporaryFolder();
    const at = (path: string, kind: "FOLDER" | "FILE" = "FOLDER") => {
      const made = makeMountPoint({ tree, upper }, path, { kind });
      return made.ok ? made.value : `refused: ${made.error}`;
    };
    expect(at("/lib/modules/x")).toBe("/usr/lib/modules/x");
    expect(at("/evil/escaped-mount-point")).toBe("/tmp/escaped-mount-point");
    expect(at("/file", "FILE")).toBe("/file");
    expect(at("/file")).toContain("refused");
    expect(at("/usr", "FILE")).toContain("refused");
    expect(at("/")).toContain("refused");
    expect(existsSync(join(upper, "tmp/escaped-mount-point"))).toBe(true);
    expect(existsSync("/tmp/escaped-mount-point")).toBe(false);
    const usr = lstatSync(join(upper, "usr"));
    expect([usr.mode & 0o7777, usr.uid]).toEqual([0o711, 7]);
  });
});

test("a store belongs to one agent until that agent's folder is gone", () => {
  const [mine, other] = [join(directory, "mine"), join(directory, "other")];
  for (const path of [mine, other]) mkdirSync(path);
  store.claim(mine);
  store.claim(mine);
  expect(() => new ImageStore(store.directory).claim(other)).toThrow(`--work-dir is ${mine}`);
  rmSync(mine, { recursive: true });
  new ImageStore(store.directory).claim(other);
  expect(() => store.claim(join(directory, "mine"))).toThrow(`--work-dir is ${other}`);
});

describe.skipIf(root.missing)(root.title("pruning"), () => {
  test("keeps wanted images and every layer in use", async () => {
    const archives = ["a", "b", "c", "d"].map((name) => tarOf([file(name)]));
    for (const archive of archives) await unpack(archive);
    const [a = "", b = "", c = "", d = ""] = archives.map(digestOf);
    const config = { env: [], entrypoint: [], cmd: [], workingDirectory: "", user: "" };
    await store.writeImage({ name: "one", digest: "x", config: { ...config, diffIds: [a, b] } });
    await store.writeImage({ name: "two", digest: "y", config: { ...config, diffIds: [a, c] } });
    store.pin([d]);
    const kept = {
      images: ({ name }: { name: string }) => name === "two",
      layers: new Set<string>(),
    };
    expect(await store.prune(kept)).toEqual({ images: ["one"], bytes: 1 });
    const there = (): boolean[] => [a, b, c, d].map((id) => store.layer(id) !== undefined);
    expect(there()).toEqual([true, false, true, true]);
    store.unpin([d]);
    await store.prune({ images: () => false, layers: new Set([c]) });
    expect(there()).toEqual([false, false, true, false]);
    expect(store.images()).toEqual([]);
  });
});
