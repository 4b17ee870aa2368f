/** The SDK follows a log that the agent's API pushes, from real files with real rotations. */
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { expect, test } from "vitest";
import { STREAMS_MAX } from "../../../agent/api/log-streams.ts";
import { filesRoot } from "../../../agent/api/view.ts";
import { decodeLogRecord, LOG_PIECE_BYTES } from "../../../worker/protocol/files/log-stream.ts";
import { readLog } from "../../../worker/sdk/task-io/read-log.ts";
import { until } from "./ask.ts";
import { lab, PATH } from "./log-lab.ts";

test("one request brings all output, across rotations, and ends when the task exits", async () => {
  const { follow, write, rotate, exit, link } = lab();
  const { done, shows } = follow();
  let text = "";
  // Identical lines do not show a rotation by their content.
  for (const lines of [6, 7, 8]) {
    write("y\n".repeat(lines));
    text += "y\n".repeat(lines);
    await rotate();
    await shows(text);
  }
  write("the end, which is split off");
  await exit();
  expect(String(await done)).toBe(`${text}the end, which is split off`);
  expect(link.requests).toBe(1);
});

test("binary output of several records arrives unchanged", async () => {
  const { follow, write, link } = lab();
  const data = randomBytes(3 * LOG_PIECE_BYTES + 1);
  write(data);
  const { done } = follow({ ended: Promise.resolve() });
  expect((await done).equals(data)).toBe(true);
  expect(link.requests).toBe(1);
});

test.each([1, 3])("a reader continues after rotations that it missed (%i files)", async (files) => {
  const { follow, write, rotate, exit, link, disconnect } = lab({ filesMax: files });
  write("first line\n");
  await rotate();
  write("one\n");
  const { done, shows } = follow();
  await shows("first line\none\n");
  disconnect();
  write("two, unseen\n");
  await rotate();
  write("three\n");
  link.isDown = false;
  await exit();
  expect(String(await done)).toBe("first line\none\ntwo, unseen\nthree\n");
});

test.each([
  [["second line\n"], "second line\n"],
  [["second line\n", "third line\n"], "[gap]third line\n"],
  [["too long to keep: its start\n"], "[gap]its start\n"],
])("a reader at the end of a rotated file that %j replaces gets %j", async (lines, rest) => {
  const { follow, write, rotate, exit, link, disconnect } = lab({ filesMax: 1 });
  write("first line\n");
  await rotate();
  const { done, shows } = follow();
  await shows("first line\n");
  disconnect();
  for (const line of lines) {
    write(line);
    await rotate();
  }
  link.isDown = false;
  await exit();
  expect(String(await done)).toBe(`first line\n${rest}`);
});

test("a record that is cut off is read again", async () => {
  const { follow, write, link, disconnect } = lab();
  write("one\n");
  const { shows } = follow();
  await shows("one\n");
  link.isDown = true;
  write("two\n");
  await until("a record is cut off", () => link.cuts > 0);
  disconnect();
  await until("it asks again", () => link.requests > 1);
  link.isDown = false;
  await shows("one\ntwo\n");
});

test("output that is deleted before it is read is reported", async () => {
  const { follow, write, rotate, link, disconnect } = lab({ filesMax: 1 });
  write("one\n");
  const { shows } = follow();
  await shows("one\n");
  disconnect();
  for (const line of ["two, deleted\n", "three, kept\n"]) {
    write(line);
    await rotate();
  }
  link.isDown = false;
  await shows("one\n[gap]three, kept\n");
});

test.each([
  { read: 25, shown: "y".repeat(45) },
  { read: 5, shown: `yyyyy[gap]${"y".repeat(30)}` },
])("when a log's start is deleted after $read bytes, none repeats", async ({ read, shown }) => {
  const { view, write, rotate, signal } = lab();
  write("y".repeat(read));
  const answer = await view.logStreams.answer(filesRoot(view), PATH, { offset: 0, waits: true });
  if (!("pieces" in answer)) throw new Error("the task is running");
  let text = "";
  for await (const bytes of answer.pieces(signal)) {
    const isFirst = text === "";
    const record = decodeLogRecord(bytes.subarray(bytes.indexOf(0x0a) + 1));
    text += `${record?.hasGap ? "[gap]" : ""}${Buffer.from(record?.data ?? [])}`;
    if (!isFirst) break;
    write("y".repeat(45 - read));
    await rotate();
  }
  expect(text).toBe(shown);
});

test("a log that the task truncates is read from its start", async () => {
  const { follow, write, sandbox } = lab();
  write("one\n");
  const { shows } = follow();
  await shows("one\n");
  writeFileSync(join(sandbox, "stdout"), "a longer line\n");
  await shows("one\n[gap]a longer line\n");
});

