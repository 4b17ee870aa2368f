/** The runtime behavior that wrangler.toml selects. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";

const toml = readFileSync("wrangler.toml", "utf8");
const date = /^compatibility_date = "(.*)"$/m.exec(toml)?.[1] ?? "";
const flags: string[] = JSON.parse(/^compatibility_flags = (\[.*\])$/m.exec(toml)?.[1] ?? "");

test("the Worker reaches its own zone as any other client does", () => {
  expect(flags).toContain("global_fetch_strictly_public");
});

test("a pending timer does not keep an idle object in memory, where it is billed", () => {
  const optOut = "durable_object_io_tasks_do_not_prevent_eviction";
  expect(date).toMatch(/^\d{4}-\d\d-\d\d$/);
  expect(flags).not.toContain("durable_object_io_tasks_prevent_eviction");
  expect(date < "2026-10-01" || flags.includes(optOut), `add the flag ${optOut}`).toBe(true);
});
