import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { retryDelayMs } from "../../../../worker/frameworks/core/attempts.ts";
import {
  takesArguments,
  withArguments,
} from "../../../../worker/frameworks/jobs/model/arguments.ts";
import { parseJob } from "../../../../worker/frameworks/jobs/model/definition.ts";
import { parseInput } from "../../../../worker/frameworks/jobs/model/input.ts";
import { needsOf, parseTaskId, taskIdOf } from "../../../../worker/frameworks/jobs/model/launch.ts";
import { type Refusal, refusalText } from "../../../../worker/frameworks/task/refusal.ts";
import type { Job } from "../../../../worker/protocol/jobs/job.ts";
import { ID_BYTES } from "../../../../worker/protocol/limits.ts";
import { admits } from "../../../../worker/sdk/placement/constraints.ts";
import { assert } from "../../../../worker/std/assert.ts";
import type { Result } from "../../../../worker/std/result.ts";

const NOW_MS = Date.parse("2027-01-01T00:00Z");
const PLAIN = { name: "report", cmd: "./report" };

function verdict(result: Result<unknown, Refusal>): string {
  return result.ok ? "accepted" : refusalText(result.error);
}

function jobWith(fields: object, nowMs = NOW_MS, before?: Job): Job {
  const parsed = parseJob({ ...PLAIN, ...fields }, nowMs, before);
  assert(parsed.ok, verdict(parsed));
  return parsed.value;
}

test.each<[object, string]>([
  [{ name: "a b" }, "name: must consist of"],
  [{ name: ".." }, "name: must consist of"],
  [{ name: "n".repeat(200) }, "accepted"],
  [{ name: "n".repeat(201) }, "must not exceed 200 bytes"],
  [{ cmd: " " }, "needs a command or an image"],
  [{ args: ["a"] }, "not both"],
  [{ cron: "@daily" }, "did you mean 'schedule'?"],
  [{ schedule: "@daily", zone: "UTC" }, "did you mean 'schedule'?"],
  [{ schedule: "0 0 30 2 *" }, "never triggers"],
  [{ schedule: "0 0 31 4,6,9,11 *" }, "never triggers"],
  [{ schedule: { cron: "* 2 * 3 0L", zone: "Europe/Paris" } }, "never triggers"],
  [{ schedule: "R0//P1D" }, "never triggers"],
  [{ schedule: "R3/2020-01-01/P1D" }, "never triggers"],
  [{ schedule: "* * * *" }, "must have five fields"],
  [{ schedule: "60 * * * *" }, "the minute '60' must be 0 to 59"],
  [{ schedule: "*/0 * * * *" }, "needs a step"],
  [{ schedule: "*/90 * * * *" }, "use an interval"],
  [{ schedule: "0 22-2 * * *" }, "write 22-23,0-2"],
  [{ schedule: "@reboot" }, "is not a known schedule name"],
  [{ schedule: "R//PT0.999S" }, "at least one second"],
  [{ schedule: "R//PT1S" }, "accepted"],
  [{ schedule: "R/2027-02-29/P1D" }, "a valid start time"],
  [{ schedule: "R/1969-12-31/P1D" }, "before 1970"],
  [{ schedule: "R//P99999999999999999999Y" }, "must end with a period"],
  [{ schedule: { cron: "@daily", zone: "paris" } }, "did you mean 'Europe/Paris'?"],
  [{ schedule: "@daily", parents: ["a"] }, "not both"],
  [{ parents: [] }, "must not be empty"],
  [{ parents: ["report"] }, "report → report"],
  [{ constraints: [["hostname", "UNIQUE"]] }, "use IS, LIKE or UNLIKE"],
  [{ schedule: "@daily", parameters: { DAY: {} } }, "DAY.default: is required"],
  [{ parameters: { HOST: {} } }, "already an environment variable"],
  [{ allowedHours: { from: "08:00", to: "08:00" } }, "must differ"],
  [{ allowedHours: { from: "08:00", to: "09:00", days: "" } }, "must be days"],
  [{ labels: { a: "é".repeat(131_072) } }, "must not exceed 256"],
])("definition %# gets its verdict", (fields, words) => {
  expect(verdict(parseJob({ ...PLAIN, ...fields }, NOW_MS))).toContain(words);
});

test("saving a file again keeps its interval's start until the interval has ended", () => {
  const file = { schedule: "R2//PT1M" };
  const first = jobWith(file);
  expect(jobWith(file, NOW_MS + 59_999, first)).toEqual(first);
  expect(jobWith(file, NOW_MS + 60_000, first)).not.toEqual(first);
  expect(jobWith(first, NOW_MS + 600_000, first)).toEqual(first);
});

test.each<[object, string]>([
  [{ parameters: { MODE: "full" } }, "accepted"],
  [{}, "MODE: is required"],
  [{ parameters: { MODE: "half" } }, "must be one of: full"],
  [{ parameters: { MODE: "full", PATH: "." } }, "PATH: is not a parameter"],
  [{ parameters: { MODE: "full" }, arguments: ["é".repeat(4_096)] }, "must not exceed 8"],
])("input %# gets its verdict", (input, words) => {
  const job = jobWith({ parameters: { MODE: { choices: ["full"] } } });
  expect(verdict(parseInput(job, input))).toContain(words);
});

test("a shell passes a run's arguments on as they were given", () => {
  const words = ["a b", "", "'; echo x; '", "$(echo x)", "`echo x`", "*", "\\", "a\nb"];
  const { cmd = "" } = withArguments(jobWith({ cmd: "true && printf '%s|' 2>&1\n" }), words);
  expect(execFileSync("sh", ["-c", cmd], { encoding: "utf8" })).toBe(`${words.join("|")}|`);
});

test.each(["a;", "a &", "a # b", "a; X=1", "a | sh", "eval a", "(a)", "a >", "a '", "$A"])(
  "after `%s` an argument would be code or be lost, so it is refused",
  (cmd) => expect(takesArguments(jobWith({ cmd }))).toBe(false),
);

test("the longest task id is valid and still names its attempt", () => {
  const attempt = { name: "n".repeat(200), dueMs: NOW_MS, attempt: 1_000 };
  const id = taskIdOf({ ...attempt, input: { arguments: ["../é:".repeat(100)] } });
  expect(id).toMatch(new RegExp(`^[\\w.:]{${ID_BYTES}}$`));
  expect(parseTaskId(id)).toEqual(attempt);
});

test("retries wait longer each time, up to the limit", () => {
  const delays = (backoff: object) =>
    [1, 2, 1_000].map((n) => retryDelayMs(jobWith({ backoff }), n));
  expect(delays({})).toEqual([10_000, 20_000, 3_600_000]);
  expect(delays({ seconds: 0, factor: 10 })).toEqual([0, 0, 0]);
});

test("in a job from Chronos' API, an expression tests each member of a set, and no range fits", () => {
  const constraints = ["LIKE", "UNLIKE"].map((operator) => ["disk", operator, "ss."]);
  const fitting = needsOf(jobWith({ constraints, chronos: {} })).constraints?.map((constraint) =>
    ["{hdd,ssd}", "{hdd}", "[1-2]", undefined].filter((text) => admits(constraint, text)),
  );
  expect(fitting).toEqual([["{hdd,ssd}"], ["{hdd}"]]);
});
