import { readFileSync } from "node:fs";
import { Cron } from "croner";
import { DateTime, Duration } from "luxon";
import { describe, expect, test } from "vitest";
import { nextAllowedMs } from "../../../../worker/frameworks/jobs/model/allowed-hours.ts";
import { previewOf, wordsOf } from "../../../../worker/frameworks/jobs/model/preview.ts";
import {
  countDue,
  firstDueMs,
  lastDueMs,
  nextDueMs,
} from "../../../../worker/frameworks/jobs/model/schedule.ts";
import type { Schedule } from "../../../../worker/protocol/jobs/job.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../../worker/std/periods.ts";
import { fc, searched } from "../../../support/search.ts";

const NOW_MS = Date.parse("2027-01-01T00:00Z");
const PARIS = "Europe/Paris";

const changes = readFileSync(new URL("clock-changes.tsv", import.meta.url), "utf8")
  .trim()
  .split("\n")
  .slice(1)
  .map((line) => {
    const [zone = "", change = "", before, after, wall = "", due = ""] = line.split("\t");
    const [oldMs, newMs] = [Number(before) * MINUTE_MS, Number(after) * MINUTE_MS];
    return { zone, changeMs: Date.parse(change), oldMs, newMs, wall, dueMs: Date.parse(due) };
  });
const zones = [...new Set(changes.map(({ zone }) => zone))];

function dueTimesMs(schedule: Schedule, afterMs: number, count: number): number[] {
  const dueMs = count > 0 ? nextDueMs(schedule, afterMs) : undefined;
  return dueMs === undefined ? [] : [dueMs, ...dueTimesMs(schedule, dueMs, count - 1)];
}

test("the table has ten years of six zones", () => {
  expect([zones.length, changes.length]).toEqual([6, 120]);
});

describe.each(zones)("at each clock change in %s", (zone) => {
  const own = changes.filter((change) => change.zone === zone);

  test("a skipped or repeated time is due once, whenever one asks, and the next day is as usual", () => {
    for (const { wall, dueMs, changeMs, oldMs, newMs } of own) {
      const [hour, minute] = wall.slice(11).split(":");
      const wallMs = Date.parse(`${wall}Z`);
      const times = [wallMs - DAY_MS - oldMs, dueMs, wallMs + DAY_MS - newMs];
      const asked = [changeMs - 1, changeMs, changeMs + HOUR_MS, dueMs - 1, dueMs];
      for (const schedule of [
        { cron: `${minute} ${hour} * * *`, zone },
        { interval: `R/2026-01-01T${hour}:${minute}Z/P1D`, zone },
      ]) {
        expect(
          asked.map((ms) => [lastDueMs(schedule, ms), nextDueMs(schedule, ms)]),
          wall,
        ).toEqual(asked.map((ms) => (ms < dueMs ? times.slice(0, 2) : times.slice(1))));
        expect(countDue(schedule, dueMs - 1.5 * DAY_MS, dueMs + 1.5 * DAY_MS), wall).toBe(3);
        expect(previewOf(schedule, dueMs - 1).next[0]?.clockChange, wall).toContain(
          `${newMs > oldMs ? "skips" : "makes"} ${hour}:${minute}`,
        );
      }
    }
  });

  test("a job of every quarter of an hour keeps its pace", () => {
    const schedule = { cron: "*/15 * * * *", zone };
    for (const { changeMs } of own) {
      const fromMs = changeMs - 3 * HOUR_MS;
      const times = Array.from({ length: 24 }, (_, index) => fromMs + index * 15 * MINUTE_MS);
      expect(dueTimesMs(schedule, fromMs - 1, 24)).toEqual(times);
      expect(countDue(schedule, fromMs, fromMs + DAY_MS)).toBe(96);
    }
  });
});

