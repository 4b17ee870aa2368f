/** The benchmark `services/beside-queue` measures how long these operations take. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { NEEDS, OPERATIONS, Shop } from "./beside-queue.ts";

const title = NEEDS.reduce((text, need) => need.title(text), "a project beside an endless queue");

describe.skipIf(NEEDS.some(({ missing }) => missing))(title, { timeout: 600_000 }, () => {
  const shop = new Shop();

  beforeAll(async () => {
    await shop.open();
    await shop.fill();
  }, 600_000);
  afterAll(() => shop.bed.close());

  test.each(Object.keys(OPERATIONS))(
    "it is back after %s, and the queue still waits",
    async (name) => {
      const before = await shop.untilFull();
      await OPERATIONS[name](shop);
      const after = await shop.untilFull();
      // Only the task on the machine that has rebooted may make way.
      expect(before.filter((id) => !after.includes(id))).toHaveLength(name === "a reboot" ? 1 : 0);
    },
  );
});
