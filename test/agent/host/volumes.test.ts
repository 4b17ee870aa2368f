import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import type { MountedVolume } from "../../../agent/core/volumes.ts";
import { relinkSandbox } from "../../../agent/host/sandbox.ts";
import {
  linkVolumes,
  makeVolume,
  removeVolume,
  sweepRemovedVolumes,
  volumeMounts,
} from "../../../agent/host/volumes/volumes.ts";
import { defined } from "../../../worker/std/assert.ts";
import { requirement } from "../../support/require.ts";

const root = requirement("root");
const made: string[] = [];
afterEach(() => {
  for (const path of made.splice(0)) rmSync(path, { recursive: true, force: true });
});

function folders(): { work: string; sandbox: string } {
  const work = mkdtempSync(join(tmpdir(), "rimrock-volumes-"));
  made.push(work);
  const sandbox = join(work, "sandbox");
  mkdirSync(sandbox);
  return { work, sandbox };
}

function volume(containerPath: string, more: Partial<MountedVolume> = {}): MountedVolume {
  return { role: "r", persistenceId: "v", containerPath, isInUse: false, readOnly: false, ...more };
}

function link(work: string, sandbox: string, ...volumes: MountedVolume[]): string | undefined {
  const linked = linkVolumes(work, sandbox, { volumes, account: undefined });
  return linked.ok ? undefined : linked.error;
}

test("a restart repairs a volume's link, but follows no link and replaces no directory", () => {
  const [old, { work, sandbox }] = [folders(), folders()];
  const relink = (path: string) =>
    relinkSandbox(work, sandbox, { user: undefined, users: undefined, volumes: [volume(path)] });
  link(old.work, sandbox, volume("a/data"));
  expect(relink("a/data").error).toMatch(/is missing/);
  writeFileSync(join(makeVolume(work, volume("")).value, "file"), "current");
  expect(relink("a/data").ok).toBe(true);
  expect(readFileSync(join(sandbox, "a/data/file"), "utf8")).toBe("current");
  expect(relink("a").error).toMatch(/cannot link.*EEXIST/);
  symlinkSync(old.sandbox, join(sandbox, "out"));
  expect([relink("out/data").ok, readdirSync(old.sandbox)]).toEqual([false, []]);
});

test("what one task writes to its volume, the next one reads", () => {
  const { work, sandbox } = folders();
  const next = join(work, "next");
  mkdirSync(next);
  expect(link(work, sandbox, volume("a/data"))).toBeUndefined();
  writeFileSync(join(sandbox, "a/data/file"), "kept");
  expect(link(work, next, volume("elsewhere"))).toBeUndefined();
  expect(readFileSync(join(next, "elsewhere/file"), "utf8")).toBe("kept");
  expect(readdirSync(join(work, "volumes/roles/r/v"))).toEqual(["file"]);
});

test("a role below another one has its volumes beside, not inside", () => {
  const { work, sandbox } = folders();
  link(work, sandbox, volume("data", { role: "a/b" }));
  expect(existsSync(join(work, "volumes/roles/a b/v"))).toBe(true);
});

test("a volume at an absolute path is made, and left to the container's own mounts", () => {
  const { work, sandbox } = folders();
  expect(link(work, sandbox, volume("/data"))).toBeUndefined();
  expect(readdirSync(sandbox)).toEqual([]);
  const path = join(work, "volumes/roles/r/v");
  expect(
    volumeMounts(work, [volume("/data"), volume("data", { readOnly: true, isInUse: true })]),
  ).toEqual({
    agentFolders: [
      { path, readOnly: false, isHandedOver: true },
      { path, readOnly: true },
    ],
    volumes: [{ containerPath: "/data", readOnly: false, source: { kind: "AGENT", path } }],
  });
});

test.each(["../data", "a/../../data", "", "."])("a volume at '%s' is refused", (path) => {
  const { work, sandbox } = folders();
  expect(link(work, sandbox, volume(path))).toMatch(/relative path must stay inside/);
  expect(readdirSync(sandbox)).toEqual([]);
});

test("a volume below a link is refused: the link may lead anywhere", () => {
  const { work, sandbox } = folders();
  const outside = join(work, "outside");
  mkdirSync(outside);
  symlinkSync(outside, join(sandbox, "a"));
  expect(link(work, sandbox, volume("a/data"))).toMatch(/EEXIST/);
  expect(readdirSync(outside)).toEqual([]);
});

test("a volume cannot be where the sandbox has something else already", () => {
  const { work, sandbox } = folders();
  writeFileSync(join(sandbox, "data"), "");
  expect(link(work, sandbox, volume("data"))).toMatch(/EEXIST/);
});

test.each(["..", ".", "a/b", ""])("no volume is named '%s'", (persistenceId) => {
  const { work } = folders();
  expect(makeVolume(work, { role: "r", persistenceId }).ok).toBe(false);
  expect(removeVolume(work, { role: "r", persistenceId }).ok).toBe(false);
});

test("a destroyed volume is empty when it is made again, and links in it are not followed", () => {
  const { work, sandbox } = folders();
  const precious = join(work, "precious");
  mkdirSync(precious);
  writeFileSync(join(precious, "file"), "");
  link(work, sandbox, volume("data"));
  symlinkSync(precious, join(sandbox, "data/link"));
  writeFileSync(join(sandbox, "data/file"), "");
  expect(removeVolume(work, volume("data")).ok).toBe(true);
  expect(removeVolume(work, volume("data")).ok, "twice").toBe(true);
  const again = makeVolume(work, volume("data"));
  expect(again.ok && readdirSync(again.value)).toEqual([]);
  expect(readdirSync(precious)).toEqual(["file"]);
  // The dangling link of a task that has ended shows the new volume, as a mount would.
  expect(lstatSync(join(sandbox, "data")).isSymbolicLink()).toBe(true);
});

test("a destroyed volume is deleted even if it has read-only folders", async () => {
  const { work, sandbox } = folders();
  link(work, sandbox, volume("data"));
  mkdirSync(join(sandbox, "data/a/b/c"), { recursive: true });
  chmodSync(join(sandbox, "data/a/b"), 0o555);
  chmodSync(join(sandbox, "data/a"), 0o000);
  expect(removeVolume(work, volume("data")).ok).toBe(true);
  await expect.poll(() => readdirSync(join(work, "volumes/removed"))).toEqual([]);
});

test("what a crash left of a destroyed volume is deleted at the next start", async () => {
  const { work } = folders();
  const left = join(work, "volumes/removed/x");
  mkdirSync(join(left, "deep"), { recursive: true });
  await sweepRemovedVolumes(work);
  expect(existsSync(left)).toBe(false);
});

test.skipIf(root.missing)(
  root.title("the task's user owns a volume, unless others already use it"),
  () => {
    const { work, sandbox } = folders();
    const account = { userId: 65534, groupId: 65534 };
    const volumes = [volume("a/mine"), volume("ours", { persistenceId: "s", isInUse: true })];
    expect(linkVolumes(work, sandbox, { volumes, account }).ok).toBe(true);
    const owner = (id: string) =>
      defined(lstatSync(join(work, "volumes/roles/r", id), { throwIfNoEntry: false }), id).uid;
    expect([owner("v"), owner("s")]).toEqual([65534, 0]);
    expect(lstatSync(join(sandbox, "a")).uid).toBe(65534);
  },
);
