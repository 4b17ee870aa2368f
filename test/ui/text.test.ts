/** The parts of the web UI that compute. */

import { afterEach, expect, test, vi } from "vitest";
import { statusText } from "../../worker/protocol/records/status-text.ts";
import { isStarved, outboxConcerns, taskConcerns } from "../../worker/sdk/attention/concerns.ts";
import { responseError } from "../../worker/sdk/error.ts";
import { formatAge, formatAmounts } from "../../worker/std/readable.ts";
import { shellLine } from "../../worker/std/shell-words.ts";
import { Refresher } from "../../worker/ui/client/refresher.ts";
import { parseAnswer, sentenceOf } from "../../worker/ui/text/answers.ts";
import { wayBack } from "../../worker/ui/text/audit.ts";
import { declinedText } from "../../worker/ui/text/declined.ts";
import { inOldOrder, windowAround } from "../../worker/ui/text/filters.ts";
import { LineSplitter, spansOf, withOpenCodes } from "../../worker/ui/text/log-lines.ts";
import { parseAmounts } from "../../worker/ui/text/roles.ts";

afterEach(() => void vi.useRealTimers());

test("a name cannot reverse the sentence around it, and ids and commands stay as they are", () => {
  const odd = "a\u202eb";
  expect(parseAnswer(JSON.stringify([{ id: odd, cmd: odd, framework: { name: odd } }]))).toEqual([
    { id: odd, cmd: odd, framework: { name: "a\ufffdb" } },
  ]);
});

test("an agent's error is shown without the request's address", () => {
  const response = { url: "http://h/agent/S1/api/v1", status: 503, body: "It is away." };
  expect(sentenceOf(responseError(response))).toBe("It is away.");
});

test("a log's characters and lines may be cut anywhere, and a huge line is broken", () => {
  const splitter = new LineSplitter();
  expect(
    [...Buffer.from("é€\n\nrest")].flatMap((byte) => splitter.push(Uint8Array.of(byte))),
  ).toEqual(["é€", ""]);
  expect(splitter.push(Buffer.alloc(20_000, "x")).map(({ length }) => length)).toEqual([
    8_000, 8_000,
  ]);
});

test("of a line's escape codes only colours and emphasis remain", () => {
  const line = "10%\r\x1b]8;;http://x\x07<b>\x1b]8;;\x07\x1b[1;91mred\x1b[0m\r";
  expect(spansOf(line)).toEqual([
    { text: "<b>", classes: "" },
    { text: "red", classes: "ansi-red ansi-bold" },
  ]);
});

test.each([
  ["38;5;196", "ansi-red"],
  ["38;2;80;160;255", "ansi-blue"],
  ["33", "ansi-yellow"],
  ["36", "ansi-cyan"],
  ["30;42", "ansi-green"],
  ["90", "ansi-gray"],
  ["97", ""],
  ["2", "ansi-dim"],
])("the code %s has the readable style '%s'", (code, classes) => {
  expect(spansOf(`\x1b[${code}mtext`)).toEqual([{ text: "text", classes }]);
});

test("a color lasts over several lines, until its reset", () => {
  const lines = withOpenCodes(["\x1b[31ma", "b", "c\x1b[0m", "d"]).flatMap(spansOf);
  expect(lines.map(({ classes }) => classes)).toEqual(["ansi-red", "ansi-red", "ansi-red", ""]);
});

test("a name in a command stays one word", () => {
  expect(shellLine(["logs", "a'; rm $x\n", ""])).toBe(String.raw`logs 'a'\''; rm $x?' ''`);
});

test("amounts and ages read as people say them", () => {
  expect(formatAmounts({ cpus: 0.05, mem: 1536, disk: 0 })).toBe("0.05 cpus, 1.5 GB mem, 0 disk");
  expect([0, -180_000, 7_200_000].map((ms) => formatAge(ms, 0))).toEqual([
    "just now",
    "3 min ago",
    "in 2 h",
  ]);
  expect(parseAmounts("cpus: 2; mem = 1.5 GB, disk=10")).toEqual({
    ok: true,
    value: { cpus: 2, mem: 1536, disk: 10 },
  });
  for (const text of ["cpus", "cpus=-1", "cpus=2GB", "cpus=1,5"])
    expect(parseAmounts(text).ok, text).toBe(false);
});

