import { expect, test } from "vitest";
import { textDiff } from "../../worker/sdk/text-diff.ts";
import { fc } from "../support/search.ts";

const diff = (...texts: (string | Buffer)[]) => {
  const [before = "", after = ""] = texts.map((text) => Buffer.from(text).toString("base64"));
  return textDiff(before, after);
};
const lines = (text: string): string => text.replace(/./g, "$&\n");

test("each change is shown with one line around it", () => {
  expect(diff(lines("abcdefgh"), lines("aécdefh!"))).toEqual([
    ...["@@ line 1", " a", "-b", "+é", " c"],
    ...["@@ line 6", " f", "-g", " h", "+!"],
  ]);
});

test("a changed line ending and the end of a long line are visible", () => {
  expect(diff("a\n", "a\r\n")).toEqual(["@@ line 1", "-a", "+a (CRLF)"]);
  const [long, shown] = ["x".repeat(5_000), `…${"x".repeat(20)}`];
  expect(diff(`${long}1\n`, `${long}2\n`)).toEqual(["@@ line 1", `-${shown}1`, `+${shown}2`]);
});

test("a long diff is cut, and binary files have none", () => {
  expect(diff("a\n".repeat(100_000), "b\n".repeat(100_000))?.slice(39)).toEqual(["-a", "…"]);
  expect([diff("a", "a\0"), diff(Buffer.from([255]), "a")]).toEqual([undefined, undefined]);
});

test("applying a diff gives the new file", () => {
  const file = fc.array(fc.constantFrom("a", "b", "c", ""), { maxLength: 12 });
  const textOf = (each: string[]): string => each.map((line) => `${line}\n`).join("");
  fc.assert(
    fc.property(file, file, (before, after) => {
      const [left, result] = [[...before], [] as string[]];
      for (const line of diff(textOf(before), textOf(after)) ?? []) {
        if (line.startsWith("@@"))
          result.push(...left.splice(0, Number(line.slice(8)) - 1 - result.length));
        if (/^[- ]/.test(line)) expect(left.shift()).toBe(line.slice(1));
        if (/^[+ ]/.test(line)) result.push(line.slice(1));
      }
      expect([...result, ...left]).toEqual(after);
    }),
    { numRuns: 500 },
  );
});
