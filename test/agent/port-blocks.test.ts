import { once } from "node:events";
import { createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { reservePortBlocks } from "../../agent/dev/port-blocks.ts";

/** Three blocks that no other test uses. */
const RANGE = { first: 30_000, last: 30_305 };

test("a block is given out once, never with a port in use, and again after its release", async () => {
  const other = createServer().listen(30_203, "127.0.0.1");
  onTestFinished(() => void other.close());
  await once(other, "listening");
  const both = await Promise.all([reservePortBlocks(1, RANGE), reservePortBlocks(1, RANGE)]);
  expect(both.flatMap(({ agents }) => agents).sort((a, b) => a.api - b.api)).toEqual([
    { api: 30_001, first: 30_002, last: 30_101 },
    { api: 30_205, first: 30_206, last: 30_305 },
  ]);
  both[0].release();
  await expect(reservePortBlocks(2, RANGE)).rejects.toThrow("room for only 1 of 2 agents");
  const again = await reservePortBlocks(1, RANGE);
  expect(again.agents).toEqual(both[0].agents);
  for (const each of [again, both[1]]) each.release();
});
