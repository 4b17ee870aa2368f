/** The local side of `rimrock cp`. test/e2e/tasks/exec.slow.test.ts copies through a cluster. */

import { spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import {
  localArchive,
  renamedArchive,
  unpackLocally,
  uploadedArchive,
} from "../../../agent/cli/commands/cp/local.ts";
import { unpackInContainer } from "../../../agent/publish/container-archive.ts";
import { writeMember } from "../../../agent/system/tar-blocks.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { FakeCli } from "./fake-cli.ts";

let root: string;
const at = (path: string): string => join(root, path);
const tree = (): string[] => fs.readdirSync(root, { recursive: true, encoding: "utf8" }).sort();

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), "rimrock-cp-test-"));
  for (const name of ["target", "other"]) fs.mkdirSync(at(name));
});
afterEach(() => fs.rmSync(root, { recursive: true }));

function member(name: string, type: string, linkpath = ""): Buffer {
  const facts = { size: 0, mode: 0o755, userId: 0, groupId: 0, modifiedS: 0 };
  return writeMember({ ...facts, name, type }, { linkpath });
}

const END = Buffer.alloc(1_024);
const unpack = (archive: AsyncIterable<Buffer>) =>
  unpackLocally(archive, { member: "d", folder: at("target"), as: "d" });

test("a folder keeps its modes, times and links, and merges with an existing one", async () => {
  fs.mkdirSync(at("other/sub"));
  fs.writeFileSync(at("other/sub/é"), "new", { mode: 0o640 });
  fs.utimesSync(at("other/sub/é"), 1_000, 1_000);
  fs.linkSync(at("other/sub/é"), at("other/twin"));
  fs.symlinkSync("t".repeat(200), at("other/link"));
  fs.mkdirSync(at("target/d/sub"), { recursive: true });
  for (const name of ["é", "kept"]) fs.writeFileSync(at(`target/d/sub/${name}`), "old");
  await unpack(renamedArchive(localArchive(at("other"), "x", expect.fail), { from: "x", to: "d" }));
  expect(fs.statSync(at("target/d/sub/é"))).toMatchObject({
    mode: 0o100640,
    mtimeMs: 1e6,
    nlink: 2,
  });
  expect(fs.readFileSync(at("target/d/twin"), "utf8")).toBe("new");
  expect(fs.readlinkSync(at("target/d/link"))).toBe("t".repeat(200));
  expect(fs.readdirSync(at("target/d/sub")).sort()).toEqual(["kept", "é"]);
});

test.each([
  ["a parent", () => [member("d/../../../other/f", "0"), END], /points outside/],
  [
    "a path below its link",
    () => [member("d", "2", at("other")), member("d/f", "0"), END],
    /not a directory/,
  ],
  ["no end", () => [member("d", "5"), member("d/f", "0")], /truncated/],
])("an archive with %s changes nothing", async (_what, members, problem) => {
  await expect(unpack(Readable.from(members()))).rejects.toThrow(problem);
  expect(tree()).toEqual(["other", "target"]);
});

test("a link from an earlier copy is not followed, and other names are ignored", async () => {
  await unpack(Readable.from([member("d/l", "2", at("other")), member("sibling", "0"), END]));
  await expect(unpack(Readable.from([member("d/l/f", "0"), END]))).rejects.toThrow(
    /cannot replace/,
  );
  expect(tree()).toEqual(["other", "target", "target/d", "target/d/l"]);
});

test("a download with a nested conflict changes nothing", async () => {
  fs.mkdirSync(at("target/d/m"), { recursive: true });
  const files = ["a", "m", "z"].map((name) => member(`d/${name}`, "0"));
  await expect(unpack(Readable.from([...files, END]))).rejects.toThrow(/cannot replace/);
  expect(tree()).toEqual(["other", "target", "target/d", "target/d/m"]);
});

test.each([
  ["a folder", () => localArchive(at("other"), "d", expect.fail)],
  ["an archive", () => uploadedArchive(Readable.from([member("d/x/", "5"), END]))],
])("tar does not replace a nested file with a folder from %s", async (_what, archive) => {
  for (const name of ["other/x", "target/d"]) fs.mkdirSync(at(name));
  fs.writeFileSync(at("target/d/x"), "kept");
  const input = await buffer(archive());
  expect(spawnSync("tar", ["-xpf", "-", "-C", at("target")], { input }).status).not.toBe(0);
  expect(fs.readFileSync(at("target/d/x"), "utf8")).toBe("kept");
});

test("an upload whose input is rejected fails, even if tar keeps waiting", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const rejection = new SchedulerError("NOT_FOUND", "no input", { status: 404 });
  const operator = {
    sendAgentInput: () => Promise.reject(rejection),
    openAgentStream: async (_agent, _call, signal) => new PassThrough({ signal }),
  };
  const task = { agentId: "a", container: { value: "a" }, label: "a" };
  const { signal } = new AbortController();
  const upload = unpackInContainer({ operator }, { task, path: "/" }, Readable.from([]), signal);
  await Promise.all([expect(upload).rejects.toBe(rejection), vi.runAllTimersAsync()]);
});

test("a transfer that fails after the archive's end reports its own error", async () => {
  async function* failing() {
    yield* [member("d", "5"), END];
    throw new Error("tar could not read a file");
  }
  await expect(unpack(failing())).rejects.toThrow("tar could not read a file");
  expect(tree()).toEqual(["other", "target"]);
});

test("an archive on standard input that breaks off between two members is an error", async () => {
  const input = Readable.from([member("a", "0")]);
  await expect(buffer(renamedArchive(input, { from: ".", to: "." }))).rejects.toThrow(/truncated/);
});

test.each(["a b", "web:/a db:/b", "web:/a", "web: .", "./a:b c"])(
  "'cp %s' is wrong usage",
  async (typed) => {
    expect(await new FakeCli().run("cp", ...typed.split(" "))).toBe(2);
  },
);
