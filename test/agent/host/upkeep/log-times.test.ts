import {
  appendFileSync,
  linkSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { cutEndedLogs } from "../../../../agent/host/upkeep/log-rotation.ts";
import { LogTimes } from "../../../../agent/host/upkeep/log-times.ts";
import { OUTPUT_TIMES_BYTES, parseMarks } from "../../../../worker/protocol/files/output-times.ts";

function lab() {
  const sandbox = mkdtempSync(join(tmpdir(), "rimrock-times-"));
  onTestFinished(() => rmSync(sandbox, { recursive: true }));
  const [log, file] = [join(sandbox, "stdout"), join(sandbox, ".stdout.times")];
  const times = new LogTimes(() => {});
  const write = (text: string, seconds: number) => {
    appendFileSync(log, text);
    utimesSync(log, seconds, seconds);
    times.sample(sandbox, seconds * 1_000);
  };
  return { sandbox, log, file, times, write, marks: () => parseMarks(readFileSync(file, "utf8")) };
}

test("the first sample is stored once the log grows again, and later ones at once", () => {
  const { sandbox, times, write, marks } = lab();
  write("one\n", 10);
  times.sample(sandbox, 11_000);
  expect(readdirSync(sandbox)).toEqual(["stdout"]);
  write("two\n", 20);
  write("six\n", 30);
  times.sample(sandbox, 100_000);
  expect(marks()).toEqual([1, 2, 3].map((line) => ({ size: line * 4, timeMs: line * 10_000 })));
});

test("the first sample is also stored once the log stays quiet", () => {
  const { sandbox, times, write, marks } = lab();
  write("one\n", 10);
  times.sample(sandbox, 70_000);
  expect(marks()).toEqual([{ size: 4, timeMs: 10_000 }]);
});

test("a task's last words do not date the lines before them", () => {
  const { sandbox, log, times, write, marks } = lab();
  write("one\n", 10);
  appendFileSync(log, "bye\n");
  times.finish(sandbox, 30_000);
  expect(marks()[0]).toEqual({ size: 4, timeMs: 10_000 });
});

test("the times start again when a log is truncated or cut", async () => {
  const { sandbox, log, write, marks } = lab();
  for (const seconds of [1, 2]) write("a long line\n", seconds);
  writeFileSync(log, "");
  for (const seconds of [3, 4]) write("new\n", seconds);
  expect(marks().map(({ timeMs }) => timeMs)).toEqual([3_000, 4_000]);
  await cutEndedLogs(sandbox, { bytesMax: 2, filesMax: 1, log: () => {} });
  expect(readdirSync(sandbox)).toEqual(["stdout"]);
});

test("a busy log's times stay small, exact for recent lines, and close for old ones", () => {
  const { file, write, marks } = lab();
  const count = 10_000;
  for (let line = 1; line <= count; line++) write("x\n", 1.7e9 + line);
  expect(statSync(file).size).toBeLessThanOrEqual(OUTPUT_TIMES_BYTES);
  const lines = marks().map(({ size }) => size / 2);
  expect(lines.at(-300)).toBe(count - 299);
  expect(Math.max(...lines.map((line, at) => line - (lines[at - 1] ?? 0)))).toBeLessThan(60);
});

test.each([symlinkSync, linkSync])("a link in place of the times is not written to", (link) => {
  const { sandbox, file, write } = lab();
  const other = join(sandbox, "other");
  writeFileSync(other, "kept");
  link(other, file);
  for (const seconds of [1, 2]) write("line\n", seconds);
  expect(readFileSync(other, "utf8")).toBe("kept");
});
