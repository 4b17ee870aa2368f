/** Compares the mounted root file system of generated images with what umoci unpacks. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { LayeredTree, makeImplied } from "../../../../agent/containerizer/images/layered-tree.ts";
import { ImageStore } from "../../../../agent/containerizer/images/store.ts";
import { unpackLayer } from "../../../../agent/containerizer/images/unpack.ts";
import { ok } from "../../../../worker/std/result.ts";
import { digestOf } from "../../../support/image-registry.ts";
import { requirement } from "../../../support/require.ts";
import { seeds } from "../../../support/search.ts";
import { tarOf } from "../../../support/tar.ts";
import { generateLayers } from "./generated-layers.ts";

/** Node cannot read extended attributes. A hard link is listed with its file's first name. */
const LIST = `import os, stat, sys, zlib
os.chdir(sys.argv[1])
first = {}
for path in sorted(f"{top}/{name}" for top, a, b in os.walk(".") for name in a + b):
    s = os.lstat(path)
    line = [path, stat.filemode(s.st_mode), s.st_uid, s.st_gid]
    if stat.S_ISLNK(s.st_mode): line += [os.readlink(path)]
    else: line += [(key, os.getxattr(path, key)) for key in sorted(os.listxattr(path))]
    if stat.S_ISREG(s.st_mode):
        line += [s.st_mtime, zlib.crc32(open(path, "rb").read()), first.setdefault(s.st_ino, path)]
    print(ascii(line))`;

const tools = requirement("image-tools");
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "rimrock-umoci-"));
  for (const name of ["outside", "upper", "work", "root"]) mkdirSync(join(directory, name));
  writeFileSync(join(directory, "outside/kept"), "kept");
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function sh(script: string, ...argv: string[]): Buffer {
  return execFileSync("unshare", ["--mount", "sh", "-ec", script, "sh", ...argv], {
    stdio: "pipe",
    cwd: directory,
  });
}

function list(folder: string, before: string): string[] {
  return String(sh(`${before}; /usr/bin/python3 -Sc "$1" ${folder}`, LIST)).split("\n");
}

async function compare(archives: readonly Buffer[], compressor = "cat"): Promise<void> {
  const outside = sh("stat -c '%n %z' outside outside/*");
  const store = new ImageStore(join(directory, "store"));
  const { signal } = new AbortController();
  for (const [index, archive] of archives.entries()) {
    writeFileSync(join(directory, `${index}.tar`), archive);
    sh(`${compressor} <${index}.tar >blob`);
    const unpacked = await unpackLayer(join(directory, "blob"), digestOf(archive), {
      store,
      signal,
    });
    expect(unpacked).toEqual(ok(undefined));
  }
  const layers = store.layersOf({ config: { diffIds: archives.map(digestOf) } }) ?? [];
  const place = { tree: new LayeredTree(layers), upper: join(directory, "upper") };
  expect(makeImplied(place, layers)).toEqual(ok(undefined));
  expect(sh("stat -c '%n %z' outside outside/*")).toEqual(outside);
  const lower = layers.map(({ path }) => path).join(":");
  const mount = `mount -t overlay -o lowerdir=${lower},upperdir=upper,workdir=work overlay root`;
  const umoci = `umask 022; umoci init --layout oci; umoci new --image oci
    for layer in ?.tar; do umoci raw add-layer --image oci $layer; done
    umoci raw unpack --image oci theirs`;
  expect(list("root", mount)).toEqual(list("theirs", umoci));
}

describe.skipIf(tools.missing)(tools.title("the root file system is the same as umoci's"), () => {
  test.each(seeds(20))("for the layers of seed %i", async (seed) => {
    await compare(generateLayers(seed, join(directory, "outside")));
  });

  test.each(["--format=gnu", "--format=posix --sparse", "--format=posix --sparse-version=0.1"])(
    "for a file with holes from before 1970, packed by tar %s",
    async (options) => {
      sh("truncate -s 100K f; echo middle >>f; truncate -s 300K f; touch -d 1969-01-01 f; ln f g");
      await compare([sh(`tar ${options} -c f g outside`)]);
    },
  );

  test.each(["cat", "xz", "bzip2", "zstd", "pzstd -q -c"])(
    "after %s, with a capability",
    async (compressor) => {
      const pax = { "SCHILY.xattr.security.capability": "\x01\0\0\x02\0\x20".padEnd(20, "\0") };
      await compare(
        [tarOf([{ name: "BZh9" }, { name: "ping", content: "x", userId: 7, pax }])],
        compressor,
      );
    },
  );
});
