/** Runs the example behind docs/guides/testing-services.md. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import "../../docs/examples/testing-services/services.test.ts";
import { blocksOf } from "../e2e/page.ts";

test("the guide shows the example's own code", () => {
  const example = new URL("../../docs/examples/testing-services/services.test.ts", import.meta.url);
  const blocks = blocksOf("docs/guides/testing-services.md", "ts");
  expect(blocks).not.toEqual([]);
  for (const block of blocks) expect(readFileSync(example, "utf8")).toContain(block);
});
