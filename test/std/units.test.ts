/** Durations and sizes as people type them, and as Mesos writes them. */
import { expect, test } from "vitest";
import { formatExactBytes, parseBytes } from "../../worker/std/bytes.ts";
import { formatDuration, parseDurationMs } from "../../worker/std/duration.ts";

test.each([
  ["15secs", 15_000],
  ["10mins", 600_000],
  ["1.5mins", 90_000],
  ["1weeks", 604_800_000],
  ["-2hrs", -7_200_000],
  ["500us", 0.5],
  ["90s", 90_000],
  ["5m", 300_000],
  ["1h", 3_600_000],
  ["7d", 604_800_000],
  ["1h30m", 5_400_000],
  ["2Days", 172_800_000],
  [" 1hour ", 3_600_000],
])("the duration '%s' is %d ms", (text, ms) => {
  expect(parseDurationMs(text)).toEqual({ ok: true, value: ms });
});

test.each(["", "5", "m", "5x", "5 m", "5m 3s", "1,5h", "h5", "--5s", "Infinitys", "5months"])(
  "'%s' is not a duration",
  (text) => {
    expect(parseDurationMs(text)).toMatchObject({ ok: false, error: { text } });
  },
);

test("a bare number is a duration only where it has a meaning", () => {
  expect(parseDurationMs("0.5", { bareUnit: "secs" })).toEqual({ ok: true, value: 500 });
  expect(parseDurationMs("5m", { bareUnit: "secs" })).toEqual({ ok: true, value: 300_000 });
  expect(parseDurationMs("", { bareUnit: "secs" }).ok).toBe(false);
});

test.each([
  ["64MB", 64 * 1024 ** 2],
  ["0B", 0],
  ["1.5GB", 1.5 * 1024 ** 3],
  ["512M", 512 * 1024 ** 2],
  ["512m", 512 * 1024 ** 2],
  ["1GiB", 1024 ** 3],
  ["8k", 8_192],
  ["2tb", 2 * 1024 ** 4],
])("the size '%s' is %d bytes", (text, bytes) => {
  expect(parseBytes(text)).toEqual({ ok: true, value: bytes });
});

test.each(["", "64", "MB", "-1GB", "1PB", "1 GB", "1GBs", "1.GB", "0x1MB"])(
  "'%s' is not a size",
  (text) => {
    expect(parseBytes(text)).toMatchObject({ ok: false, error: { text } });
  },
);

test("a bare number is a size only where it has a meaning", () => {
  expect(parseBytes("64.5", { bareUnit: "MB" })).toEqual({ ok: true, value: 64.5 * 1024 ** 2 });
  expect(parseBytes("-1", { bareUnit: "MB" }).ok).toBe(false);
});

test("what is printed is read as it was", () => {
  for (const ms of [0, 1, 90_000, 5_400_000, 604_800_000]) {
    expect(parseDurationMs(formatDuration(ms))).toEqual({ ok: true, value: ms });
  }
  for (const bytes of [0, 1, 1024, 1536 * 1024]) {
    expect(parseBytes(formatExactBytes(bytes))).toEqual({ ok: true, value: bytes });
  }
});
