/** The agent's side of task output and of its own log, on real files. */
import { execFileSync } from "node:child_process";
import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { readSandboxFile } from "../../agent/host/files.ts";
import { pollTransport } from "../../agent/host/link/poll.ts";
import { LogFile, logFolder } from "../../agent/host/log-file.ts";
import { OutputUploader } from "../../agent/host/output/uploader.ts";
import { sandboxPath } from "../../agent/host/sandbox.ts";
import { SandboxCollector } from "../../agent/host/upkeep/sandbox-collector.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { err, ok } from "../../worker/std/result.ts";
import { addRun, paperView } from "../agent/api/paper-view.ts";

class Machine {
  readonly workDirectory = mkdtempSync(join(tmpdir(), "rimrock-output-"));
  readonly notes = join(this.workDirectory, "uploads");
  readonly view = paperView(this.workDirectory);
  readonly requests: link.OutputFile[][] = [];
  readonly bucket: Record<string, string> = {};
  readonly lines: string[] = [];
  tailBytes: number | undefined = 8;
  /** The objects that the bucket refuses. */
  refused: RegExp | undefined;
  uploader = this.newUploader();

  newUploader(): OutputUploader {
    const post = async (_path: string, body: string) => {
      const files: link.OutputFile[] = JSON.parse(body).files;
      this.requests.push(files);
      return ok(
        JSON.stringify({
          uploads: files.map(({ task, stream }) => ({ url: `${task}/${stream}` })),
        }),
      );
    };
    return new OutputUploader({
      workDirectory: this.workDirectory,
      directory: this.notes,
      state: this.view.state,
      transport: pollTransport(new URL("http://master.invalid"), { post, close: () => {} }),
      put: async ({ url }, data) => {
        if (this.refused?.test(url)) return err("refused");
        this.bucket[url] = String(data);
        return ok(undefined);
      },
      log: (line) => void this.lines.push(line),
      tailBytes: () => this.tailBytes,
      logsSettled: async () => {},
    });
  }

  /** Ends a task together with its framework, and returns its sandbox. */
  end(name: string, files: Record<string, string> = { stdout: name }): string {
    const { state } = this.view;
    const folder = sandboxPath(this.workDirectory, addRun(this.view, name, { principal: "p" }));
    mkdirSync(folder, { recursive: true });
    for (const [file, text] of Object.entries(files)) writeFileSync(join(folder, file), text);
    state.run.delete(name);
    state.framework.delete(name);
    this.uploader.note(state.changes.splice(0));
    return folder;
  }
}

let machine: Machine;
beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  machine = new Machine();
});
afterEach(() => {
  vi.useRealTimers();
  rmSync(machine.workDirectory, { recursive: true });
});

test.each([
  [{ stdout: "" }, "", 0],
  [{ stdout: "1234\n678" }, "1234\n678", 0],
  [{ stdout: "0\n1234\n678" }, "1234\n678", 2],
  [{ stdout: "01234\n678" }, "678", 6],
  [{ stdout: "€€€€" }, "€€", 6],
  [{ "stdout.2": "old\n", "stdout.1": "one\ntwo\n", stdout: "new\n" }, "two\nnew\n", 8],
])("eight bytes of %j are %j", async (files, tail, skipped_bytes) => {
  machine.end("t", files);
  await machine.uploader.flush();
  expect(machine.bucket).toEqual({ "t/stdout": tail });
  expect(machine.requests).toMatchObject([[{ skipped_bytes, owner: "p", user: "u" }]]);
});

test("links out of the sandbox and pipes are not read", async () => {
  const outside = join(machine.workDirectory, "private");
  writeFileSync(outside, "private");
  writeFileSync(`${outside}-2`, "private");
  symlinkSync(outside, join(machine.end("soft", {}), "stdout"));
  symlinkSync(outside, join(machine.end("old"), "stdout.1"));
  linkSync(`${outside}-2`, join(machine.end("hard", {}), "stdout"));
  execFileSync("mkfifo", [join(machine.end("pipe", {}), "stdout")]);
  await machine.uploader.flush();
  expect([machine.bucket, readdirSync(machine.notes)]).toEqual([{ "old/stdout": "old" }, []]);
});

