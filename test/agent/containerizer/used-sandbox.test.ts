/** A restart launches into a sandbox that the task has changed. */
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { sandboxSource } from "../../../agent/containerizer/cgroups/space/volumes.ts";
import { guardMounts } from "../../../agent/containerizer/docker/host-mounts.ts";
import { linkGroupVolumes } from "../../../agent/containerizer/process/group-volumes.ts";
import { openOutput } from "../../../agent/containerizer/supervisor/output.ts";

let folder: string;
let sandboxDirectory: string;
beforeEach(() => {
  folder = fs.mkdtempSync(join(tmpdir(), "rimrock-used-sandbox-"));
  sandboxDirectory = join(folder, "sandbox");
  for (const name of ["sandbox", "outside", "volume"]) fs.mkdirSync(join(folder, name));
});
afterEach(() => fs.rmSync(folder, { recursive: true }));

test("output does not go to a hard link of another file", () => {
  fs.writeFileSync(join(folder, "outside/file"), "");
  fs.linkSync(join(folder, "outside/file"), join(sandboxDirectory, "stdout"));
  expect(openOutput(sandboxDirectory, undefined)).toMatchObject({
    error: { code: "SANDBOX_UNUSABLE" },
  });
});

test("a pod of plain processes repairs the link to its shared volume, but replaces no file", () => {
  const link = (path: string): boolean => {
    const volumes = [{ containerPath: "shared", readOnly: false, source: { kind: "GROUP", path } }];
    const spec = { sandboxDirectory, group: { sandboxDirectory: folder }, volumes };
    return linkGroupVolumes({ spec, account: undefined }).ok;
  };
  expect(["volume", "volume", "other"].map(link)).toEqual([true, true, true]);
  const shared = join(sandboxDirectory, "shared");
  expect(fs.readlinkSync(shared)).toMatch(/other$/);
  fs.rmSync(shared);
  fs.writeFileSync(shared, "data");
  expect([link("volume"), fs.readFileSync(shared, "utf8")]).toEqual([false, "data"]);
});

test.each([
  ["outside", "data", true, false],
  ["outside", "data", false, true],
  ["volume", "data", true, true],
  ["volume", "data/part", true, true],
])("Docker mounts a link to %s as %s (restart: %s): %s", (target, path, isRestart, mounts) => {
  fs.symlinkSync(join(folder, target), join(sandboxDirectory, "data"));
  const agentFolders = [{ path: join(folder, "volume"), readOnly: false }];
  const volumes = [{ containerPath: "/data", readOnly: false, source: { type: "SANDBOX", path } }];
  const docker = { volumes, isRestart, privileges: [], overrides: { hostConfig: {} } };
  const guard = { hidden: folder, ownFiles: [] };
  expect(guardMounts({ sandboxDirectory, agentFolders }, docker, guard).ok).toBe(mounts);
});

test("a file in place of a volume's parent directory is refused", () => {
  fs.writeFileSync(join(sandboxDirectory, "a"), "");
  const volume = { containerPath: "/b", readOnly: false, source: { kind: "SANDBOX", path: "a/b" } };
  expect(sandboxSource({ spec: { sandboxDirectory }, account: undefined }, volume).ok).toBe(false);
});