test("a moved time that falls on a regular one is one due time", () => {
  const [schedule, fromMs] = [{ cron: "30 2,3 * * *", zone: PARIS }, Date.parse("2027-03-28")];
  expect(countDue(schedule, fromMs, fromMs + DAY_MS)).toBe(1);
  expect(dueTimesMs(schedule, fromMs, 2).map((ms) => (ms - fromMs) / HOUR_MS)).toEqual([1.5, 24.5]);
});

test("ten years have one due time for each day, or for each second", () => {
  const untilMs = Date.parse("2037-01-01");
  expect(countDue({ cron: "30 2 * * *", zone: PARIS }, NOW_MS, untilMs)).toBe(3_653);
  expect(countDue({ cron: "* * * * * *", zone: PARIS }, NOW_MS, untilMs)).toBe(3_653 * 86_400);
});

test.each<[Schedule, string]>([
  [{ cron: "0 0 31 * *" }, "2027-01-31 2027-03-31 2027-05-31 2027-07-31"],
  [{ cron: "0 0 L * *" }, "2027-01-31 2027-02-28 2027-03-31 2027-04-30"],
  [{ interval: "R/2027-01-31/P1M" }, "2027-01-31 2027-02-28 2027-03-31 2027-04-30"],
  [{ cron: "0 9 29 2 *", zone: PARIS }, "2028-02-29 2032-02-29 2036-02-29 2040-02-29"],
  [{ cron: "0 0 * FEB SUN#5" }, "2032-02-29 2060-02-29 2088-02-29 2128-02-29"],
  [{ interval: "R/2024-02-29/P1Y" }, "2027-02-28 2028-02-29 2029-02-28 2030-02-28"],
  [{ cron: "0 0 13 * fri" }, "2027-01-08 2027-01-13 2027-01-15 2027-01-22"],
  [{ cron: "0 0 */2 * fri" }, "2027-01-15 2027-01-29 2027-02-05 2027-02-19"],
  [{ cron: "@weekly" }, "2027-01-03 2027-01-10 2027-01-17 2027-01-24"],
  [{ interval: "R2/2027-02-01/P1W" }, "2027-02-01 2027-02-08"],
  [{ interval: "R1/2027-02-01/P" }, "2027-02-01"],
  [{ interval: "R/2027-02-01/P9000Y" }, "2027-02-01"],
  [{ interval: "R0/2027-02-01/P1D" }, ""],
  [{ cron: "0 0 30 2 *", zone: PARIS }, ""],
])("%j is due on '%s'", (schedule, days) => {
  const times = dueTimesMs(schedule, NOW_MS, 4);
  expect(times.map((ms) => new Date(ms).toISOString().slice(0, 10)).join(" ")).toBe(days);
});

const anyTimeMs = fc.nat(10 * 365 * 86_400).map((seconds) => NOW_MS + seconds * 1_000);

function expectDueTimes(schedule: Schedule, afterMs: number, times: readonly number[]): void {
  expect(dueTimesMs(schedule, afterMs, times.length)).toEqual(times);
  expect(times.map((ms) => countDue(schedule, afterMs, ms) - 1)).toEqual([...times.keys()]);
  expect(times.slice(1).map((ms) => lastDueMs(schedule, ms - 1))).toEqual(times.slice(0, -1));
}

test("cron expressions in UTC are due when Croner says so", () => {
  const field = (texts: string) => fc.constantFrom(...texts.split(" "));
  const sixty = field("* 0 59 */7 10-40/15 1,2,58");
  const expressions = fc.tuple(
    sixty,
    sixty,
    field("* 0 23 */5 9-17"),
    field("* 1 28 L 10-20/3"),
    field("* 2 JAN-MAR */5 6,12"),
    field("* * 0 7 MON-FRI 5L 2#3 SAT,SUN"),
  );
  fc.assert(
    fc.property(expressions, anyTimeMs, (fields, afterMs) => {
      const cron = fields.join(" ");
      const times = new Cron(cron, { utcOffset: 0 }).nextRuns(3, new Date(afterMs));
      expectDueTimes({ cron }, afterMs, times.map(Number));
    }),
    { numRuns: searched(25) },
  );
});

