import { chownSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { generatedId } from "../../../agent/containerizer/containerizer.ts";
import { DockerRecords } from "../../../agent/containerizer/docker/records.ts";
import { RecordFolders } from "../../../agent/containerizer/record-folders.ts";
import { requirement } from "../../support/require.ts";
import { fill, smallDisk, unmountSmallDisks } from "../../support/small-disk.ts";

const root = requirement("root");
const id = generatedId("session");

describe.skipIf(root.missing)(root.title("the records of nested containers"), () => {
  let disk = "";
  beforeEach(() => {
    disk = smallDisk(mkdtempSync(join(tmpdir(), "rimrock-records-")), { megabytes: 20 });
  });
  afterEach(() => {
    unmountSmallDisks();
    rmSync(disk, { recursive: true });
  });

  test("stay on a disk that has room", () => {
    const folders = new RecordFolders(disk);
    folders.chooseForNested(id);
    expect(folders.of(id)).toBe(disk);
  });

  test("need no room for a Docker exec, and the next agent finds and removes them", () => {
    fill(disk);
    const records = new DockerRecords(disk);
    expect(records.reserve(generatedId("task"), "/box").ok).toBe(false);
    expect(records.reserve(id, "/box", "INSIDE").ok).toBe(true);
    const next = new DockerRecords(disk);
    expect(next.list()).toEqual([id]);
    expect(next.read(id)?.stage).toEqual({ state: "INSIDE" });
    next.remove(id);
    expect(new DockerRecords(disk).list()).toEqual([]);
  });

  test("are not read from or written to another user's directory", () => {
    fill(disk);
    const folders = new RecordFolders(disk);
    folders.chooseForNested(id);
    const inMemory = folders.of(id);
    folders.forget(id);
    expect(existsSync(inMemory)).toBe(false);
    mkdirSync(inMemory);
    try {
      writeFileSync(join(inMemory, `${id}.started`), "");
      chownSync(inMemory, 65_534, 65_534);
      expect(folders.list(".started")).toEqual([]);
      folders.chooseForNested(id);
      expect(folders.of(id)).toBe(disk);
    } finally {
      rmSync(inMemory, { recursive: true });
    }
  });
});
