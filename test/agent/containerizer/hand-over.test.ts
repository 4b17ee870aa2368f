/** Handing a sandbox over to its image's user, and what must keep its owner. */
import {
  chownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { handOver } from "../../../agent/containerizer/hand-over.ts";
import { requirement } from "../../support/require.ts";

const root = requirement("root");
const account = { userId: 1234, groupId: 1235 };
let directory: string;
let sandboxDirectory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "rimrock-hand-over-"));
  sandboxDirectory = join(directory, "sandbox");
  mkdirSync(join(sandboxDirectory, "deep/er"), { recursive: true });
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));
const ownerOf = (path: string): number => lstatSync(join(directory, path)).uid;

describe.skipIf(root.missing)(root.title("a sandbox that gets another owner"), () => {
  test("is handed over with all its content, hard links included", async () => {
    const file = join(sandboxDirectory, "deep/er/file");
    writeFileSync(file, "");
    linkSync(file, join(sandboxDirectory, "same"));
    await handOver({ sandboxDirectory }, account);
    const paths = ["sandbox", "sandbox/deep", "sandbox/deep/er", "sandbox/same"];
    expect(paths.map(ownerOf)).toEqual([1234, 1234, 1234, 1234]);
  });

  test("is handed over with files whose names are not UTF-8", async () => {
    const path = Buffer.concat([Buffer.from(`${sandboxDirectory}/caf`), Buffer.from([0xe9])]);
    writeFileSync(path, "");
    await handOver({ sandboxDirectory }, account);
    expect(lstatSync(path).uid).toBe(1234);
  });

  test("excludes symlink targets and files with a hard link elsewhere", async () => {
    mkdirSync(join(directory, "outside"));
    for (const name of ["outside/file", "linked"]) writeFileSync(join(directory, name), "");
    symlinkSync(join(directory, "outside"), join(sandboxDirectory, "away"));
    linkSync(join(directory, "linked"), join(sandboxDirectory, "linked"));
    await handOver({ sandboxDirectory }, account);
    expect(["outside", "outside/file", "linked"].map(ownerOf)).toEqual([0, 0, 0]);
  });

  test("keeps the owner of a volume's data, and its own owner for a root task", async () => {
    const path = join(directory, "volume");
    mkdirSync(path);
    writeFileSync(join(path, "data"), "");
    for (const each of [path, join(path, "data")]) chownSync(each, 999, 999);
    const give = (userId: number, isHandedOver?: true) =>
      handOver(
        {
          sandboxDirectory,
          agentFolders: [{ path, readOnly: false, ...(isHandedOver && { isHandedOver }) }],
        },
        { userId, groupId: userId },
      );
    await give(1234);
    await give(0, true);
    expect(ownerOf("volume")).toBe(999);
    await give(1234, true);
    expect([ownerOf("volume"), ownerOf("volume/data")]).toEqual([1234, 999]);
  });
});