test("intervals are due at Luxon's start plus whole periods", () => {
  const periods = fc.constantFrom("P1M", "P1Y", "P5W", "P1Y2M3W4DT5H6M7S", "PT2400H", "PT1.5S");
  fc.assert(
    fc.property(anyTimeMs, fc.constantFrom(...zones), periods, (dayMs, zone, period) => {
      // At noon, because in a repeated hour Luxon chooses by the start's offset.
      const start = DateTime.fromMillis(dayMs, { zone }).set({ hour: 12 });
      const times = [0, 1, 2].map(
        (k) => +start.plus(Duration.fromISO(period).mapUnits((n) => n * k)),
      );
      expectDueTimes({ interval: `R/${start.toISO()}/${period}`, zone }, +start - 1, times);
    }),
    { numRuns: searched(25) },
  );
});

test("a start that has just passed is due, and an older one only for Chronos' clients", () => {
  const schedule = { interval: "R/2027-01-01T00:00Z/PT1H" };
  expect(firstDueMs({ schedule }, NOW_MS + MINUTE_MS)).toBe(NOW_MS);
  expect(firstDueMs({ schedule }, NOW_MS + MINUTE_MS + 1)).toBe(NOW_MS + HOUR_MS);
  expect(firstDueMs({ schedule, chronos: {} }, NOW_MS + 2.5 * HOUR_MS)).toBe(NOW_MS + 2 * HOUR_MS);
});

test.each([
  ["08:00", "18:00", "MON-FRI", "2027-01-01T17:59+01:00", "2027-01-01T17:59+01:00"],
  ["08:00", "18:00", "MON-FRI", "2027-01-01T18:00+01:00", "2027-01-04T08:00+01:00"],
  ["22:00", "06:00", "FRI", "2027-01-02T05:00+01:00", "2027-01-02T05:00+01:00"],
  ["00:00", "24:00", "SUN", "2027-01-04T00:00+01:00", "2027-01-10T00:00+01:00"],
  ["02:30", "04:00", "*", "2027-03-28T01:00+01:00", "2027-03-28T03:00+02:00"],
  ["02:15", "02:45", "*", "2027-03-28T01:00+01:00", "2027-03-29T02:15+02:00"],
  ["02:15", "02:45", "*", "2027-10-31T02:50+02:00", "2027-10-31T02:15+01:00"],
])("allowed from %s to %s on %s, a run of %s starts at %s", (from, to, days, at, start) => {
  const job = { allowedHours: { from, to, days }, schedule: { cron: "@daily", zone: PARIS } };
  expect(nextAllowedMs(job, Date.parse(at))).toBe(Date.parse(start));
});

test("the preview of a job at 02:30 marks spring and autumn", () => {
  const lines = ["2027-03-27", "2027-10-30"]
    .flatMap((day) => previewOf({ cron: "30 2 * * *", zone: PARIS }, Date.parse(day)).next)
    .map(({ local, clockChange = "" }) => `${local} ${clockChange}`.trim());
  expect(lines).toMatchInlineSnapshot(`
    [
      "Sat 2027-03-27 02:30:00 +01:00",
      "Sun 2027-03-28 03:30:00 +02:00 Daylight saving time skips 02:30 on this day, so the run starts 60 min later.",
      "Mon 2027-03-29 02:30:00 +02:00",
      "Tue 2027-03-30 02:30:00 +02:00",
      "Wed 2027-03-31 02:30:00 +02:00",
      "Sat 2027-10-30 02:30:00 +02:00",
      "Sun 2027-10-31 02:30:00 +02:00 Daylight saving time makes 02:30 occur twice on this day; the job runs only the first time.",
      "Mon 2027-11-01 02:30:00 +01:00 The clocks go back by 60 min before this run.",
      "Tue 2027-11-02 02:30:00 +01:00",
      "Wed 2027-11-03 02:30:00 +01:00",
    ]
  `);
});