test("one of a resource is singular, unless an operator has named the resource", () => {
  expect(formatAmounts({ cpus: 1, gpus: 1, ports: 1, mem: 1, licenses: 1 })).toBe(
    "1 cpu, 1 gpu, 1 port, 1 MB mem, 1 licenses",
  );
  expect(formatAmounts({ cpus: 1.5, gpus: 0, ports: 2 })).toBe("1.5 cpus, 0 gpus, 2 ports");
});

test("a status without a message has its reason in words, also one of a later release", () => {
  const reason = "REASON_CONTAINER_LIMITATION_MEMORY";
  expect(statusText({ reason, message: "" })).toBe("Out of memory");
  expect(statusText({ reason, message: "Used 2 GB" })).toBe("Used 2 GB");
  expect(statusText({ reason: "REASON_FAN_BROKEN" })).toBe("Fan broken");
  expect(statusText(undefined)).toBeUndefined();
});

test("agents that a framework declined in two roles are not counted twice", () => {
  expect(declinedText({ a: 3, b: 2, c: 0 })).toBe("3 agents in role a, 2 agents in role b");
  expect([declinedText({ a: 1 }), declinedText({ a: 0 })]).toEqual(["1 agent", "none"]);
});

test("the window covers the screen, and held rows change without moving", () => {
  for (const first of [0, 24, 99, 125, 19_970]) {
    const { offset, limit } = windowAround(first, first + 40);
    expect([offset <= first, offset + limit >= first + 40, limit <= 200]).toEqual([
      true,
      true,
      true,
    ]);
  }
  expect(inOldOrder(["a1", "b1"], ["c1", "b2"], ([key]) => key)).toEqual(["a1", "b2"]);
});

test("a quota's way back restores what it was", () => {
  const back = (before?: string) =>
    wayBack({ subject: "role a", field: "quota", before }, [], [])?.join(" ");
  expect(back("guarantees cpus:2;mem:64, limits cpus:4")).toBe(
    "quota set a --guarantee cpus=2 --guarantee mem=64 --limit cpus=4",
  );
  expect(back()).toBe("quota delete a");
});

test("a quota's way back does not end or begin the lending of its guarantee", () => {
  const change = { subject: "role a", field: "quota", before: "guarantees cpus:2" };
  const lends = { subject: "role a", field: "lends" };
  expect(wayBack(change, [], ["a"])).toContain("--lend");
  expect(wayBack(change, [{ ...lends, before: "true" }], [])).toContain("--lend");
  expect(wayBack(change, [{ ...lends, after: "true" }], ["a"])).not.toContain("--lend");
  expect(wayBack({ ...change, before: "limits cpus:4" }, [], ["a"])).not.toContain("--lend");
  expect(wayBack(change, [], undefined)).toBeUndefined();
});

test("one failure is no concern; two of a name, or one unhealthy task, are", () => {
  const task = (name: string, state = "TASK_FAILED") => ({
    id: name,
    name,
    state,
    framework: { id: "f", name: "f" },
  });
  const tasks = [task("web-2"), task("once"), task("web-1"), task("db", "TASK_RUNNING")];
  expect(taskConcerns(tasks).map(({ what }) => what)).toEqual([
    "Task web of framework f failed 2 times",
    "Task db of framework f has 1 unhealthy instance",
  ]);
  expect(outboxConcerns({ "rimrock/history/failing": 1 })).toMatchObject([
    { about: { kind: "history" } },
  ]);
});

test("a framework that declines or suppresses does not starve", () => {
  const waiting = {
    state: "CONNECTED",
    roles: ["a"],
    suppressed_roles: [],
    filters: {},
    offers: 0,
  };
  const others = [{}, { filters: { a: 1 } }, { suppressed_roles: ["a"] }, { offers: 1 }];
  expect(others.map((other) => isStarved({ ...waiting, ...other }, 0))).toEqual([
    true,
    false,
    false,
    false,
  ]);
});

test("a burst of events costs two reads, and a hidden tab none until it is shown", async () => {
  vi.useFakeTimers();
  const [read, isSuspended] = [vi.fn(async () => "DONE"), vi.fn(() => false)];
  const refresher = new Refresher({ read, isSuspended });
  for (let event = 0; event < 100; event++) refresher.outdate();
  await vi.advanceTimersByTimeAsync(1_000);
  isSuspended.mockReturnValueOnce(true);
  refresher.outdate();
  expect(read).toHaveBeenCalledTimes(2);
  refresher.resume();
  expect(read).toHaveBeenCalledTimes(3);
});
