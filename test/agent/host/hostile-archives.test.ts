/** An uploaded archive must not exhaust the agent's time or memory. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { unpackArchive } from "../../../agent/host/volumes/volume-archive.ts";
import { writeMember } from "../../../agent/system/tar-blocks.ts";

const HEADER = { mode: 0o755, userId: 0, groupId: 0, modifiedS: 0 };

function unpack(archive) {
  const folder = mkdtempSync(`${tmpdir()}/rimrock-archive-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return unpackArchive(archive, `${folder}/data`, { sizeMb: 1, keepsSetId: false });
}

test("a sparse file's map is rejected at its first overlong line", async () => {
  let blocks = 0;
  async function* archive() {
    const sparse = { "GNU.sparse.major": "1", "GNU.sparse.realsize": "1" };
    yield writeMember({ ...HEADER, name: "f", type: "0", size: 2 ** 20 }, sparse);
    for (; blocks < 2_048; blocks++) yield Buffer.alloc(512, "1");
  }
  expect([(await unpack(archive())).ok, blocks < 10]).toEqual([false, true]);
});

test("the attributes of all directories have a limit", async () => {
  async function* archive() {
    for (let at = 0; at < 70; at++)
      yield writeMember(
        { ...HEADER, name: `d${at}`, type: "5", size: 0 },
        { "SCHILY.x": "x".repeat(1e6) },
      );
  }
  expect(await unpack(archive())).toMatchObject({ error: expect.stringContaining("too large") });
});
