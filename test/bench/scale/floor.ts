/** What workerd and the front door alone cost: other parts, run against an empty Worker. */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../e2e/harness.ts";
import { unpackCommit } from "../earlier-commit.ts";
import type { Benchmark } from "../figure.ts";
import { launches } from "./launches.ts";
import { idling } from "./links.ts";

export const floors: readonly Benchmark[] = [idling, ...launches].map((part) => ({
  name: part.name.replace("scale/", "scale/floor/"),
  async measure(options) {
    const root = unpackCommit("HEAD");
    copyFileSync(join(ROOT, "test/bench/scale/floor-worker.ts"), join(root, "worker/index.ts"));
    return (await part.measure({ ...options, root })).map(({ figure, ...measured }) => ({
      ...measured,
      figure: { name: `an empty Worker: ${figure.name}`, unit: figure.unit, budget: undefined },
    }));
  },
}));
