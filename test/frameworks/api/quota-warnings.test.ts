import { expect, test } from "vitest";
import { openShell } from "./shell.ts";

test("quota set names the parts of the old quota that it drops", async () => {
  const { start } = await openShell();
  const set = async (flags: string) => (await start(`quota set web ${flags}`).end()).err;
  expect(await set("--guarantee cpus=1 --limit cpus=2 --limit mem=64")).toBe("");
  expect(await set("--guarantee cpus=2 --limit cpus=4 --limit mem=64 --lend")).not.toContain(
    "drop",
  );
  expect(await set("--limit cpus=4")).toContain("dropped --guarantee cpus=2 --limit mem=64 --lend");
});
