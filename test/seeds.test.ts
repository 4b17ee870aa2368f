/** The same commit tests the same cases. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { FOUND_SEEDS } from "./support/found-seeds.ts";

const read = (path: string): string => readFileSync(new URL(`../${path}`, import.meta.url), "utf8");

test.each(Object.keys(FOUND_SEEDS))("%s runs the seeds that are listed for it", (file) => {
  expect(read(file)).toMatch(/\b(?:seeds|sequences)\(\d/);
});

test("no test takes its cases from the clock, Math.random or an unseeded fast-check", () => {
  const unseeded = /Math\.random\(|Date\.now\(\) %|prng\(Date|(?:from) "fast-check"/;
  const files = readdirSync(new URL(".", import.meta.url), { recursive: true, encoding: "utf8" });
  const found = files.filter((path) => path.endsWith(".ts") && unseeded.test(read(`test/${path}`)));
  expect(found.sort()).toEqual([
    // Only the jitter of its retries.
    "bench/paper-agents/agent.ts",
    // Commands that look for new seeds.
    "fuzz/main.ts",
    "search/main.ts",
    // These give fast-check a seed.
    "support/search.ts",
    "worker/long-values.slow.test.ts",
  ]);
});
