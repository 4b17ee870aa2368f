import { tmpdir } from "node:os";
import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { ImageCollector } from "../../../../agent/host/upkeep/sandbox-collector.ts";
import { Upkeep } from "../../../../agent/host/upkeep/upkeep.ts";

function collector(free: number, images: readonly string[]) {
  const pruned: (readonly string[])[] = [];
  const lines: string[] = [];
  const made = new ImageCollector({
    config: { headroom: 0.2, everyMs: 1_000, excluded: ["kept"] },
    directory: "/store",
    prune: async (excluded) => {
      pruned.push(excluded);
      return { images, bytes: 3_000_000 };
    },
    log: (line) => void lines.push(line),
    freeShare: async () => free,
  });
  return { made, pruned, lines };
}

test("images are kept until space runs low, then all but the excluded ones are removed", async () => {
  const enough = collector(0.2, ["a"]);
  await enough.made.collect();
  expect(enough.pruned).toEqual([]);
  const full = collector(0.19, ["a", "b"]);
  await full.made.collect();
  expect(full.pruned).toEqual([["kept"]]);
  expect(full.lines).toEqual([
    "removed 2 unused images (3.0 MB of layers), because only 19.0 % of the disk of /store was free",
  ]);
  const used = collector(0, []);
  await used.made.collect();
  expect(used.lines).toEqual([]);
});

test("unused images are gone before any sandbox is collected", async () => {
  const order: string[] = [];
  const upkeep = new Upkeep({
    workDirectory: tmpdir(),
    state: { run: new Map(), executor: new Map() },
    log: (line) => order.push(line),
    diskWatchMs: 60_000,
    images: [{ everyMs: 60_000, collect: () => setImmediate().then(() => order.push("images")) }],
    collector: { scan: async () => {}, collect: async () => order.push("sandboxes") },
  });
  upkeep.start(() => {});
  await expect
    .poll(() => order)
    .toEqual(["images", "sandboxes"])
    .finally(() => upkeep.stop());
});
