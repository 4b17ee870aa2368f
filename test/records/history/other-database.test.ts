import { expect, test, vi } from "vitest";
import { bridgeHistory } from "../../../agent/dev/history-bridge.ts";

test("another program's DATABASE_URL is reported, and does not stop a local cluster", async () => {
  const report = vi.fn();
  expect(await bridgeHistory({ DATABASE_URL: "mysql://u:p@db/shop" }, report)).toBeUndefined();
  expect(report).toHaveBeenCalledWith(expect.stringContaining("keeps only recent history"));
});
