/** The same commit tests the same cases. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { SEEDS_PER_FACTOR_MAX } from "./search/round.ts";
import { FOUND_SEEDS, OPEN_SEEDS } from "./support/found-seeds.ts";

const files = readdirSync(new URL(".", import.meta.url), { recursive: true, encoding: "utf8" });
const read = (path: string): string => readFileSync(new URL(`../${path}`, import.meta.url), "utf8");

test.each(Object.keys(FOUND_SEEDS))("%s runs the seeds that are listed for it", (file) => {
  expect(read(file)).toMatch(/\b(?:seeds|sequences)\(\d/);
});

test.each(Object.keys(OPEN_SEEDS))("%s runs its open seeds", (file) => {
  expect(read(file)).toContain("openSeeds()");
});

test("no test takes so many seeds that the rounds of a search overlap", () => {
  for (const path of files.filter((path) => path.endsWith(".test.ts")))
    for (const [, few] of read(`test/${path}`).matchAll(/\bseeds\(([\d_]+)/g))
      expect(Number(few.replaceAll("_", "")), path).toBeLessThanOrEqual(SEEDS_PER_FACTOR_MAX);
});

test("no test takes its cases from the clock, Math.random or an unseeded fast-check", () => {
  const unseeded = /Math\.random\(|Date\.now\(\) %|prng\(Date|(?:from) "fast-check"/;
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