test("previews read a schedule back, with its rate and its traps", () => {
  const schedules: Schedule[] = [
    { cron: "30 2 * * *", zone: PARIS },
    { cron: "* * * * *" },
    { cron: "*/30 * * * * *" },
    { cron: "*/7 * * * *" },
    { cron: "0 0 31 * *" },
    { cron: "0 0 13 * FRI" },
    { cron: "0 0 * * FRIL" },
    { cron: "0 0 1,L * *" },
    { cron: "0 0 * * SAT-SUN" },
    { cron: "0 0 * * 0-7" },
    { cron: "0 0 * * 1#1,5#3" },
    { cron: "@daily", zone: "BST" },
    { interval: "R5/2027-02-01T05:00Z/PT90S" },
    { interval: "R/2027-02-01T05:00+01:00/P1D" },
    { interval: "R/2027-02-01T05:00Z/PT24H", zone: PARIS },
    { interval: "R1/2027-02-01/P" },
  ];
  const lines = schedules
    .map((schedule) => previewOf(schedule, NOW_MS))
    .flatMap(({ words, perHour, frequent, warnings }) => [
      `${words}: ${perHour}${frequent ? ", frequent" : ""}`,
      ...warnings.map((warning) => `  ${warning}`),
    ]);
  expect(lines).toMatchInlineSnapshot(`
    [
      "At 02:30, every day (Europe/Paris): 1",
      "Every minute (UTC): 60",
      "Every 30 seconds (UTC): 120, frequent",
      "Every 7 minutes (UTC): 9",
      "  The cron step (*/N) restarts at 0 every minute, hour or day, so runs are unevenly spaced. For even spacing, use an interval like R//PT7M (every 7 minutes).",
      "At 00:00, on day 31 of the month (UTC): 1",
      "  The schedule skips months that have no day 31. Use L for the last day of the month.",
      "At 00:00, on day 13 of the month, and on Friday (UTC): 1",
      "  The job runs when either the day of the month or the day of the week matches.",
      "At 00:00, on the last Friday of the month (UTC): 1",
      "At 00:00, on day 1 of the month and on the last day of the month (UTC): 1",
      "At 00:00, Saturday through Sunday (UTC): 1",
      "At 00:00, Sunday through Saturday (UTC): 1",
      "At 00:00, on the first Monday and third Friday of the month (UTC): 1",
      "At 00:00, every day (BST): 1",
      "  The time zone abbreviation BST is interpreted as Asia/Dhaka. Use a name like Europe/London to avoid ambiguity.",
      "Every 1 minute 30 seconds from Mon 2027-02-01 05:00:00 +00:00, 5 times: 5",
      "Every day from Mon 2027-02-01 05:00:00 +01:00: 1",
      "  A fixed UTC offset ignores daylight saving time. Specify a time zone to keep the same local time.",
      "Every 24 hours from Mon 2027-02-01 05:00:00 +01:00 (Europe/Paris): 1",
      "  A period in hours ignores daylight saving time. Use a period in days, like P1D, to keep the same local time.",
      "Once, on Mon 2027-02-01 00:00:00 +00:00: 1",
    ]
  `);
});

test("every accepted expression has words", () => {
  const item = fc.constantFrom(..."* 1 07 7 2/3 */1 1-7/2 3-3".split(" "));
  const field = (...more: string[]) =>
    fc.array(fc.oneof(item, fc.constantFrom(...more)), { minLength: 1, maxLength: 3 });
  const fields = fc.tuple(
    field("*/60"),
    field("*/24"),
    field("L", "*/31"),
    field("JAN/2", "*/12"),
    field("7L", "SUN#5", "MONL", "6-0", "*/8", "0-7"),
  );
  fc.assert(
    fc.property(fields, (parts) => {
      expect(wordsOf({ cron: parts.join(" ") })).not.toMatch(/undefined|null|NaN|%s|error/);
    }),
    { numRuns: searched(25) },
  );
});