test("without a bucket nothing is written or waited for", () => {
  machine.tailBytes = 0;
  machine.end("t");
  expect([existsSync(machine.notes), vi.getTimerCount()]).toEqual([false, 0]);
});

test("finishing waits for no delay, and for nothing without a bucket", async () => {
  await machine.uploader.finish();
  machine.end("t");
  await machine.uploader.finish();
  expect(machine.bucket).toEqual({ "t/stdout": "t" });
  machine.end("u");
  machine.tailBytes = 0;
  await machine.uploader.finish();
});

test.each(["accepts", "refuses for a day"])("finishing lasts until the bucket %s", async (end) => {
  machine.refused = /t/;
  machine.end("t");
  for (let failures = 0; failures < 10; failures++) await machine.uploader.flush();
  const finished = vi.fn();
  const finishing = machine.uploader.finish().then(finished);
  await machine.uploader.flush();
  expect(finished).not.toHaveBeenCalled();
  expect(machine.lines).toContain("this machine stays on until the logs of 1 tasks are uploaded");
  if (end === "accepts") machine.refused = undefined;
  else vi.setSystemTime(Date.now() + 24 * 3_600_000);
  vi.advanceTimersByTime(10_000);
  await finishing;
  expect(machine.lines.at(-1)).toMatch(end === "accepts" ? /works again/ : /will not be uploaded/);
});

test("tasks share requests, and one that fails holds up no other", async () => {
  machine.refused = /^t0\//;
  for (let at = 0; at < 40; at++) machine.end(`t${at}`);
  await machine.uploader.flush();
  expect(machine.requests.map((files) => files.length)).toEqual([32, 9, 1]);
  expect([readdirSync(machine.notes), vi.getTimerCount()]).toEqual([["t0"], 1]);
  vi.setSystemTime(Date.now() + 25 * 3_600_000);
  await machine.uploader.flush();
  expect(machine.lines).toEqual([
    expect.stringContaining("refused"),
    expect.stringContaining("will not be uploaded"),
  ]);
  expect([readdirSync(machine.notes), vi.getTimerCount()]).toEqual([[], 0]);
});

test("the next process uploads what ended before the master had answered", async () => {
  machine.tailBytes = undefined;
  machine.end("t");
  await machine.uploader.flush();
  writeFileSync(join(machine.notes, "torn"), '{"id":');
  machine.tailBytes = 8;
  await machine.newUploader().flush();
  expect([machine.bucket, readdirSync(machine.notes)]).toEqual([{ "t/stdout": "t" }, []]);
});

test("a sandbox waits for its upload, but on a full disk only for one attempt", async () => {
  const { workDirectory, uploader, view } = machine;
  const folders = [machine.end("good"), machine.end("bad")];
  machine.refused = /bad/;
  let usage = 0;
  const collector = new SandboxCollector({
    workDirectory,
    metaDirectory: workDirectory,
    state: view.state,
    delayMs: 0,
    headroom: 0.1,
    log: () => {},
    nowMs: () => Number.MAX_SAFE_INTEGER,
    diskUsage: async () => usage,
    isHeld: (id, disk) => uploader.holds(id, disk),
  });
  await collector.scan();
  await collector.collect();
  expect(folders.map(existsSync)).toEqual([true, true]);
  usage = 1;
  await collector.collect();
  expect(folders.map(existsSync)).toEqual([false, false]);
  expect(machine.bucket).toEqual({ "good/stdout": "good" });
});

test("the agent's log is bounded, outlives a process, and opens no other file", async () => {
  const { workDirectory } = machine;
  const log = new LogFile(workDirectory);
  for (let at = 0; at < 3 * 64; at++) log.append("x".repeat(20_000));
  log.append("before");
  new LogFile(workDirectory).append("after");
  const folder = logFolder(workDirectory);
  expect(readdirSync(folder)).toEqual(["log", "log.1"]);
  expect(statSync(join(folder, "log.1")).size).toBeLessThan(1_100_000);
  writeFileSync(join(folder, "../pid"), "1");
  const read = (path: string) =>
    readSandboxFile({ workDirectory, agentId: "a" }, { path, offset: 0n, length: undefined });
  expect(await read("/slave/log")).toMatchObject({
    value: { data: Buffer.from("before\nafter\n") },
  });
  expect(await read("/slave/../pid")).toMatchObject({ error: { code: "NOT_FOUND" } });
});
