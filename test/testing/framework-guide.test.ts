import { readFileSync } from "node:fs";
import { expect, test } from "vitest";

test("the code in the guide to testing frameworks is from the example's tests", () => {
  const guide = readFileSync("docs/guides/testing.md", "utf8");
  const suite = readFileSync("docs/examples/queue-typescript/queue.test.ts", "utf8");
  const parts = [...guide.matchAll(/^```ts\n(.*?)^```$/gms)].flatMap(([, code = ""]) =>
    code.split("\n\n"),
  );
  expect(parts).not.toEqual([]);
  expect(parts.filter((part) => !suite.includes(part))).toEqual([]);
});
