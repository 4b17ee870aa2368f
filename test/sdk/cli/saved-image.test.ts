import { execFileSync } from "node:child_process";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { findProgram } from "../../../agent/containerizer/supervisor/host-tools.ts";
import { openScratchFile, savedLayers } from "../../../agent/publish/build/saved-image.ts";
import { tarOf } from "../../support/tar.ts";

const layer = tarOf([{ name: "data", content: "x".repeat(3_000_000) }]);

async function expectLayers(members) {
  const file = await openScratchFile();
  onTestFinished(() => file.close());
  const content = JSON.stringify([{ Layers: members.map(({ name }) => name) }]);
  await file.writeFile(tarOf([...members, { name: "manifest.json", content }]));
  const read = await Promise.all((await savedLayers(file)).map((each) => buffer(each.read())));
  expect(read.map((bytes) => bytes.equals(layer))).toEqual(members.map(() => true));
}

test("Docker 20 saves a repeated layer as a link", () =>
  expectLayers([
    { name: "a/layer.tar", type: "2", link: "../b/layer.tar" },
    { name: "b/layer.tar", content: layer },
  ]));

test("Docker 25 saves blobs, which containerd compresses", () =>
  expectLayers([
    { name: "blobs/sha256/a", content: layer },
    { name: "blobs/sha256/b", content: gzipSync(layer) },
  ]));

test.skipIf(!findProgram("zstd"))("a base image's layer may be compressed with zstd", () =>
  expectLayers([{ name: "blobs/sha256/a", content: execFileSync("zstd", { input: layer }) }]),
);

test("a layer that the archive omits does not hide the others", async () => {
  const file = await openScratchFile();
  onTestFinished(() => file.close());
  const manifest = { name: "manifest.json", content: JSON.stringify([{ Layers: ["a", "b"] }]) };
  await file.writeFile(tarOf([{ name: "b", content: layer }, manifest]));
  expect(await savedLayers(file)).toMatchObject([undefined, { bytes: layer.length }]);
});

test("a layer of 8 GiB or more has its size in an extended header", async () => {
  const file = await openScratchFile();
  onTestFinished(() => file.close());
  const bytes = 8 * 1024 ** 3;
  const headers = tarOf([{ name: "a", pax: { size: String(bytes) } }]).subarray(0, -1_024);
  await file.write(headers);
  const manifest = { name: "manifest.json", content: JSON.stringify([{ Layers: ["a", "b"] }]) };
  const rest = tarOf([{ name: "b", content: layer }, manifest]);
  // The file is sparse.
  await file.write(rest, 0, rest.length, headers.length + bytes);
  expect(await savedLayers(file)).toMatchObject([{ bytes }, { bytes: layer.length }]);
});