test("readers beyond the limit poll, and get the same output", async () => {
  const { follow, write, exit, link } = lab();
  write("one\n");
  const readers = Array.from({ length: STREAMS_MAX + 2 }, () => follow());
  for (const { shows } of readers) await shows("one\n");
  await until("the others poll", () => link.requests > STREAMS_MAX + 4);
  expect(link.open.size).toBe(STREAMS_MAX);
  write("two\n");
  await exit();
  for (const { done } of readers) expect(String(await done)).toBe("one\ntwo\n");
});

test("an end that the agent does not see still ends the stream, after the rest", async () => {
  const { follow, write, link } = lab();
  const writer = new AbortController();
  const ended = new Promise<void>((resolve) =>
    writer.signal.addEventListener("abort", () => resolve()),
  );
  write("one\n");
  const { done, shows } = follow({ ended, endsAtExit: false });
  await shows("one\n");
  write("two\n");
  writer.abort();
  expect(String(await done)).toBe("one\ntwo\n");
  await until("the stream is closed", () => link.open.size === 0);
});

test("a reader that leaves closes its stream", async () => {
  const { follow, link } = lab();
  const leave = new AbortController();
  const { done } = follow({ signal: leave.signal });
  await until("it is connected", () => link.open.size === 1);
  leave.abort();
  await done;
  await until("the stream is closed", () => link.open.size === 0);
});

test("a stream ends when `latest` leads to another run, which needs its own permission", async () => {
  const { view, write, sandbox, signal } = lab();
  write("mine\n");
  const answer = await view.logStreams.answer(filesRoot(view), PATH, { offset: 0, waits: true });
  if (!("pieces" in answer)) throw new Error("the task is running");
  mkdirSync(join(sandbox, "../other"));
  writeFileSync(join(sandbox, "../other/stdout"), "another user's output\n");
  rmSync(join(sandbox, "../latest"));
  symlinkSync("other", join(sandbox, "../latest"));
  write("more\n");
  const sent = await Readable.from(answer.pieces(signal)).toArray();
  expect(sent.map((bytes) => String(Buffer.from(bytes)).split("}\n")[1])).toEqual(["mine\n"]);
});

async function printLog(operator, place, { sink, ...options }) {
  for await (const { data } of readLog(operator, place, options)) sink.write(data);
}

test("readLog follows `latest` past the exit of an earlier run with the same task ID", async () => {
  const { write, exit, sandbox, operator, signal } = lab();
  write("earlier\n");
  await exit();
  let text = "";
  const sink = {
    write(bytes: Uint8Array) {
      text += Buffer.from(bytes);
    },
    end() {},
  };
  const view = { follow: true, tail: undefined, sink, signal, ended: new Promise<void>(() => {}) };
  void printLog(operator, { agentId: "a", path: PATH }, view);
  await until("it shows the earlier run", () => text === "earlier\n");
  mkdirSync(join(sandbox, "../next"));
  writeFileSync(join(sandbox, "../next/stdout"), "the wanted run\n");
  rmSync(join(sandbox, "../latest"));
  symlinkSync("next", join(sandbox, "../latest"));
  await until("it shows the wanted run", () => text === "earlier\nthe wanted run\n");
});

test("a rotated file that links out of the sandbox is not read", async () => {
  const { follow, write, sandbox, exit } = lab();
  writeFileSync(join(sandbox, "../outside"), "secret\n");
  symlinkSync("../outside", join(sandbox, "stdout.1"));
  write("one\n");
  await exit();
  expect(String(await follow().done)).toBe("one\n");
});

test.each(["followFile", "readLog"])("%s polls on after a downgrade of the agent", async (by) => {
  const { follow, write, rotate, link, disconnect, operator, signal } = lab();
  write("first line\n");
  await rotate();
  write("one\n");
  const parts: Uint8Array[] = [];
  if (by === "readLog") {
    const sink = { write: (bytes: Uint8Array) => void parts.push(bytes), end() {} };
    const view = {
      follow: true,
      tail: undefined,
      sink,
      signal,
      ended: new Promise<void>(() => {}),
    };
    void printLog(operator, { agentId: "a", path: PATH }, view);
  }
  const shows =
    by === "readLog"
      ? (all: string) => until(all, () => String(Buffer.concat(parts)) === all)
      : follow().shows;
  await shows("first line\none\n");
  disconnect();
  write("two\n");
  Object.assign(link, { isOld: true, isDown: false });
  await shows("first line\none\ntwo\n");
});

test.each([
  "no line feed",
  "null\n",
  '{"state":"MORE"}\n',
  '{"state":"LATER","position":{"after":"","offset":0}}\n',
  '{"state":"MORE","position":{"after":"","offset":-1}}\n',
  '{"state":"MORE","position":{"after":"a\\",b","offset":0}}\n',
  '{"state":"MORE","position":{"after":"","offset":0},"start":{"offset":-1,"times":""}}\n',
  '{"state":"MORE","position":{"after":"","offset":0},"start":{"offset":0}}\n',
])("the record %j is malformed", (text) => {
  expect(decodeLogRecord(Buffer.from(text))).toBeUndefined();
});
