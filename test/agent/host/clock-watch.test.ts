import { expect, test } from "vitest";
import { ClockWatch } from "../../../agent/host/link/clock-watch.ts";

const BOOT_MS = Date.parse("2026-01-01T00:00:00Z");
const HOUR_MS = 3_600_000;

function machine() {
  let uptimeMs = 0;
  const watch = new ClockWatch(() => uptimeMs);
  return {
    request({ beforeMs = 50, afterMs = 50, hasDate = true } = {}) {
      const respond = watch.expect();
      const date = new Date(BOOT_MS + uptimeMs + beforeMs).toUTCString();
      uptimeMs += beforeMs + afterMs;
      respond({ headers: hasDate ? { date } : {} });
    },
    fault: (aheadMs: number) => watch.fault(BOOT_MS + uptimeMs + aheadMs),
  };
}

test("a clock that is set wrong, and right again, is noticed without a further response", () => {
  const { request, fault } = machine();
  request();
  expect(fault(59_000)).toBeUndefined();
  const text = fault(-2 * HOUR_MS);
  expect(text).toMatch(/about 2 h behind/);
  expect(fault(-2 * HOUR_MS + 45_000)).toBe(text);
  expect(fault(0)).toBeUndefined();
  expect([fault(65_000), fault(40_000)]).toEqual(Array(2).fill(expect.stringMatching(/ahead/)));
  expect(fault(20_000)).toBeUndefined();
});

test("a slow response, or one without a date, neither makes nor ends a fault", () => {
  const { request, fault } = machine();
  request({ hasDate: false });
  expect(fault(HOUR_MS)).toBeUndefined();
  request({ afterMs: HOUR_MS });
  expect(fault(0)).toBeUndefined();
  request();
  request({ beforeMs: HOUR_MS });
  request({ hasDate: false });
  expect(fault(120_000)).toMatch(/2 min ahead/);
});
